"""Lets a thread give way to the others of its process. Python has no priorities for its global lock."""

import time
from typing import Final

_SLICE_S: Final = 0.002
_BUSY_SHARE: Final = 0.05
"""The other threads count as busy if they have used this share of a core since the last look."""


class ThreadThrottle:
    """Throttles the thread that creates it to a `share` of the time while the other threads are busy."""

    def __init__(self, share: float = 0.1) -> None:
        self._pause_s = _SLICE_S / share - _SLICE_S
        self._looked_at, self._others_s = time.monotonic(), _other_threads_cpu_s()
        self._slice_ends = self._looked_at + _SLICE_S
        self._step_began_cpu_s = time.thread_time()

    def sleep_if_others_busy(self) -> None:
        if time.monotonic() < self._slice_ends:
            return
        if self._were_others_busy():
            time.sleep(self._pause_s)
        self._slice_ends = time.monotonic() + _SLICE_S

    def sleep_while_others_busy(self) -> None:
        """Like `sleep_if_others_busy`, for steps that take many slices: each slice allows one pause."""
        slices = int((time.thread_time() - self._step_began_cpu_s) / _SLICE_S)
        if not slices:
            return
        for _ in range(slices):
            if not self._were_others_busy():
                break
            time.sleep(self._pause_s)
        self._step_began_cpu_s = time.thread_time()

    def _were_others_busy(self) -> bool:
        """Return whether the other threads were busy since the last look."""
        now, others_s = time.monotonic(), _other_threads_cpu_s()
        were_busy = others_s - self._others_s > _BUSY_SHARE * (now - self._looked_at)
        self._looked_at, self._others_s = now, others_s
        return were_busy


def _other_threads_cpu_s() -> float:
    return time.process_time() - time.thread_time()
