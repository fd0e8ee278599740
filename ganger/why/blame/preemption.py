"""Blames the changes since a job's start without which it would not have been preempted.

A change that has made the preempting Pod itself needs no trial. The trial is imported only for a suspect.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from msgspec import structs

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.history.preemptors import nominated_preemptor
from ganger.history.recent_versions import WEEK_US
from ganger.interpreting.describing.operations import is_note
from ganger.interpreting.findings.changes import Action, Blame, BlamedHarm, Change
from ganger.interpreting.findings.stops import SLOW_END_US, Stop, StopCause
from ganger.interpreting.workloads.kind_traits import traits_of
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US
from ganger.why.blame.operations import changes_made_since
from ganger.why.blame.stopping_changes import was_in_effect
from ganger.why.case.case import NO_JOB, Case
lazy from ganger.why.blame.preemption_trial import search_before
lazy from ganger.why.blame.undo_search import with_operations


def blame_for_last_preemption(case: Case, stop: Stop, budget: SearchBudget) -> Blame:
    """Return the blame for `why`, whose answer names a new preemptor anyway. Raises BudgetExhausted."""
    since = max(_start_before(stop), case.now - WEEK_US)
    if since >= stop.at:
        return Blame()
    made = changes_made_since(replace(case, ref=NO_JOB), since, budget.raise_if_stopped)
    blame = blame_for_preemption(case, stop, made, budget)
    is_new_preemptor = any(
        each.ref.subject == stop.preemptor and each.adds_pods and not each.pods_before
        for each in blame.changes
    )
    return Blame() if is_new_preemptor else blame


def repeat_preemption(case: Case, stop: Stop, budget: SearchBudget) -> Blame:
    """Return the changes without which the job would have been spared. Raises BudgetExhausted."""
    return search_before(case, stop, _start_before(stop), partial(_is_suspect, stop), budget)


def blame_for_preemption(
    case: Case,
    stop: Stop,
    made: Sequence[Change],
    budget: SearchBudget,
    repeat: Callable[[Case, Stop, SearchBudget], Blame] = repeat_preemption,
) -> Blame:
    """Return the changes behind a preemption of the job. Raises BudgetExhausted.

    `made` has at least the changes since the job's start. If none of them is a suspect, no trial is run.
    """
    in_effect = [change for change in made if was_in_effect(change, stop)]
    if in_effect and stop.preemptor is None and stop.cause is StopCause.PREEMPTED_BY_SCHEDULER:
        stop = structs.replace(stop, preemptor=nominated_preemptor(case.cluster, stop, case.state.position))
    if makers := [change for change in in_effect if _made_preempting_pod(case, change, stop)]:
        blame = Blame((min(makers, key=lambda change: abs(change.at - stop.at)),))
    elif any(_is_suspect(stop, change) for change in in_effect):
        blame = repeat(case, stop, budget)
    else:
        return Blame()
    if not blame.changes:
        return blame
    blame = structs.replace(blame, harm=BlamedHarm.PREEMPTED)
    return with_operations(replace(case, ref=NO_JOB), blame, case)


def _start_before(stop: Stop) -> int:
    """Return when the job got the node that it has lost, but at most a week before the stop."""
    return max(stop.bound or stop.at, stop.at - WEEK_US)


def _is_suspect(stop: Stop, change: Change) -> bool:
    if change.at <= _start_before(stop) or change.position >= stop.position or is_note(change):
        return False
    if change.is_of_service:
        return change.ref.subject != stop.preemptor
    return traits_of(change.kind).is_evaluated and (change.kind, change.action) != ("Node", Action.CREATED)


def _made_preempting_pod(case: Case, change: Change, stop: Stop) -> bool:
    """A rollout can reach the node of the stopped Pod long after the change.

    Its Pod can also preempt as soon as it is created, and then find room on another node.
    """
    if change.ref.subject != stop.preemptor:
        return False
    if change.action is Action.ROLLED_OUT:  # a Pod that still waits for its victims has no node
        return any(
            -LOG_DELAY_US <= stop.at - at <= (SLOW_END_US if node in ("", *stop.nodes) else LOG_DELAY_US)
            for node, at in change.rollout
        )
    pods = filter(None, map(case.state.pods.get, change.pods))
    arrivals = [*change.rollout, *((pod.node, pod.created_us) for pod in pods)]
    times = (at for node, at in arrivals if node in stop.nodes)
    return any(abs(stop.at - at) <= SLOW_END_US for at in (change.at, *times))
