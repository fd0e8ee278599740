"""Keeps the clock of a recorded cluster right, whatever the clock of the machine does.

The cluster's clock is pinned to the steady clock, so every duration that is measured with it is a steady one.
When the machine's clock jumps, either it was set or the machine has slept, which the steady clock does not
count. The API server knows which: the cluster's clock leaps only if the server's has leapt too.
"""

import logging
import math
from collections.abc import Callable
from typing import Final

from ganger.domain.kube.times import SECOND
from ganger.sources.api_server.errors import ClusterError
from ganger.store.clock_skew import JUMP_US, TOLERANCE_US, describe_clock_skew
from ganger.store.errors import ClockWrong
from ganger.text.ages import format_duration
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster_view import ClusterView

RECHECK_INTERVAL_US: Final = 5 * SECOND
"""How often the API server is asked while it disagrees or does not answer."""
SERVER_TIME_ERROR_US: Final = 2 * SECOND
"""An API server reports its time in whole seconds, and its answer takes a moment."""

log = logging.getLogger("ganger.recorder")


class ClockCheck:
    """Compares this machine's clock with the API server's. Ignores a virtual clock. Not thread-safe.

    `ask` returns the API server's time, or None if it reports none. Its ClusterError is passed on.
    """

    def __init__(self, cluster: ClusterView, ask: Callable[[], int | None]) -> None:
        self._clock = clock = cluster.clock
        self._skew = cluster.log.store.clock_skew
        self._skew.tells_jumps = False
        self._ask = ask
        self._problem = ""
        self._has_warned = False
        self._again_at = math.inf
        self._wall = 0
        """The machine's clock when it was last compared. As all times here, less the steady clock."""
        if isinstance(clock, SystemClock):
            self._wall = clock.wall() - clock.steady()
            self._sync_with_server(clock)

    def describe_problem(self) -> str:
        """Describe what is wrong with the machine's clock; empty if nothing is. Rechecks after a jump."""
        clock = self._clock
        if not isinstance(clock, SystemClock):
            return ""
        wall, before = clock.wall() - clock.steady(), clock.offset_us
        if abs(wall - self._wall) > JUMP_US or clock.steady() >= self._again_at:
            self._wall = wall
            clock.advance_to(clock.now())  # it must not go back
            try:
                self._sync_with_server(clock)
            except ClusterError as error:
                jumped = (
                    f"this machine's clock has jumped by {format_duration(abs(wall - before))}, and {error}"
                )
                self._problem = jumped if abs(wall - before) > TOLERANCE_US else ""
                self._again_at = clock.steady() + RECHECK_INTERVAL_US
            if (leap := clock.offset_us - before) > TOLERANCE_US:
                log.warning("this machine has slept for %s, by the API server's clock", format_duration(leap))
        return self._problem

    def warn_when_wrong_or_fixed(self) -> None:
        problem = self.describe_problem()
        if problem and not self._has_warned:
            log.warning("%s; this clock is not used for the times of events", problem)
        elif self._has_warned and not problem:
            log.warning("this machine's clock is right again")
        self._has_warned = bool(problem)

    def require_correct_clock(self) -> None:
        """Raise ClockWrong unless the API server and the database agree with the machine's clock."""
        if problem := self.describe_problem():
            raise ClockWrong(problem)
        if isinstance(self._clock, SystemClock):
            self._skew.raise_if_skewed(self._clock.wall, self._clock.steady)

    def _sync_with_server(self, clock: SystemClock) -> None:
        server_time, wall, offset_us = self._ask(), self._wall, clock.offset_us
        server = wall if server_time is None else server_time - clock.steady()
        if abs(wall - server) > TOLERANCE_US:
            skew = wall - server if wall > server else wall - server - SECOND  # not "39d" for 40 days
            self._problem = describe_clock_skew("API server", skew) + ": correct it"
            self._again_at = clock.steady() + RECHECK_INTERVAL_US
            clock.pin(offset_us if abs(offset_us - server) <= TOLERANCE_US else server)
        else:
            self._problem, self._again_at = "", math.inf
            clock.pin(
                wall
                if abs(wall - server) <= max(abs(offset_us - server), SERVER_TIME_ERROR_US)
                else offset_us
            )
