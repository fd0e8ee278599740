"""The GPUs of a timeline in cards, from the projection that `ganger report` is made of.

The totals of a State have only the requests of Pods. The projection also has claims, fractions, and the jobs
that wait without Pods. But it is a fold of all events since its cache was last used. So a timeline takes it
only if little is left to do, or if its user asks for it.

The sums are those of all namespaces, so they are not for users who see only some.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import accumulate, chain
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.gpus.cards import Gpus, as_number
from ganger.domain.kube.times import LATEST, parse_rfc3339
from ganger.domain.kube.wording import guessed_shares
from ganger.history.timeline import GpusInTime, Timeline, TimelineMoment
from ganger.report.projection import projection_of
from ganger.report.rows import Period, Projection, capacity_periods, lasting
from ganger.report.tracker import FORMAT
from ganger.store.errors import StoreError
from ganger.store.report_cache import ReportCache
from ganger.worker.cluster import Cluster
from ganger.worker.listed_cluster import ListedCluster

MOST_WORK: Final = 10_000
"""Events to fold and Pods to load, together."""

_ROWS_AN_EVENT: Final = 10
"""So many rows of the cache are read in the time in which one event is folded."""

NOT_COUNTED: Final = (
    "GPU cards are not counted, since that takes long here. Claims, fractions and jobs without Pods are "
    "missing. Add --gpus, or gpus=true in the API, to count them."
)


class Counted(NamedTuple):
    """Moments with their `gpus`. `guessed` is a sentence about shares of cards that are guesses, or empty."""

    moments: list[TimelineMoment]
    guessed: str


def with_gpus(cluster: Cluster, found: Timeline, *, is_asked: bool = False) -> Timeline:
    """`found` with the `gpus` of its moments, or else with a note."""
    counted = moments_with_gpus(cluster, found.moments, is_asked=is_asked)
    if counted is None:
        return replace(found, notes=(*found.notes, NOT_COUNTED))
    notes = (*found.notes, counted.guessed) if counted.guessed else found.notes
    return replace(found, moments=tuple(counted.moments), notes=notes)


def moments_with_gpus(
    cluster: Cluster, moments: Sequence[TimelineMoment], *, is_asked: bool = False
) -> Counted | None:
    """None if that takes long, unless it `is_asked` for. The times of `moments` ascend."""
    times = [parse_rfc3339(each.time) for each in moments]
    if not is_asked and _work(cluster, times[0]) > MOST_WORK:
        return None
    projection = projection_of(cluster, times[0], times[-1])
    allocatable = sampled(capacity_periods(projection.capacity), times)
    in_use = sampled((each for job in projection.jobs for each in job.allocated), times)
    waiting = sampled((each for job in projection.jobs for each in job.waiting), times)
    counted = [
        replace(
            moment,
            gpus=GpusInTime(allocatable=as_number(has), in_use=as_number(uses), waiting=as_number(waits)),
        )
        for moment, has, uses, waits in zip(moments, allocatable, in_use, waiting, strict=True)
    ]
    return Counted(counted, guessed_in(projection, times[0], times[-1]))


def guessed_in(projection: Projection, begin: int, end: int) -> str:
    """A sentence about the shares of cards between two times that are guesses; empty without any."""
    return guessed_shares(_unknown_shares(projection, begin, end))


def _unknown_shares(projection: Projection, begin: int, end: int) -> Iterator[str]:
    """Those of the nodes and the jobs that have GPUs at some time from `begin` to `end`."""
    of_nodes = ((step.unknown, [period]) for step, period in lasting(projection.capacity))
    of_jobs = ((job.unknown, job.allocated) for job in projection.jobs)
    for names, periods in chain(of_nodes, of_jobs):
        if names and any(each.begin <= end and (each.end is None or each.end > begin) for each in periods):
            yield from names


def _work(cluster: Cluster, since: int) -> int:
    """About how long the projection from `since` on takes, in events."""
    if isinstance(cluster, ListedCluster):
        return cluster.position
    log, pods = cluster.log, len(cluster.state.pods)
    begins = log.begins_after()
    cache = ReportCache(log, begins=begins, format=FORMAT)
    with suppress(StoreError):  # the projection then does without the cache
        if pods <= MOST_WORK and (kept := cache.load(LATEST + 1)) is not None:
            return log.head().position - kept.position + pods + cache.count(since) // _ROWS_AN_EVENT
    return log.head().position - begins + pods


def sampled(periods: Iterable[Period], times: Sequence[int]) -> list[Gpus]:
    """The sum of the periods that last at each of `times`."""
    steps = [0] * (len(times) + 1)
    for each in periods:
        steps[bisect_left(times, each.begin)] += each.gpus
        if each.end is not None:
            steps[bisect_left(times, each.end)] -= each.gpus
    return list(accumulate(steps[:-1]))
