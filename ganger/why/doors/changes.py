"""What `ganger changes` asks about a job that is stuck, waits or was stopped: which changes are to blame."""

from collections.abc import Callable
from dataclasses import replace

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.interpreting.findings.changes import Blame
from ganger.report.rows import JobRow
from ganger.why.blame.jobs_ahead import Place, place_among_equals
from ganger.why.blame.operations import operations_since
from ganger.why.blame.preemption import blame_for_preemption, repeat_preemption
from ganger.why.blame.refusers import refusers_of
from ganger.why.blame.search import CUT_SHORT, blame_of
from ganger.why.blame.stopping_changes import explains_stop, names_no_reason
from ganger.why.blame.untested import unrecorded_kinds
from ganger.why.blame.waiting_job import blame_for_wait
from ganger.why.case.case import Case
from ganger.why.case.equal_jobs import representative_case
from ganger.why.case.kueue.retries import case_at_next_try, deactivation_time, was_rejected_by_check
from ganger.why.checks.common.job_parts import metadata_of
from ganger.why.checks.runner import findings_of
from ganger.why.next_runs.logged_runs import is_deletion
from ganger.why.next_runs.past_jobs import is_under_way
from ganger.why.outlook.stalled_in_the_way import with_stalled_jobs_in_the_way

__all__ = [
    "CUT_SHORT",
    "Place",
    "blame_for_preemption",
    "blame_for_wait",
    "blame_once_for_equal_jobs",
    "case_at_next_try",
    "deactivation_time",
    "explains_stop",
    "is_deletion",
    "is_marked_for_deletion",
    "is_under_way",
    "names_no_reason",
    "operations_since",
    "place_among_equals",
    "refusers_of",
    "repeat_preemption",
    "unrecorded_kinds",
    "was_rejected_by_check",
]


def blame_once_for_equal_jobs(case: Case, new_budget: Callable[[], SearchBudget]) -> Blame:
    """Equal jobs share a blame of the cluster's changes. Each has its own last run to differ from."""

    def search_blame(listed: Case) -> Blame:
        alone = replace(listed, shared=None)
        findings = with_stalled_jobs_in_the_way(alone, findings_of(alone))
        return blame_of(alone, findings, new_budget())

    shared = representative_case(case).cached(search_blame, blame_of)
    is_of_cluster = not any(change.ref.namespace for change in (*shared.changes, *shared.contributors))
    if shared.is_tested and shared.changes and is_of_cluster:
        return shared
    return case.cached(search_blame, blame_of)


def is_marked_for_deletion(case: Case, row: JobRow) -> bool:
    """Return True if the object of the job has a deletionTimestamp."""
    parts = case.for_other_job(row.ref).job.parts
    return bool(parts) and "deletionTimestamp" in metadata_of(parts[0])
