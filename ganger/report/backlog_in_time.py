"""The jobs of a cluster and their GPU cards at given times, with those that wait in a queue.

A job in a queue mostly has no Pods, so the totals of a State lack it. The projection of `report` has it.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from ganger.domain.gpus.cards import as_number
from ganger.domain.kube.times import LATEST
from ganger.report.gpus_in_time import sampled
from ganger.report.rows import JobRow, Period, Projection, capacity_periods


class Level(NamedTuple):
    """Amounts at one time. `queued` is the part of `waiting` that has never been admitted."""

    allocatable: float = 0
    in_use: float = 0
    waiting: float = 0
    queued: float = 0


def cards_at(projection: Projection, times: Sequence[int], is_shown: Callable[[str], bool]) -> list[Level]:
    """What waits is of the namespaces that are shown, and what is in use of all. `times` ascend."""
    shown = [job for job in projection.jobs if is_shown(job.namespace)]
    layers = (
        capacity_periods(projection.capacity),
        (each for job in projection.jobs for each in job.allocated),
        (each for job in shown for each in job.waiting),
        (each for job in shown for each in _until(job.admitted, job.waiting)),
    )
    return [
        Level(*map(as_number, sums)) for sums in zip(*(sampled(each, times) for each in layers), strict=True)
    ]


def jobs_at(projection: Projection, times: Sequence[int], is_shown: Callable[[str], bool]) -> list[Level]:
    """The numbers of jobs in the namespaces that are shown. A job waits until its first start."""
    shown = [job for job in projection.jobs if is_shown(job.namespace)]
    layers = (
        (Period(job.started, job.ended, 1) for job in shown if job.started is not None),
        (each for job in shown for each in _until(job.started, [_life(job)])),
        (each for job in shown for each in _until(job.admitted, [_life(job)])),
    )
    return [Level(0, *sums) for sums in zip(*(sampled(each, times) for each in layers), strict=True)]


def _life(job: JobRow) -> Period:
    return Period(job.created, job.ended, 1)


def _until(time: int | None, periods: Iterable[Period]) -> Iterator[Period]:
    """The parts of `periods` before `time`; all of them if that is None."""
    for each in periods:
        end = min(LATEST if edge is None else edge for edge in (time, each.end))
        if each.begin < end:
            yield Period(each.begin, end, each.gpus)
