"""Waiting in a test for a stream to grow."""

import time
from collections.abc import Callable
from threading import Condition
from types import TracebackType
from typing import Self

from ganger.store.engine import Store

LONG_S = 60.0
"""Longer than anything here should take: reaching it is the failure."""


class Subscriber:
    """Collects the positions of `stream` that the change feed announces within a `with`."""

    def __init__(self, store: Store, stream: str) -> None:
        self.positions: list[int] = []
        self._store = store
        self._stream = stream
        self._changed = Condition()

    def wait(self, position: int, timeout_s: float = LONG_S) -> bool:
        """Wait until the stream has reached `position`; False if it does not."""
        deadline = time.monotonic() + timeout_s
        with self._changed:
            while self._store.change_feed.last_reported_position(self._stream) < position:
                if not self._changed.wait(deadline - time.monotonic()):
                    return False
        return True

    def __enter__(self) -> Self:
        self._unsubscribe = self._store.change_feed.subscribe(self._on_change)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._unsubscribe()

    def _on_change(self, stream: str, position: int) -> None:
        if stream == self._stream:
            with self._changed:
                self.positions.append(position)
                self._changed.notify_all()


def wait_for(condition: Callable[[], bool]) -> None:
    """Return as soon as `condition` is true; fail after a timeout."""
    deadline = time.monotonic() + LONG_S
    while not condition():
        assert time.monotonic() < deadline, "it has not happened for a long time"
        time.sleep(0.01)
