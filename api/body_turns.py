"""The limits on the memory of request bodies: those that have arrived, and those that are worked on.

A parsed body needs many times the memory of its text. So a body waits as text until it is its turn, which
lasts until its answer begins. Small bodies have limits of their own, so they never wait for large ones.
"""

import asyncio
import time
from collections import Counter, deque
from typing import Final, cast

from starlette.requests import Request
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ganger.api.access import ACCESS_KEY, UNRESTRICTED
from ganger.api.errors import TooManyRequests

MAX_BODY_BYTES: Final = 3 << 20
"""The same limit as in Kubernetes' API server."""

SMALL_BODY_BYTES: Final = 64 << 10
"""Bytes of JSON below which reading and admission are too short to make other requests wait."""

MAX_RECEIVED_SMALL_BYTES: Final = 32 << 20
"""For the first `SMALL_BODY_BYTES` of all bodies."""

MAX_RECEIVED_LARGE_BYTES: Final = 96 << 20
"""For the rest of all bodies."""

MAX_PARSED_SMALL_BYTES: Final = 2 << 20
MAX_PARSED_LARGE_BYTES: Final = 2 * MAX_BODY_BYTES

TURN_TIMEOUT_S: Final = 10.0

_TURN_KEY: Final = "ganger.body_turn"


class _ReceivedBytes:
    """Counts bytes up to a limit. One user may have half of them."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._total = 0
        self._by_user: Counter[str | None] = Counter()

    def add(self, user: str | None, size: int) -> None:
        if self._total + size > self._most or self._by_user[user] + size > self._most // 2:
            raise TooManyRequests("the server holds too many request bodies: try again later")
        self._total += size
        self._by_user[user] += size

    def remove(self, user: str | None, size: int) -> None:
        self._total -= size
        self._by_user[user] -= size
        if not self._by_user[user]:
            del self._by_user[user]


class _ByteSemaphore:
    """A semaphore for amounts of bytes, which serves in the order of arrival. For use in one event loop."""

    def __init__(self, most: int) -> None:
        self._free = most
        self._waiting: deque[tuple[int, asyncio.Future[None]]] = deque()

    async def acquire(self, size: int) -> None:
        """Raises TooManyRequests after `TURN_TIMEOUT_S`."""
        if not self._waiting and size <= self._free:
            self._free -= size
            return
        granted = asyncio.get_running_loop().create_future()
        self._waiting.append((size, granted))
        try:
            await asyncio.wait([granted], timeout=TURN_TIMEOUT_S)
            if not granted.done():
                raise TooManyRequests("the server is busy with other request bodies: try again later")
        except BaseException:
            self.release(0 if granted.cancel() else size)
            raise

    def release(self, size: int) -> None:
        self._free += size
        while self._waiting:
            wanted, granted = self._waiting[0]
            if not granted.cancelled():
                if wanted > self._free:
                    return
                self._free -= wanted
                granted.set_result(None)
            self._waiting.popleft()


class BodyLimits:
    """The limits of one server."""

    def __init__(self) -> None:
        self.received_small = _ReceivedBytes(MAX_RECEIVED_SMALL_BYTES)
        self.received_large = _ReceivedBytes(MAX_RECEIVED_LARGE_BYTES)
        self.parsed_small = _ByteSemaphore(MAX_PARSED_SMALL_BYTES)
        self.parsed_large = _ByteSemaphore(MAX_PARSED_LARGE_BYTES)


class BodyTurn:
    """What one request has taken of the `BodyLimits`. Its methods raise TooManyRequests."""

    def __init__(self, limits: BodyLimits, user: str | None) -> None:
        self.arrival_s: float | None = None
        """When the whole body had arrived, by the monotonic clock."""
        self._limits = limits
        self._user = user
        self._received_small = self._received_large = 0
        self._parsed_small = self._parsed_large = 0

    def count_received(self, size: int) -> None:
        small = min(size, SMALL_BODY_BYTES - self._received_small)
        self._limits.received_small.add(self._user, small)
        self._received_small += small
        if large := size - small:
            self._limits.received_large.add(self._user, large)
            self._received_large += large

    async def wait(self, size: int) -> None:
        """Wait until the request may work on `size` bytes of JSON.

        A request with a small body waits a second time if its object turns out to be large.
        """
        if self.arrival_s is None:
            self.arrival_s = time.monotonic()
        if size < SMALL_BODY_BYTES:
            await self._limits.parsed_small.acquire(size)
            self._parsed_small += size
        elif not self._parsed_large:
            size = min(size, MAX_BODY_BYTES)
            await self._limits.parsed_large.acquire(size)
            self._parsed_large = size

    def end(self) -> None:
        self._limits.received_small.remove(self._user, self._received_small)
        self._limits.received_large.remove(self._user, self._received_large)
        self._limits.parsed_small.release(self._parsed_small)
        self._limits.parsed_large.release(self._parsed_large)
        self._received_small = self._received_large = self._parsed_small = self._parsed_large = 0


class BodyTurns:
    """Middleware that gives each request its `BodyTurn`, and ends it. It runs behind `AuthGuard`."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or scope["method"] == "GET":
            await self._app(scope, receive, send)
            return
        user = scope.get(ACCESS_KEY, UNRESTRICTED).user
        turn = scope[_TURN_KEY] = BodyTurn(scope["app"].state.body_limits, user)

        async def end_turn_and_send(message: Message) -> None:
            if message["type"] == "http.response.start":  # a client that reads slowly must not keep its turn
                turn.end()
            await send(message)

        try:
            await self._app(scope, receive, end_turn_and_send)
        finally:
            turn.end()


def body_turn_of(request: Request) -> BodyTurn:
    return cast(BodyTurn, request.scope[_TURN_KEY])
