"""Tests one remedy: makes its edits on a copy of the cluster, and runs the checks of all stages there."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.counterfactuals.rivals import Rivalry, rivals_of
from ganger.domain.counterfactuals.search_budget import SearchBudget
from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.kueue.lookup import queued_workload
from ganger.queries.why.checks.runner import findings_of
from ganger.queries.why.checks.scheduling.withheld_preemption import PAUSED
from ganger.queries.why.trial.deadlines import interrupted_by
from ganger.queries.why.trial.setbacks import relies_on_healing

_RIVALS_FIRST: Final = ("other waiting jobs can take the free nodes first",)
_UNRELIABLE: Final = ("it would need a node that may refuse its Pods, or the capacity of a stuck Pod",)


def tested(case: Case, findings: Sequence[Finding], remedy: Remedy, budget: SearchBudget) -> Remedy:
    """`remedy` for the job with `findings`, with the result of its test. Raises CutOff."""
    budget.spend()
    with interrupted_by(budget):
        if (after := case.after(remedy.edits)) is None:
            return remedy
        remedy = _with_victims(judged(remedy, left_in(after, findings)), case, after)
        return among_rivals(_if_nothing_heals(remedy, case, after), after)


def left_in(after: Case, before: Sequence[Finding]) -> list[Finding]:
    """What the checks find on a copy, but for the lack of the Pods which its controller would now make.

    A copy makes all Pods of a changed template at once. Their operator does not, so a circle stays.
    """
    if after.job.missing:
        return [each for each in findings_of(after) if each.code != "scheduling.minimum"]
    return [*(each for each in before if each.code == "controller.circle"), *findings_of(after)]


def judged(remedy: Remedy, left: Sequence[Finding]) -> Remedy:
    """`remedy`, after which the checks find `left`. It is no proof if ganger cannot tell whether Pods fit.

    No kubelet runs on a copy. So what one has reported neither proves nor disproves a remedy.
    """
    blocking = [each for each in left if each.needs_change or each.code == PAUSED]
    remains = next((each.summary for each in blocking if each.stage is not Stage.STARTUP), ())
    return replace(remedy, proved=not (blocking or any(map(doubts_placement, left))), remains=remains)


def doubts_placement(finding: Finding) -> bool:
    """Whether `finding` says that ganger cannot tell if the Pods get nodes."""
    is_unknown = finding.status is Effect.UNKNOWN and not finding.is_about_unread
    return is_unknown and (finding.stage is Stage.SCHEDULING or finding.code == "queue.notJudged")


def _if_nothing_heals(remedy: Remedy, case: Case, after: Case) -> Remedy:
    """`remedy` is not enough if the job then needs a node that refuses it, or the room of a stuck Pod."""
    setbacks = case.state.gpu.setbacks
    if not (remedy.proved and (setbacks.stuck or setbacks.has_refusing_nodes)):
        return remedy
    from ganger.queries.why.case.planned_pods import planned

    if (plan := planned(after)).entity is None or plan.entity.gate is not None:
        return remedy
    bindings = plan.trial.decide(plan.entity).bindings
    if relies_on_healing(case.state, plan.trial.state, plan.entity, bindings):
        return replace(remedy, proved=False, remains=_UNRELIABLE)
    return remedy


def among_rivals(remedy: Remedy, after: Case) -> Remedy:
    """The checks find room for the job alone. `remedy` is not enough if other jobs can take that room."""
    if not remedy.proved or remedy.evicts:
        return remedy
    from ganger.queries.why.case.planned_pods import planned
    from ganger.queries.why.remedies.incoming import incoming_pods

    if (plan := planned(after)).entity is None:
        return remedy
    rivals = rivals_of(plan.trial.state, plan.entity, incoming_pods(after))
    if rivals.is_simulated or not rivals.demands:
        return remedy
    rivalry = Rivalry(plan.trial.state, plan.entity, rivals)
    if rivalry.can_count and rivalry.fits_alone() and not rivalry.fits_in_any_order():
        return replace(remedy, proved=False, remains=_RIVALS_FIRST)
    return remedy


def _with_victims(remedy: Remedy, case: Case, after: Case) -> Remedy:
    """`remedy`, which says whom Kueue would preempt `after` it: for this job, or for other jobs."""
    if (queued := queued_workload(after)) is None:
        return remedy
    keys = [each.workload for each in queued.admission.victims]
    if remedy.proved and remedy.kind != "waitForJobs" and (before := queued_workload(case)) is not None:
        evicted = (each for each in queued.settlement.evicted if each not in before.settlement.evicted)
        keys += [each.workload for each in evicted if each.workload not in keys]
    if not keys:
        return remedy
    from ganger.queries.why.remedies.job_remedies import with_victims

    pods = tuple(pod.key for key in keys for pod in queued.queues.pods_of(key))
    return with_victims(after, replace(remedy, evicts=pods), list(map(queued.job_of, keys)))
