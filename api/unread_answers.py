"""Sending answers at the pace of their clients, within limits of time and memory.

uvicorn takes a body of any size, and keeps it until the client has read it. A connection that is closed also
waits for that. So a body is handed over in pieces, and a client that does not read has its connection reset.

The size of an answer is known only once its first part is made, and an answer that waits must hold no memory.
So if the answer to a GET finds no room, it is thrown away unsent, and made again when it is its turn.
"""

import asyncio
import fcntl
import sys
import termios
from functools import partial
from typing import Any, Final

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ganger.api.answer_room import LARGE_ANSWER_BYTES, AnswerRoom
from ganger.api.header_limit import HeaderLimitedConnection
from ganger.api.line_streams import NDJSON
from ganger.domain.errors import drop_tracebacks

STALLED_S: Final = 60.0
"""Seconds after which a client that reads nothing loses its connection."""

STALLED_EXPORT_S: Final = 300.0
"""The same for JSON lines, whose reader often works on each line."""

STALLED_IF_FULL_S: Final = 20.0
"""The same for any client that holds room which other answers need.

It cannot be much less: TCP reports reading in steps, so a slow reader seems to pause for many seconds.
"""

HELD_BYTES: Final = "held_bytes"
"""The key in a request's `state` for the memory that its answer needs to make further parts."""

UNCOMPRESSED_BYTES: Final = "uncompressed_bytes"
"""The key for the size that the part being sent had before its compression. That text is still in memory."""

_CHECK_S: Final = 5.0
_PIECE_BYTES: Final = 64 * 1024

_EXPORT: Final = (b"content-type", NDJSON.encode())


class SendLimitedConnection(HeaderLimitedConnection):
    """uvicorn's HTTP connection, which is reset if its client does not read."""

    def __init__(self, *, room: AnswerRoom, **given: Any) -> None:
        super().__init__(**given)
        self.app = partial(self._answer, self.app)
        self._room = room
        self._patience_s = STALLED_S
        self._sent_pieces = 0

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._next_reading_check = self.loop.call_later(_CHECK_S, self._check_reading, (0, 0), 0.0)

    def connection_lost(self, exc: Exception | None) -> None:
        self._next_reading_check.cancel()
        self._room.forget(self.transport)
        super().connection_lost(exc)

    async def _answer(self, app: ASGIApp, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            if scope["method"] == "GET":
                needed = await self._answer_if_admitted(app, scope, receive, send)
                if needed is None or not await self._room.wait(self.transport, needed):
                    return
            await app(scope, receive, partial(self._send, send, scope["state"]))
        finally:
            self._room.release(self.transport)

    async def _answer_if_admitted(
        self, app: ASGIApp, scope: Scope, receive: Receive, send: Send
    ) -> int | None:
        """Send the answer and return None, or else send nothing and return the room that it needs."""
        state = dict(scope["state"])
        unsent_head: Message | None = None
        needed: int | None = None

        async def send_if_admitted(message: Message) -> None:
            nonlocal unsent_head, needed
            if message["type"] == "http.response.start":
                unsent_head = message
                return
            if unsent_head is not None:
                size = _memory_of(message, state)
                if not self._room.admits(size):
                    needed = size
                    attempt.reschedule(0)
                    await self.loop.create_future()  # until the attempt is cancelled
                await self._send(send, state, unsent_head)
                unsent_head = None
            await self._send(send, state, message)

        try:
            async with asyncio.timeout(None) as attempt:
                await app({**scope, "state": state}, receive, send_if_admitted)
        except TimeoutError as cancelled:
            if needed is None:
                raise
            drop_tracebacks(cancelled)
        return needed

    async def _send(self, send: Send, state: dict[str, Any], message: Message) -> None:
        if message["type"] == "http.response.start":
            self._patience_s = STALLED_EXPORT_S if _EXPORT in message.get("headers", ()) else STALLED_S
            await send(message)
            return
        body, size = message.get("body", b""), _memory_of(message, state)
        last = max(len(body) - 1, 0) // _PIECE_BYTES * _PIECE_BYTES
        for start in range(0, last, _PIECE_BYTES):
            piece = {**message, "body": body[start : start + _PIECE_BYTES], "more_body": True}
            await self._send_piece(send, piece, size)
        await self._send_piece(send, {**message, "body": body[last:]} if last else message, size)
        if size < LARGE_ANSWER_BYTES:  # a large part leaves its room to the next part
            self._room.release(self.transport)

    async def _send_piece(self, send: Send, piece: Message, held_bytes: int) -> None:
        self._room.hold(self.transport, held_bytes)
        await send(piece)
        self._sent_pieces += 1

    def _check_reading(self, before: tuple[int, int], stalled_s: float) -> None:
        waiting = self.transport.get_write_buffer_size()
        if waiting:
            waiting += _bytes_in_kernel(self.transport)
        progress = self._sent_pieces, waiting
        stalled_s = stalled_s + _CHECK_S if waiting and progress == before else 0.0
        patience_s = STALLED_IF_FULL_S if self._room.is_wanted_from(self.transport) else self._patience_s
        if stalled_s >= patience_s:
            self._room.drop(self.transport, f"it has read nothing for {stalled_s:.0f} seconds")
        else:
            self._next_reading_check = self.loop.call_later(
                _CHECK_S, self._check_reading, progress, stalled_s
            )


def _memory_of(part: Message, state: dict[str, Any]) -> int:
    """Return the bytes that an answer holds while it sends `part`."""
    size: int = len(part.get("body", b"")) + state.get(HELD_BYTES, 0) + state.get(UNCOMPRESSED_BYTES, 0)
    return size


def _bytes_in_kernel(connection: asyncio.Transport) -> int:
    """Return what Linux has yet to deliver. It holds megabytes, and takes no more until a third is gone."""
    if sys.platform != "linux":
        return 0
    count = fcntl.ioctl(connection.get_extra_info("socket"), termios.TIOCOUTQ, bytes(4))
    return int.from_bytes(count, sys.byteorder)
