"""Lines as the database has them: those of recorded clusters are compressed, each by itself.

A plain line begins with `{`. A compressed one is a zstd frame, which names its dictionary. Hashes, exports
and backups have the plain bytes. Stores depend on the dictionary, so it never changes (decision 0036).
"""

import threading
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

import zstandard

from ganger.domain.errors import CorruptLog
from ganger.store.rows import EventRow

DICTIONARY: Final = Path(__file__).with_name("lines-40001.zdict")

HEADER_BYTES: Final = 18
"""The longest header of a zstd frame."""

_OBSERVED: Final = b'{"actor":"observer"'
_FRAME: Final = zstandard.FRAME_HEADER
_MAX_LINE_BYTES: Final = 1 << 30


def compress_rows(rows: Sequence[EventRow]) -> list[EventRow]:
    """Return the event rows for storage, compressing the events observed in a real cluster."""
    return [
        (
            stream,
            position,
            kind,
            at,
            _zstd_contexts().compress(line) if line.startswith(_OBSERVED) else line,
            digest,
        )
        for stream, position, kind, at, line, digest in rows
    ]


def decompress_line(stored: bytes, position: int) -> bytes:
    """Return a stored event line, decompressed if it was compressed. Raises CorruptLog."""
    try:
        if not bytes.startswith(stored, _FRAME):
            return stored
        if zstandard.frame_content_size(stored) > _MAX_LINE_BYTES:  # so much memory would be allocated
            raise CorruptLog("the compressed line has a wrong size", position=position)
        return _zstd_contexts().decompress(stored)
    except (zstandard.ZstdError, TypeError) as error:
        raise CorruptLog(f"the line cannot be decompressed: {error}", position=position) from error


def plain_size(beginning: object, stored_size: int) -> int:
    """Return the size of a line after decompression, from its first `HEADER_BYTES` or more."""
    if isinstance(beginning, bytes) and beginning.startswith(_FRAME):
        with suppress(zstandard.ZstdError):  # `decompress_line` reports the damage
            return max(zstandard.frame_content_size(beginning), stored_size)
    return stored_size


class _Zstd(threading.local):
    """Contexts of zstd, which threads must not share."""

    def __init__(self, content: bytes) -> None:
        dictionary = zstandard.ZstdCompressionDict(content)
        self.compress = zstandard.ZstdCompressor(level=1, dict_data=dictionary).compress
        self.decompress = zstandard.ZstdDecompressor(dict_data=dictionary).decompress


@cache
def _zstd_contexts() -> _Zstd:
    return _Zstd(DICTIONARY.read_bytes())
