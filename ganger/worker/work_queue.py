"""A work queue with delays: several threads take items, and no item is taken by two threads at once."""

import heapq
import time
from collections.abc import Callable, Hashable
from itertools import count
from threading import Condition
from typing import Generic, TypeVar

Item = TypeVar("Item", bound=Hashable)

_FEW = 64


class WorkQueue(Generic[Item]):
    """Items, each due at a time on the clock `steady` (seconds).

    The item that is due first is taken first. A new plan goes behind everything that is already due, so an
    item that is planned again and again does not delay the others.
    """

    def __init__(self, steady: Callable[[], float] = time.monotonic) -> None:
        self._steady = steady
        self._changed = Condition()
        self._order = count()
        self._heap: list[tuple[float, int, Item]] = []
        self._due: dict[Item, float] = {}
        self._postponed: dict[Item, float] = {}
        self._taken: set[Item] = set()
        self._closed = False

    def plan(self, item: Item, delay_s: float = 0.0) -> None:
        """Plan `item` for `delay_s` seconds from now, unless it is already planned for an earlier time."""
        due = self._steady() + delay_s
        with self._changed:
            due = max(due, self._postponed.get(item, due))
            if due < self._due.get(item, float("inf")):
                self._due[item] = due
                if item not in self._taken:
                    self._push(item)

    def postpone(self, item: Item, delay_s: float) -> None:
        """Plan `item`, which the caller has taken, for `delay_s` seconds from now and not earlier."""
        with self._changed:
            self._postponed[item] = self._due[item] = self._steady() + delay_s

    def take(self, *, wait: bool = True) -> Item | None:
        """Take the next item. No other thread gets it until `done` is called. None if the queue is closed.

        Waits until an item is due; without `wait`, returns None if there is none.
        """
        with self._changed:
            while not self._closed:
                left = self._until_next()
                if left is not None and left <= 0:
                    _, _, item = heapq.heappop(self._heap)
                    del self._due[item]
                    self._postponed.pop(item, None)
                    self._taken.add(item)
                    self._changed.notify()  # let another thread wait for the next item
                    return item
                if not wait:
                    return None
                self._changed.wait(left)
        return None

    def claim(self, item: Item) -> bool:
        """Take `item` although it is not due; False if another thread has it."""
        with self._changed:
            if item in self._taken:
                return False
            self._taken.add(item)
            return True

    def done(self, item: Item) -> None:
        """Allow other threads to take `item` again."""
        with self._changed:
            self._taken.remove(item)
            if item in self._due:
                self._push(item)

    def close(self) -> None:
        """Make `take` return None from now on."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def _push(self, item: Item) -> None:
        if len(self._heap) > 2 * len(self._due) + _FEW:  # most entries are outdated plans
            self._heap = [each for each in self._heap if self._is_current(each)]
            heapq.heapify(self._heap)
        heapq.heappush(self._heap, (self._due[item], next(self._order), item))
        self._changed.notify()

    def _is_current(self, planned: tuple[float, int, Item]) -> bool:
        due, _, item = planned
        return item not in self._taken and self._due.get(item) == due

    def _until_next(self) -> float | None:
        """Seconds until the next item is due; None if there is none."""
        while self._heap:
            if self._is_current(self._heap[0]):
                return self._heap[0][0] - self._steady()
            heapq.heappop(self._heap)
        return None
