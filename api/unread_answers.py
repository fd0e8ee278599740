"""Limits for the answers that clients have yet to read: in time for each, and in bytes for all together.

uvicorn takes a body of any size, and keeps it until the client has read it. A connection that is closed also
waits for that. So a body is handed over in pieces, and a client that does not read has its connection reset.
"""

import asyncio
import fcntl
import logging
import sys
import termios
from functools import partial
from typing import Any, Final

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ganger.api.header_limit import HeaderLimitedConnection
from ganger.api.line_streams import NDJSON

STALLED_S: Final = 60.0
"""Seconds after which a client that reads nothing loses its connection."""

STALLED_EXPORT_S: Final = 300.0
"""The same for JSON lines, whose reader often works on each line."""

MAX_UNREAD_BYTES: Final = 128 * 2**20

HELD_BYTES: Final = "held_bytes"
"""The key in a request's `state` for the memory that its answer needs to make further parts."""

UNCOMPRESSED_BYTES: Final = "uncompressed_bytes"
"""The key for the size that the part being sent had before its compression. That text is still in memory."""

_CHECK_S: Final = 5.0
_PIECE_BYTES: Final = 64 * 1024
_BUFFER_BYTES: Final = 2 * _PIECE_BYTES
"""What a transport holds when it takes no more."""

_EXPORT: Final = (b"content-type", NDJSON.encode())

log = logging.getLogger("ganger.api")


class UnreadAnswers:
    """The answers of a server that wait for their clients.

    If they are too large together, the client that has not read for longest is dropped. One answer counts as
    a quarter of the limit at most, so that a single large one can be read beside others.
    """

    def __init__(self, most: int = MAX_UNREAD_BYTES) -> None:
        self._most = most
        self._size = 0
        self._slowest_first: dict[asyncio.Transport, int] = {}

    def add(self, connection: asyncio.Transport, size: int) -> None:
        """Note that `connection` waits from now on, with an answer of `size` bytes."""
        self.discard(connection)
        self._slowest_first[connection] = counted = min(size, self._most // 4)
        self._size += counted
        while self._size > self._most:
            slowest = next(iter(self._slowest_first))
            self.discard(slowest)
            _drop(slowest, "too many answers wait for their clients")

    def discard(self, connection: asyncio.Transport) -> None:
        self._size -= self._slowest_first.pop(connection, 0)


class SendLimitedConnection(HeaderLimitedConnection):
    """uvicorn's HTTP connection, which is reset if its client does not read."""

    def __init__(self, *, unread: UnreadAnswers, **given: Any) -> None:
        super().__init__(**given)
        self.app = partial(self._answer, self.app)
        self._unread = unread
        self._patience_s = STALLED_S
        self._sent_pieces = 0

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._next_reading_check = self.loop.call_later(_CHECK_S, self._check_reading, (0, 0), 0.0)

    def connection_lost(self, exc: Exception | None) -> None:
        self._next_reading_check.cancel()
        super().connection_lost(exc)

    async def _answer(self, app: ASGIApp, scope: Scope, receive: Receive, send: Send) -> None:
        await app(scope, receive, partial(self._send, send, scope["state"]))

    async def _send(self, send: Send, state: dict[str, Any], message: Message) -> None:
        if message["type"] == "http.response.start":
            self._patience_s = STALLED_EXPORT_S if _EXPORT in message.get("headers", ()) else STALLED_S
        body = message.get("body", b"")
        size = len(body) + state.get(HELD_BYTES, 0) + state.get(UNCOMPRESSED_BYTES, 0) + _BUFFER_BYTES
        last = max(len(body) - 1, 0) // _PIECE_BYTES * _PIECE_BYTES
        for start in range(0, last, _PIECE_BYTES):
            piece = {**message, "body": body[start : start + _PIECE_BYTES], "more_body": True}
            await self._send_piece(send, piece, size)
        await self._send_piece(send, {**message, "body": body[last:]} if last else message, size)

    async def _send_piece(self, send: Send, piece: Message, held_bytes: int) -> None:
        if self.flow.write_paused:
            self._unread.add(self.transport, held_bytes)
        try:
            await send(piece)
        finally:
            self._unread.discard(self.transport)
        self._sent_pieces += 1

    def _check_reading(self, before: tuple[int, int], stalled_s: float) -> None:
        waiting = self.transport.get_write_buffer_size()
        if waiting:
            waiting += _bytes_in_kernel(self.transport)
        progress = self._sent_pieces, waiting
        stalled_s = stalled_s + _CHECK_S if waiting and progress == before else 0.0
        if stalled_s >= self._patience_s:
            _drop(self.transport, f"it has read nothing for {self._patience_s:.0f} seconds")
        else:
            self._next_reading_check = self.loop.call_later(
                _CHECK_S, self._check_reading, progress, stalled_s
            )


def _bytes_in_kernel(connection: asyncio.Transport) -> int:
    """Return what Linux has yet to deliver. It holds megabytes, and takes no more until a third is gone."""
    if sys.platform != "linux":
        return 0
    count = fcntl.ioctl(connection.get_extra_info("socket"), termios.TIOCOUTQ, bytes(4))
    return int.from_bytes(count, sys.byteorder)


def _drop(connection: asyncio.Transport, reason: str) -> None:
    address = connection.get_extra_info("peername") or ("an unknown address",)
    log.warning("a client at %s was dropped: %s", address[0], reason)
    connection.abort()
