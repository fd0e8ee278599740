"""What a report says: the JSON of `ganger report`. Hours have six decimals, and seconds have three."""

from typing import Final, Literal, TypeAlias, get_args

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import astuple

GroupBy: TypeAlias = Literal["namespace", "queue", "size", "job"]
GROUPINGS: Final[tuple[GroupBy, ...]] = get_args(GroupBy)

GROUP_COLUMNS: Final = (
    *("name", "jobs", "not_started", "preemptions", "gpu_hours"),
    *(f"wait_{each}_seconds" for each in ("mean", "median", "p95", "max")),
    *(f"wait_{each}_hours" for each in ("queue", "scheduling", "startup")),
)
JOB_COLUMNS: Final = ("namespace", "kind", "queue", "gpus", "created", "started", "ended")
"""The columns that only a report by job has."""


class GpuHours(msgspec.Struct, frozen=True, rename="camel"):
    """`allocatable` is that of the whole cluster. The last two are parts of `allocated`."""

    allocatable: float
    allocated: float
    idle_while_jobs_waited: float
    allocated_before_start: float
    lost_to_preemption: float


class WaitFigures(msgspec.Struct, frozen=True, gc=False):
    """In seconds. A job that has not started counts with its wait so far. Without jobs, all are 0."""

    mean: float = 0
    median: float = 0
    p95: float = 0
    max: float = 0


class WaitHours(msgspec.Struct, frozen=True, gc=False):
    """The sum of all waits, by their parts."""

    queue: float
    scheduling: float
    startup: float


class ReportGroup(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """`gpuHours` include those of older jobs. All else is about the jobs that were created in the window.

    The fields from `namespace` on are there only if the group is one job.
    """

    name: str
    jobs: int
    not_started: int
    preemptions: int
    gpu_hours: float
    wait_seconds: WaitFigures
    wait_hours: WaitHours
    namespace: str | UnsetType = UNSET
    kind: str | UnsetType = UNSET
    queue: str | UnsetType | None = UNSET
    gpus: int | UnsetType = UNSET
    created: str | UnsetType = UNSET
    started: str | UnsetType | None = UNSET
    ended: str | UnsetType | None = UNSET


class Report(msgspec.Struct, frozen=True, rename="camel"):
    """`since` and `until` are the part of the window that the source has.

    `knowsFreeGpus` is false if the Nodes, or the Pods of some namespaces, were not read. Then `allocatable`
    and `idleWhileJobsWaited` count only what was read.
    """

    since: str
    until: str
    gpu_hours: GpuHours
    groups: tuple[ReportGroup, ...]
    total: ReportGroup
    notes: tuple[str, ...]
    knows_free_gpus: bool = True

    def rows(self) -> list[dict[str, str | float | None]]:
        """A flat row for each group, with the columns of the CSV. There is none for the total."""
        return [_row(group) for group in self.groups]


def _row(group: ReportGroup) -> dict[str, str | float | None]:
    counts = group.name, group.jobs, group.not_started, group.preemptions, group.gpu_hours
    values = *counts, *astuple(group.wait_seconds), *astuple(group.wait_hours)
    of_job = {name: getattr(group, name) for name in JOB_COLUMNS if group.namespace is not UNSET}
    return dict(zip(GROUP_COLUMNS, values, strict=True)) | of_job
