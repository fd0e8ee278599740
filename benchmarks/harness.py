"""Measures ratios: medians of interleaved runs in one process, which depend less on the machine than
times."""

import gc
import os
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass

AS_FAST = "× as fast"
THE_COST = "× the cost"


def sized[Size](real: Size, *, tiny: Size) -> Size:
    """Return the `real` size of a load, or the `tiny` one if the variable BENCH_SIZE is `tiny`.

    A tiny run only shows that a benchmark still works. Its figures mean nothing, and some of its rows name
    the real sizes.
    """
    return tiny if os.environ.get("BENCH_SIZE") == "tiny" else real


@dataclass(frozen=True)
class Row:
    """One line of the table: `ratio` of the measured value to its reference.

    If the reference was measured elsewhere, `ratio` is the measured value itself, in `unit`.
    `id` selects the row on the command line, and is not printed.
    """

    id: str
    what: str
    reference: str
    ratio: float
    unit: str


def median_ratio(
    ours: Callable[[], object],
    reference: Callable[[], object],
    runs: int = 5,
    timer: Callable[[], float] = time.perf_counter,
) -> float:
    """How many times faster than `reference` `ours` is, by the medians of `runs` alternating runs.

    Both run once before.
    """
    ours()
    reference()
    taken: tuple[list[float], list[float]] = ([], [])
    for _ in range(sized(runs, tiny=1)):
        for work, times in zip((ours, reference), taken, strict=True):
            times.append(_seconds(work, timer))
    return statistics.median(taken[1]) / statistics.median(taken[0])


def _seconds(work: Callable[[], object], timer: Callable[[], float]) -> float:
    gc.collect()
    gc.disable()
    try:
        start = timer()
        work()
        return timer() - start
    finally:
        gc.enable()
