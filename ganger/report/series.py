"""The GPUs of a projection over time, as means between given times.

A mean, unlike a sample, misses no short job: the area under a series is the GPU-hours of the report.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import accumulate, pairwise
from typing import NamedTuple

from ganger.domain.gpus.cards import CARD
from ganger.report.rows import Period, Projection, capacity_periods


class Series(NamedTuple):
    """Each list has the mean number of GPUs from one edge to the next.

    `allocated` is by namespace, the largest first. It lacks the namespaces that had no GPUs.
    """

    allocated: Mapping[str, Sequence[float]]
    waiting: Sequence[float]
    allocatable: Sequence[float]


def series_of(projection: Projection, edges: Sequence[int], is_shown: Callable[[str], bool]) -> Series:
    """The series of the namespaces that are shown. `edges` are at least two ascending times."""
    allocated, waiting = defaultdict[str, list[Period]](list), defaultdict[str, list[Period]](list)
    for job in projection.jobs:
        allocated[job.namespace] += job.allocated
        waiting[job.namespace] += job.waiting
    shown = list(filter(is_shown, allocated))
    areas = {name: _areas(allocated[name], edges) for name in shown}

    def means(columns: Iterable[int]) -> list[float]:
        return [
            area / ((end - begin) * CARD) for area, (begin, end) in zip(columns, pairwise(edges), strict=True)
        ]

    largest_first = sorted(shown, key=lambda name: (-sum(areas[name]), name))
    return Series(
        {name: means(areas[name]) for name in largest_first if any(areas[name])},
        means(_areas((each for name in shown for each in waiting[name]), edges)),
        means(_areas(capacity_periods(projection.capacity), edges)),
    )


def _areas(periods: Iterable[Period], edges: Sequence[int]) -> list[int]:
    """The GPU-microseconds between the edges, in a time that does not grow with the length of a period.

    A period is a step up and a step down. A step counts for the rest of its column, and in full for all
    later columns.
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
