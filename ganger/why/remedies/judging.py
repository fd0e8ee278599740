"""Tests one remedy for its job alone: makes its edits on a copy, and runs the checks of all stages there."""

import dataclasses
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Finding, Fix, Remedy, Stage
from ganger.trial.setbacks import relies_on_node_recovery
from ganger.trial.trial import budget_interrupts_cel
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.retries import case_at_next_try
from ganger.why.case.planned_pods import is_asked_about_whole_job, plan_job_with_all_pods
from ganger.why.checks.runner import findings_of
from ganger.why.checks.scheduling.scheduler_rules import has_scheduler_rules, scheduler_rule_findings
from ganger.why.outlook.prospect import ends_of_other_jobs, findings_left, prospect_of
lazy from ganger.why.remedies.job_remedies import with_victims_clause

_UNRELIABLE: Final = ("it would need a node that may reject its Pods, or the capacity of a stuck Pod",)


def verify_remedy(case: Case, findings: Sequence[Finding], remedy: Remedy, budget: SearchBudget) -> Remedy:
    """Test `remedy` on a copy of the cluster, and return it with the result. Raises `BudgetExhausted`."""
    budget.spend()
    with budget_interrupts_cel(budget):
        if (after := case.after_edits(remedy.edits)) is None:
            return replace(remedy, then_waits=False)
        left = remaining_findings(after, findings, case)
        remedy = _with_kueue_victims(with_test_result(remedy, left), case, after)
        remedy = _unprove_if_needs_recovery(_with_scheduler_victims(remedy, after, left), case, after)
        only_lacks_room = all(each.is_contention for each in left if each.needs_change)
        if remedy.remains in ((), _UNRELIABLE) or not only_lacks_room or remedy.kind == Fix.WAIT_FOR_JOBS:
            return replace(remedy, then_waits=False)
        is_repair = needs_repair_at_next_try(case, findings) and _starts_after_other_jobs(
            case, findings, remedy, after
        )
        return replace(remedy, then_waits=is_repair)


def needs_repair_at_next_try(case: Case, findings: Sequence[Finding]) -> bool:
    """Whether waiting does not help the job, even once Kueue tries it again."""
    tried = case_at_next_try(case)
    findings = findings if tried is case else tried.cached(findings_of)
    return bool(findings) and prospect_of(tried, findings).needs_repair


def _starts_after_other_jobs(case: Case, findings: Sequence[Finding], remedy: Remedy, after: Case) -> bool:
    """Whether the changed job starts later. If Kueue admits it at once, it keeps the flavors of today."""
    if (later := case_after_other_jobs(case, findings).after_edits(remedy.edits)) is None:
        return False
    now, then = (queued and queued.admission for queued in map(queued_workload, (after, later)))
    if now and then and now.outcome == "admitted" and now.flavors != then.flavors:
        return False
    return not any(each.needs_change for each in remaining_findings(later, findings, case))


def case_after_other_jobs(case: Case, findings: Sequence[Finding]) -> Case:
    """Return the job's Case on the copy on which all jobs have ended that are known to end."""
    later = ends_of_other_jobs(case, findings[0]).last_copy_with(case.ref).case_of(case)
    return dataclasses.replace(later, level=case.level, tests_next_pod=case.tests_next_pod)


def verify_against_other_stages(case: Case, findings: Sequence[Finding], remedy: Remedy) -> Remedy:
    """Check that a remedy which gets Pods onto nodes also passes the other stages, such as the queue.

    Returns the remedy with the result, and uses no search budget.
    """
    unit = case.unit
    if not remedy.edits and not remedy.evicts:
        return remedy
    if remedy.evicts and has_scheduler_rules(case) and (edited := case.after_edits(remedy.edits)):
        refusals = (
            each for each in scheduler_rule_findings(edited) if each.code == Code.SCHEDULING_MIN_RESOURCES
        )
        if refusal := next(refusals, None):
            return with_test_result(remedy, [refusal])  # Coscheduling does not preempt then
    if remedy.evicts and unit is not None and (system := unit.reported.gang_system) and system.schedules:
        return remedy  # whether it preempts is in its configuration, which is not read
    others = [each for each in findings if each.stage is not Stage.SCHEDULING]
    needs_checks = is_asked_about_whole_job(case) or sum(each.needs_change for each in findings) > 1
    needs_checks |= unit is not None and unit.dry_run.has_unmodelled_fields
    needs_checks |= has_scheduler_rules(case)
    after = case.after_edits(remedy.edits) if needs_checks else None
    if after is None:
        return replace(with_test_result(remedy, others), remains=(), remaining=None)
    left = remaining_findings(after, findings, case)
    if remedy.evicts:  # no check waits for the victims to end, but their room is no cure for a shared disk
        left = [
            each
            for each in left
            if each.stage is not Stage.SCHEDULING or each.code == Code.SCHEDULING_SHARED_DISK
        ]
    return with_test_result(remedy, left)


def case_of_promise(case: Case, remedy: Remedy) -> Case:
    """Return the case of all Pods, unless a remedy that was tested for the next Pod starts only some."""
    if not (case.tests_next_pod and remedy.proved and remedy.edits):
        return case
    whole = dataclasses.replace(case, tests_next_pod=False)
    after = dataclasses.replace(whole, level=0).after_edits(remedy.edits)
    return case if after and any(each.needs_change for each in findings_of(after)) else whole


def remaining_findings(after: Case, before: Sequence[Finding], case: Case) -> list[Finding]:
    """Return the findings left on an edited copy of `case`.

    A job ahead in the queue counts only if it was the sole cause, or can never start.
    """
    left = findings_left(after, before)
    is_sole_cause = all(each.has(Trait.BEHIND_OTHERS) for each in before if each.needs_change)
    if is_sole_cause or (prospect := prospect_of(case, before)).blocker is not None:
        return left
    is_behind = bool(left) and left[0].has(Trait.BEHIND_OTHERS) and left[0].needs_change
    if is_behind and not prospect.is_tested and prospect_of(after, left).blocker is not None:
        return [replace(left[0], summary=("a job ahead of it cannot start",)), *left[1:]]
    return [each for each in left if not each.has(Trait.BEHIND_OTHERS)]


def with_test_result(remedy: Remedy, left: Sequence[Finding]) -> Remedy:
    """Return the remedy marked as proved if no finding still blocks the job or leaves placement unknown.

    `remains` gets the first blocker. No kubelet runs on a copy, so its reports neither prove nor disprove a
    remedy.
    """
    blocking = [each for each in left if each.needs_change or each.code == Code.SCHEDULING_PREEMPTION_PAUSED]
    proved = not (blocking or any(each.leaves_placement_open for each in left))
    blocker = next((each for each in blocking if each.stage is not Stage.STARTUP), None)
    if blocker is None:
        return replace(remedy, proved=proved, remains=(), remaining=None)
    return replace(remedy, proved=proved, remains=blocker.summary, remaining=blocker)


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


def _with_scheduler_victims(remedy: Remedy, after: Case, left: Sequence[Finding]) -> Remedy:
    """Return the remedy with the Pods that the scheduler preempts after the change."""
    preempts = any(each.has(Trait.PREEMPTS) for each in left)
    if remedy.evicts or not (preempts and remedy.proved):
        return remedy
    plan = plan_job_with_all_pods(after)
    victims = () if plan.entity is None else plan.trial.decide(plan.entity).attempt.victims
    return with_victims_clause(after, replace(remedy, evicts=tuple(victims)))


def _with_kueue_victims(remedy: Remedy, case: Case, after: Case) -> Remedy:
    """Return the remedy with the jobs that Kueue would then preempt, for this job or for others."""
    if (queued := queued_workload(after)) is None:
        return remedy
    keys = [each.workload for each in queued.admission.victims]
    if remedy.proved and remedy.kind != Fix.WAIT_FOR_JOBS and (before := queued_workload(case)) is not None:
        evicted = (
            each
            for each in queued.predictions_for_all_workloads.evicted
            if each not in before.predictions_for_all_workloads.evicted
        )
        keys += [each.workload for each in evicted if each.workload not in keys]
    if not keys:
        return remedy
    pods = tuple(pod.key for key in keys for pod in queued.queues.pods_of(key))
    return with_victims_clause(
        after, replace(remedy, evicts=pods, suspends=True), list(map(queued.job_of, keys))
    )
