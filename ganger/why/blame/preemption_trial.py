"""Repeats a preemption without some changes.

The trial goes back to the moment before the preemption, undoes changes there, and lets Kueue or the scheduler
decide again about the preemptor.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Ref
from ganger.domain.scheduling.decision import Decision
from ganger.history.stops import view_of_run
from ganger.interpreting.describing.recoveries import PAUSE_US
from ganger.interpreting.findings.changes import Blame, Change
from ganger.interpreting.findings.stops import Stop, StopCause
from ganger.why.blame.operations import changes_lasting_since
from ganger.why.blame.undo_search import Judge, Outcome, may_concern, search_changes
from ganger.why.case.case import NO_JOB, SCHEDULED_KINDS, Case
from ganger.why.case.kueue.queued_workload import build_queued_workload
from ganger.why.case.planned_pods import plan_job_with_all_pods
from ganger.worker.object_views import record_of

NOT_REPEATED: Final = "its preemption could not be reproduced in a simulation"

_SPARED: Final = Outcome(can_start=True, obstacles=Counter())
_VICTIM: Final = Outcome(can_start=False, obstacles=Counter(["preempted"]))


def search_before(
    case: Case, stop: Stop, since: int, is_suspect: Callable[[Change], bool], budget: SearchBudget
) -> Blame:
    """Search on the State before the first sign of the preemption. `since` is the job's start."""
    if stop.preemptor is None or stop.position <= case.cluster.log.position_before_start():
        return Blame(limits=(NOT_REPEATED,))
    state = case.cluster.state_at(stop.position - 1)
    then = Case(case.cluster, state, max(stop.at, state.at), NO_JOB, level=0)
    preemptor = then.for_other_job(view_of_run(case.cluster, state, Ref.parse(stop.preemptor)).ref)
    judge = _judge_of(preemptor, case.ref.namespace, stop, budget)
    if judge is None:
        return Blame(limits=(NOT_REPEATED,))
    # A node that joined before the start can have replaced a node that was deleted after it.
    lasting = changes_lasting_since(then, since - PAUSE_US, budget.raise_if_stopped)
    changes = [
        change
        for change in lasting
        if change.ref != case.ref
        and (may_concern(preemptor, change) or change.ref.namespace == case.ref.namespace)
    ]
    search = partial(search_changes, preemptor, changes, judge, budget)
    blame = search(is_suspect)
    blamed = blame.changes
    if blamed and stop.cause is StopCause.PREEMPTED_BY_QUEUE:
        blamed += search(lambda change: is_suspect(change) and _is_other_half(change, blamed)).changes
    return Blame(tuple(sorted(blamed, key=lambda change: change.position)), contributors=blame.contributors)


def _is_other_half(change: Change, blamed: Sequence[Change]) -> bool:
    """A move of quota edits two queues. Undoing either edit can spare the job, and then both are named."""
    first = blamed[0]
    is_same_move = (change.kind, change.writer) == (first.kind, first.writer) and abs(
        change.at - first.at
    ) <= PAUSE_US
    return is_same_move and all(change.ref != each.ref for each in blamed)


def _judge_of(preemptor: Case, namespace: str, stop: Stop, budget: SearchBudget) -> Judge | None:
    """Return the judge of the trials; None if ganger sees no need for the preemption that has happened."""
    ref = preemptor.ref
    if ref.kind in SCHEDULED_KINDS and record_of(preemptor.state, ref.kind, ref.key) is None:
        return None
    victims = frozenset(f"{namespace}/{name}" for name in (stop.pod, *stop.pods))
    if stop.cause is StopCause.PREEMPTED_BY_QUEUE:
        return (
            partial(_outcome_in_queue, victims) if _outcome_in_queue(victims, preemptor) is _VICTIM else None
        )
    decision = _decision_for(preemptor)
    if decision is None or _fits(decision):
        return None
    return partial(_outcome_on_nodes, victims, budget, is_choice_known=bool(victims & decision.victims))


def _outcome_in_queue(victims: frozenset[str], preemptor: Case) -> Outcome | None:
    """Let Kueue decide. A copy without the preemptor's queue or class only lacks the preemptor."""
    queued = preemptor.cached(build_queued_workload)
    if queued is None or queued.admission.stops or queued.admission.outcome == "unknown":
        return None
    evicted = (pod.key for each in queued.admission.victims for pod in queued.queues.pods_of(each.workload))
    return _SPARED if victims.isdisjoint(evicted) else _VICTIM


def _outcome_on_nodes(
    victims: frozenset[str], budget: SearchBudget, preemptor: Case, *, is_choice_known: bool
) -> Outcome | None:
    """Let the scheduler decide. Another choice of victims counts only if ganger had made the real choice."""
    decision = _decision_for(preemptor)
    if decision is None:
        return None
    if not _fits(decision):
        return _SPARED if is_choice_known and victims.isdisjoint(decision.victims) else _VICTIM
    in_turn = _decision_for(_case_after_waiting_jobs(preemptor, budget))
    return _SPARED if in_turn is not None and _fits(in_turn) else _VICTIM


def _decision_for(preemptor: Case) -> Decision | None:
    plan = plan_job_with_all_pods(preemptor)
    if plan.entity is None or plan.entity.gate is not None:
        return None
    return plan.trial.decide(plan.entity)


def _fits(decision: Decision) -> bool:
    return decision.attempt.outcome == "scheduled" and not decision.victims


def _case_after_waiting_jobs(preemptor: Case, budget: SearchBudget) -> Case:
    """Start the other waiting jobs that fit. They would have taken free nodes before the preemptor came."""
    own = {pod.key for pod in preemptor.job.pods}
    trial = preemptor.trial()
    for name in sorted(preemptor.state.queue.entities):
        budget.raise_if_stopped()
        entity = trial.state.queue.entities.get(name)
        if entity is not None and entity.gate is None:
            decision = trial.decide(entity)
            if _fits(decision) and own.isdisjoint(decision.pods):
                trial.apply_events(decision.payloads)
    return preemptor.in_trial_state(trial)
