"""Builds the job and capacity rows of reports, from the store's cache and the events since.

A process keeps its fold (`cache_fold.py`) in memory, so that it folds no event twice even if it cannot write.
"""

import threading
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import accumulate, chain, count
from operator import attrgetter
from typing import Final
from weakref import WeakKeyDictionary

from msgspec.structs import replace

from ganger.advising.unread_objects import find_unread_nodes
from ganger.domain.errors import Expired
from ganger.domain.kube.times import LATEST, SECOND, rfc3339
from ganger.domain.state.state import State
from ganger.history.gaps import gap_notes, gaps_between, has_lost_pods
from ganger.history.timeline import window_from_log_start_to_now
from ganger.history.times.present import is_imported_record, recorder_stop_time, simulation_end_time
from ganger.interpreting.workloads.read_scope import SNAPSHOT_SOURCES, lacks_other_namespaces
from ganger.report.cache_fold import (
    BLOCK_JOBS,
    CacheFold,
    events_until_stopped,
    latest_time_in_row,
    report_cache_of,
)
from ganger.report.finished_jobs import JobSums, ReadBlock, RoundTimeSums
from ganger.report.past_rows import job_as_of
from ganger.report.rows import CapacityStep, GpuPeriod, JobRow, Projection
from ganger.report.tracker import JobTracker
from ganger.store.errors import DamagedEvent, StoreError
from ganger.store.report_cache import BlockLost, JobBlock
from ganger.store.skipped_damage import keeping_skips_in, skipped_events, skipping_damage
from ganger.worker.cluster_view import ClusterView
from ganger.worker.listed_cluster import ListedCluster

MAX_UNSAVED_BYTES: Final = 128 * 2**20
"""The most memory for finished jobs that a process cannot store. A job takes less than 100 bytes."""

_RESUME_EVENTS: Final = 5_000
"""Loading the stored checkpoint is quicker than folding so many events."""

_BLOCKS_AT_ONCE: Final = 100
"""Blocks of the cache that are decoded without a look at the time."""

_ROWS_PER_EVENT: Final = 10
"""So many rows of the cache are read in the time in which one event is folded."""

DELETED_JOBS_NOTE: Final = "Deleted jobs and Pods are not counted, because the cluster no longer has them."

_CHARTS_IN_MEMORY: Final = 8

PickJobs = Callable[[Sequence[JobBlock], ReadBlock], Iterable[JobRow]]
"""Returns the jobs that a caller needs from blocks. It is called again if the log is pruned meanwhile."""

_Folded = tuple[list[JobRow], list[CapacityStep]]


@dataclass
class _FoldInMemory:
    lock: threading.Lock = field(default_factory=threading.Lock)
    fold: CacheFold | None = None
    sums_at: Callable[[tuple[int, ...]], JobSums] = field(
        default_factory=lambda: lru_cache(_CHARTS_IN_MEMORY)(JobSums)
    )


_FOLDS: Final[WeakKeyDictionary[ClusterView, _FoldInMemory]] = WeakKeyDictionary()


class ProjectionStopped(Exception):
    """Raised if building a report's rows was stopped. The next build goes on from a saved cache."""


def _all_jobs(blocks: Sequence[JobBlock], read: ReadBlock) -> Iterable[JobRow]:
    return chain.from_iterable(map(read, blocks))


@skipping_damage()
def folded_rows(
    cluster: ClusterView,
    since: int,
    stop: Callable[[], bool],
    pick: PickJobs = _all_jobs,
    *,
    saves_at_end: bool = True,
) -> _Folded:
    """Return the jobs that were not over before `since`, and all changes of the nodes' capacity.

    All callers of one process share the fold. Raises as `build_projection` does.
    """
    if isinstance(cluster, ListedCluster):
        jobs, capacity = _rows_from_in_memory_log(cluster, stop)
    else:
        jobs, capacity = _rows_from_stored_log(cluster, since, stop, pick, saves_at_end=saves_at_end)
    return split_shared_claim_gpus(jobs), capacity


@skipping_damage()
def build_projection(
    cluster: ClusterView,
    since: int | None = None,
    until: int | None = None,
    stop: Callable[[], bool] = lambda: False,
    pick: PickJobs = _all_jobs,
    now: int | None = None,
    at: int | None = None,
) -> Projection:
    """Build a report's job and capacity rows, with at least the jobs active in a window (microseconds).

    The cache is brought up to date if the store can be written. Notes name no namespace and no job.
    Raises ProjectionStopped if `stop` returns True before it has all rows. `now` is the `present_time`, if
    the request has read it already. An unreadable span of the log is left out, and a note names it.
    With `at`, the rows are as they were at that time.
    """
    cluster.refresh()  # its State must know the Nodes that another writer has recorded
    log, is_in_memory, observed = cluster.log, isinstance(cluster, ListedCluster), cluster.state.observed
    # It begins with the oldest of all its jobs.
    is_list = observed is not None and observed.source in SNAPSHOT_SOURCES
    jobs, capacity = folded_rows(cluster, 0 if is_list else since or 0, stop, pick)
    jobs.sort(key=attrgetter("created", "id"))
    logged = window_from_log_start_to_now(cluster)
    begin = logged.begin
    end = logged.end if now is None else max(now, log.head().at)
    if is_imported_record(cluster) and not is_in_memory:  # no GPU-hours are known after its last event
        end = log.head().at
    notes = []
    is_past = at is not None and at < end
    if at is not None and is_past:
        begin, end = min(begin, at), at
        jobs = [job_as_of(job, at) for job in jobs if job.created <= at]
    elif until is None or until > end:
        if end == recorder_stop_time(cluster):
            notes.append(f"Nothing has been recorded since {rfc3339(end)}, so the report ends there.")
        elif end == simulation_end_time(cluster) and any(job.ended is None for job in jobs):
            notes.append(f"The simulation has had no event since {rfc3339(end)}, so the report ends there.")
    if is_list:
        begin = min([begin, *(each.created for each in jobs[:1])])
        notes.append(DELETED_JOBS_NOTE)
    elif log.position_before_start() and (since is None or since < begin):
        notes.append(
            f"The events before {rfc3339(begin)} were pruned or not exported, so that time is missing."
        )
    lacks_pods = lacks_other_namespaces(cluster.state, for_certain=True)
    if lacks_pods:
        notes.append("The Pods of some namespaces were not read, so their jobs are not counted.")
    lacks_nodes = (
        observed is not None and not cluster.state.node_records and find_unread_nodes(cluster, cluster.state)
    )
    notes += gap_notes(log, begin if since is None else since, end if until is None else min(until, end))
    gaps = [each.gap for each in gaps_between(log, begin if since is None else since, end - SECOND)]
    if lost_pods := any(map(has_lost_pods, gaps)):
        notes.append(
            "GPU-hours are estimates: a Pod that vanished in a gap counts until the end of that gap, or until"
            " its deletionTimestamp if that is known."
        )
    return Projection(
        *(begin, end, jobs, capacity, tuple(notes)),
        knows_free_gpus=not (lacks_pods or lacks_nodes),
        is_snapshot=is_list,
        has_lost_pods=lost_pods,
        has_skipped_damage=bool(skipped_events()),
        is_past=is_past,
    )


def sum_jobs_at_times(
    cluster: ClusterView, times: Sequence[int], stop: Callable[[], bool] = lambda: False
) -> tuple[Projection, JobSums]:
    """Sum all jobs at the ascending `times`. Raises ProjectionStopped.

    The sums of finished jobs stay in memory for the next chart, and the projection lacks most of these jobs.
    """
    sums = JobSums(times)

    def add_finished_jobs(blocks: Sequence[JobBlock], read: ReadBlock) -> list[JobRow]:
        # Not just the head: in a busy log, that has passed the chart's last time, which is never round.
        end = min(max((block.last_us for block in blocks), default=0), cluster.log.head().at)
        memory = _FOLDS[cluster]
        stored = RoundTimeSums() if memory.fold is None else memory.fold.results.sums
        past_times = tuple(time for time in times if time < end)
        past = JobSums(past_times) if skipped_events() else memory.sums_at(past_times)
        left = list(past.add_blocks(blocks, read, stored, over_by=end))
        sums.copy_sums_of(past)
        return left

    projection = build_projection(cluster, times[0], times[-1], stop, add_finished_jobs)
    sums.add_jobs(projection.jobs)
    return projection, sums


def _rows_from_in_memory_log(cluster: ClusterView, stop: Callable[[], bool]) -> _Folded:
    tracker = JobTracker(cluster, State())
    tracker.fold_events(events_until_stopped(stop, map(cluster.event, range(1, cluster.position + 1))))
    if tracker.state.position < cluster.position:
        raise ProjectionStopped
    closed, capacity = tracker.pop_closed_rows()
    return closed + tracker.rows_of_open_jobs(), capacity


def estimate_projection_cost(cluster: ClusterView, since: int) -> int:
    """Estimate the work of `build_projection` from the stored cache, in events to fold and Pods to load."""
    if isinstance(cluster, ListedCluster):
        return cluster.position
    cache = report_cache_of(cluster.log)
    whole_cost = cluster.log.head().position + len(cluster.state.pods)
    with suppress(StoreError):  # the projection then does without the cache
        if (cached := cache.load()) is not None:
            rows = BLOCK_JOBS * sum(block.last_us >= since for block in cached.blocks)
            return whole_cost - cached.position + rows // _ROWS_PER_EVENT
    return whole_cost - cache.begins


def _rows_from_stored_log(
    cluster: ClusterView, since: int, stop: Callable[[], bool], pick: PickJobs, *, saves_at_end: bool
) -> _Folded:
    memory = _FOLDS.setdefault(cluster, _FoldInMemory())
    while not memory.lock.acquire(timeout=0.05):
        if stop():
            raise ProjectionStopped
    try:
        _forget_fold_after_repair(cluster, memory)
        is_damaged = False
        while True:
            cache = report_cache_of(cluster.log)
            try:
                fold = (
                    CacheFold(cluster, cache)
                    if is_damaged
                    else _furthest_fold(cluster, memory.fold, saves_at_end=saves_at_end)
                )
                with keeping_skips_in(fold.skipped):
                    _advance_and_remember(cluster, fold, memory, stop, saves_at_end=saves_at_end)
                    return _rows_of_fold(fold, since, stop, pick)
            except Expired:
                if cluster.log.position_before_start() == cache.begins:  # else it was pruned meanwhile
                    raise
            except BlockLost:
                is_damaged = cluster.log.position_before_start() == cache.begins
    finally:
        memory.lock.release()


def _forget_fold_after_repair(cluster: ClusterView, memory: _FoldInMemory) -> None:
    """Drop what is in memory if it lacks an event that has since been repaired, or pruned."""
    if memory.fold is None or not memory.fold.skipped:
        return
    skipped = memory.fold.skipped.keys()
    found = cluster.log.scan_positions(sorted(skipped))
    if {each.position for each in found if isinstance(each, DamagedEvent)} != skipped:
        memory.fold = None


def _furthest_fold(cluster: ClusterView, remembered: CacheFold | None, *, saves_at_end: bool) -> CacheFold:
    """Return the fold in memory, unless it is of another log, or far behind the stored checkpoint."""
    log = cluster.log
    if remembered is None or (remembered.cache.log, remembered.cache.begins) != (
        log,
        log.position_before_start(),
    ):
        return CacheFold.resume(cluster)
    with suppress(StoreError):  # `resume` has left a note
        cache = remembered.cache
        is_behind = cache.position() > remembered.position + _RESUME_EVENTS and cache.load() is not None
        will_save = saves_at_end and remembered.may_save and not remembered.skipped
        must_save_again = will_save and cache.load() is None
        if is_behind or must_save_again:
            return CacheFold.resume(cluster)
    return remembered


def _advance_and_remember(
    cluster: ClusterView,
    fold: CacheFold,
    memory: _FoldInMemory,
    stop: Callable[[], bool],
    *,
    saves_at_end: bool,
) -> None:
    memory.fold = None  # an error leaves it half changed
    with cluster.saving_caches():
        is_complete = fold.advance_around_damage(cluster, stop, saves_at_end=saves_at_end)
    if sum(map(len, fold.unsaved.values())) <= MAX_UNSAVED_BYTES:
        memory.fold = fold
    if not is_complete:
        raise ProjectionStopped


def _rows_of_fold(fold: CacheFold, since: int, stop: Callable[[], bool], pick: PickJobs) -> _Folded:
    reads = count(1)

    def read_block(block: JobBlock) -> list[JobRow]:
        if next(reads) % _BLOCKS_AT_ONCE == 0 and stop():
            raise ProjectionStopped
        return fold.jobs_in(block)

    blocks = [block for block in fold.blocks if block.last_us >= since]
    finished = chain(pick(blocks, read_block), fold.results.closed)
    jobs = [job for job in finished if job.created >= since or latest_time_in_row(job) >= since]
    return jobs + fold.open_jobs(), list(fold.results.capacity)


# A claim that several Pods use counts once: at each time, its GPUs are divided equally among those Pods.


def split_shared_claim_gpus(jobs: Sequence[JobRow]) -> list[JobRow]:
    """Divide each shared ResourceClaim's GPUs equally among its Pods, whose jobs must all be in `jobs`."""
    changes = defaultdict[str, Counter[int]](Counter)
    sharing = set()
    for number, job in enumerate(jobs):
        for period in job.allocated:
            if period.claim:
                changes[period.claim][period.begin] += 1
                changes[period.claim][period.end or LATEST] -= 1
                sharing.add(number)
    edges = {claim: sorted(at) for claim, at in changes.items()}
    users = {claim: list(accumulate(changes[claim][at] for at in times)) for claim, times in edges.items()}

    def split_periods(periods: Iterable[GpuPeriod]) -> Iterator[GpuPeriod]:
        for period in periods:
            if not period.claim:
                yield period
                continue
            times, counts = edges[period.claim], users[period.claim]
            for index in range(bisect_left(times, period.begin), bisect_left(times, period.end or LATEST)):
                end = None if times[index + 1] == LATEST else times[index + 1]
                yield replace(
                    period, begin=times[index], end=end, gpus=period.gpus // counts[index], claim=""
                )

    return [
        replace(job, allocated=tuple(split_periods(job.allocated)), lost=tuple(split_periods(job.lost)))
        if number in sharing
        else job
        for number, job in enumerate(jobs)
    ]
