"""What a job can be doing."""

import enum
from typing import Final

from ganger.interpreting.workloads.lives.ending import LifeState


class PeriodActivity(enum.StrEnum):
    """What a job does in a period."""

    WAITING = "waiting"
    RUNNING = "running"
    SUSPENDED = "suspended"
    IDLE = "idle"

    @property
    def state(self) -> LifeState:
        """How a job stands that does this, unless it has ended."""
        return LifeState.SUSPENDED if self is PeriodActivity.IDLE else LifeState(self.value)


class Activity(enum.IntEnum):
    """What a job does, in more detail. The first three are waits."""

    LACKS_PODS = 0
    """It has lost Pods, which are not replaced yet."""
    LACKS_NODES = 1
    """It waits for a queue or a scheduler, or for its first Pods."""
    STARTS = 2
    """The Pods that it needs have nodes, but do not run."""
    RUNS = 3
    SUSPENDED = 4
    IDLE = 5

    @property
    def told_as(self) -> PeriodActivity:
        return _TOLD_AS.get(self, PeriodActivity.WAITING)


_TOLD_AS: Final = {
    Activity.RUNS: PeriodActivity.RUNNING,
    Activity.SUSPENDED: PeriodActivity.SUSPENDED,
    Activity.IDLE: PeriodActivity.IDLE,
}
