"""The jobs that an operation has stopped. The stop's cause says which kind of change can be behind it."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, TypeAlias

from ganger.domain.describing.operations import OutageStage, outage_stage
from ganger.domain.describing.stop_words import describe_stop
from ganger.domain.findings.changes import Action, Change, ListItem, Operation
from ganger.domain.findings.stops import OWN_FAILURES, POD_LIMITS, SLOW_END_US, Stop, StopCause, StopDetail
from ganger.domain.kube import kinds
from ganger.domain.kube.taints import NO_EXECUTE
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.workloads.lives.pod_life import LOG_DELAY_US
from ganger.history.stops import stops_of_job
from ganger.history.times.moments import Moment
from ganger.report.rows import JobRow
from ganger.report.tracked_pods import SERVICE_PREFIXES
from ganger.why.case.case import Case
from ganger.why.operations.items import JobHarm
from ganger.why.operations.period import Period
from ganger.why.operations.victims import HarmSearch, Victim

_WATCH_SKEW_US: Final = 5 * SECOND
_LONGEST_MOVE_US: Final = 300 * SECOND

_Rule: TypeAlias = Callable[[Change, Stop], bool]
"""Tells whether a change can have caused a stop."""


def stopped_jobs(
    period: Period, rows: Sequence[JobRow], operations: Sequence[Operation], search: HarmSearch
) -> Iterator[Victim]:
    """Yield a victim for each stop in the period that one of `operations` has caused."""
    suspects = _Suspects(operations)
    runs_by_job = defaultdict(list)
    for row in rows:
        runs_by_job[row.ref].append(row)
    stopped = [row for row in rows if _was_stopped_from_outside(row, period)] if operations else []
    for row in search.until_deadline("stopped jobs", stopped):
        stops: Sequence[Stop] = ()
        with search.examining(row.ref):
            stops = _stops_of_run(period.end, row, runs_by_job[row.ref])
        for stop in stops:
            if stop.position <= period.since.position or _only_moved_service(stop, row):
                continue
            if operation := suspects.cause_of(stop, period.end):
                cause = ("it ", *describe_stop(stop))
                yield Victim(row.ref, JobHarm.STOPPED, Moment(stop.position, stop.at), cause, (operation,))


def _was_stopped_from_outside(row: JobRow, period: Period) -> bool:
    """A stop has the time that Kubernetes wrote, in whole seconds, and the log gets it a little later."""
    since = period.since.now - LOG_DELAY_US
    return any(
        since <= stop.at <= period.end.now and stop.cause not in OWN_FAILURES for stop in row.dated_stops
    )


def _only_moved_service(stop: Stop, row: JobRow) -> bool:
    """Whether a service without GPUs was drained, and soon ran again. Nearly every drain does that."""
    is_orderly = stop.cause in (StopCause.DRAINED, StopCause.SCALED_DOWN)
    if not is_orderly or row.gpus or not row.ref.subject.startswith(SERVICE_PREFIXES):
        return False
    due = stop.at + _LONGEST_MOVE_US
    return not any(
        begin <= stop.at + LOG_DELAY_US and due < (end or LATEST) for begin, end in row.waits_after_stops
    )


def _stops_of_run(end: Case, run: JobRow, namesakes: Iterable[JobRow]) -> Sequence[Stop]:
    """Return the stops that `why` gave before the next job of the same name was created."""
    state = end.state
    if later := [each.created for each in namesakes if run.created < each.created <= end.now]:
        state = end.cluster.state_at(end.cluster.log.position_at(min(later) - 1))
    return stops_of_job(end.cluster, state, run.ref).stops


class _Suspects:
    """The changes of some operations, by their node. Those of other objects have the node ""."""

    def __init__(self, operations: Iterable[Operation]) -> None:
        self._by_node: defaultdict[str, list[tuple[Change, Operation]]] = defaultdict(list)
        for operation in operations:
            for change in operation.changes:
                node = change.ref.name if change.kind == kinds.NODE.name else ""
                self._by_node[node].append((change, operation))

    def cause_of(self, stop: Stop, end: Case) -> Operation | None:
        """Return the operation with the nearest change that was in effect, and can cause such a stop."""
        rule = _RULES.get(stop.cause)
        if rule is None:
            return None
        fitting = [
            (abs(change.at - stop.at), operation)
            for node in dict.fromkeys((stop.node, ""))
            for change, operation in self._by_node[node]
            if _was_in_effect(change, stop)
            and (rule(change, stop) or _made_pod_that_preempted(change, stop, end))
        ]
        return min(fitting, key=lambda each: each[0])[1] if fitting else None


def _was_in_effect(change: Change, stop: Stop) -> bool:
    """Nodes and Pods have their own watches, so a change can reach the log just after its effect."""
    has_begun = change.position <= stop.position or change.at <= stop.at + _WATCH_SKEW_US
    is_over = change.taken_back is not None and change.taken_back < stop.at - _WATCH_SKEW_US
    return has_begun and not is_over


def _began_drain(change: Change, _: Stop) -> bool:
    return outage_stage(change) in (OutageStage.CORDON, OutageStage.SCALE_DOWN)


def _lost_node(change: Change, _: Stop) -> bool:
    return outage_stage(change) in (OutageStage.FAILURE, OutageStage.DELETION)


def _tainted(change: Change, stop: Stop) -> bool:
    if stop.detail == StopDetail.DEVICE_TAINT:
        is_of_devices = change.kind in (kinds.DEVICE_TAINT_RULE.name, kinds.RESOURCE_SLICE.name)
        written = (
            change.manifest if change.action is Action.CREATED else [each.after for each in change.fields]
        )
        return is_of_devices and NO_EXECUTE in repr(written) and _is_just_before(change, stop)
    keys = {taint["key"] for taint in _new_taints(change) if taint.get("effect") == NO_EXECUTE}
    return stop.detail == StopDetail.TAINT and not keys.isdisjoint(stop.detail_names or keys)


def _pressed_kubelet(change: Change, stop: Stop) -> bool:
    name, status = _new_condition(change)
    return stop.detail not in POD_LIMITS and name.endswith("Pressure") and status == "True"


def _stopped_queue(change: Change, stop: Stop) -> bool:
    drains = any(
        (each.path, each.after) == (("spec", "stopPolicy"), "HoldAndDrain") for each in change.fields
    )
    return drains and stop.detail == f"{change.ref.kind}Stopped" and _is_just_before(change, stop)


def _grew_preemptor(change: Change, stop: Stop) -> bool:
    return change.ref.subject == stop.preemptor and _is_just_before(change, stop)


def _made_pod_that_preempted(change: Change, stop: Stop, end: Case) -> bool:
    """A rollout can reach the node of the stopped Pod long after the change."""
    if change.ref.subject != stop.preemptor:
        return False
    pods = filter(None, map(end.state.pods.get, change.pods))
    arrivals = [*change.rollout, *((pod.node, pod.created_us) for pod in pods)]
    return any(node in stop.nodes and abs(at - stop.at) <= SLOW_END_US for node, at in arrivals)


def _is_just_before(change: Change, stop: Stop) -> bool:
    return stop.at - change.at <= SLOW_END_US


def _new_taints(change: Change) -> Iterator[dict[str, str]]:
    return (each.after for each in change.fields if each.path[:-1] == ("spec", "taints") and each.after)


def _new_condition(change: Change) -> tuple[str, str]:
    """Return the type and the new status of the node's condition that has changed; else empty texts."""
    for field in change.fields:
        match field.path, field.after:
            case ("status", "conditions", ListItem(((_, name),)), *_), {"status": status} | str(status):
                return name, status
            case _:
                pass
    return "", ""


_RULES: Final[dict[StopCause, _Rule]] = {
    StopCause.DRAINED: _began_drain,
    StopCause.SCALED_DOWN: _began_drain,
    StopCause.NODE_LOST: _lost_node,
    StopCause.EVICTED: _tainted,
    StopCause.EVICTED_BY_KUBELET: _pressed_kubelet,
    StopCause.EVICTED_BY_QUEUE: _stopped_queue,
    StopCause.PREEMPTED_BY_SCHEDULER: _grew_preemptor,
    StopCause.PREEMPTED_BY_QUEUE: _grew_preemptor,
}
