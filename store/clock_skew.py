"""Compares this machine's clock with the database's, so that no event gets a wrong time.

The newest time in a log cannot serve for that, since simulated logs have virtual times.
"""

import logging
from collections.abc import Callable
from typing import Final

from ganger.domain.kube.times import SECOND
from ganger.store.errors import ClockWrong
from ganger.text.ages import format_duration

TOLERANCE_US: Final = 60 * SECOND
"""A larger difference means that one of the clocks is wrong."""

COMPARE_INTERVAL_US: Final = 60 * SECOND

JUMP_US: Final = SECOND
"""If this machine's clock was changed by more than this, the clocks are compared at once."""

Now = Callable[[], int]
"""A clock, in microseconds."""

log = logging.getLogger("ganger.store")


class ClockSkew:
    """Detects skew between the local clock and the database's. `ask` is None if they are one clock."""

    def __init__(self, ask: Now | None) -> None:
        self._ask = ask
        self._compared: tuple[int, int] | None = None
        self._skew = 0
        self.tells_jumps = ask is None
        """Whether `raise_if_skewed` warns of a large jump, since there is no other clock to compare with."""

    def measure_skew(self, wall: Now) -> int:
        """Return how many microseconds the local clock is ahead of the database's; negative if behind.

        A difference within the round trip of the query counts as 0.
        """
        if self._ask is None:
            return 0
        before, there, after = wall(), self._ask(), wall()
        return 0 if before <= there <= after else (before + after) // 2 - there

    def raise_if_skewed(self, wall: Now, steady: Now) -> None:
        """Raise ClockWrong if the local wall clock differs from the database's by more than a minute.

        The database is queried once a minute, and whenever the wall clock jumps against the monotonic clock
        `steady`.
        """
        now = steady()
        offset = wall() - now
        jump = 0 if self._compared is None else offset - self._compared[1]
        if self.tells_jumps and abs(jump) > TOLERANCE_US:
            log.warning(
                "this machine's clock has jumped %s by %s; the times of events only go forward",
                "forward" if jump > 0 else "back",
                format_duration(abs(jump) + SECOND // 2),
            )
        if (
            self._compared is None
            or abs(self._skew) > TOLERANCE_US
            or now - self._compared[0] > COMPARE_INTERVAL_US
            or abs(jump) > JUMP_US
        ):
            self._skew, self._compared = self.measure_skew(wall), (now, offset)
        if abs(self._skew) > TOLERANCE_US:
            raise ClockWrong(describe_clock_skew("database", self._skew) + ": correct it, then try again")


def describe_clock_skew(other: str, skew_us: int) -> str:
    direction = "ahead of" if skew_us > 0 else "behind"
    return f"this machine's clock is {format_duration(abs(skew_us) + SECOND // 2)} {direction} the {other}'s"
