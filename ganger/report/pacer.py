"""Paces work in the background. Python runs one thread at a time, so such work delays each decision."""

import math
import threading
import time
from typing import Final

_STEP_S: Final = 0.001
_REST_PER_WORK: Final = 4
"""After each step, background work rests so many times longer than it worked."""

_BUSY_SHARE: Final = 0.2
"""The other threads are busy if they use this share of a core."""
_LOOK_AGAIN_S: Final = 0.1
_EXTRA_REST_S: Final = 10.0
"""For so long in each minute, background work gives way to busy threads. Any more, and it could starve."""


class Pacer:
    """Lets the thread that created it rest between its steps, and during a burst of other work."""

    def __init__(self, stopping: threading.Event) -> None:
        self._stopping = stopping
        self._step_began = time.thread_time()
        self._minute_began = -math.inf
        self._extra_rest_s = 0.0

    def rest_if_due(self) -> bool:
        """Rest if this thread has worked for a step. Returns whether it should stop."""
        worked_s = time.thread_time() - self._step_began
        if worked_s >= _STEP_S:
            self.rest(worked_s * _REST_PER_WORK)
            self._step_began = time.thread_time()
        return self._stopping.is_set()

    def rest(self, seconds: float = _LOOK_AGAIN_S) -> None:
        """Rest so long, and then for as long as a burst of other work lasts."""
        if time.monotonic() >= self._minute_began + 60:
            self._minute_began, self._extra_rest_s = time.monotonic(), 0
        others_are_busy = self._sleep(seconds)
        while others_are_busy and self._extra_rest_s < _EXTRA_REST_S:
            self._extra_rest_s += _LOOK_AGAIN_S
            others_are_busy = self._sleep(_LOOK_AGAIN_S)

    def _sleep(self, seconds: float) -> bool:
        """Sleep, and return whether the other threads were busy meanwhile."""
        began = time.process_time()
        if self._stopping.wait(seconds):
            return False
        return time.process_time() - began >= _BUSY_SHARE * seconds
