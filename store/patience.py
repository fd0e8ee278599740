"""How long the writes of this thread may wait for a locked store.

A write passes several queues: of requests, of threads, and of the database. They share one time limit.
"""

import math
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final, NamedTuple

MIN_WAIT_S: Final = 0.05
"""A write whose time is up still gets one try, which outlasts an ordinary write of another process."""

SLACK_S: Final = 0.1
"""A write may wait so much too long, which saves most writes the statement that sets their time limit."""


class Patience(NamedTuple):
    """`since` is when the wait began, by the monotonic clock. `most_s` can shorten the store's time limit."""

    since: float
    most_s: float = math.inf

    def seconds_left(self, timeout_s: float, last_progress: float = -math.inf) -> float:
        """The wait begins again at `last_progress`, since a queue that moves is not locked."""
        return max(self.since, last_progress) + min(timeout_s, self.most_s) - time.monotonic()


_LIMITS: Final[ContextVar[tuple[float | None, float]]] = ContextVar("patience", default=(None, math.inf))


def current_patience() -> Patience:
    """Return the patience of a write that begins now."""
    since, most_s = _LIMITS.get()
    return Patience(time.monotonic() if since is None else since, most_s)


@contextmanager
def limited_patience(*, since: float | None = None, most_s: float = math.inf) -> Iterator[None]:
    """Count the wait of each write in the block from `since`, or else from its own start."""
    token = _LIMITS.set((since, most_s))
    try:
        yield
    finally:
        _LIMITS.reset(token)
