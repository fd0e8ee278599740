"""What a job can be doing."""

import enum


class Activity(enum.IntEnum):
    """What a job does in a period. The first three are waits."""

    LACKS_PODS = 0
    """It has lost Pods, which are not replaced yet."""
    LACKS_NODES = 1
    """It waits for a queue or a scheduler, or for its first Pods."""
    STARTS = 2
    """The Pods that it needs have nodes, but do not run."""
    RUNS = 3
    SUSPENDED = 4
    IDLE = 5
