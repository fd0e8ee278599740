"""Builds the job and capacity rows of reports, from the store's cache and the events since.

The log is folded into a State of its own, so the cluster's lock is not needed. After every
`CHECKPOINT_EVENTS` events, the jobs that are over go into the cache with a checkpoint. A first build that is
killed goes on from there. A reader that cannot write, or that another process has overtaken, folds the same
way and saves nothing.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate
from operator import attrgetter
from typing import Final

import msgspec
from msgspec.structs import replace

from ganger.advising.unread_objects import find_unread_nodes
from ganger.domain.describing.stop_words import count_by_cause
from ganger.domain.errors import Expired
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.times import LATEST, rfc3339
from ganger.domain.log.events import Event
from ganger.domain.log.upcasters import EVENT_READER
from ganger.domain.state.state import State
from ganger.domain.workloads.read_kinds.events import KUBE_EVENT
from ganger.domain.workloads.read_scope import SNAPSHOT_SOURCES, lacks_other_namespaces
from ganger.domain.workloads.stops.signs import signs_in_object
from ganger.history.gaps import OVERDUE_US, gap_notes
from ganger.history.job_subjects import NAME_PREFIX_LENGTH
from ganger.history.recent_versions import is_dump
from ganger.history.stops import stops_of_job
from ganger.history.timeline import DAY, window_from_log_start_to_now
from ganger.report.rows import CapacityStep, GpuPeriod, JobRow, Projection
from ganger.report.tracker import FORMAT, JobTracker
from ganger.store.errors import StoreError
from ganger.store.log import EventLog
from ganger.store.report_cache import CachedReport, ReportCache
from ganger.worker.cluster import Cluster
from ganger.worker.folded_log import first_state
from ganger.worker.listed_cluster import ListedCluster

CHECKPOINT_EVENTS: Final = 20_000
"""Events between two checkpoints. Writing the jobs that end in so many takes some hundredths of a second."""

_ROWS_AT_ONCE: Final = 20_000
"""Rows of the cache that are decoded without a look at the time."""

DELETED_JOBS_NOTE: Final = (
    "Only what the cluster still has is counted: deleted jobs and deleted Pods are missing."
)

_encode = msgspec.json.Encoder().encode  # unlike msgpack, it has no largest integer
_decode_job = msgspec.json.Decoder(JobRow).decode
_decode_capacity = msgspec.json.Decoder(list[CapacityStep]).decode

_Folded = tuple[list[JobRow], list[CapacityStep]]


class ProjectionStopped(Exception):
    """Raised if building a report's rows was stopped. The next build goes on from a saved cache."""


def build_projection(
    cluster: Cluster,
    since: int | None = None,
    until: int | None = None,
    stop: Callable[[], bool] = lambda: False,
) -> Projection:
    """Build a report's job and capacity rows, with at least the jobs active in a window (microseconds).

    The cache is brought up to date if the store can be written. Notes name no namespace and no job.
    Raises ProjectionStopped if `stop` returns True before it has all rows.
    """
    cluster.refresh()  # its State must know the Nodes that another writer has recorded
    log, is_in_memory, observed = cluster.log, isinstance(cluster, ListedCluster), cluster.state.observed
    # It begins with the oldest of all its jobs.
    is_list = observed is not None and observed.source in SNAPSHOT_SOURCES
    jobs, capacity = (
        _rows_from_in_memory_log(cluster, stop)
        if is_in_memory
        else _rows_from_stored_log(cluster, 0 if is_list else since or 0, stop)
    )
    jobs = split_shared_claim_gpus(jobs)
    if is_dump(cluster, cluster.state):
        jobs = list(_with_stops_of_deleted_pods(cluster, jobs))
    jobs.sort(key=attrgetter("created", "id"))
    begin, end = window_from_log_start_to_now(cluster)
    notes = []
    if observed is not None and not is_in_memory:
        # A record knows nothing of the time after its recorder's last heartbeat, or after its import.
        heartbeat = log.last_recorder_commit_time()
        if heartbeat is None or heartbeat + OVERDUE_US <= end:
            end = max(log.head().at, heartbeat or 0)
            if heartbeat is not None and (until is None or until > end):
                notes.append(f"Nothing has been recorded since {rfc3339(end)}, so the report ends there.")
    elif observed is None and log.head().position and end - log.head().at > DAY:
        # A simulation runs in a time of its own, so its nodes have not stood idle until today.
        end = log.head().at
        if (until is None or until > end) and any(job.ended is None for job in jobs):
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
    return Projection(begin, end, jobs, capacity, tuple(notes), not (lacks_pods or lacks_nodes), is_list)


def _with_stops_of_deleted_pods(cluster: Cluster, jobs: Iterable[JobRow]) -> Iterator[JobRow]:
    """Count the stops in a dump as `why` does, which also finds the Pods of which only Events are left."""
    with cluster.lock:
        state = cluster.state
        events = state.read_objects.get(KUBE_EVENT.name, {}).values()
        signs = (sign for stored in events for sign in signs_in_object(KUBE_EVENT.name, stored.manifest))
        keys = sorted({subject.partition("/")[2] for subject, _, _ in signs})
        for job in jobs:
            prefix = f"{job.namespace}/{job.name[:NAME_PREFIX_LENGTH]}"
            nearest = bisect_left(keys, prefix)
            if job.stops or (nearest < len(keys) and keys[nearest].startswith(prefix)):
                stops = stops_of_job(cluster, state, Ref(job.kind, job.namespace, job.name))
                yield replace(job, stops=tuple(sorted(count_by_cause(stops).items())))
            else:
                yield job


def _rows_from_in_memory_log(cluster: Cluster, stop: Callable[[], bool]) -> _Folded:
    tracker = JobTracker(cluster, State())
    tracker.fold_events(_events_until_stopped(stop, map(cluster.event, range(1, cluster.position + 1))))
    if tracker.state.position < cluster.position:
        raise ProjectionStopped
    closed, capacity = tracker.pop_closed_rows()
    return closed + tracker.rows_of_open_jobs(), capacity


def _rows_from_stored_log(cluster: Cluster, since: int, stop: Callable[[], bool]) -> _Folded:
    while True:
        begins = cluster.log.position_before_start()
        try:
            return _rows_from_cache_and_new_events(cluster, begins, since, stop)
        except Expired:
            if cluster.log.position_before_start() == begins:  # else it was pruned meanwhile
                raise


def _rows_from_cache_and_new_events(
    cluster: Cluster, begins: int, since: int, stop: Callable[[], bool]
) -> _Folded:
    log = cluster.log
    cache, may_save = ReportCache(log, begins=begins, format=FORMAT), not log.store.read_only
    try:
        cached = cache.load(since)
    except StoreError as error:  # as for a role without rights on these tables
        cached, may_save = None, False
        _add_cluster_note_once(cluster, f"the cache of reports was not read: {error}")
    resumed = None if cached is None else _resume_from_cache(cluster, cached, stop)
    if resumed is None:
        cache.replace_on_next_save()
    tracker, jobs, capacity = resumed or (JobTracker(cluster, first_state(log)), [], [])
    state, head = tracker.state, log.head().position
    while True:
        before = state.position
        tracker.fold_events(
            _events_until_stopped(stop, _read_events(log, before, min(before + CHECKPOINT_EVENTS, head)))
        )
        closed, new_steps = tracker.pop_closed_rows()
        jobs += (each for each in closed if _latest_time_in_row(each) >= since)
        capacity += new_steps
        if may_save and state.position > before:
            may_save = _save_checkpoint(
                cluster,
                cache,
                state.position,
                _encode(capacity) + b"\n" + tracker.serialize_checkpoint(),
                closed,
            )
        if state.position >= head:
            return jobs + tracker.rows_of_open_jobs(), capacity
        if stop():
            raise ProjectionStopped


def _events_until_stopped(stop: Callable[[], bool], events: Iterable[Event]) -> Iterator[Event]:
    """Yield events until `stop()` returns True, but at least one, so that each call makes progress."""
    for event in events:
        yield event
        if stop():
            return


def _resume_from_cache(
    cluster: Cluster, cached: CachedReport, stop: Callable[[], bool]
) -> tuple[JobTracker, list[JobRow], list[CapacityStep]] | None:
    """Restore the job tracker and its job and capacity rows from the cache; None if it cannot be decoded."""
    steps, _, saved = cached.body.partition(b"\n")
    try:
        tracker = JobTracker(cluster, cluster.state_at(cached.position), saved)
        jobs: list[JobRow] = []
        for first in range(0, len(cached.jobs), _ROWS_AT_ONCE):
            if first and stop():
                raise ProjectionStopped
            jobs += map(_decode_job, cached.jobs[first : first + _ROWS_AT_ONCE])
        return tracker, jobs, _decode_capacity(steps)
    except msgspec.DecodeError:
        return None


def _read_events(log: EventLog, after: int, until: int) -> Iterator[Event]:
    return (EVENT_READER.decode_event(each.type, each.line) for each in log.read(after, until))


def _save_checkpoint(
    cluster: Cluster, cache: ReportCache, position: int, body: bytes, closed: Sequence[JobRow]
) -> bool:
    """Save the tracker's state and the finished jobs in the report cache; return whether that worked."""
    try:
        last = cluster.log.get(position)
        cluster.log.head()  # raises if `last` is of another history than what was folded
        rows = [(_latest_time_in_row(each), _encode(each)) for each in closed]
        return last is not None and cache.save(position, last.hash, body, rows)
    except StoreError as error:
        _add_cluster_note_once(cluster, f"the cache of reports was not saved: {error}")
        return False


def _add_cluster_note_once(cluster: Cluster, text: str) -> None:
    if text not in cluster.notes:
        cluster.notes.append(text)


def _latest_time_in_row(job: JobRow) -> int:
    """Return a finished job's latest timestamp. Reports that begin after it can skip the job."""
    ends = [LATEST if each.end is None else each.end for each in job.allocated + job.waiting]
    return max(job.created, job.ended or 0, *ends, *job.preempted)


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
