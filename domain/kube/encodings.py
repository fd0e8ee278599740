"""Converts text as editors and Windows save it to UTF-8. `>` in PowerShell writes UTF-16.

Without a byte order mark, the zero bytes around the first character reveal the encoding, as in YAML 1.2
(5.2).
"""

import codecs
import re
from collections.abc import Callable
from typing import Final

SNIFF_BYTES: Final = 8
"""The number of leading bytes that determine a text's encoding."""

_ENCODINGS: Final = (
    (rb"\xef\xbb\xbf", "utf-8-sig"),
    (rb"\xff\xfe\0\0|\0\0\xfe\xff", "utf-32"),
    (rb"\xff\xfe|\xfe\xff", "utf-16"),
    # A second character of zero is no text: a tar archive begins so if its first name is short.
    (rb"[\t-~]\0\0\0(?!\0\0\0\0)", "utf-32-le"),
    (rb"\0\0\0[\t-~](?!\0\0\0\0)", "utf-32-be"),
    (rb"[\t-~]\0(?!\0\0)", "utf-16-le"),
    (rb"\0[\t-~](?!\0\0)", "utf-16-be"),
)

_KEEP_INVALID: Final = "ganger-keep-invalid"


def as_utf8(content: bytes) -> bytes:
    """Convert UTF-8, UTF-16 or UTF-32 bytes to UTF-8 without a byte order mark; leave others unchanged.

    Undecodable bytes become invalid UTF-8, so that the parser can later report their line.
    """
    convert = converter_to_utf8(content[:SNIFF_BYTES])
    return content if convert is None else convert(content, True)


def converter_to_utf8(beginning: bytes) -> Callable[[bytes, bool], bytes] | None:
    """Detect the encoding from a text's first bytes, and return a streaming converter to UTF-8.

    Returns None if no conversion is needed. The converter takes a chunk, and whether it is the last one.
    """
    for pattern, encoding in _ENCODINGS:
        if re.match(pattern, beginning):
            errors = "surrogateescape" if encoding == "utf-8-sig" else _KEEP_INVALID
            decoder = codecs.getincrementaldecoder(encoding)(errors)
            return lambda piece, last: decoder.decode(piece, last).encode(errors="surrogateescape")
    return None


def _replace_undecodable_bytes(error: UnicodeError) -> tuple[str, int]:
    """A codec error handler that turns undecodable bytes into 0xff, which is invalid in UTF-8."""
    if not isinstance(error, UnicodeDecodeError):
        raise error
    return "\udcff", error.end


codecs.register_error(_KEEP_INVALID, _replace_undecodable_bytes)
