"""Answers of any length with one JSON document a line.

Lines have no closing mark. So an answer that cannot be completed must not end as a complete one does: its
connection is closed before the last chunk, which HTTP clients report as an error.
"""

import asyncio
import logging
from collections.abc import Iterable, Iterator
from typing import Final

from fastapi.responses import StreamingResponse
from starlette.types import Message, Send

NDJSON: Final = "application/x-ndjson"

CHUNK_BYTES: Final = 256 << 10
"""About so much is read and sent at a time."""
STALLED_S: Final = 300
"""Seconds after which a client that does not read loses its connection, and so its slot."""

log = logging.getLogger("ganger.api")


class LineStream(StreamingResponse):
    def __init__(self, lines: Iterable[bytes]) -> None:
        super().__init__(_join_into_chunks(lines), media_type=NDJSON, headers={"X-Accel-Buffering": "no"})

    async def stream_response(self, send: Send) -> None:
        async def send_with_timeout(message: Message) -> None:
            async with asyncio.timeout(STALLED_S):
                await send(message)

        try:
            await super().stream_response(send_with_timeout)
        except TimeoutError:
            log.warning("an export was cut off: its client has read nothing for %d seconds", STALLED_S)


def _join_into_chunks(lines: Iterable[bytes]) -> Iterator[bytes]:
    piece = bytearray()
    for line in lines:
        piece += line
        if len(piece) >= CHUNK_BYTES:
            yield bytes(piece)
            piece.clear()
    yield bytes(piece)
