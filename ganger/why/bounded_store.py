"""A mapping of limited size, below the caches of answers."""

import threading
from collections import OrderedDict
from collections.abc import Hashable
from typing import Generic, TypeVar

Value = TypeVar("Value")


class BoundedStore(Generic[Value]):
    """A thread-safe cache of limited size, which drops the entry that was written longest ago."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._oldest_first: OrderedDict[Hashable, Value] = OrderedDict()
        self._lock = threading.Lock()

    def get(self, key: Hashable) -> Value | None:
        with self._lock:
            return self._oldest_first.get(key)

    def put(self, key: Hashable, value: Value) -> None:
        with self._lock:
            self._oldest_first[key] = value
            self._oldest_first.move_to_end(key)
            if len(self._oldest_first) > self._most:
                self._oldest_first.popitem(last=False)
