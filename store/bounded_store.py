"""A mapping of limited size, below the caches of answers."""

import threading
from collections import OrderedDict
from collections.abc import Callable, Hashable

from ganger.store.skipped_damage import skipped_events


class BoundedStore[Value]:
    """A thread-safe cache of limited total size. It drops the entry that was written longest ago."""

    def __init__(self, most: int, size_of: Callable[[Value], int] = lambda _: 1) -> None:
        self._most = most
        self._size_of = size_of
        self._size = 0
        self._oldest_first: OrderedDict[Hashable, Value] = OrderedDict()
        self._lock = threading.Lock()

    def get(self, key: Hashable) -> Value | None:
        with self._lock:
            return self._oldest_first.get(key)

    def put(self, key: Hashable, value: Value) -> None:
        """Keep `value`, unless the running question has skipped damage, on which the value may rest."""
        if skipped_events():
            return
        with self._lock:
            if key in self._oldest_first:
                self._size -= self._size_of(self._oldest_first.pop(key))
            self._oldest_first[key] = value
            self._size += self._size_of(value)
            while self._size > self._most:
                _, oldest = self._oldest_first.popitem(last=False)
                self._size -= self._size_of(oldest)

    def discard(self, key: Hashable) -> None:
        with self._lock:
            if key in self._oldest_first:
                self._size -= self._size_of(self._oldest_first.pop(key))
