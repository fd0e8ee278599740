"""Limits the time in which many jobs are checked."""

import time


class CheckTimeLimit:
    """A time limit for job checks, starting at the first (None: no limit). Counts the skipped checks."""

    def __init__(self, seconds: float | None) -> None:
        self._seconds, self.refused = seconds, 0
        self._ends: float | None = None

    def seconds_left(self) -> float | None:
        """Return None if there is no limit."""
        return self._seconds if self._ends is None else self._ends - time.monotonic()

    def allows_another(self) -> bool:
        if self._seconds is None:
            return True
        now = time.monotonic()
        self._ends = self._ends or now + self._seconds
        self.refused += now >= self._ends
        return now < self._ends
