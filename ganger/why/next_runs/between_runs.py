"""`why` for a CronJob without an active run: the answer also judges its next run.

A next run that cannot start leads the answer, unless the last run has failed, runs were missed, or the
CronJob is suspended.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from msgspec import structs

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.times import rfc3339
from ganger.history.wait import WaitSummary
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Outlook, Remedy, Topic
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.store.skipped_damage import dropped_at_damage
from ganger.why.answer.concluding import analysis_without_pods
from ganger.why.answer.conclusions import Conclusions, SchedulingStatus, VerdictComparison
from ganger.why.answer.shown_stops import StopConclusions
from ganger.why.case.case import NO_JOB, Case
from ganger.why.case.cron_runs import cron_runs_or_error, is_cron_job
from ganger.why.checks.common.job_parts import unfinished_job_objects
from ganger.why.checks.started import job_pod_counts
from ganger.why.next_runs.blocked_run import RunBlame, blame_for_run, remedies_for_run
from ganger.why.next_runs.cron_jobs import is_being_deleted, judge_next_run
from ganger.why.next_runs.resubmission import TestedRun, in_detail
from ganger.why.remedies.proving import RemedyResults

_STANDING: Final = "has no active run, and its next run cannot start"
_CAN_START: Final = ("its next run can start, though it may have to wait for other jobs",)


def with_next_run(case: Case, concluded: Conclusions, budget: SearchBudget | None) -> Conclusions:
    """Return the Conclusions about a CronJob with those about its next run, if it has no active run."""
    if not _is_between_runs(case):
        return concluded
    logged = replace(case, ref=NO_JOB)
    tested = judge_next_run(logged, case.ref)
    if tested.case is None:
        return _with_run_that_may_start(case, concluded, tested)
    blamed = RunBlame()
    if budget is not None and case.level:
        budget.scale_to_cluster(case.state)
        with dropped_at_damage(), budget.catching_errors("changes to undo"):
            blamed = blame_for_run(tested, logged, budget)
    help_for_run = remedies_for_run(case.ref, tested, blamed, budget if case.level else None)
    concluded = replace(
        concluded,
        next_run_can_start=False,
        not_tried=tuple(dict.fromkeys((*concluded.not_tried, *help_for_run.not_tried))),
        failures=tuple(dict.fromkeys((*concluded.failures, *help_for_run.failures))),
    )
    if any(each.is_blocking and each.code != Code.CONTROLLER_NO_JOB_YET for each in concluded.findings):
        return _with_blocked_run_below(concluded, tested, help_for_run)
    return _led_by_blocked_run(case, concluded, tested, blamed, help_for_run)


def _is_between_runs(case: Case) -> bool:
    if not is_cron_job(case) or is_being_deleted(case, case.ref):
        return False
    runs = case.cached(cron_runs_or_error)
    if not isinstance(runs, str) and runs.coming is None:
        return False
    has_unfinished_job = any(part.ref != case.ref for part, _ in unfinished_job_objects(case))
    return not (has_unfinished_job or any(map(is_active, case.job.pods)))


def _with_run_that_may_start(case: Case, concluded: Conclusions, tested: TestedRun) -> Conclusions:
    findings = concluded.findings
    if tested.doubt:
        notes = [
            _finding_on_next_run(
                Effect.UNKNOWN, ("ganger cannot tell whether its next run can start",), (tested.doubt,)
            )
        ]
    elif case.job.missing:
        notes = []  # the checks have judged the Pods of its next Job
        findings = tuple(_with_coming_run(case, each) for each in findings)
    else:
        due = _due_clauses(case, "it") if concluded.started else ()
        notes = [_finding_on_next_run(Effect.CLEARED, _CAN_START, due)]
        notes += (structs.replace(each, topic=Topic.NOTE) for each in tested.unread)
    can_start = None if tested.doubt else True
    return replace(concluded, findings=(*findings, *notes), next_run_can_start=can_start)


def _with_coming_run(case: Case, finding: Finding) -> Finding:
    """Add that the next run can start, if `finding` says that the CronJob only waits for its schedule."""
    if finding.code != Code.CONTROLLER_NO_JOB_YET:
        return finding
    return structs.replace(finding, clauses=(*finding.clauses, _CAN_START, *_due_clauses(case, "that run")))


def _with_blocked_run_below(concluded: Conclusions, tested: TestedRun, found: RemedyResults) -> Conclusions:
    """Add the next run as a further finding. It does not explain the last run, so it blames no change."""
    cause = tested.shown_findings[0]
    if any(each.code == cause.code and each.needs_change for each in concluded.findings):
        return concluded
    note = _finding_on_next_run(
        Effect.WOULD_BLOCK, ("its next run cannot start because ", *cause.summary), cause.details
    )
    own = (_as_not_enough(each, cause) if each.kind == Fix.RESUME else each for each in concluded.remedies)
    remedies = (*own, *map(_for_next_run, found.remedies[:1]))
    return replace(concluded, findings=(*concluded.findings, note), remedies=remedies)


def _as_not_enough(remedy: Remedy, cause: Finding) -> Remedy:
    return structs.replace(remedy, proved=False, remains=cause.summary, remaining=cause)


def _for_next_run(remedy: Remedy) -> Remedy:
    return structs.replace(remedy, phrase=("for its next run, ", *remedy.phrase))


def _led_by_blocked_run(
    case: Case, concluded: Conclusions, tested: TestedRun, blamed: RunBlame, found: RemedyResults
) -> Conclusions:
    assert tested.case is not None
    shown = (in_detail(tested) if case.level else tested).shown_findings
    cause, *others = (structs.replace(each, remedies=()) for each in shown)
    clauses = (*cause.clauses, *_due_clauses(case, "the next run"))
    cause = structs.replace(cause, status=Effect.BLOCKS, standing=_STANDING, clauses=clauses)
    analysis = analysis_without_pods(case)  # the Pods of the last run do not explain the next run
    return replace(
        concluded,
        analysis=analysis,
        status=replace(SchedulingStatus.from_analysis(analysis), notes=()),
        wait=WaitSummary(),
        findings=(cause, *others),
        remedies=found.remedies,
        blame=blamed.blame,
        job=structs.replace(job_pod_counts(case), wanted=tested.case.job.wanted),
        started=False,
        outlook=Outlook.STUCK,
        comparison=VerdictComparison(),
        stops=StopConclusions(),
    )


def _finding_on_next_run(status: Effect, summary: Phrase, clauses: Sequence[Phrase]) -> Finding:
    return Finding(
        code=Code.CONTROLLER_BETWEEN_RUNS,
        status=status,
        topic=Topic.NOTE,
        summary=summary,
        clauses=tuple(clauses),
    )


def _due_clauses(case: Case, run: str) -> tuple[Phrase, ...]:
    runs = case.cached(cron_runs_or_error)
    if isinstance(runs, str) or runs.coming is None:
        return ()
    return ((f"{run} is due at {rfc3339(runs.coming)}",),)
