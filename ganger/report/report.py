"""Adds up the rows of a projection for a window of time.

A job belongs to the one window in which it was created, a stop to that in which it happened, and periods are
cut at the edges of the window. So the figures of adjacent windows add up.
All sums are whole microseconds until they are written out.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache, reduce
from operator import attrgetter, iadd
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.errors import BadRequest
from ganger.domain.kube.times import EARLIEST, LATEST, SECOND, rfc3339
from ganger.domain.kube.wording import by_count, count_noun, guessed_gpu_shares_note
from ganger.interpreting.findings.stops import StopCause
from ganger.interpreting.gpus.cards import CARD, to_card_count
from ganger.report.idle_gpus import idle_gpu_time_while_jobs_wait
from ganger.report.rows import GpuPeriod, JobRow, NodeHealth, Projection, capacity_steps_with_periods
from ganger.report.totals import (
    NO_QUEUE,
    SIZES,
    GpuHours,
    GroupBy,
    Report,
    ReportGroup,
    StopsInWindow,
    WaitFigures,
    WaitHours,
    check_grouping,
    gpu_size_bucket,
    grouping_label_key,
    percentile,
)

_NONE: Final = NO_QUEUE
_UNKNOWN_MODEL: Final = "(unknown)"
_ESTIMATES_NOTE: Final = "Figures with ~ are estimates, because the job's earlier Pods are not known."
_GROUPING_NOTE: Final = "A job whose earlier history is missing may have begun in another group."

_GROUP_OF: Final[Mapping[GroupBy, Callable[[JobRow], str]]] = {
    "namespace": attrgetter("namespace"),
    "queue": lambda job: job.queue or _NONE,
    "size": lambda job: gpu_size_bucket(job.gpus),
    "model": lambda job: job.first_gpu_model or (_UNKNOWN_MODEL if _may_have_had_gpus(job) else _NONE),
    "job": attrgetter("id"),
}


def build_report(
    projection: Projection,
    *,
    since: int | None = None,
    until: int | None = None,
    by: GroupBy = "namespace",
    is_shown: Callable[[str], bool] = lambda _: True,
) -> Report:
    """Sum up GPU-hours and waits from `since` to before `until` (microseconds; None for no limit).

    Only jobs in visible namespaces are reported, but the GPUs of other jobs do not count as idle. Groups with
    the most GPU-hours come first; sizes are sorted by size, and jobs by their creation. Raises BadRequest if
    `since` is after `until`, or if `by` is no grouping.
    """
    check_grouping(by)
    first, last = EARLIEST if since is None else since, LATEST if until is None else until
    if first > last:
        raise BadRequest(f"since: Invalid value: {rfc3339(first)}: must not be after until, {rfc3339(last)}")
    begin, end = (min(max(edge, projection.begin), projection.end) for edge in (first, last))
    is_shown, key = cache(is_shown), grouping_label_key(by)
    group_of = _GROUP_OF[by] if key is None else lambda job: job.labels.get(key) or _NONE
    shown = [job for job in projection.jobs if is_shown(job.namespace)]
    sums: defaultdict[str, _JobGroupTotals] = defaultdict(_JobGroupTotals)
    before_start = before_unknown_start = lost = older = without_past = 0
    unknown = set[str]()
    for job in shown:
        used = _gpu_time_in_window(job.allocated, begin, end)
        if belongs := first <= job.created < last:
            sums[group_of(job)].add_job(job, projection.end)
            older += job.created < projection.begin and _may_have_had_gpus(job)
        if not (belongs or used):
            continue
        if by != "model":
            sums[group_of(job)].used += used
        for period in job.allocated if by == "model" else ():
            if part := _gpu_time_in_window((period,), begin, end):
                sums[period.model or _UNKNOWN_MODEL].used += part
        works = min(each for each in (end, job.started, job.serves) if each is not None)
        if job.may_have_run_earlier:
            before_unknown_start += _gpu_time_in_window(job.allocated, begin, works)
        else:
            before_start += _gpu_time_in_window(job.allocated, begin, works)
        without_past += job.missing_past is not None
        lost += _gpu_time_in_window(job.lost, begin, end)
        unknown.update(job.unknown)
    by_health, by_model = Counter[NodeHealth](), Counter[str]()
    for step, period in capacity_steps_with_periods(projection.capacity):
        if offered := _gpu_time_in_window((period,), begin, end):
            by_health[step.health] += offered
            by_model[step.model or _UNKNOWN_MODEL] += offered
            unknown.update(step.unknown)
    total, idle = (
        _JobGroupTotals.total_of(sums.values()),
        idle_gpu_time_while_jobs_wait(projection.capacity, projection.jobs, shown, (begin, end)),
    )
    down = by_health[NodeHealth.NOT_READY], by_health[NodeHealth.CORDONED]
    hours = GpuHours(*map(to_gpu_hours, (by_health.total(), total.used, idle, before_start, lost, *down)))
    notes = [*_window_coverage_notes(projection, since, until, older), *projection.notes]
    notes += _inexact_gpu_hours_notes((job for job in shown if first <= job.created < last), unknown)
    if without_past and (by == "job" or total.without_past or before_unknown_start):
        is_cut_at_begin = not (projection.is_snapshot or projection.has_skipped_damage)
        before = f" before {rfc3339(projection.begin)}" if is_cut_at_begin else ""
        notes.append(
            f"The history of {count_noun(without_past, 'job')}{before} is missing, "
            "so figures with >= are lower bounds."
        )
    if without_past and by != "namespace":
        notes.append(_ESTIMATES_NOTE if by == "job" else _GROUPING_NOTE)
    return Report(
        since=rfc3339(begin),
        until=rfc3339(end),
        gpu_hours=hours,
        groups=_report_groups_by_model(sums, by_model)
        if by == "model"
        else _sorted_report_groups(sums, by, shown),
        total=replace(
            total.to_report_group("total"),
            allocatable_gpu_hours=hours.allocatable if by == "model" else UNSET,
        ),
        notes=tuple(notes),
        knows_free_gpus=projection.knows_free_gpus,
        stops_at_least=projection.is_snapshot or projection.has_lost_pods or projection.has_skipped_damage,
        stops_in_window=_stops_in_window(shown, first, last, projection.end),
        allocated_before_start_at_least=before_unknown_start > 0,
    )


def _stops_in_window(jobs: Iterable[JobRow], first: int, last: int, now: int) -> tuple[StopsInWindow, ...]:
    """Sum up the stops by cause.

    A stop without a time counts if the window has its job's whole life, and is `undated` if it has a part.
    """
    stops = Counter[StopCause]()
    undated = Counter[StopCause]()
    stopped_jobs = Counter[StopCause]()
    lost = Counter[StopCause]()
    bounded: set[StopCause] = set()
    for job in (each for each in jobs if each.stops):
        dated = [stop for stop in job.dated_stops if first <= stop.at < last]
        counts = Counter(stop.cause for stop in dated)
        without_time = Counter(dict(job.stops)) - Counter(stop.cause for stop in job.dated_stops)
        ended = job.ended or now
        if first <= job.created and ended < last:
            counts += without_time
        elif max(first, job.created) < min(last, ended):
            undated += without_time
        stops += counts
        if job.missing_past is not None or without_time:
            bounded.update(counts)
        stopped_jobs.update(counts.keys())
        for stop in dated:
            lost[stop.cause] += stop.lost
    return tuple(
        StopsInWindow(
            cause.value,
            stops[cause],
            stopped_jobs[cause],
            to_gpu_hours(lost[cause]),
            at_least=cause in bounded or cause in undated,
            undated=undated[cause],
        )
        for cause in sorted(stops + undated, key=lambda cause: (-stops[cause], cause))
    )


def _may_have_had_gpus(job: JobRow) -> bool:
    return bool(job.allocated or (job.gpus and job.missing_past and job.has_started is not False))


class _JobGroupTotals:
    """The sums of one group of jobs. `used` is in GPUs times microseconds."""

    __slots__ = (
        "after_stops",
        "not_started",
        "preemptions",
        "queue",
        "scheduling",
        "startup",
        "stops",
        "used",
        "waits",
        "without_past",
    )

    def __init__(self) -> None:
        self.not_started = self.preemptions = self.queue = self.scheduling = self.startup = self.used = 0
        self.waits: list[int] = []
        self.stops: list[tuple[StopCause, int]] = []
        self.after_stops = 0
        self.without_past = 0

    @classmethod
    def total_of(cls, groups: Collection[_JobGroupTotals]) -> _JobGroupTotals:
        total = cls()
        for field in cls.__slots__:
            setattr(total, field, reduce(iadd, map(attrgetter(field), groups), getattr(total, field)))
        return total

    def add_job(self, job: JobRow, now: int) -> None:
        queue, scheduling, startup = job.known_wait(now)
        self.queue += queue
        self.scheduling += scheduling
        self.startup += startup
        self.waits.append(queue + scheduling + startup)
        self.not_started += job.has_started is False
        self.without_past += job.missing_past is not None
        self.preemptions += len(job.preempted)
        self.stops += job.stops
        for begin, end in job.waits_after_stops:
            self.after_stops += max((end or now) - begin, 0)

    def to_report_group(self, name: str) -> ReportGroup:
        seconds = WaitFigures()
        if waits := sorted(self.waits):
            figures = sum(waits) // len(waits), percentile(waits, 50), percentile(waits, 95), waits[-1]
            seconds = WaitFigures(*[(each + 500) // 1000 / 1000 for each in figures])
        parts = WaitHours(to_hours(self.queue), to_hours(self.scheduling), to_hours(self.startup))
        group = ReportGroup(
            name, len(waits), self.not_started, self.preemptions, to_gpu_hours(self.used), seconds, parts
        )
        if self.without_past:
            group = replace(group, at_least=True)
        if not (self.stops or self.after_stops):
            return group
        by_cause = Counter[str]()
        for cause, count in sorted(self.stops):
            by_cause[cause.value] += count
        return replace(
            group,
            stops=by_cause.total(),
            stops_by_cause=dict(by_cause.most_common()),
            wait_after_stops_hours=to_hours(self.after_stops),
        )


def _gpu_time_in_window(periods: Iterable[GpuPeriod], begin: int, end: int) -> int:
    """Return the GPU-microseconds from `begin` to `end`. Avoids `min` and `max` for speed."""
    total = 0
    for each in periods:
        first = each.begin if each.begin > begin else begin
        last = end if each.end is None or each.end > end else each.end
        if first < last:
            total += (last - first) * each.gpus
    return total


def _sorted_report_groups(
    sums: Mapping[str, _JobGroupTotals], by: GroupBy, jobs: Sequence[JobRow]
) -> tuple[ReportGroup, ...]:
    if by == "job":
        return tuple(
            _with_job_columns(sums[job.id].to_report_group(job.name), job) for job in jobs if job.id in sums
        )
    names = sorted(sums, key=SIZES.index if by == "size" else lambda name: (-sums[name].used, name))
    return tuple(sums[name].to_report_group(name) for name in names)


def _report_groups_by_model(
    sums: defaultdict[str, _JobGroupTotals], offered: Counter[str]
) -> tuple[ReportGroup, ...]:
    """Return a report row for each GPU model, including models that no job used."""
    groups = _sorted_report_groups({name: sums[name] for name in {*sums, *offered}}, "model", ())
    return tuple(replace(each, allocatable_gpu_hours=to_gpu_hours(offered[each.name])) for each in groups)


def _with_job_columns(group: ReportGroup, job: JobRow) -> ReportGroup:
    return replace(
        group,
        namespace=job.namespace,
        kind=job.kind,
        queue=job.queue or None,
        created=rfc3339(job.created),
        started=None if job.known_start is None else rfc3339(job.known_start),
        ended=None if job.ended is None else rfc3339(job.ended),
        exact_gpus=to_card_count(job.gpus),
        model=job.first_gpu_model or None,
        has_started=job.has_started,
        stage=job.stage.name.lower(),
        state=job.state,
        at_least=job.missing_past is not None,
    )


def _window_coverage_notes(
    projection: Projection, since: int | None, until: int | None, older: int
) -> Iterator[str]:
    """Yield notes on parts of the report's time range that the log misses, and on jobs older than the log."""
    begin, end = projection.begin, projection.end
    source = "This view of the past" if projection.is_past else "The source"
    covered = f"{source} covers only the time from {rfc3339(begin)} to {rfc3339(end)}"
    if since is not None and since == until:
        yield "The window is empty, because it ends when it begins."
    elif (since is not None and since >= end) or (until is not None and until <= begin):
        yield f"{covered}, and the window is outside of that time."
    elif (since is not None and since <= begin - SECOND) or (until is not None and until >= end + SECOND):
        yield f"{covered}, so a part of the window is missing."
    if older:
        were = by_count(older, "was", "were")
        yield (
            f"{count_noun(older, 'job')} with GPUs {were} created before {rfc3339(begin)}, "
            "but GPU-hours are counted only from then on."
        )


def _inexact_gpu_hours_notes(jobs: Iterable[JobRow], unknown: Collection[str]) -> Iterator[str]:
    """Yield notes on GPU-hours that are missing, or that rest on a guessed fraction of a GPU."""
    if count := sum(bool(job.gpus) and job.known_start is not None and not job.allocated for job in jobs):
        jobs_without = count_noun(count, "job")
        yield f"The GPU-hours of {jobs_without} are missing, because ganger never saw the Pods."
    if unknown:
        yield guessed_gpu_shares_note(unknown)


def to_gpu_hours(gpu_time: int) -> float:
    return to_hours(gpu_time // CARD)


def to_hours(microseconds: int) -> float:
    """Convert microseconds to hours, rounded to six decimals."""
    return (microseconds + 1800) // 3600 / 1_000_000
