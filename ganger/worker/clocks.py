"""Clocks. The time of events and decisions comes from here.

Each cluster has its own clock, which moves to the time of each event that is folded. So a cluster continues
from its last event, even if that is in the future: after a simulation, or after an error of the machine's
clock.
"""

import time
from collections.abc import Callable
from typing import Protocol

from ganger.domain.kube.times import SECOND

VIRTUAL_START_US = 1_767_225_600 * SECOND
"""2026-01-01T00:00:00Z, the default start of virtual time."""


class Clock(Protocol):
    """Returns the time in microseconds since 1970."""

    def now(self) -> int:
        """The current time, never before a time that was passed to `advance_to`."""
        ...

    def advance_to(self, moment: int) -> None:
        """Move to `moment`; a moment in the past changes nothing."""
        ...


def wall_us() -> int:
    """Return the machine's date in microseconds since 1970. It can jump."""
    return time.time_ns() // 1_000


def steady_us() -> int:
    """Return a monotonic time in microseconds."""
    return time.monotonic_ns() // 1_000


class SystemClock:
    """The machine's clock, except that it never falls behind a time passed to `advance_to`."""

    def __init__(self, *, wall: Callable[[], int] = wall_us, steady: Callable[[], int] = steady_us) -> None:
        self.wall = wall
        self.steady = steady
        self._ahead_us = -steady()  # the difference to the steady clock after the last `advance_to`
        self.offset_us = wall() - steady()
        """The date minus the steady clock's time: as measured at the start, or as given to `pin`."""
        self._is_pinned = False

    def now(self) -> int:
        if self._is_pinned:
            return self.steady() + max(self.offset_us, self._ahead_us)
        return max(self.wall(), self.steady() + self._ahead_us)

    def pin(self, offset_us: int) -> None:
        """From now on, use the monotonic clock plus `offset_us`, and ignore wall clock jumps."""
        self.offset_us, self._is_pinned = offset_us, True

    def advance_to(self, moment: int) -> None:
        self._ahead_us = max(self._ahead_us, moment - self.steady())


class VirtualClock:
    """A clock that only moves when `advance_to` is called."""

    def __init__(self, start: int) -> None:
        self._now = start

    def now(self) -> int:
        return self._now

    def advance_to(self, moment: int) -> None:
        self._now = max(self._now, moment)


def now_ignoring_forward_jumps(clock: Clock) -> int:
    """Return the current time, without the effect of clock jumps or of events dated in the future."""
    if isinstance(clock, SystemClock):
        return min(clock.wall(), clock.steady() + clock.offset_us)
    return clock.now()
