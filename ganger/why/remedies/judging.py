"""Tests one remedy for its job alone: makes its edits on a copy, and runs the checks of all stages there."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.findings.codes import BEHIND_CODES, Code
from ganger.domain.findings.finding import WAIT_FOR_JOBS, Effect, Finding, Remedy, Stage
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.planned_pods import is_asked_about_whole_job, plan_job_with_all_pods
from ganger.why.checks.awaited.ending_jobs import (
    cause_that_outlasts_other_jobs,
    fits_when_jobs_end,
    waits_only_for_other_jobs,
)
from ganger.why.checks.runner import findings_of
from ganger.why.counterfactuals.search_budget import SearchBudget
from ganger.why.trial.setbacks import relies_on_node_recovery
from ganger.why.trial.trial import budget_interrupts_cel

_UNRELIABLE: Final = ("it would need a node that may refuse its Pods, or the capacity of a stuck Pod",)


def verify_remedy(case: Case, findings: Sequence[Finding], remedy: Remedy, budget: SearchBudget) -> Remedy:
    """Test `remedy` on a copy of the cluster, and return it with the result. Raises `BudgetExhausted`.

    If `remedy.then_waits` is set, a search has shown that the job fits once the running jobs have ended.
    """
    budget.spend()
    with budget_interrupts_cel(budget):
        if (after := case.after_edits(remedy.edits)) is None:
            return replace(remedy, then_waits=False)
        left = remaining_findings(after, findings)
        remedy = _unprove_if_needs_recovery(
            _with_kueue_victims(with_test_result(remedy, left), case, after), case, after
        )
        only_lacks_room = all(each.lacks_what_others_use for each in left if each.needs_change)
        if remedy.remains in ((), _UNRELIABLE) or not only_lacks_room or remedy.kind == WAIT_FOR_JOBS:
            return replace(remedy, then_waits=False)
        is_repair = remedy.then_waits or (
            waiting_cannot_help(case, findings) and fits_when_jobs_end(after) is not False
        )
        return replace(remedy, then_waits=is_repair)


def waiting_cannot_help(case: Case, findings: Sequence[Finding]) -> bool:
    """Return True if the job would stay blocked even after the other jobs have ended."""
    if not waits_only_for_other_jobs(findings):
        return findings[0].needs_change and findings[0].is_used_by_others is False
    return cause_that_outlasts_other_jobs(findings) is not None or case.cached(fits_when_jobs_end) is False


def verify_against_other_stages(case: Case, findings: Sequence[Finding], remedy: Remedy) -> Remedy:
    """Check that a remedy which gets Pods onto nodes also passes the other stages, such as the queue.

    Returns the remedy with the result, and uses no search budget.
    """
    unit = case.unit
    if not remedy.edits and not remedy.evicts:
        return remedy
    if remedy.evicts and unit is not None and (system := unit.reported.gang_system) and system.schedules:
        return remedy  # whether it preempts is in its configuration, which is not read
    others = [each for each in findings if each.stage is not Stage.SCHEDULING]
    needs_checks = is_asked_about_whole_job(case) or sum(each.needs_change for each in findings) > 1
    needs_checks |= unit is not None and unit.dry_run.has_unmodelled_fields
    after = case.after_edits(remedy.edits) if needs_checks else None
    if after is None:
        return replace(with_test_result(remedy, others), remains=())
    left = remaining_findings(after, findings)
    if remedy.evicts:  # no check waits for the victims to end
        left = [each for each in left if each.stage is not Stage.SCHEDULING]
    return with_test_result(remedy, left)


def remaining_findings(after: Case, before: Sequence[Finding]) -> list[Finding]:
    """Return the findings left on an edited cluster copy, ignoring Pods that are about to be created.

    A copy creates all Pods of a changed template at once, but a real operator does not, so an earlier
    circular-wait finding is carried over. A job ahead in the queue counts only if it was the sole cause or
    can never start.
    """
    left = findings_of(after)
    causes = [each for each in before if each.needs_change]
    if any(each.code not in BEHIND_CODES for each in causes) and all(
        each.is_used_by_others for each in causes if each.code in BEHIND_CODES
    ):
        left = [each for each in left if each.code not in BEHIND_CODES]
    if after.job.missing:
        return [each for each in left if each.code != Code.SCHEDULING_MINIMUM]
    return [*(each for each in before if each.code == Code.CONTROLLER_CIRCLE), *left]


def with_test_result(remedy: Remedy, left: Sequence[Finding]) -> Remedy:
    """Return the remedy marked as proved if no finding still blocks the job or leaves placement unknown.

    `remains` gets the first blocker. No kubelet runs on a copy, so its reports neither prove nor disprove a
    remedy.
    """
    blocking = [each for each in left if each.needs_change or each.code == Code.SCHEDULING_PREEMPTION_PAUSED]
    remains = next((each.summary for each in blocking if each.stage is not Stage.STARTUP), ())
    return replace(remedy, proved=not (blocking or any(map(is_placement_unknown, left))), remains=remains)


def is_placement_unknown(finding: Finding) -> bool:
    is_unknown = finding.status is Effect.UNKNOWN and not finding.is_about_unread
    return is_unknown and (finding.stage is Stage.SCHEDULING or finding.code == Code.QUEUE_NOT_JUDGED)


def _unprove_if_needs_recovery(remedy: Remedy, case: Case, after: Case) -> Remedy:
    """Mark the remedy unproved if it relies on a node that rejects the job, or on a stuck Pod ending."""
    setbacks = case.state.gpu.setbacks
    if not (remedy.proved and (setbacks.stuck or setbacks.has_refusing_nodes)):
        return remedy
    if (plan := plan_job_with_all_pods(after)).entity is None or plan.entity.gate is not None:
        return remedy
    bindings = plan.trial.decide(plan.entity).bindings
    if relies_on_node_recovery(case.state, plan.trial.state, plan.entity, bindings):
        return replace(remedy, proved=False, remains=_UNRELIABLE)
    return remedy


def _with_kueue_victims(remedy: Remedy, case: Case, after: Case) -> Remedy:
    """Return the remedy with the jobs that Kueue would then preempt, for this job or for others."""
    if (queued := queued_workload(after)) is None:
        return remedy
    keys = [each.workload for each in queued.admission.victims]
    if remedy.proved and remedy.kind != WAIT_FOR_JOBS and (before := queued_workload(case)) is not None:
        evicted = (
            each
            for each in queued.predictions_for_all_workloads.evicted
            if each not in before.predictions_for_all_workloads.evicted
        )
        keys += [each.workload for each in evicted if each.workload not in keys]
    if not keys:
        return remedy
    from ganger.why.remedies.job_remedies import with_victims_clause

    pods = tuple(pod.key for key in keys for pod in queued.queues.pods_of(key))
    return with_victims_clause(after, replace(remedy, evicts=pods), list(map(queued.job_of, keys)))
