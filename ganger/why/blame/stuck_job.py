"""Blames the changes without which a job that cannot start could start or wait.

The trials run on the copy that the job's outlook uses.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from msgspec import structs

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.interpreting.findings.changes import Blame
from ganger.interpreting.findings.finding import Finding
from ganger.why.blame.harmless_changes import follow_deactivation, has_started_despite
from ganger.why.blame.last_run import changes_before_next_run, changes_since_last_run
from ganger.why.blame.operations import lasting_changes, whole_operations
from ganger.why.blame.undo_search import Judge, may_concern, outcome_alone, search_changes, with_operations
from ganger.why.blame.unusable_nodes import without_unusable_nodes
from ganger.why.case.case import Case
from ganger.why.case.kueue.retries import case_at_next_try
from ganger.why.outlook.prospect import ends_of_other_jobs


def blame_for_stuck_job(
    case: Case,
    findings: Sequence[Finding],
    budget: SearchBudget,
    logged_in: Case | None,
    judge: Judge | None = None,
) -> Blame:
    """Search the week's changes, and those of the job itself. Raises BudgetExhausted."""
    real = case if logged_in is None else replace(logged_in, ref=case.ref)
    logged = lasting_changes(real, budget.raise_if_stopped)
    own = changes_before_next_run(real) if logged_in else changes_since_last_run(case)
    concerning = [change for change in (*logged.changes, *own) if may_concern(case, change)]
    changes = without_unusable_nodes(case, concerning)
    if not changes:
        return Blame(limits=logged.limits)
    tried = case_at_next_try(case)
    later = ends_of_other_jobs(tried, findings[0]).last_copy_with(case.ref).case_of(tried)
    judge = judge or partial(outcome_alone, before=findings)
    blame = search_changes(later, changes, judge, budget, find_operations=partial(whole_operations, real))
    if (
        not blame.changes
        or has_started_despite(case, blame.changes)
        or follow_deactivation(case, blame.changes)
    ):
        return Blame(limits=logged.limits)
    contributors = tuple(each for each in blame.contributors if not has_started_despite(case, [each]))
    return with_operations(real, structs.replace(blame, contributors=contributors), case)
