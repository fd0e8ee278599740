"""A cache whose entries expire."""

import threading
from collections import OrderedDict
from collections.abc import Callable, Hashable
from typing import Generic, TypeVar

Value = TypeVar("Value")


class RecentAnswers(Generic[Value]):
    """Keeps the `most` newest answers, each for `keep_us`. Any thread can use it."""

    def __init__(self, most: int, keep_us: int, now_us: Callable[[], int]) -> None:
        self._most = most
        self._keep_us = keep_us
        self._now_us = now_us
        self._oldest_first: OrderedDict[Hashable, tuple[int, Value]] = OrderedDict()
        self._lock = threading.Lock()

    def answer(self, question: Hashable, ask: Callable[[], Value]) -> Value:
        """The recent answer to `question`, or that of `ask`. An error of `ask` is not kept."""
        now = self._now_us()
        with self._lock:
            known = self._oldest_first.get(question)
        if known is not None and now < known[0]:
            return known[1]
        value = ask()
        with self._lock:
            self._oldest_first[question] = now + self._keep_us, value
            self._oldest_first.move_to_end(question)
            if len(self._oldest_first) > self._most:
                self._oldest_first.popitem(last=False)
        return value
