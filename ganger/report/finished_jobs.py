"""Two ways to read the blocks of finished jobs, so that a page need not decode all jobs of a long log."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import IntEnum
from heapq import nlargest
from itertools import accumulate

from ganger.domain.kube.times import LATEST
from ganger.report.cache_fold import wait_of_finished_job
from ganger.report.rows import JobRow
from ganger.store.report_cache import JobBlock

ReadBlock = Callable[[JobBlock], list[JobRow]]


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


class JobSums:
    """The sums of jobs at ascending times, by namespace. Its size does not depend on the number of jobs."""

    def __init__(self, times: Sequence[int]) -> None:
        self._times = times
        self._blocks: set[JobBlock] = set()
        self._changes = defaultdict[str, list[list[int]]](lambda: [[0] * (len(times) + 1) for _ in Series])
        """By namespace and series, the difference between the sum at each time and that before it."""

    def add_jobs(self, jobs: Iterable[JobRow]) -> None:
        add = self._add_period
        for job in jobs:
            in_use, gpus_waiting, gpus_queued, started, waiting, queued = self._changes[job.namespace]
            for period in job.allocated:
                add(in_use, period.gpus, period.begin, period.end)
            for period in job.waiting:
                add(gpus_waiting, period.gpus, period.begin, period.end)
                add(gpus_queued, period.gpus, period.begin, period.end, job.admitted)
            if job.started is not None:
                add(started, 1, job.started, job.ended)
            add(waiting, 1, job.created, job.ended, job.started)
            add(queued, 1, job.created, job.ended, job.admitted)

    def _add_period(
        self, changes: list[int], amount: int, begin: int, end: int | None, cut: int | None = None
    ) -> None:
        if end is None:
            end = LATEST
        if cut is not None and cut < end:
            end = cut
        if begin < end:
            changes[bisect_left(self._times, begin)] += amount
            changes[bisect_left(self._times, end)] -= amount

    def add_blocks(self, blocks: Sequence[JobBlock], read: ReadBlock, *, over_by: int) -> Iterator[JobRow]:
        """Add the blocks that were not added yet, and yield the jobs of those that cannot be added.

        Shared claims must first be divided among all their jobs, and guessed shares need a note.
        """
        if not self._blocks.issubset(blocks):  # the log was pruned or replaced
            self._blocks.clear()
            self._changes.clear()
        for block in blocks:
            if block in self._blocks:
                continue
            jobs = read(block)
            has_claims = any(period.claim for job in jobs for period in job.allocated)
            if block.last_us > over_by or has_claims or any(job.unknown for job in jobs):
                yield from jobs
            else:
                self.add_jobs(jobs)
                self._blocks.add(block)

    def copy_sums_of(self, past: "JobSums") -> None:
        """Begin with the sums of jobs that count only at the first times, which are those of `past`."""
        later = [0] * (len(self._times) - len(past._times))
        self._changes.clear()
        for namespace, all_series in past._changes.items():
            self._changes[namespace] = [changes + later for changes in all_series]

    def at_times(self, series: Series, is_shown: Callable[[str], bool] = lambda _: True) -> list[int]:
        """Return the sum of the shown namespaces at each time."""
        shown = [changes[series] for namespace, changes in self._changes.items() if is_shown(namespace)]
        return list(accumulate(sum(each[index] for each in shown) for index in range(len(self._times))))
