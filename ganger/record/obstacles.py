"""Why a scheduler binds nothing.

A gate before a turn is no bool: it returns an Obstacle or None. The loop passes the Obstacle at which it has
stopped to its `RecorderProgress`. The output, the metrics and `/readyz` all read it from there.
"""

from typing import Literal, NamedTuple

from ganger.store.errors import ClockWrong, StoreError

ObstacleReason = Literal["starting", "store", "clock", "cluster", "name", "binding", "hung"]
"""The values of a metric's label. docs/reference/metrics.md explains each."""


class Obstacle(NamedTuple):
    """A reason why the scheduler cannot bind Pods right now.

    `is_usual` marks one that is normal at startup or takeover, and a fault only if it lasts.
    """

    reason: ObstacleReason
    message: str
    is_usual: bool = False


STARTING = Obstacle("starting", "the replica has not read its log and the cluster yet", is_usual=True)
CATCHING_UP = Obstacle("starting", "the replica is catching up with the cluster after a pause", is_usual=True)


def obstacle_from_error(error: StoreError) -> Obstacle:
    return Obstacle("clock" if isinstance(error, ClockWrong) else "store", str(error))
