"""GPUs and jobs over time, for timelines and charts, from the projection of `ganger report`.

The totals of a State have only the requests of Pods. The projection also has claims, fractions, and the jobs
that wait without Pods. But it is a fold of all events since its cache was last used. So a timeline takes it
only if little is left to do, or if its user asks for it.

The sums are those of all namespaces, so they are not for users who see only some.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, chain, pairwise
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.kube.wording import guessed_gpu_shares_note
from ganger.history.gaps import damage_notes
from ganger.history.timeline import GpusInTime, Timeline, TimelineMoment
from ganger.interpreting.gpus.cards import CARD, Gpus, to_card_count
from ganger.report.finished_jobs import JobSums, Series
from ganger.report.projection import estimate_projection_cost, sum_jobs_at_times
from ganger.report.rows import GpuPeriod, Projection, capacity_periods, capacity_steps_with_periods
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView

MAX_PROJECTION_COST: Final = 10_000
"""Events to fold and Pods to load, together."""

NOT_COUNTED_NOTE: Final = (
    "GPU cards are not counted, because that is slow here. Claims, fractions and jobs without Pods are "
    "missing. Add --gpus, or gpus=true in the API, to count them."
)


class MomentsWithGpus(NamedTuple):
    """Timeline points with GPU counts, and a note if some GPU fractions had to be guessed."""

    moments: list[TimelineMoment]
    guessed: str


@skipping_damage()
def add_gpu_counts_to_timeline(
    cluster: ClusterView, timeline: Timeline, *, is_asked: bool = False
) -> Timeline:
    """Return the timeline with GPU counts at each point, or with a note if counting is too slow."""
    counted = add_gpu_counts_to_moments(cluster, timeline.moments, is_asked=is_asked)
    if counted is None:
        return replace(timeline, notes=(*timeline.notes, NOT_COUNTED_NOTE))
    notes = (*timeline.notes, counted.guessed) if counted.guessed else timeline.notes
    notes = tuple(dict.fromkeys((*notes, *damage_notes())))
    return replace(timeline, moments=tuple(counted.moments), notes=notes)


def add_gpu_counts_to_moments(
    cluster: ClusterView, moments: Sequence[TimelineMoment], *, is_asked: bool = False
) -> MomentsWithGpus | None:
    """Add GPU counts to time-ordered timeline points; None if too slow, unless `is_asked` forces it."""
    times = [parse_rfc3339(each.time) for each in moments]
    if not is_asked and estimate_projection_cost(cluster, times[0]) > MAX_PROJECTION_COST:
        return None
    projection, sums = sum_jobs_at_times(cluster, times)
    allocatable = gpu_totals_at_times(capacity_periods(projection.capacity), times)
    in_use = sums.at_times(Series.GPUS_IN_USE)
    waiting = sums.at_times(Series.GPUS_WAITING)
    counted = [
        replace(
            moment,
            gpus=GpusInTime(
                allocatable=to_card_count(has), in_use=to_card_count(uses), waiting=to_card_count(waits)
            ),
        )
        for moment, has, uses, waits in zip(moments, allocatable, in_use, waiting, strict=True)
    ]
    return MomentsWithGpus(counted, describe_guessed_gpu_shares(projection, times[0], times[-1]))


def describe_guessed_gpu_shares(projection: Projection, begin: int, end: int) -> str:
    """Return a note on resources whose fraction of a GPU was guessed in a time range; else empty."""
    return guessed_gpu_shares_note(_resources_with_guessed_share(projection, begin, end))


def _resources_with_guessed_share(projection: Projection, begin: int, end: int) -> Iterator[str]:
    """Yield the resource names whose fraction of a GPU was guessed, in use or on offer in a time range."""
    of_nodes = ((step.unknown, [period]) for step, period in capacity_steps_with_periods(projection.capacity))
    of_jobs = ((job.unknown, job.allocated) for job in projection.jobs)
    for names, periods in chain(of_nodes, of_jobs):
        if names and any(each.begin <= end and (each.end is None or each.end > begin) for each in periods):
            yield from names


def gpu_totals_at_times(periods: Iterable[GpuPeriod], times: Sequence[int]) -> list[Gpus]:
    steps = [0] * (len(times) + 1)
    for each in periods:
        steps[bisect_left(times, each.begin)] += each.gpus
        if each.end is not None:
            steps[bisect_left(times, each.end)] -= each.gpus
    return list(accumulate(steps[:-1]))


# The GPUs of a projection over time, as means between given times.
#
# A mean, unlike a sample, misses no short job: the area under a series is the GPU-hours of the report.


class MeanGpuSeries(NamedTuple):
    """The mean numbers of allocated, waiting and allocatable GPUs in each interval of a chart.

    `allocated` is by namespace, the largest first. It lacks the namespaces that had no GPUs.
    """

    allocated: Mapping[str, Sequence[float]]
    waiting: Sequence[float]
    allocatable: Sequence[float]


def mean_gpu_series(
    projection: Projection, edges: Sequence[int], is_shown: Callable[[str], bool]
) -> MeanGpuSeries:
    """Return the mean GPU counts of visible namespaces per interval; `edges` are two or more sorted times."""
    allocated, waiting = defaultdict[str, list[GpuPeriod]](list), defaultdict[str, list[GpuPeriod]](list)
    for job in projection.jobs:
        allocated[job.namespace] += job.allocated
        waiting[job.namespace] += job.waiting
    shown = list(filter(is_shown, allocated))
    areas = {name: _gpu_time_per_interval(allocated[name], edges) for name in shown}

    def mean_gpus_per_interval(columns: Iterable[int]) -> list[float]:
        return [
            area / ((end - begin) * CARD) for area, (begin, end) in zip(columns, pairwise(edges), strict=True)
        ]

    largest_first = sorted(shown, key=lambda name: (-sum(areas[name]), name))
    return MeanGpuSeries(
        {name: mean_gpus_per_interval(areas[name]) for name in largest_first if any(areas[name])},
        mean_gpus_per_interval(
            _gpu_time_per_interval((each for name in shown for each in waiting[name]), edges)
        ),
        mean_gpus_per_interval(_gpu_time_per_interval(capacity_periods(projection.capacity), edges)),
    )


def _gpu_time_per_interval(periods: Iterable[GpuPeriod], edges: Sequence[int]) -> list[int]:
    """Return the GPU-microseconds in each interval between consecutive `edges`.

    Each period is handled as one step up and one step down, so a long period costs no more than a short one.
    """
    partly, steps = [0] * (len(edges) - 1), [0] * len(edges)
    for period in periods:
        for time, gpus in ((period.begin, period.gpus), (period.end, -period.gpus)):
            if time is not None and time < edges[-1]:
                after = bisect_right(edges, time)
                steps[after] += gpus
                if after:
                    partly[after - 1] += gpus * (edges[after] - time)
    columns = zip(partly, accumulate(steps), pairwise(edges), strict=False)
    return [part + level * (end - begin) for part, level, (begin, end) in columns]


# The jobs of a cluster and their GPU cards at given times, with those that wait in a queue.
#
# A job in a queue mostly has no Pods, so the totals of a State lack it. The projection of `report` has it.


class Level(NamedTuple):
    """GPU or job counts at one time. `queued` is the part of `waiting` that was never admitted."""

    allocatable: float = 0
    in_use: float = 0
    waiting: float = 0
    queued: float = 0


def gpu_supply_and_demand_at(
    projection: Projection, sums: JobSums, times: Sequence[int], is_shown: Callable[[str], bool]
) -> list[Level]:
    """Return the GPUs at the `times` of `sums`. Only waiting GPUs are limited to the shown namespaces."""
    layers = (
        gpu_totals_at_times(capacity_periods(projection.capacity), times),
        sums.at_times(Series.GPUS_IN_USE),
        sums.at_times(Series.GPUS_WAITING, is_shown),
        sums.at_times(Series.GPUS_QUEUED, is_shown),
    )
    return [Level(*map(to_card_count, gpus)) for gpus in zip(*layers, strict=True)]


def job_counts_at(sums: JobSums, is_shown: Callable[[str], bool]) -> list[Level]:
    """Count the started, waiting and queued jobs of visible namespaces at each time of `sums`."""
    layers = (
        sums.at_times(each, is_shown)
        for each in (Series.JOBS_STARTED, Series.JOBS_WAITING, Series.JOBS_QUEUED)
    )
    return [Level(0, *counts) for counts in zip(*layers, strict=True)]
