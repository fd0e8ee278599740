"""The one fold that fills the caches of a log: snapshots, the timeline's samples and the jobs of reports.

It has a State of its own, so it needs no lock of the cluster. Its checkpoint is saved last, and so says up to
which position all three caches are filled. A fold that was killed goes on from there. What a fold cannot
save stays in its memory.

Writers run it too, since read-only servers would otherwise fold the whole log for each report. On the
writer's own State, each decision would wait for it, and an error in a report would stop the scheduler.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Final

import msgspec

from ganger.domain.errors import Expired
from ganger.domain.events import Event
from ganger.domain.kube.times import EARLIEST, LATEST
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT
from ganger.domain.state.state import State
from ganger.history.times.moments import log_start_time
from ganger.interpreting.workloads.read_scope import SNAPSHOT_SOURCES
from ganger.replay.snapshot_checker import snapshot_store_of
from ganger.report.finished_jobs import RoundTimeSums, wait_of_finished_job
from ganger.report.rows import CapacityStep, JobRow
from ganger.report.tracker import JobTracker
from ganger.store.errors import DamagedEvent, StoreError
from ganger.store.log_reader import LogReader
from ganger.store.report_cache import CachedReport, JobBlock, ReportCache, pack_block, unpack_block
from ganger.store.retention.pruning import OLD_SPACING, RECENT_EVENTS
from ganger.store.skipped_damage import keeping_skips_in, skip_or_raise
from ganger.worker.cluster_view import ClusterView
from ganger.worker.folded_log import snapshot_interval
from ganger.worker.past_totals import TOTALS_FORMAT, TotalsBetween, sample_while_folding

FORMAT: Final = (SNAPSHOT_FORMAT * 1_000 + TOTALS_FORMAT) * 1_000 + JobTracker.FORMAT
"""The version of a checkpoint. If one of the three caches has a new format, the log is folded again."""

CHECKPOINT_EVENTS: Final = 20_000
"""Events between two checkpoints of a long fold."""

_LEAST_OLD_SPACING: Final = 4_000
"""Old snapshots are seldom read. One for each 1,000 events would take a sixth of the time of a long fold."""

BLOCK_JOBS: Final = 200
"""Finished jobs that are stored together. They are decoded in about a millisecond."""

_encode = msgspec.json.Encoder().encode  # unlike msgpack, it has no largest integer
_decode_jobs = msgspec.json.Decoder(list[JobRow]).decode


class FoldResults(msgspec.Struct):
    """The results of a fold besides its blocks. `closed` has the finished jobs that fill no block yet."""

    closed: list[JobRow] = []
    capacity: list[CapacityStep] = []
    sums: RoundTimeSums = msgspec.field(default_factory=RoundTimeSums)
    sample_count: int = 0
    last_sample_position: int = 0
    cut_at: int = EARLIEST
    """Jobs that were over by this time are left out, even if their objects still exist."""


class CacheFold:
    """Folds a log from the checkpoint `saved`, or else from where `cache` begins. Raises Expired.

    After an exception, the fold must not be used again. It does not refer to the cluster between calls, so
    that it can be remembered for as long as the cluster lives.
    """

    def __init__(self, cluster: ClusterView, cache: ReportCache, saved: CachedReport | None = None) -> None:
        self.cache = cache
        self.may_save = not cache.log.store.read_only
        self._saves_jobs = True
        self.unsaved: dict[JobBlock, bytes] = {}
        self._open_jobs: list[JobRow] | None = None
        self.skipped: dict[int, DamagedEvent] = {}
        """The damage that the results lack. Such results are never saved."""
        if saved is None:
            self.blocks: list[JobBlock] = []
            self.results = FoldResults()
            self.tracker = self._first_tracker(cluster)
            self.results.sums.log_start = self.tracker.state.at
            if cuts_off_jobs(self.tracker.state):
                self.results.cut_at = self.tracker.state.at
        else:
            self.results, tracked = split_checkpoint(saved.body)
            self.blocks = list(saved.blocks)
            self.tracker = JobTracker(cluster, cluster.state_at(saved.position), tracked)
        self._last_checkpoint = self.position

    def _first_tracker(self, cluster: ClusterView) -> JobTracker:
        begins = self.cache.begins
        try:
            return JobTracker(cluster, cluster.state_at(begins))
        except DamagedEvent as damage:  # in a manifest from before a prune
            with keeping_skips_in(self.skipped):
                return cluster.resume_after(damage, partial(JobTracker, cluster), begins)

    @classmethod
    def resume(cls, cluster: ClusterView) -> CacheFold:
        """Return the fold at the stored checkpoint, or at the log's start if there is no usable one."""
        cache = report_cache_of(cluster.log)
        try:
            saved = cache.load()
        except StoreError as error:  # as for a role without rights on these tables
            fold = cls(cluster, cache)
            fold._stop_saving(cluster, f"the cache of reports was not read: {error}")
            return fold
        try:
            return cls(cluster, cache, saved)
        except msgspec.DecodeError:
            return cls(cluster, cache)
        except DamagedEvent as damage:  # the checkpoint is in an unreadable span, and stays for a repair
            skip_or_raise(damage)
            fold = cls(cluster, cache)
            fold.may_save = False
            return fold

    def refill_snapshots_and_samples(
        self, cluster: ClusterView, stop: Callable[[], bool], progress: Callable[[int, int], None]
    ) -> None:
        """Fold the log again up to here, but keep the jobs, of which a pruned log knows less."""
        again = CacheFold(cluster, self.cache)
        again._saves_jobs = False
        if again.advance(cluster, stop, progress, until=self.position):
            self.results.sample_count = again.results.sample_count
            self._save_checkpoint(cluster)

    @property
    def position(self) -> int:
        return self.tracker.state.position

    def advance(
        self,
        cluster: ClusterView,
        stop: Callable[[], bool] = lambda: False,
        progress: Callable[[int, int], None] = lambda _done, _total: None,
        *,
        until: int | None = None,
        saves_at_end: bool = True,
    ) -> bool:
        """Fold up to `until` or the log's head; return False if `stop`, which follows each event, ended it.

        A caller that takes many small steps turns `saves_at_end` off, since a checkpoint has all open jobs.
        A failure to save becomes a note of the cluster. Raises CorruptLog, Expired and StoreError.
        """
        log, begins = self.cache.log, self.cache.begins
        head = log.head().position
        end = head if until is None else until
        snapshots = sorted(snapshot_store_of(log).positions()) if self.may_save else []
        while self.position < end:
            checkpoint_due = max(self._last_checkpoint + CHECKPOINT_EVENTS, self.position + 1)
            spacing = snapshot_spacing(self.tracker.state, age=head - self.position, is_thinned=begins > 0)
            snapshot_due = (self.position // spacing + 1) * spacing
            self._fold_until(cluster, min(snapshot_due, checkpoint_due, end), stop)
            is_stopped = self.position < end and stop()
            if self.may_save and self.position == snapshot_due:
                near = bisect_right(snapshots, snapshot_due - spacing // 2)
                if near == bisect_right(snapshots, snapshot_due + spacing // 2):
                    cluster.save_snapshot(self.tracker.state)
            if is_stopped or self.position == checkpoint_due or (saves_at_end and self.position == end):
                self._save_checkpoint(cluster)
                self._last_checkpoint = self.position
            progress(self.position - begins, end - begins)
            if is_stopped:
                return False
        return True

    def advance_around_damage(
        self, cluster: ClusterView, stop: Callable[[], bool], *, saves_at_end: bool
    ) -> bool:
        """Do as `advance`, but skip each unreadable span. Call it while `keeping_skips_in(self.skipped)`.

        Raises DamagedEvent if the present state rests on the damage.
        """
        while True:
            try:
                return self.advance(cluster, stop, saves_at_end=saves_at_end)
            except DamagedEvent as damage:
                tracker = cluster.resume_after(damage, partial(JobTracker, cluster), self.position)
                tracker.take_over_from(self.tracker)
                self.tracker = tracker
                self._collect_closed_rows()

    def open_jobs(self) -> list[JobRow]:
        if self._open_jobs is None:
            self._open_jobs = jobs_from(self.results.cut_at, self.tracker.rows_of_open_jobs())
        return self._open_jobs

    def jobs_in(self, block: JobBlock) -> list[JobRow]:
        """Return the jobs of one of `blocks`. Raises BlockLost and StoreError."""
        return unpack_jobs(self.unsaved.get(block) or self.cache.read_block(block))

    def checkpoint(self) -> CachedReport:
        """Return what `resume` needs to go on from here. Raises Expired and StoreError."""
        last = self.cache.log.get(self.position)
        self.cache.log.head()  # raises if `last` is of another history than what was folded
        if last is None:
            raise Expired(f"there is no event at position {self.position}")
        body = join_checkpoint(self.results, self.tracker.serialize_checkpoint())
        return CachedReport(self.position, last.hash, body, self.blocks)

    def _fold_until(self, cluster: ClusterView, until: int, stop: Callable[[], bool]) -> None:
        self._open_jobs = None
        results = self.results
        samples: list[TotalsBetween] = []
        events = events_until_stopped(stop, cluster.read_events(self.position, until))
        self.tracker.fold_events(
            sample_while_folding(self.tracker.state, events, samples, last=results.last_sample_position)
        )
        if samples:
            self.cache.log.head()  # raises if the store went back meanwhile
            cluster.past_totals.save_samples(samples)
            results.sample_count += sum(each.position > self.cache.begins for each in samples)
            results.last_sample_position = samples[-1].position
        self._collect_closed_rows()

    def _collect_closed_rows(self) -> None:
        results = self.results
        closed, capacity = self.tracker.pop_closed_rows()
        if not self._saves_jobs:
            return
        results.closed += jobs_from(results.cut_at, closed)
        results.capacity += capacity
        while len(results.closed) >= BLOCK_JOBS:
            self._add_block(results.closed[:BLOCK_JOBS])
            del results.closed[:BLOCK_JOBS]

    def _add_block(self, jobs: list[JobRow]) -> None:
        block, body = pack_jobs(jobs)
        sums = self.results.sums
        if not sums.log_start:  # a log that was never pruned starts with its first event
            sums.log_start = log_start_time(self.cache.log) or 0
        sums.add_block(block, jobs, over_by=self.tracker.state.at)
        self.blocks.append(block)
        self.unsaved[block] = body

    def _save_checkpoint(self, cluster: ClusterView) -> None:
        if self.skipped or not (self.may_save and self._saves_jobs):
            return
        try:
            self.cache.save(self.checkpoint(), self.unsaved)
        except StoreError as error:
            self._stop_saving(cluster, f"the cache of reports was not saved: {error}")
        else:
            self.unsaved.clear()

    def _stop_saving(self, cluster: ClusterView, note: str) -> None:
        self.may_save = False
        if note not in cluster.notes:
            cluster.notes.append(note)


def join_checkpoint(results: FoldResults, tracked: bytes) -> bytes:
    return _encode(results) + b"\n" + tracked


def split_checkpoint(body: bytes) -> tuple[FoldResults, bytes]:
    """Return the results of a fold, and the checkpoint of its JobTracker."""
    results, _, tracked = body.partition(b"\n")
    return msgspec.json.decode(results, type=FoldResults), tracked


def pack_jobs(jobs: list[JobRow]) -> tuple[JobBlock, bytes]:
    return pack_block(
        _encode(jobs),
        first_us=min(map(earliest_time_in_row, jobs)),
        last_us=max(map(latest_time_in_row, jobs)),
        longest_wait_us=max(map(wait_of_finished_job, jobs)),
    )


def unpack_jobs(body: bytes) -> list[JobRow]:
    return _decode_jobs(unpack_block(body))


def report_cache_of(log: LogReader) -> ReportCache:
    return ReportCache(log, begins=log.position_before_start(), format=FORMAT)


def snapshot_spacing(state: State, *, age: int, is_thinned: bool) -> int:
    """Return the events between two snapshots, `age` events before the head. A prune thins out old ones."""
    if age <= RECENT_EVENTS:
        return snapshot_interval(state)
    return OLD_SPACING if is_thinned else max(snapshot_interval(state), _LEAST_OLD_SPACING)


def events_until_stopped(stop: Callable[[], bool], events: Iterator[Event]) -> Iterator[Event]:
    """Yield events until `stop()` returns True, but at least one, so that each call makes progress."""
    for event in events:
        yield event
        if stop():
            return


def cuts_off_jobs(start: State) -> bool:
    """Return whether a log that begins with `start` leaves out the jobs that were over by then.

    A list of objects has one moment, and its report is about the time before that.
    """
    return start.position > 0 and (start.observed is None or start.observed.source not in SNAPSHOT_SOURCES)


def jobs_from(start: int, jobs: Iterable[JobRow]) -> list[JobRow]:
    """Return the jobs that were not over before `start`."""
    return [
        job
        for job in jobs
        if job.ended is None
        or (job.created >= start and job.missing_past is None)
        or latest_time_in_row(job) > start
    ]


def earliest_time_in_row(job: JobRow) -> int:
    return min([job.created, *(each.begin for each in job.allocated)])


def latest_time_in_row(job: JobRow) -> int:
    """Return a finished job's latest timestamp. Reports that begin after it can skip the job."""
    ends = [LATEST if each.end is None else each.end for each in job.allocated + job.waiting]
    return max(job.created, job.ended or 0, *ends, *job.preempted, *(stop.at for stop in job.dated_stops))
