"""Converts text as editors and Windows save it to UTF-8. `>` in PowerShell writes UTF-16.

Without a byte order mark, the zero bytes around the first character reveal the encoding. A tar archive can
begin with such bytes too, so look for an archive first. Code pages are not guessed.
"""

import codecs
import json
from collections.abc import Callable
from typing import Final

SNIFF_BYTES: Final = 4
"""The number of leading bytes that determine a text's encoding."""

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
    encoding = json.detect_encoding(beginning)
    if encoding == "utf-8":
        return None
    errors = "surrogateescape" if encoding == "utf-8-sig" else _KEEP_INVALID
    decoder = codecs.getincrementaldecoder(encoding)(errors)
    return lambda piece, last: decoder.decode(piece, last).encode(errors="surrogateescape")


def _replace_undecodable_bytes(error: UnicodeError) -> tuple[str, int]:
    """A codec error handler that turns undecodable bytes into 0xff, which is invalid in UTF-8."""
    if not isinstance(error, UnicodeDecodeError):
        raise error
    return "\udcff", error.end


codecs.register_error(_KEEP_INVALID, _replace_undecodable_bytes)
