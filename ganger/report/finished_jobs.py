"""Two ways to read the blocks of finished jobs, so that a page need not decode all jobs of a long log."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import IntEnum
from heapq import nlargest
from itertools import accumulate
from typing import Final

import msgspec

from ganger.domain.kube.times import LATEST, SECOND
from ganger.report.rows import JobRow
from ganger.store.report_cache import JobBlock

ReadBlock = Callable[[JobBlock], list[JobRow]]

_ROUND_STEPS: Final = tuple(hours * 3_600 * SECOND for hours in (1, 6, 24))
"""Each divides all longer distances between the points of a chart."""

_MIN_ROUND_TIMES: Final = 160
"""The chart of a whole log has no more columns."""


def wait_of_finished_job(job: JobRow) -> int:
    return sum(job.known_wait(LATEST))


def jobs_with_longest_waits(
    count: int, is_wanted: Callable[[JobRow], bool], blocks: Sequence[JobBlock], read: ReadBlock
) -> list[JobRow]:
    """Return `count` wanted jobs, or fewer, such that no other wanted job has waited longer."""
    longest: list[JobRow] = []
    for block in sorted(blocks, key=lambda each: -each.longest_wait_us):
        wait_to_beat = wait_of_finished_job(longest[-1]) if len(longest) == count else 0
        if block.longest_wait_us <= wait_to_beat:
            break
        longest = nlargest(count, [*longest, *filter(is_wanted, read(block))], key=wait_of_finished_job)
    return longest


class Series(IntEnum):
    """What a chart counts. A job that waits is also queued until it is admitted."""

    GPUS_IN_USE = 0
    GPUS_WAITING = 1
    GPUS_QUEUED = 2
    JOBS_STARTED = 3
    JOBS_WAITING = 4
    JOBS_QUEUED = 5


def _changes_of(job: JobRow) -> Iterator[tuple[Series, int, int]]:
    """Yield the series, time and amount of each change that a job makes to a chart."""
    admitted = LATEST if job.admitted is None else job.admitted
    started = LATEST if job.started is None else job.started
    periods = [
        (Series.JOBS_STARTED, 1, started, job.ended, LATEST),
        (Series.JOBS_WAITING, 1, job.created, job.ended, started),
        (Series.JOBS_QUEUED, 1, job.created, job.ended, admitted),
        *((Series.GPUS_IN_USE, each.gpus, each.begin, each.end, LATEST) for each in job.allocated),
        *((Series.GPUS_WAITING, each.gpus, each.begin, each.end, LATEST) for each in job.waiting),
        *((Series.GPUS_QUEUED, each.gpus, each.begin, each.end, admitted) for each in job.waiting),
    ]
    for series, amount, begin, end, cut in periods:
        until = cut if end is None or cut < end else end
        if begin < until:
            yield series, begin, amount
            yield series, until, -amount


def _can_be_summed(block: JobBlock, jobs: Sequence[JobRow], over_by: int) -> bool:
    """Return whether the sums of a block say all that a chart needs.

    Shared claims must first be divided among all their jobs, and guessed shares need a note.
    """
    has_claims = any(period.claim for job in jobs for period in job.allocated)
    return block.last_us <= over_by and not has_claims and not any(job.unknown for job in jobs)


class RoundTimeSums(msgspec.Struct):
    """The sums of some blocks at the log's start and at multiples of `step`, which grows with the log.

    They are stored, so that the first chart of a whole log reads no block.
    """

    log_start: int = 0
    step: int = _ROUND_STEPS[0]
    block_numbers: list[int] = []
    changes: dict[str, dict[int, list[int]]] = {}
    """By namespace, time and series, the difference from the sum at the time before."""

    def add_block(self, block: JobBlock, jobs: Sequence[JobRow], *, over_by: int) -> None:
        """Add the jobs of a block, unless a chart needs more of them than their sums."""
        if not _can_be_summed(block, jobs, over_by):
            return
        for step in _ROUND_STEPS:
            if self.step < step <= (block.last_us - self.log_start) // _MIN_ROUND_TIMES:
                self._widen_step(step)
        for job in jobs:
            self._add_changes(job.namespace, _changes_of(job))
        self.block_numbers.append(block.number)

    def subtract_jobs(self, jobs: Iterable[JobRow]) -> None:
        for job in jobs:
            opposite = ((series, time, -amount) for series, time, amount in _changes_of(job))
            self._add_changes(job.namespace, opposite)

    def move_start(self, start: int, spanning: Iterable[JobRow]) -> None:
        """Let the log begin later. First subtract all jobs with a time up to `start`, also the `spanning`."""
        self.log_start = start
        for job in spanning:
            self._add_changes(job.namespace, _changes_of(job))
        for namespace, by_time in list(self.changes.items()):
            self.changes[namespace] = {time: amounts for time, amounts in by_time.items() if any(amounts)}
            if not self.changes[namespace]:
                del self.changes[namespace]

    def is_too_coarse(self, length_us: int) -> bool:
        """Return whether the chart of so short a log has points half a step apart, or closer."""
        return self.step > _ROUND_STEPS[0] and length_us <= self.step // 2 * _MIN_ROUND_TIMES

    def has_time(self, time: int) -> bool:
        return time == self._round_up(time)

    def changes_in(self, namespace: str) -> Iterator[tuple[int, int, int]]:
        for time, amounts in self.changes[namespace].items():
            for series, amount in enumerate(amounts):
                if amount:
                    yield series, time, amount

    def _round_up(self, time: int) -> int:
        return self.log_start if time <= self.log_start else time + -time % self.step

    def _widen_step(self, step: int) -> None:
        self.step = step
        for namespace, by_time in self.changes.items():
            changes = list(self.changes_in(namespace))
            by_time.clear()
            self._add_changes(namespace, changes)

    def _add_changes(self, namespace: str, changes: Iterable[tuple[int, int, int]]) -> None:
        by_time = self.changes.setdefault(namespace, {})
        for series, time, amount in changes:
            round_time = self._round_up(time)
            if round_time not in by_time:
                by_time[round_time] = [0] * len(Series)
            by_time[round_time][series] += amount


class JobSums:
    """The sums of jobs at ascending times, by namespace. Its size does not depend on the number of jobs."""

    def __init__(self, times: Sequence[int]) -> None:
        self._times = times
        self._blocks: set[int] = set()
        self._changes = defaultdict[str, list[list[int]]](lambda: [[0] * (len(times) + 1) for _ in Series])
        """By namespace and series, the difference between the sum at each time and that before it."""

    def add_jobs(self, jobs: Iterable[JobRow]) -> None:
        for job in jobs:
            self._add_changes(job.namespace, _changes_of(job))

    def _add_changes(self, namespace: str, changes: Iterable[tuple[int, int, int]]) -> None:
        by_series = self._changes[namespace]
        for series, time, amount in changes:
            by_series[series][bisect_left(self._times, time)] += amount

    def add_blocks(
        self, blocks: Sequence[JobBlock], read: ReadBlock, stored: RoundTimeSums, *, over_by: int
    ) -> Iterator[JobRow]:
        """Add the blocks that were not added yet, and yield the jobs of those that cannot be added."""
        numbers = {block.number for block in blocks}
        if not self._blocks <= numbers:  # the log was pruned or replaced
            self._blocks.clear()
            self._changes.clear()
        if not self._blocks and all(map(stored.has_time, self._times)):
            self._begin_with(stored, numbers)
        for block in blocks:
            if block.number in self._blocks:
                continue
            jobs = read(block)
            if _can_be_summed(block, jobs, over_by):
                self.add_jobs(jobs)
                self._blocks.add(block.number)
            else:
                yield from jobs

    def _begin_with(self, stored: RoundTimeSums, needed: set[int]) -> None:
        """Take the stored sums. A block that is not `needed` was over before the first time, and adds 0."""
        self._blocks = needed.intersection(stored.block_numbers)
        if self._blocks:
            for namespace in stored.changes:
                self._add_changes(namespace, stored.changes_in(namespace))

    def copy_sums_of(self, past: JobSums) -> None:
        """Begin with the sums of jobs that count only at the first times, which are those of `past`."""
        later = [0] * (len(self._times) - len(past._times))
        self._changes.clear()
        for namespace, all_series in past._changes.items():
            self._changes[namespace] = [changes + later for changes in all_series]

    def at_times(self, series: Series, is_shown: Callable[[str], bool] = lambda _: True) -> list[int]:
        """Return the sum of the shown namespaces at each time."""
        shown = [changes[series] for namespace, changes in self._changes.items() if is_shown(namespace)]
        return list(accumulate(sum(each[index] for each in shown) for index in range(len(self._times))))
