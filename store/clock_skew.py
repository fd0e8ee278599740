"""Compares this machine's clock with the database's, so that no event gets a wrong time."""

import logging
from collections.abc import Callable
from typing import Final

from ganger.domain.kube.ages import format_duration
from ganger.domain.kube.times import SECOND
from ganger.store.errors import ClockWrong

TOLERANCE_US: Final = 60 * SECOND
"""A larger difference means that one of the clocks is wrong."""

COMPARE_INTERVAL_US: Final = 60 * SECOND

JUMP_US: Final = SECOND
"""If this machine's clock was changed by more than this, the clocks are compared at once."""

Now = Callable[[], int]
"""A clock, in microseconds."""

log = logging.getLogger("ganger.store")


class ClockSkew:
    """Detects that this machine's clock differs from the database's, which `ask` reads (None: same)."""

    def __init__(self, ask: Now | None) -> None:
        self._ask = ask
        self._compared: tuple[int, int] | None = None
        self._skew = 0
        self.tells_jumps = ask is None
        """Whether `raise_if_skewed` warns of a large jump, since there is no other clock to compare with."""

    def measure_skew(self, wall: Now) -> int:
        """Return by how many microseconds `wall` is ahead of the database; negative: behind it.

        The database reads its clock between question and answer. A difference within that time does not
        count.
        """
        if self._ask is None:
            return 0
        before, there, after = wall(), self._ask(), wall()
        return 0 if before <= there <= after else (before + after) // 2 - there

    def raise_if_skewed(self, wall: Now, steady: Now) -> None:
        """Raise ClockWrong if `wall` is more than a minute off. `steady` is a clock that is never changed.

        The database is asked once a minute, and when `wall` was changed.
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
