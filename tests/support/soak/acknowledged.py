"""The writes that servers acknowledged to concurrent clients. The log must contain them all."""

import threading
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple


class Change(NamedTuple):
    """A change that was acknowledged: to the object `subject` with this `uid`.

    `position` is that of its event, None of a deletion, whose answer does not tell it. `mark` is the value
    that the annotation `mark` was given.
    """

    subject: str
    uid: str
    position: int | None
    mark: str | None = None


class Acknowledged:
    """Changes in the order in which their answers came, and how clients fared meanwhile."""

    def __init__(self) -> None:
        self.answers: Counter[int] = Counter()  # by HTTP status
        self.latency_s = 0.0  # of the slowest answer
        self.defects: list[str] = []  # answers that no request may get
        self._changes: list[Change] = []
        self._grown = threading.Condition()

    def __len__(self) -> int:
        return len(self._changes)

    def __iter__(self) -> Iterator[Change]:
        return iter(self._changes)

    def add(self, change: Change) -> None:
        """Note what an answer said."""
        with self._grown:
            self._changes.append(change)
            self._grown.notify_all()

    def wait_for(self, more: int, timeout_s: float) -> bool:
        """Wait until there are so many more than now; whether that came to be in time."""
        with self._grown:
            enough = len(self) + more
            return self._grown.wait_for(lambda: len(self) >= enough, timeout_s)
