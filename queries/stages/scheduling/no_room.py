"""Pods that were tried and refused: no node has room, the attempt failed, or victims have to end first."""

from collections.abc import Iterator

from ganger.domain.explaining.explanation import CauseKind, VerdictKind
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.kube.wording import so_many
from ganger.domain.state.conditions import was_refused
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.state.queue import LastOutcome
from ganger.queries.stages.case import Case
from ganger.queries.stages.check import Check
from ganger.queries.stages.scheduling.free_room import FreeRoom
from ganger.queries.stages.scheduling.placement_words import about_cause, cause_clauses, its_pods
from ganger.queries.stages.waiter import Standing, Waiter

_OF_GATES = (CauseKind.GATES, CauseKind.MINIMUM, CauseKind.MISSING_GROUP, CauseKind.QUOTA)


class NoRoom(Check):
    codes = (
        *(f"scheduling.{kind}" for kind in CauseKind if kind not in _OF_GATES),
        "scheduling.error",
        "scheduling.preemption",
    )

    def run(self, case: Case) -> Iterator[Finding]:
        waiter = case.waiter
        if waiter is None or waiter.standing is not Standing.REFUSED:
            return
        if any(map(was_refused, waiter.pods)):
            return  # there was room: the stage `binding` has the cause
        told, number = waiter.analysis, _refused_pods(case, waiter)
        code, status = str(CauseKind.PLUGIN if told.cause is None else told.cause.kind), Effect.BLOCKS
        summary, clauses = its_pods(case, number, "does not fit", "do not fit"), cause_clauses(told)
        victims = () if told.preemption is None else told.preemption.victims
        if told.verdict is VerdictKind.SCHEDULER_ERROR:
            code = "error" if code == CauseKind.PLUGIN else code
            summary = its_pods(case, number, "cannot be scheduled", "cannot be scheduled")
        elif _preempts(waiter):
            code, status = "preemption", Effect.WAITS
            summary = its_pods(case, number, "waits for a preemption", "wait for a preemption")
            lower = f"there is room once {so_many(len(victims), 'Pod')} of lower priority made way"
            awaited = "its victims have not ended yet" if told.awaited else lower
            clauses = (*clauses, (awaited,)) if victims else clauses
        found = Finding(
            code=f"scheduling.{code}",
            status=status,
            summary=summary,
            clauses=clauses,
            said=waiter.said,
            agrees=None if waiter.is_logged else waiter.agrees,
            held_by_others=_is_held_by_others(case, waiter),
        )
        yield about_cause(found, told)


def _preempts(waiter: Waiter) -> bool:
    if waiter.is_logged:
        return waiter.entity is not None and waiter.entity.verdict is LastOutcome.WAITING
    return waiter.analysis.verdict is VerdictKind.WAITING_ON_PREEMPTION


def _is_held_by_others(case: Case, waiter: Waiter) -> bool | None:
    """Whether empty nodes have enough places for it. Devices are not among the resources of a node."""
    state, group, cause, needed = case.state, waiter.group, waiter.analysis.cause, 1
    if cause is None or cause.kind is CauseKind.PLUGIN:
        return None
    if cause.kind in (CauseKind.MEMBERS, CauseKind.VOLUMES):
        return False
    if group is not None and group.kind == POD_GROUP and group.parent is None:
        needed = max(group.min_count - len(state.members_of(group.key).bound), 1)
    return state.has_claims(waiter.pods) or FreeRoom(state, is_empty=True).places(waiter.pods) >= needed


def _refused_pods(case: Case, waiter: Waiter) -> int:
    """The Pods that wait with it. Of single Pods, the equal ones and those that were refused, too."""
    own, shapes = {pod.key for pod in waiter.pods}, {pod.spec.shape for pod in waiter.pods}
    return sum(
        pod.key in own or (not pod.spec.gates and (pod.spec.shape in shapes or pod.condition is not None))
        for pod in case.job.pending
    )


CHECK = NoRoom()
