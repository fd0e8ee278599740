"""Answers of any length with one JSON document a line.

Lines have no closing mark. So an answer that cannot be completed must not end as a complete one does: its
connection is closed before the last chunk, which HTTP clients report as an error.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from ganger.api.answer_parts import LOG_THREADS, AnswerInParts

NDJSON: Final = "application/x-ndjson"

CHUNK_BYTES: Final = 256 << 10
"""About so much is read and sent at a time."""


class LineStream(AnswerInParts):
    def __init__(self, lines: Iterable[bytes]) -> None:
        chunks = LOG_THREADS.iterate(_join_into_chunks(lines))
        super().__init__(chunks, media_type=NDJSON, headers={"X-Accel-Buffering": "no"})


def _join_into_chunks(lines: Iterable[bytes]) -> Iterator[bytes]:
    piece = bytearray()
    for line in lines:
        piece += line
        if len(piece) >= CHUNK_BYTES:
            chunk = bytes(piece)
            piece.clear()
            yield chunk
    yield bytes(piece)
