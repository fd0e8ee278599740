"""Slots limit how many slow answers are computed at a time. Other requests wait, or get 429.

Only one thread of a process computes at a time. Without a limit, slow answers would use all threads of the
server and delay all other answers.
"""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, Final, cast
from weakref import WeakValueDictionary

from fastapi import Request
from fastapi.responses import Response
from fastapi.routing import APIRoute
from starlette.concurrency import run_in_threadpool

from ganger.api.access import user_access_of
from ganger.api.errors import TooManyRequests
from ganger.domain.errors import BadRequest

LARGE_LIST_SIZE: Final = 500
"""A list of more objects is slow. kubectl reads so many in one request."""

CLIENT_HAS_LEFT: Final = "the client has left"


class ConcurrencyLimit:
    """Limits how many slow requests run at once, and how many may queue. For use in one event loop.

    A request first passes a per-client limit, which has one slot less, and then the shared limit. So one
    client can neither take all slots nor queue its extra requests ahead of other clients.
    """

    def __init__(self, made: int, waiting: int) -> None:
        self._shared_limit = _QueuedSemaphore(made, waiting)
        self._new_reader_limit = partial(_QueuedSemaphore, max(made - 1, 1), waiting)
        self._reader_limits: WeakValueDictionary[str, _QueuedSemaphore] = WeakValueDictionary()

    @asynccontextmanager
    async def acquire(self, request: Request) -> AsyncIterator[None]:
        """Wait for a free slot and occupy it for the `async with` block, watching for a disconnect.

        The body of `request` must have been read. Raises TooManyRequests, and BadRequest if the client
        leaves.
        """
        request.state.left = threading.Event()
        reader_limit = self._reader_limits.setdefault(client_identity(request), self._new_reader_limit())
        leaving = asyncio.ensure_future(_wait_for_disconnect(request))
        try:
            async with reader_limit.acquire(leaving), self._shared_limit.acquire(leaving):
                yield
        finally:
            leaving.cancel()


def client_identity(request: Request) -> str:
    """Return the user of `request`, or the address of its client if the server asks for no token."""
    return user_access_of(request).user or (request.client.host if request.client else "")


class _QueuedSemaphore:
    """A semaphore with a bounded wait queue. Raises TooManyRequests when the queue is full."""

    def __init__(self, made: int, waiting: int) -> None:
        self._free = asyncio.Semaphore(made)
        self._waiting = waiting

    @asynccontextmanager
    async def acquire(self, leaving: asyncio.Future[None]) -> AsyncIterator[None]:
        await self._wait_for_slot(leaving)
        try:
            yield
        finally:
            self._free.release()

    async def _wait_for_slot(self, leaving: asyncio.Future[None]) -> None:
        if not self._free.locked():
            await self._free.acquire()
            return
        if not self._waiting:
            raise TooManyRequests("the server is busy with slow requests: try again later")
        self._waiting -= 1
        turn = asyncio.ensure_future(self._free.acquire())
        try:
            await asyncio.wait((turn, leaving), return_when=asyncio.FIRST_COMPLETED)
            if leaving.done():
                raise BadRequest(CLIENT_HAS_LEFT)
        except BaseException:
            if not turn.cancel():
                self._free.release()
            raise
        finally:
            self._waiting += 1


class ServerConcurrencyLimits:
    """A server's separate concurrency limits for slow queries such as `why`, long lists, and exports."""

    def __init__(self) -> None:
        self.questions = ConcurrencyLimit(made=3, waiting=12)
        self.lists = ConcurrencyLimit(made=2, waiting=256)
        self.periods = ConcurrencyLimit(made=2, waiting=256)
        """Their readers wait for one shared computation, so they must not take the slots of other lists."""
        self.pages = ConcurrencyLimit(made=4, waiting=4096)
        """Pages of the log and short lists. They are quick, but each can need megabytes."""
        self.exports = ConcurrencyLimit(made=2, waiting=0)


def concurrency_limits_of(request: Request) -> ServerConcurrencyLimits:
    return cast(ServerConcurrencyLimits, request.app.state.slots)


async def run_in_question_slot[T](request: Request, compute: Callable[[], T]) -> T:
    """Run one slow step of a request that holds no slot otherwise. Raises as `ConcurrencyLimit.acquire`."""
    async with concurrency_limits_of(request).questions.acquire(request):
        return await run_in_threadpool(compute)


class LimitedRoute(APIRoute):
    """A route whose answers are slow, so that only a few are computed at a time."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        """Return the limit that applies to `request`; None if it is not limited."""
        return concurrency_limits_of(request).questions

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        answer = super().get_route_handler()

        async def handle_within_limit(request: Request) -> Response:
            slots = self.concurrency_limit_for(request)
            if slots is None:
                return await answer(request)
            async with slots.acquire(request):
                return await answer(request)

        return handle_within_limit


class PastStateRoute(LimitedRoute):
    """A route that is limited only for requests about the past, which must replay the log."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        return concurrency_limits_of(request).questions if needs_past_state(request) else None


class LogScanRoute(LimitedRoute):
    """A route whose lists are slow, since they read much of the log."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        return None if "position" in request.path_params else concurrency_limits_of(request).lists


def needs_past_state(request: Request) -> bool:
    parameters = request.query_params
    past = (
        parameters.get("at")
        or parameters.get("continue")
        or parameters.get("resourceVersionMatch") == "Exact"
    )
    return request.method in ("GET", "HEAD") and bool(past)


def has_disconnected(request: Request) -> bool:
    """Return whether the client has disconnected. Works only inside `ConcurrencyLimit.acquire`."""
    left: threading.Event = request.state.left
    return left.is_set()


async def _wait_for_disconnect(request: Request) -> None:
    while (await request.receive())["type"] != "http.disconnect":
        pass
    request.state.left.set()
