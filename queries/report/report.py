"""Adds up the rows of a projection for a window of time.

A job belongs to the one window in which it was created, and periods are cut at the edges of the window. So
the figures of adjacent windows add up. All sums are whole microseconds until they are written out.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache, reduce
from itertools import zip_longest
from operator import attrgetter, iadd
from typing import Final

import numpy as np
from msgspec.structs import replace
from numpy.typing import NDArray

from ganger.domain.errors import BadRequest
from ganger.domain.kube.times import EARLIEST, LATEST, SECOND, rfc3339
from ganger.domain.kube.wording import number_of, so_many
from ganger.queries.report.rows import JobRow, Period, Projection
from ganger.queries.report.totals import GpuHours, GroupBy, Report, ReportGroup, WaitFigures, WaitHours
from ganger.queries.report.waits import NO_QUEUE, SIZES, percentile, size_of

_GROUP_OF: Final[Mapping[GroupBy, Callable[[JobRow], str]]] = {
    "namespace": attrgetter("namespace"),
    "queue": lambda job: job.queue or NO_QUEUE,
    "size": lambda job: size_of(job.gpus),
    "job": attrgetter("id"),
}


def report_of(
    projection: Projection,
    *,
    since: int | None = None,
    until: int | None = None,
    by: GroupBy = "namespace",
    is_shown: Callable[[str], bool] = lambda _: True,
) -> Report:
    """The report from `since` to just before `until`, in microseconds; None leaves that side open.

    It is about the jobs in namespaces that are shown. The other jobs count only in that their GPUs are not
    idle. Groups with the most GPU-hours come first; sizes are sorted by size, and jobs by their creation.
    Raises BadRequest if `since` is after `until`.
    """
    first, last = EARLIEST if since is None else since, LATEST if until is None else until
    if first > last:
        raise BadRequest(f"since: Invalid value: {rfc3339(first)}: must not be after until, {rfc3339(last)}")
    begin, end = (min(max(edge, projection.begin), projection.end) for edge in (first, last))
    is_shown, group_of = cache(is_shown), _GROUP_OF[by]
    allocated: list[Period] = []
    waiting: list[Period] = []
    sums: defaultdict[str, _Sums] = defaultdict(_Sums)
    before_start = lost = older = 0
    for job in projection.jobs:
        allocated += job.allocated
        if not is_shown(job.namespace):
            continue
        waiting += job.waiting
        used = _gpu_time(job.allocated, begin, end)
        belongs = first <= job.created < last
        if not (belongs or used):
            continue
        group = sums[group_of(job)]
        group.used += used
        if belongs:
            group.add_job(job, projection.end)
            older += job.created < projection.begin
        before_start += _gpu_time(job.allocated, begin, end if job.started is None else min(job.started, end))
        if job.lost:
            lost += _gpu_time(job.lost, begin, end)
    total = _Sums.of_all(sums.values())
    steps = zip_longest(projection.capacity, projection.capacity[1:])
    capacity = [Period(step.at, following.at if following else None, step.gpus) for step, following in steps]
    allocatable, idle = _gpu_time(capacity, begin, end), _idle(capacity, allocated, waiting, (begin, end))
    notes = [*_window_notes(projection, since, until, older), *projection.notes]
    return Report(
        since=rfc3339(begin),
        until=rfc3339(end),
        gpu_hours=GpuHours(*map(_hours, (allocatable, total.used, idle, before_start, lost))),
        groups=_groups(sums, by, projection.jobs),
        total=total.group("total"),
        notes=tuple(notes),
        knows_free_gpus=projection.knows_free_gpus,
    )


def wait_parts(job: JobRow, now: int) -> tuple[int, int, int]:
    """The microseconds of `job` in its queue, in scheduling and in startup, up to its start, end or `now`."""
    stop = (
        job.started if job.started is not None else max(job.created, now if job.ended is None else job.ended)
    )
    bound = stop if job.bound is None or job.bound > stop else job.bound
    admitted = bound if job.admitted is None or job.admitted > bound else job.admitted
    return admitted - job.created, bound - admitted, stop - bound


class _Sums:
    """Those of one group. `used` is in GPUs times microseconds."""

    __slots__ = ("not_started", "preemptions", "queue", "scheduling", "startup", "used", "waits")

    def __init__(self) -> None:
        self.not_started = self.preemptions = self.queue = self.scheduling = self.startup = self.used = 0
        self.waits: list[int] = []

    @classmethod
    def of_all(cls, groups: Collection["_Sums"]) -> "_Sums":
        total = cls()
        for field in cls.__slots__:
            setattr(total, field, reduce(iadd, map(attrgetter(field), groups), getattr(total, field)))
        return total

    def add_job(self, job: JobRow, now: int) -> None:
        queue, scheduling, startup = wait_parts(job, now)
        self.queue += queue
        self.scheduling += scheduling
        self.startup += startup
        self.waits.append(queue + scheduling + startup)
        self.not_started += job.started is None
        self.preemptions += len(job.preempted)

    def group(self, name: str) -> ReportGroup:
        seconds = WaitFigures()
        if waits := sorted(self.waits):
            figures = sum(waits) // len(waits), percentile(waits, 50), percentile(waits, 95), waits[-1]
            seconds = WaitFigures(*[(each + 500) // 1000 / 1000 for each in figures])
        parts = WaitHours(_hours(self.queue), _hours(self.scheduling), _hours(self.startup))
        return ReportGroup(
            name, len(waits), self.not_started, self.preemptions, _hours(self.used), seconds, parts
        )


def _idle(
    capacity: Sequence[Period],
    allocated: Sequence[Period],
    waiting: Sequence[Period],
    window: tuple[int, int],
) -> int:
    """The sum over time of the smaller of the free GPUs and those that jobs wait for.

    Each period changes one of the two amounts at its begin, and takes that back at its end. With the changes
    in the order of time, running sums give both amounts. They are Python's integers, which cannot overflow.
    """
    periods = [*capacity, *allocated, *waiting]
    edges = [each.begin for each in periods] + [LATEST if each.end is None else each.end for each in periods]
    times = np.array(edges, np.int64).clip(*window)
    order = times.argsort(kind="stable")

    def amounts(changes: list[int]) -> NDArray[np.object_]:
        at_begin = np.array(changes, object)
        return np.concatenate((at_begin, -at_begin))[order[:-1]].cumsum()

    free = amounts([each.gpus for each in capacity] + [-each.gpus for each in allocated] + [0] * len(waiting))
    wanted = amounts([0] * (len(capacity) + len(allocated)) + [each.gpus for each in waiting])
    idle = np.minimum(free, wanted)
    counts = idle > 0  # Pods can outlast their nodes, so `free` can be negative
    return int(idle[counts] @ np.diff(times[order])[counts].astype(object))


def _gpu_time(periods: Iterable[Period], begin: int, end: int) -> int:
    """GPUs times microseconds, from `begin` to `end`. It runs for each job: `min` and `max` are slower."""
    total = 0
    for each in periods:
        first = each.begin if each.begin > begin else begin
        last = end if each.end is None or each.end > end else each.end
        if first < last:
            total += (last - first) * each.gpus
    return total


def _groups(sums: Mapping[str, _Sums], by: GroupBy, jobs: Sequence[JobRow]) -> tuple[ReportGroup, ...]:
    if by == "job":
        return tuple(_with_job(sums[job.id].group(job.name), job) for job in jobs if job.id in sums)
    names = sorted(sums, key=SIZES.index if by == "size" else lambda name: (-sums[name].used, name))
    return tuple(sums[name].group(name) for name in names)


def _with_job(group: ReportGroup, job: JobRow) -> ReportGroup:
    return replace(
        group,
        namespace=job.namespace,
        kind=job.kind,
        queue=job.queue or None,
        gpus=job.gpus,
        created=rfc3339(job.created),
        started=None if job.started is None else rfc3339(job.started),
        ended=None if job.ended is None else rfc3339(job.ended),
    )


def _window_notes(projection: Projection, since: int | None, until: int | None, older: int) -> Iterator[str]:
    """`older` jobs of the window were created before the source begins."""
    begin, end = projection.begin, projection.end
    covered = f"The source has only the time from {rfc3339(begin)} to {rfc3339(end)}"
    if since is not None and since == until:
        yield "The window is empty: it ends when it begins."
    elif (since is not None and since >= end) or (until is not None and until <= begin):
        yield f"{covered}, and the window is outside of that time."
    elif (since is not None and since <= begin - SECOND) or (until is not None and until >= end + SECOND):
        yield f"{covered}, so a part of the window is missing."
    if older:
        were = number_of(older, "was", "were")
        yield f"{so_many(older, 'job')} {were} created before {rfc3339(begin)}. GPU-hours count from then on."


def _hours(microseconds: int) -> float:
    """Rounded to a millionth of an hour, which is 3,600 microseconds."""
    return (microseconds + 1800) // 3600 / 1_000_000
