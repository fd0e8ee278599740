"""The jobs that an operation has stopped."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from ganger.audit.kept_results import KeptResults
from ganger.changes.items import JobHarm
from ganger.changes.period import ExaminedPeriod
from ganger.changes.victims import HarmSearch, Victim
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube import kinds
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import EARLIEST, LATEST, SECOND
from ganger.history.followed_pods import follow_pods_and_their_nodes, read_events_of
from ganger.history.stops import SettledStops, read_settled_stops, stops_of_job
from ganger.history.times.moments import Moment
from ganger.interpreting.describing.stop_words import describe_stop
from ganger.interpreting.findings.changes import Blame, Change, Operation
from ganger.interpreting.findings.stops import (
    OWN_FAILURES,
    PREEMPTIONS,
    JobStops,
    Stop,
    StopCause,
    StopDetail,
)
from ganger.interpreting.workloads.jobs.lasting_kinds import is_service
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US
from ganger.interpreting.workloads.stops.merging import removal_from_node
from ganger.report.rows import JobRow
from ganger.why.case.case import Case
from ganger.why.doors.changes import blame_for_preemption, explains_stop, names_no_reason, repeat_preemption

_LONGEST_MOVE_US: Final = 300 * SECOND
_PROMPT_DRAIN_US: Final = 60 * SECOND


def stopped_jobs(
    period: ExaminedPeriod,
    rows: Sequence[JobRow],
    operations: Sequence[Operation],
    search: HarmSearch,
    past: KeptResults,
) -> Iterator[Victim]:
    """Yield a victim for each stop in the period that one of `operations` has caused."""
    suspects = _Suspects(operations, past)
    runs_by_job = defaultdict(list)
    for row in rows:
        runs_by_job[row.ref].append(row)
    stopped = [row for row in rows if _was_stopped_from_outside(row, period)] if operations else []
    for row in search.until_deadline("stopped jobs", stopped):
        victims: list[Victim] = []
        with search.examining(row.ref):
            stops = _stops_of_run(period.end, row, runs_by_job[row.ref], past)
            victims.extend(_victims_among(stops, row, period, suspects, search))
        yield from victims
    if suspects.has_nodes:
        for row, stop in search.until_deadline("deleted Pods", _removed_single_pods(period, rows)):
            yield from _victims_among([stop], row, period, suspects, search)


def _removed_single_pods(period: ExaminedPeriod, rows: Sequence[JobRow]) -> list[tuple[JobRow, Stop]]:
    """Return the Pods without a job that were deleted from a node in trouble, with no other sign."""
    since, end = period.since.now - LOG_DELAY_US, period.end
    ended = {
        (f"{row.namespace}/{row.name}", row.created): row
        for row in rows
        if row.kind == kinds.POD.name and row.started is not None and since <= (row.ended or EARLIEST)
    }
    subjects = {row.ref.subject for row in ended.values()}
    events = read_events_of(end.cluster.log, subjects, end.state.position)
    found = []
    for life in follow_pods_and_their_nodes(end.cluster, events, end.state.position).lives:
        row, stop = ended.get((life.key, life.created)), removal_from_node(life)
        if row is None or stop is None:
            continue
        if all(each.cause in OWN_FAILURES or each.at < stop.at - LOG_DELAY_US for each in row.dated_stops):
            found.append((row, stop))
    return found


def _victims_among(
    stops: Iterable[Stop], row: JobRow, period: ExaminedPeriod, suspects: _Suspects, search: HarmSearch
) -> Iterator[Victim]:
    for stop in stops:
        if stop.position <= period.since.position or _only_moved_service(stop, row):
            continue
        if stop.cause in PREEMPTIONS:
            blame = suspects.causes_of_preemption(stop, period.end.for_other_job(row.ref), search)
        else:
            blame = Blame(operations=suspects.cause_of(stop, row, period.end))
        if blame.operations:
            at = Moment(stop.position, stop.at)
            cause = ("it ", *describe_stop(stop))
            yield Victim(
                row.ref, JobHarm.STOPPED, at, cause, blame.operations, contributors=blame.contributors
            )


def _was_stopped_from_outside(row: JobRow, period: ExaminedPeriod) -> bool:
    """A stop has the time that Kubernetes wrote, in whole seconds, and the log gets it a little later."""
    since = period.since.now - LOG_DELAY_US
    return any(
        since <= stop.at <= period.end.now and stop.cause not in OWN_FAILURES for stop in row.dated_stops
    )


def _only_moved_service(stop: Stop, row: JobRow) -> bool:
    """Whether a service without GPUs was drained, and soon ran again. Nearly every drain does that."""
    is_orderly = stop.cause in (StopCause.DRAINED, StopCause.SCALED_DOWN) or names_no_reason(stop)
    if not is_orderly or row.gpus or not is_service(row.ref.subject):
        return False
    due = stop.at + _LONGEST_MOVE_US
    return not any(
        begin <= stop.at + LOG_DELAY_US and due < (end or LATEST) for begin, end in row.waits_after_stops
    )


def _stops_of_run(end: Case, run: JobRow, namesakes: Iterable[JobRow], past: KeptResults) -> Sequence[Stop]:
    """Return the stops that `why` gave before the next job of the same name was created."""
    if later := [each.created for each in namesakes if run.created < each.created <= end.now]:
        return _stops_before(min(later), end, run.ref, past)
    question = run.ref, end.state.observed
    known = past.recall(SettledStops, question)
    found = read_settled_stops(end.cluster, end.state, run.ref, known)
    if isinstance(found, SettledStops) and found is not known:
        past.keep(found, question, until=EARLIEST, position=found.position)  # it checks the gaps itself
    return found.stops


def _stops_before(time: int, end: Case, job: Ref, past: KeptResults) -> Sequence[Stop]:
    position = end.cluster.log.position_at(time - 1)
    found = past.recall(JobStops, (job, position))
    if found is None:
        found = stops_of_job(end.cluster, end.cluster.state_at(position), job)
        past.keep(found, (job, position), until=time)
    return found.stops


class _Suspects:
    """The changes of some operations, by their node. Those of other objects have the node ""."""

    def __init__(self, operations: Sequence[Operation], past: KeptResults) -> None:
        self._past = past
        self._changes = [change for operation in operations for change in operation.changes]
        self._by_node: defaultdict[str, list[tuple[Change, Operation]]] = defaultdict(list)
        for operation in operations:
            for change in operation.changes:
                node = change.ref.name if change.kind == kinds.NODE.name else ""
                self._by_node[node].append((change, operation))

    @property
    def has_nodes(self) -> bool:
        return any(change.kind == kinds.NODE.name for change in self._changes)

    def cause_of(self, stop: Stop, row: JobRow, end: Case) -> tuple[Operation, ...]:
        """Return the operation with the nearest change that explains a stop, if there is one."""
        fitting = [
            (abs(change.at - stop.at), operation)
            for node in dict.fromkeys((stop.node, ""))
            for change, operation in self._by_node[node]
            if explains_stop(change, stop)
            and _may_reach(change, row)
            and not _is_idle_cordon(change, stop, end)
        ]
        return (min(fitting, key=lambda each: each[0])[1],) if fitting else ()

    def causes_of_preemption(self, stop: Stop, case: Case, search: HarmSearch) -> Blame:
        blame = blame_for_preemption(case, stop, self._changes, search.new_budget(), self._repeat_once)
        if blame.limits:
            search.unrepeated_preemptions[case.ref.key] = None
        return blame

    def _repeat_once(self, case: Case, stop: Stop, budget: SearchBudget) -> Blame:
        """The trials of a preemption read only the events before it."""
        question = case.ref, stop
        blame = self._past.recall(Blame, question)
        if blame is None:
            blame = repeat_preemption(case, stop, budget)
            self._past.keep(blame, question, until=stop.at + LOG_DELAY_US)
        return blame


def _may_reach(change: Change, row: JobRow) -> bool:
    """Return False for a queue that is known to serve only other jobs."""
    if change.ref.kind == "ClusterQueue":
        return row.queue in ("", change.ref.name)
    return change.ref.namespace in ("", row.namespace)


def _is_idle_cordon(change: Change, stop: Stop, end: Case) -> bool:
    """Whether a Pod was deleted from a node that had been cordoned earlier, and was never emptied."""
    if stop.detail != StopDetail.DELETION or stop.at - change.at <= _PROMPT_DRAIN_US:
        return False
    on_node = (pod for pod in end.state.bound_pods() if pod.node == stop.node)
    spared = {pod.key for pod in on_node if pod.created_us < change.at and not (pod.deletion or pod.terminal)}
    return bool(spared and spared - {pod.key for pod in end.daemon_pods})
