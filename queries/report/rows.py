"""The projection of a log that reports are made of: one row for each job, and the capacity over time.

Times are in microseconds. A row depends on the events alone, never on when it is read: what has not ended
has the end None.
"""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec


class Period(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """So many `gpus` from `begin` until `end`, which is not part of it."""

    begin: int
    end: int | None
    gpus: int


class JobRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A job, as `why -A` names it. `id` tells it from an earlier job with the same name.

    `created <= admitted <= bound <= started` are the first times at which the job was admitted or resumed,
    had nodes for the Pods that it needs, and ran them. Each is None until then, and so are all later ones.
    A job without a queue that was never suspended is admitted when it is created. A job can have `ended`
    without having started. `queue` is empty if it has none.
    """

    id: str
    kind: str
    namespace: str
    name: str
    queue: str
    gpus: int
    created: int
    admitted: int | None = None
    bound: int | None = None
    started: int | None = None
    ended: int | None = None
    preempted: tuple[int, ...] = ()
    """One time for each preemption of the job, however many Pods it lost."""
    allocated: tuple[Period, ...] = ()
    """What its Pods on nodes requested. Periods can overlap, and then add up."""
    lost: tuple[Period, ...] = ()
    """The parts of `allocated` that ended in a preemption."""
    waiting: tuple[Period, ...] = ()
    """The GPUs that it requested and did not have, except while a user had suspended it."""
    needs: int = 1
    """How many of its Pods need nodes for it to be `bound`."""


class Capacity(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """From this time on, the nodes have so many allocatable GPUs. Of steps with one time, the last counts.

    Nodes that are older than the log count from the time 0.
    """

    at: int
    gpus: int


class Projection(NamedTuple):
    """What a source knows of the time from `begin` to `end`. `jobs` are sorted by `created`, then `id`.

    `notes` are sentences on what it lacks, such as the jobs that were deleted before a file was saved.
    """

    begin: int
    end: int
    jobs: Sequence[JobRow]
    capacity: Sequence[Capacity]
    notes: tuple[str, ...] = ()
    knows_free_gpus: bool = True
