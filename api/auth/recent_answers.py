"""A cache whose entries expire."""

from collections.abc import Callable, Hashable
from typing import Generic, TypeVar

from ganger.why.bounded_store import BoundedStore

Value = TypeVar("Value")


class RecentAnswers(Generic[Value]):
    """Keeps the `most` newest answers, each for `keep_us`. Any thread can use it."""

    def __init__(self, most: int, keep_us: int, now_us: Callable[[], int]) -> None:
        self._keep_us = keep_us
        self._now_us = now_us
        self._kept: BoundedStore[tuple[int, Value]] = BoundedStore(most)

    def answer(self, question: Hashable, ask: Callable[[], Value]) -> Value:
        """The recent answer to `question`, or that of `ask`. An error of `ask` is not kept."""
        now = self._now_us()
        known = self._kept.get(question)
        if known is not None and now < known[0]:
            return known[1]
        value = ask()
        self._kept.put(question, (now + self._keep_us, value))
        return value
