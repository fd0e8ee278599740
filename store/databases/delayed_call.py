"""Runs a task shortly after it was asked for, in a thread that exists only until then."""

import threading
from collections.abc import Callable


class DelayedCall:
    """`task` returns whether it is done. If not, it runs again after the same delay."""

    def __init__(self, task: Callable[[], bool], delay_s: float) -> None:
        self._task = task
        self._delay_s = delay_s
        self._timer: threading.Timer | None = None
        self._timer_lock = threading.Lock()
        self._running = threading.Lock()

    def request(self) -> None:
        """Run the task after the delay, unless a run is due already."""
        with self._timer_lock:
            if self._timer is None:
                self._timer = threading.Timer(self._delay_s, self._run_and_retry)
                self._timer.name, self._timer.daemon = "checkpoint", True
                self._timer.start()

    def flush(self) -> None:
        """Run the task at once if it was asked for, and leave no run due."""
        with self._running:
            if self._take_request():
                self._task()

    def _run_and_retry(self) -> None:
        with self._running:
            if self._take_request() and not self._task():
                self.request()

    def _take_request(self) -> bool:
        with self._timer_lock:
            timer, self._timer = self._timer, None
        if timer is not None:
            timer.cancel()
        return timer is not None
