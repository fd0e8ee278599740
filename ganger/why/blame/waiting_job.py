"""Blames the changes since a job's last start without which it would start at once.

The trials run on the present cluster, and the jobs ahead are served first. So a cordon is blamed only for the
jobs that its node would take, and not for the whole backlog.
"""

from collections.abc import Hashable, Sequence
from dataclasses import replace
from functools import partial

from msgspec import structs

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.interpreting.findings.changes import Blame, BlamedHarm, Change
from ganger.interpreting.findings.finding import Finding
from ganger.why.blame.harmless_changes import comes_before, follow_deactivation
from ganger.why.blame.jobs_ahead import case_after_jobs_ahead
from ganger.why.blame.last_run import start_of_last_equal_run
from ganger.why.blame.operations import lasting_changes, may_have_changes_since, whole_operations
from ganger.why.blame.undo_search import Outcome, may_concern, outcome_alone, search_changes, with_operations
from ganger.why.case.case import Case
from ganger.why.case.kueue.retries import case_at_next_try


def blame_for_wait(
    case: Case, findings: Sequence[Finding], budget: SearchBudget, cleared: list[set[Hashable]] | None = None
) -> Blame:
    """Search the changes since the job, or an equal run, last started. Raises BudgetExhausted.

    `cleared` has the sets of changes that were searched in vain for equal jobs ahead, and is extended.
    """
    cleared = [] if cleared is None else cleared
    start = start_of_last_equal_run(case, may_still_run=True)
    if start is None or not may_have_changes_since(case, start.first_creation, budget.raise_if_stopped):
        return Blame()

    def is_recent(change: Change) -> bool:
        return not comes_before(change, start)

    logged = lasting_changes(case, budget.raise_if_stopped)
    changes = [change for change in logged.changes if may_concern(case, change)]
    recent = {change.identity for change in filter(is_recent, changes)}
    if not recent or any(recent <= each for each in cleared):
        return Blame()
    present = replace(case_at_next_try(case), level=0, tests_next_pod=False)
    judge = partial(_outcome_in_turn, present, findings, budget)
    blame = search_changes(present, changes, judge, budget, is_recent, partial(whole_operations, case))
    if not blame.changes or follow_deactivation(case, blame.changes):
        cleared.append(recent)
        return Blame()
    return with_operations(case, structs.replace(blame, harm=BlamedHarm.WAITS), case)


def _outcome_in_turn(
    present: Case, findings: Sequence[Finding], budget: SearchBudget, undone: Case
) -> Outcome:
    """The jobs ahead are no obstacles, so that the search keeps an undoing which only serves them."""
    alone = outcome_alone(undone, findings, at_once=True)
    if not alone.can_start:
        return alone
    served = case_after_jobs_ahead(present, findings[0], undone, budget)
    if served is undone:
        return alone
    can_start = served is not None and outcome_alone(served, findings, at_once=True).can_start
    return alone._replace(can_start=can_start)
