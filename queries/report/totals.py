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
    """The GPU-hours of the window. They count what Pods request, not how busy the GPUs were."""

    allocatable: float
    """What the nodes of the whole cluster offered."""
    allocated: float
    """What the bound Pods of the reported jobs requested."""
    idle_while_jobs_waited: float
    """The free GPUs, up to the number that waiting jobs requested at that time."""
    allocated_before_start: float
    """The part of `allocated` that jobs had before their first start."""
    lost_to_preemption: float
    """The part of `allocated` that ended in a preemption."""


class WaitFigures(msgspec.Struct, frozen=True, gc=False):
    """In seconds. A job that has not started counts with its wait so far. Without jobs, all are 0."""

    mean: float = 0
    """The mean wait, in seconds."""
    median: float = 0
    """The shortest wait that 50% of the jobs did not exceed, in seconds."""
    p95: float = 0
    """The shortest wait that 95% of the jobs did not exceed, in seconds."""
    max: float = 0
    """The longest wait, in seconds."""


class WaitHours(msgspec.Struct, frozen=True, gc=False):
    """The sum of all waits, by their parts."""

    queue: float
    """The hours from the creation of the jobs until they were admitted or resumed."""
    scheduling: float
    """The hours from then until the Pods that the jobs need had nodes."""
    startup: float
    """The hours from then until those Pods ran."""


class ReportGroup(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """The figures of a group of jobs. All but `gpuHours` are about the jobs created in the window.

    The fields from `namespace` on are there only if the group is one job.
    """

    name: str
    """The namespace, queue, size or job that the group stands for, or `total`."""
    jobs: int
    """How many jobs were created in the window."""
    not_started: int
    """How many of these jobs have not started, including those that ended without a start."""
    preemptions: int
    """How often these jobs were preempted, however many Pods they lost each time."""
    gpu_hours: float
    """The GPU-hours that bound Pods requested in the window, including the Pods of older jobs."""
    wait_seconds: WaitFigures
    """How long the jobs waited from their creation to their first start."""
    wait_hours: WaitHours
    """The sum of these waits, by their parts."""
    namespace: str | UnsetType = UNSET
    """The namespace of the job. Only with `by=job`."""
    kind: str | UnsetType = UNSET
    """The kind of the job. Only with `by=job`."""
    queue: str | UnsetType | None = UNSET
    """The queue of the job, or None if it has no queue. Only with `by=job`."""
    gpus: int | UnsetType = UNSET
    """How many GPUs the job requests. Only with `by=job`."""
    created: str | UnsetType = UNSET
    """When the job was created, in RFC 3339. Only with `by=job`."""
    started: str | UnsetType | None = UNSET
    """When the job first started, in RFC 3339, or None if it has not. Only with `by=job`."""
    ended: str | UnsetType | None = UNSET
    """When the job ended, in RFC 3339, or None if it has not. Only with `by=job`."""


class Report(msgspec.Struct, frozen=True, rename="camel"):
    """Who used the GPUs in a window of time, and how long jobs waited."""

    since: str
    """The beginning of the part of the window that the source covers, in RFC 3339."""
    until: str
    """The end of the part of the window that the source covers, in RFC 3339."""
    gpu_hours: GpuHours
    """The totals of GPU-hours."""
    groups: tuple[ReportGroup, ...]
    """The groups with the most GPU-hours first. Sizes are sorted by size, and jobs by their creation."""
    total: ReportGroup
    """The figures of all groups together."""
    notes: tuple[str, ...]
    """Sentences about what the report lacks."""
    knows_free_gpus: bool = True
    """False if the Nodes, or the Pods of some namespaces, were not read. Then `allocatable` and
    `idleWhileJobsWaited` count only what was read."""

    def rows(self) -> list[dict[str, str | float | None]]:
        """A flat row for each group, with the columns of the CSV. There is none for the total."""
        return [_row(group) for group in self.groups]


def _row(group: ReportGroup) -> dict[str, str | float | None]:
    counts = group.name, group.jobs, group.not_started, group.preemptions, group.gpu_hours
    values = *counts, *astuple(group.wait_seconds), *astuple(group.wait_hours)
    of_job = {name: getattr(group, name) for name in JOB_COLUMNS if group.namespace is not UNSET}
    return dict(zip(GROUP_COLUMNS, values, strict=True)) | of_job
