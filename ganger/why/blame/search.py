"""Chooses the source of a job's blame. A source is imported only for a job that it may explain."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.history.recent_versions import is_dump
from ganger.interpreting.findings.changes import Blame
from ganger.interpreting.findings.finding import Finding, Outlook, Stage
from ganger.interpreting.findings.stops import PREEMPTIONS
from ganger.why.case.case import Case
from ganger.why.case.kueue.retries import case_at_next_try
from ganger.why.checks.runner import findings_of
from ganger.why.outlook.prospect import prospect_of
lazy from ganger.why.blame.preemption import blame_for_last_preemption
lazy from ganger.why.blame.stuck_job import blame_for_stuck_job
lazy from ganger.why.blame.untested import untested_blame
lazy from ganger.why.blame.waiting_job import blame_for_wait

CUT_SHORT: Final = "the search ended before all changes were tested"


def blame_of(
    case: Case, findings: Sequence[Finding], budget: SearchBudget, logged_in: Case | None = None
) -> Blame:
    """Return the changes that have hurt a job.

    For a job that was submitted on a copy, `logged_in` is a Case of the real log, whose changes are tried.
    """
    if (logged_in or case).forked_at is not None:
        return Blame()
    try:
        blame = _blame_for_not_starting(case, findings, budget, logged_in) if findings else Blame()
        if not (blame.changes or logged_in):
            blame = _with_cause_of_preemption(case, findings, budget, blame)
        return blame if blame.changes or logged_in else _with_untested_changes(case, findings, budget, blame)
    except BudgetExhausted:
        return Blame(limits=(CUT_SHORT,))


def _with_untested_changes(
    case: Case, findings: Sequence[Finding], budget: SearchBudget, tried: Blame
) -> Blame:
    stages = {each.stage for each in findings if each.is_blocking}
    if stages <= {Stage.SCHEDULING} or is_dump(case.cluster, case.state):
        return tried
    untested = untested_blame(case, findings, budget)
    return replace(untested, limits=(*tried.limits, *untested.limits))


def _with_cause_of_preemption(
    case: Case, findings: Sequence[Finding], budget: SearchBudget, tried: Blame
) -> Blame:
    """Explain the job's last stop, unless that would be taken for the reason why it cannot start."""
    stops = case.stops.stops if case.level and not is_dump(case.cluster, case.state) else ()
    if not stops or stops[-1].cause not in PREEMPTIONS:
        return tried
    if findings and prospect_of(case, findings).outlook is Outlook.STUCK:
        return tried
    blame = blame_for_last_preemption(case, stops[-1], budget)
    return blame if blame.changes or blame.limits else tried


def _blame_for_not_starting(
    case: Case, findings: Sequence[Finding], budget: SearchBudget, logged_in: Case | None
) -> Blame:
    has_past = not is_dump(case.cluster, case.state)
    tried = case_at_next_try(case) if has_past else case
    if tried is not case:
        findings = tried.cached(findings_of)
    if not any(each.needs_change for each in findings):
        return Blame()
    outlook = prospect_of(tried, findings).outlook
    if outlook is Outlook.STUCK:
        return blame_for_stuck_job(case, findings, budget, logged_in)
    if outlook is Outlook.WAITING and has_past and logged_in is None:
        return blame_for_wait(case, findings, budget)
    return Blame()
