"""Lets a thread give way to the others of its process. Python has no priorities for its global lock."""

import time
from typing import Final

_SLICE_S: Final = 0.002
_PAUSE_S: Final = 0.018
_BUSY_SHARE: Final = 0.05
"""The other threads count as busy if they have used this share of a core since the last look."""


class ThreadThrottle:
    """Throttles the thread that creates it to a tenth of the time while the other threads are busy."""

    def __init__(self) -> None:
        self._looked_at, self._others_s = time.monotonic(), _other_threads_cpu_s()
        self._slice_ends = self._looked_at + _SLICE_S

    def sleep_if_others_busy(self) -> None:
        if (now := time.monotonic()) < self._slice_ends:
            return
        others_s = _other_threads_cpu_s()
        if others_s - self._others_s > _BUSY_SHARE * (now - self._looked_at):
            time.sleep(_PAUSE_S)
        self._looked_at, self._others_s, self._slice_ends = now, others_s, time.monotonic() + _SLICE_S


def _other_threads_cpu_s() -> float:
    return time.process_time() - time.thread_time()
