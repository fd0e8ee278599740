"""The parts of long answers. A part can need megabytes, so few are read at a time, and none is kept."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from functools import partial
from typing import Final
from weakref import WeakKeyDictionary

from starlette.concurrency import run_in_threadpool
from starlette.responses import StreamingResponse
from starlette.types import Send

from ganger.domain.errors import drop_tracebacks

_SMALL_PART_BYTES: Final = 16 * 1024


class PartThreads:
    """A few threads, which serve the answers in the order in which they ask for their next part."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._free: WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Semaphore] = WeakKeyDictionary()

    async def run[T](self, read: Callable[..., T], *arguments: object) -> T:
        async with self._free.setdefault(asyncio.get_running_loop(), asyncio.Semaphore(self._count)):
            return await run_in_threadpool(read, *arguments)

    async def iterate[T](self, parts: Iterator[T]) -> AsyncIterator[T]:
        """Yield the parts, of which none may be None. Each is read when the one before it was taken."""
        while (part := await self.run(partial(next, parts, None))) is not None:
            yield part


LIST_THREADS: Final = PartThreads(2)
LOG_THREADS: Final = PartThreads(4)
"""They are separate, since the search for a rare event takes long."""


class AnswerInParts(StreamingResponse):
    """A streamed answer that frees its parts at once when its client leaves.

    The answer is then cancelled, and the task that has run it stays in a reference cycle with that error.
    """

    async def stream_response(self, send: Send) -> None:
        try:
            await super().stream_response(send)
        except asyncio.CancelledError as cancelled:
            drop_tracebacks(cancelled)
            del self.body_iterator
            raise


async def releasing_parts(parts: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Follow each large part with an empty one. A response keeps its last part while its stream is quiet."""
    async for part in parts:
        is_large = len(part) > _SMALL_PART_BYTES
        yield part
        del part
        if is_large:
            yield b""
