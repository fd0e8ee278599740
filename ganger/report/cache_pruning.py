"""Makes the cache of reports of a pruned log from that of the longer log.

The checkpoint stays at its position, and loses what no window after the cut needs. Only the blocks with a job
from before the cut are read.

To fold the remaining events again would take hours on a long log, and would lose the past of the jobs that
span the cut. If the disk is full or the fold fails, the prune goes on and drops this cache.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress

from msgspec.structs import replace

from ganger.domain.state.state import State
from ganger.report.cache_fold import (
    FORMAT,
    CacheFold,
    cuts_off_jobs,
    earliest_time_in_row,
    jobs_from,
    join_checkpoint,
    pack_jobs,
    report_cache_of,
    split_checkpoint,
    unpack_jobs,
)
from ganger.report.finished_jobs import ReadBlock, RoundTimeSums
from ganger.report.rows import CapacityStep, JobRow, capacity_steps_with_periods
from ganger.report.tracker import drop_periods_from_checkpoint
from ganger.store.report_cache import BlockLost, CachedReport, CacheUpdate, JobBlock, ReportCache
from ganger.worker.cluster_view import ClusterView


def cache_after_cut(
    cluster: ClusterView, cut: State, stop: Callable[[], bool], progress: Callable[[int, int], None]
) -> CacheUpdate | None:
    """Return the cache of the log that begins at `cut`. Raises CorruptLog, Expired and StoreError.

    A cache that is behind, missing or damaged is first filled up to the cut. Returns None if `stop` ends that
    fold. What the fold cannot save is a part of the result.
    """
    cache = report_cache_of(cluster.log)

    def catch_up_and_trim(saved: CachedReport | None) -> CacheUpdate | None:
        first_kept = cut.position + 1  # a checkpoint is valid only while its event is stored
        if saved is not None and saved.position >= first_kept:
            return _trim(cluster, cache, saved, {}, cut)
        fold = CacheFold(cluster, cache, saved)
        if not fold.advance(cluster, stop, progress, until=first_kept):
            return None
        return _trim(cluster, cache, fold.checkpoint(), fold.unsaved, cut)

    with suppress(BlockLost):
        return catch_up_and_trim(cache.load())
    return catch_up_and_trim(None)


def _trim(
    cluster: ClusterView, cache: ReportCache, saved: CachedReport, unsaved: dict[JobBlock, bytes], cut: State
) -> CacheUpdate:
    def read(block: JobBlock) -> list[JobRow]:
        return unpack_jobs(unsaved.get(block) or cache.read_block(block))

    results, tracked = split_checkpoint(saved.body)
    results.sample_count -= cluster.past_totals.count_stored(cache.begins + 1, cut.position)
    blocks = saved.blocks
    if cuts_off_jobs(cut):
        results.cut_at = cut.at
        blocks, filtered = _trim_blocks(blocks, read, results.sums, cut.at)
        unsaved.update(filtered)
        results.closed = jobs_from(cut.at, results.closed)
        results.capacity = _capacity_from(cut.at, results.capacity)
        tracked = drop_periods_from_checkpoint(tracked, cut.at)
    end = cache.log.head().at
    if results.sums.is_too_coarse(end - cut.at):
        results.sums = RoundTimeSums(log_start=cut.at)
        for block in blocks:
            results.sums.add_block(block, read(block), over_by=end)
    trimmed = replace(saved, body=join_checkpoint(results, tracked), blocks=blocks)
    new = {block: unsaved[block] for block in blocks if block in unsaved}
    return ReportCache(cache.log, begins=cut.position, format=FORMAT).prepare_update(trimmed, new)


def _trim_blocks(
    blocks: Sequence[JobBlock], read: ReadBlock, sums: RoundTimeSums, start: int
) -> tuple[list[JobBlock], dict[JobBlock, bytes]]:
    """Return the blocks that stay, and the bodies of those that have lost jobs. Updates the sums."""
    staying = {block.number: block for block in blocks}  # by the number that a block had before
    new: dict[JobBlock, bytes] = {}
    spanning: list[JobRow] = []
    for block in blocks:
        if block.first_us > start:
            continue
        jobs = read(block)
        if block.number in sums.block_numbers:
            older = [job for job in jobs if earliest_time_in_row(job) <= start]
            sums.subtract_jobs(older)
            spanning += jobs_from(start, older)
        left = jobs_from(start, jobs)
        if not left:
            del staying[block.number]
        elif len(left) < len(jobs):
            smaller, body = pack_jobs(left)
            staying[block.number] = smaller
            new[smaller] = body
    sums.move_start(start, spanning)
    sums.block_numbers = [staying[each].number for each in sums.block_numbers if each in staying]
    return list(staying.values()), new


def _capacity_from(start: int, steps: Sequence[CapacityStep]) -> list[CapacityStep]:
    """Return the steps after `start`, and the step of each node that had GPUs then."""
    newest_first = [
        step
        for step, period in capacity_steps_with_periods(steps)
        if step.at > start or (step.gpus and period.lasts_beyond(start))
    ]
    return newest_first[::-1]
