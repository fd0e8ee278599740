"""Paces the updates of open pages, so that any number of them takes a fixed share of a busy server's time.

Any event can change any page, so each open page asks for an update after each burst of events. The updates of
one kind of page stand in a line, where they need neither a thread nor a slot. After each update its line
rests for a multiple of the time that it took, unless the log has become quiet. The slow parts have lines of
their own, so a verdict never waits for a search.
"""

import asyncio
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Hashable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final

from fastapi import Request

from ganger.api.concurrency_limits import CLIENT_HAS_LEFT, ConcurrencyLimit, has_disconnected
from ganger.domain.errors import BadRequest

REST_FACTOR: Final = 6
MAX_REST_S: Final = 20.0

QUIET_S: Final = 2.0
"""The log is quiet after so long without an event. For a line of slow updates, it takes longer."""

MAX_WAITING: Final = 1024

_POLL_S: Final = 0.1


@dataclass
class _Line:
    turns: ConcurrencyLimit = field(default_factory=lambda: ConcurrencyLimit(made=1, waiting=MAX_WAITING))
    requests: int = 0
    took_s: float = 0.0
    rests_until: float = 0.0


class UpdatePacer:
    """The lines of one cluster, whose newest position `head` returns at once. For use in one event loop."""

    def __init__(self, head: Callable[[], int]) -> None:
        self._head = head
        self._lines: defaultdict[Hashable, _Line] = defaultdict(_Line)
        self._position, self._grew_at = 0, time.monotonic()

    @asynccontextmanager
    async def turn(self, request: Request, kind: Hashable) -> AsyncIterator[None]:
        """Wait until an update of this `kind` may be computed. Raises as `ConcurrencyLimit.acquire`."""
        line = self._lines[kind]
        line.requests += 1
        try:
            async with line.turns.acquire(request):
                await self._finish_rest(request, line)
                began = time.monotonic()
                yield
                self._begin_rest(line, began)
        finally:
            line.requests -= 1

    async def _finish_rest(self, request: Request, line: _Line) -> None:
        quiet_s = max(QUIET_S, REST_FACTOR * line.took_s)
        while self._seconds_without_event() < quiet_s and (left := line.rests_until - time.monotonic()) > 0:
            await asyncio.sleep(min(left, _POLL_S))
            if has_disconnected(request):
                raise BadRequest(CLIENT_HAS_LEFT)

    def _begin_rest(self, line: _Line, began: float) -> None:
        """The lines in use divide the share of time equally."""
        now = time.monotonic()
        in_use = sum(each.requests > 0 or each.rests_until > now for each in self._lines.values())
        line.took_s = now - began
        line.rests_until = now + min(REST_FACTOR * in_use * line.took_s, MAX_REST_S)

    def _seconds_without_event(self) -> float:
        if (position := self._head()) != self._position:
            self._position, self._grew_at = position, time.monotonic()
        return time.monotonic() - self._grew_at
