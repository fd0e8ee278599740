"""The content of a report: the JSON of `ganger report`. Hours have six decimals, and seconds have three."""

import math
from collections.abc import Sequence
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import astuple

from ganger.domain.answers import JsonFields
from ganger.domain.errors import BadRequest
from ganger.interpreting.findings.stops import StopCause
from ganger.interpreting.gpus.cards import CARD, Gpus
from ganger.interpreting.workloads.lives.ending import LifeState
lazy from ganger.interpreting.admission.names import qualified_name_errors

GroupBy = str
"""One of GROUPINGS, or `label=KEY`."""
GROUPINGS: Final = ("namespace", "queue", "size", "model", "job")
BY_LABEL: Final = "label="
ALL_GROUPINGS: Final = f"{', '.join(GROUPINGS)} or {BY_LABEL}KEY"

GROUP_COLUMNS: Final = (
    *("name", "jobs", "not_started", "preemptions", "gpu_hours"),
    *(f"wait_{each}_seconds" for each in ("mean", "median", "p95", "max")),
    *(f"wait_{each}_hours" for each in ("queue", "scheduling", "startup")),
)
JOB_COLUMNS: Final = (
    *("namespace", "kind", "queue", "gpus", "created", "started", "ended"),
    *("exact_gpus", "model", "stage"),
)
_MORE_COLUMNS: Final = {"job": JOB_COLUMNS, "model": ("allocatable_gpu_hours",)}
CAUSE_COLUMNS: Final = {f"stops_{cause.name.lower()}": cause for cause in StopCause}
_STOP_COLUMNS: Final = (
    "stops",
    "wait_after_stops_hours",
    *(each for each in CAUSE_COLUMNS if each != "stops_deleted"),
    "at_least",
    "stops_deleted",
)
"""They follow the columns of a grouping. Scripts may read columns by position, so the newest is last."""


def report_columns(by: GroupBy) -> tuple[str, ...]:
    return (*GROUP_COLUMNS, *_MORE_COLUMNS.get(by, ()), *_STOP_COLUMNS)


def grouping_label_key(by: GroupBy) -> str | None:
    """Return the KEY of `label=KEY`; None for another grouping."""
    return by.removeprefix(BY_LABEL) if by.startswith(BY_LABEL) else None


def grouping_error_message(by: object) -> str | None:
    """Return an error message if the report's group-by option is invalid; else None."""
    if not isinstance(by, str) or (key := grouping_label_key(by)) is None:
        return None if by in GROUPINGS else f"must be one of {ALL_GROUPINGS}"
    return next((f"must have the key of a label: {fault}" for fault in qualified_name_errors(key)), None)


def check_grouping(by: GroupBy) -> None:
    if fault := grouping_error_message(by):
        raise BadRequest(f"by: Invalid value: {by!r}: {fault}")


class GpuHours(JsonFields, msgspec.Struct, frozen=True, rename="camel"):
    """The GPU-hours of the window. A GPU is a card. They count what Pods request, not how busy it was."""

    allocatable: float
    """What the nodes of the whole cluster offered."""
    allocated: float
    """What the bound Pods of the reported jobs requested."""
    idle_while_jobs_waited: float
    """The free GPUs on ready, schedulable nodes that waiting jobs could use, up to what they requested."""
    allocated_before_start: float
    """The part of `allocated` that jobs had before their first start."""
    lost_to_preemption: float
    """The part of `allocated` of the Pods that were later preempted, without their jobs' other Pods."""
    on_nodes_not_ready: float = 0
    """The part of `allocatable` on nodes that were not ready."""
    on_cordoned_nodes: float = 0
    """The part of `allocatable` on nodes that were ready, but cordoned."""


class WaitFigures(JsonFields, msgspec.Struct, frozen=True, gc=False):
    """In seconds. A job that has not started counts with its wait so far. Without jobs, all are 0."""

    mean: float = 0
    """The mean wait, in seconds."""
    median: float = 0
    """The shortest wait that 50% of the jobs did not exceed, in seconds."""
    p95: float = 0
    """The shortest wait that 95% of the jobs did not exceed, in seconds."""
    max: float = 0
    """The longest wait, in seconds."""


class WaitHours(JsonFields, msgspec.Struct, frozen=True, gc=False):
    """The sum of all waits, by their parts."""

    queue: float
    """The hours from the creation of the jobs until a queue admitted them. A suspension is no wait."""
    scheduling: float
    """The hours from then until the Pods that the jobs need had nodes."""
    startup: float
    """The hours from then until those Pods ran."""


class ReportGroup(JsonFields, msgspec.Struct, frozen=True, rename="camel", gc=False):
    """The figures of a group of jobs. All but `gpuHours` are about the jobs created in the window.

    The fields from `namespace` to `allocatableGpuHours` are there only for some groupings.
    """

    name: str
    """The group's namespace, queue, size, model, label value or job. The JSON's total has `total`."""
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
    created: str | UnsetType = UNSET
    """When the job was created, in RFC 3339. Only with `by=job`."""
    started: str | UnsetType | None = UNSET
    """When the job first started, in RFC 3339, or None if it has not. With `atLeast`, None can also mean
    that the time is unknown. Only with `by=job`."""
    ended: str | UnsetType | None = UNSET
    """When the job ended, in RFC 3339, or None if it has not. Only with `by=job`."""
    exact_gpus: float | UnsetType = UNSET
    """How many GPUs the job requests, with parts of cards. Only with `by=job`."""
    model: str | UnsetType | None = UNSET
    """The model of the first GPUs that the job had, or None if it is unknown. Only with `by=job`."""
    stage: str | UnsetType = UNSET
    """`queued`, `scheduling`, `starting`, `running` or `ended`, as of the last event. Only with `by=job`."""
    allocatable_gpu_hours: float | UnsetType = UNSET
    """What the nodes offered of this model. Only with `by=model`."""
    stops: int = 0
    """How often these jobs were stopped, for any cause, however many Pods they lost each time."""
    stops_by_cause: dict[str, int] = {}
    """The number of stops for each cause that occurred, such as `drained`, the most frequent first."""
    wait_after_stops_hours: float = 0.0
    """The hours that jobs waited after their first start, mostly after stops. No other wait has them."""
    at_least: bool = False
    """True (1 in CSV) if a job's past was pruned, not exported, or is not in a dump.
    The waits, preemptions, stops and jobs
    that have not started are then lower bounds. The parts of the waits, and a job's GPUs, model and
    creation time, are estimates."""
    has_started: bool | UnsetType | None = UNSET
    """Whether the job has ever started, or None if that is unknown (see `atLeast`). Only with `by=job`."""
    state: LifeState | UnsetType = UNSET
    """How the job stands, as in its story. Only with `by=job`."""


class StopsInWindow(JsonFields, msgspec.Struct, frozen=True, rename="camel", gc=False):
    """The stops of one cause that happened in the window, whenever their jobs were created."""

    cause: str
    """The cause, such as `drained`."""
    stops: int
    """How many such stops there were."""
    jobs: int
    """How many jobs they stopped."""
    gpu_hours_lost: float
    """What all Pods that the stops interrupted had had since their binding or their last stop, also before
    the window. Unlike `lostToPreemption`, it includes the Pods that went down with a preempted Pod."""
    at_least: bool = False
    """True if `gpuHoursLost` is a lower bound, since the past of a job or the time of a stop is missing."""
    undated: int = 0
    """How many further stops may have been in the window. Only a counter shows them."""


class Report(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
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
    stops_at_least: bool = False
    """True if there may have been more stops, since the source has only the objects of one moment, or
    has lost changes of Pods in a gap."""
    allocated_before_start_at_least: bool = False
    """True if `allocatedBeforeStart` leaves out a job whose first start is unknown."""
    stops_in_window: tuple[StopsInWindow, ...]
    """The stops in the window by cause, the most frequent first. They include those of older jobs."""

    def rows(self) -> list[dict[str, str | float | None]]:
        """A flat row for each group, with the columns of the CSV. There is none for the total."""
        return [_flat_row(group) for group in self.groups]


def _flat_row(group: ReportGroup) -> dict[str, str | float | None]:
    counts = group.name, group.jobs, group.not_started, group.preemptions, group.gpu_hours
    values = *counts, *astuple(group.wait_seconds), *astuple(group.wait_hours)
    more = {name: _column_value(group, name) for names in _MORE_COLUMNS.values() for name in names}
    row: dict[str, Any] = dict(zip(GROUP_COLUMNS, values, strict=True))
    row |= {name: value for name, value in more.items() if value is not UNSET}
    for name in _STOP_COLUMNS:
        cause = CAUSE_COLUMNS.get(name)
        row[name] = getattr(group, name) if cause is None else group.stops_by_cause.get(cause, 0)
    return row


def _column_value(group: ReportGroup, column: str) -> str | float | UnsetType | None:
    if column == "gpus":  # only the CSV has this column, where the later columns depend on its place
        return UNSET if group.exact_gpus is UNSET else math.ceil(group.exact_gpus)
    value: str | float | UnsetType | None = getattr(group, column)
    return value


# How `report` and `plan` sum up waits, and group jobs by size.


NO_QUEUE: Final = "(none)"

_BY_MOST_GPUS: Final = {0: "0", 1: "1", 4: "2-4", 8: "5-8", 32: "9-32"}
SIZES: Final = (*_BY_MOST_GPUS.values(), "33+")
"""The size buckets of jobs, the smallest first."""


def gpu_size_bucket(gpus: Gpus) -> str:
    """Return the size range, such as `2-4`, of a job with so many GPUs. A part of a card counts as 1."""
    for most, size in _BY_MOST_GPUS.items():
        if gpus <= most * CARD:
            return size
    return SIZES[-1]


def percentile(ordered: Sequence[int], percent: int) -> int:
    """The smallest value that at least `percent` of the values do not exceed (the nearest rank).

    `ordered` is sorted, and not empty.
    """
    return ordered[-(-len(ordered) * percent // 100) - 1]
