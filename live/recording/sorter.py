"""Puts the changes of all watches into the order in which they happened.

Each kind has a connection of its own, so a Pod can arrive before the Node that it was bound to. But the kinds
share one etcd, and with it one sequence of versions. A change is held until every watch has shown a version
that reaches it. A quiet watch shows none, so a change is also released after HOLD_S, with all older ones.

The order across kinds is a help, not a promise: the fold accepts any. The order within a watch is kept.
"""

import time
from collections.abc import Callable
from threading import Condition
from typing import Final, NamedTuple

from ganger.live.api_server.watches import number_of_version
from ganger.live.recording.arrivals import Arrival, Changed, ListBegan, ListEnded, ListPart, Scope, WatchBroke

HOLD_S: Final = 0.2
TICK_S: Final = 0.05
"""How long `take` collects arrivals, so that many share one commit."""
MOST_BYTES: Final = 8 << 20
"""With so much in the sorter, the readers wait, and by TCP so does the API server."""

_OVERHEAD_BYTES: Final = 500


class _Held(NamedTuple):
    version: int
    since_s: float
    arrival: Arrival


class Sorter:
    """A bounded queue from many threads to one. `now_s` is a steady clock."""

    def __init__(self, now_s: Callable[[], float] = time.monotonic) -> None:
        self._now_s = now_s
        self._changed = Condition()
        self._held: list[_Held] = []
        self._ready: list[_Held] = []
        self._shown: dict[Scope, int] = {}
        self._bytes = 0
        self._closed = False

    def put(self, arrival: Arrival) -> None:
        """Add an arrival; waits while the sorter is full. After `close` it is dropped."""
        # The thread that takes also starts the reflectors. It would wait for itself.
        may_wait = not (isinstance(arrival, WatchBroke) and arrival.cause == "listing")
        with self._changed:
            while may_wait and self._is_full() and not self._closed:
                self._changed.wait()
            if self._closed:
                return
            self._add(arrival)
            self._bytes += _size_of(arrival)
            if self._is_full():
                self._changed.notify_all()

    def take(self, wait_s: float = TICK_S) -> tuple[list[Arrival], dict[str, float]]:
        """What is due after `wait_s`, in order, and by resource since when the oldest of it has waited.

        Everything is due at once if the sorter is full or closed.
        """
        with self._changed:
            if self._changed.wait_for(lambda: self._is_full() or self._closed, wait_s):
                self._release()
            else:
                old = self._now_s() - HOLD_S
                overdue = [each.version for each in self._held if each.since_s <= old]
                self._release(max([min(self._shown.values(), default=0), *overdue]))
            taken, self._ready = self._ready, []
            self._bytes -= sum(_size_of(each.arrival) for each in taken)
            self._changed.notify_all()
        oldest = {each.arrival.scope.resource: each.since_s for each in reversed(taken)}
        return [each.arrival for each in taken], oldest

    def close(self) -> None:
        """Accept nothing more."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def _is_full(self) -> bool:
        return self._bytes >= MOST_BYTES

    def _add(self, arrival: Arrival) -> None:
        scope = arrival.scope
        if isinstance(arrival, ListBegan | ListPart | ListEnded):
            # A list has no place among versions, and those of a restored cluster begin lower.
            self._release()
            self._ready.append(_Held(0, self._now_s(), arrival))
            self._shown.pop(scope, None)
            if isinstance(arrival, ListEnded) and arrival.version:
                self._shown[scope] = number_of_version(arrival.version)
            return
        reached = number_of_version(arrival.version) if isinstance(arrival, Changed) else 0
        self._shown[scope] = version = max(reached, self._shown.get(scope, 0))
        self._held.append(_Held(version, self._now_s(), arrival))

    def _release(self, until: int | None = None) -> None:
        self._held.sort(key=lambda each: each.version)
        due = sum(until is None or each.version <= until for each in self._held)
        self._ready += self._held[:due]
        del self._held[:due]


def _size_of(arrival: Arrival) -> int:
    return _OVERHEAD_BYTES + (arrival.size if isinstance(arrival, Changed | ListPart) else 0)
