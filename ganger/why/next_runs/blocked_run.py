"""A next run that cannot start: its cause, the changes to blame, and what would help."""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec import structs

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.interpreting.findings.changes import Blame
from ganger.interpreting.findings.finding import Remedy
from ganger.why.blame.search import blame_of
from ganger.why.case.case import Case
from ganger.why.next_runs.past_jobs import CRON_JOB
from ganger.why.next_runs.resubmission import TestedRun, in_detail, without_stuck_jobs
from ganger.why.remedies.proving import RemedyResults, with_remedies
from ganger.why.remedies.unsubmitted_jobs import (
    adapt_to_unsubmitted_job,
    commands_to_manifest_edits,
    fork_only_objects,
)


class RunBlame(NamedTuple):
    """With `ends_stuck_jobs`, the `blame` holds only on the copy of `without_stuck_jobs`."""

    blame: Blame = Blame()
    ends_stuck_jobs: bool = False


def blame_for_run(blocked: TestedRun, logged: Case, budget: SearchBudget) -> RunBlame:
    """Return the changes in the log of `logged` without which the run could start or wait."""

    def search(tested: TestedRun) -> Blame:
        if tested.case is None:
            return Blame()
        return blame_of(tested.case, tested.findings, budget, logged_in=logged)

    blame = search(blocked)
    if blame.changes:
        return RunBlame(blame)
    hidden = search(without_stuck_jobs(blocked))
    return RunBlame(hidden if hidden.changes or hidden.limits else blame, bool(hidden.changes))


def remedies_for_run(
    job: Ref, blocked: TestedRun, blamed: RunBlame, budget: SearchBudget | None
) -> RemedyResults:
    """Return the run's findings with their remedies, worded for a run that does not exist yet."""
    tested = in_detail(without_stuck_jobs(blocked) if blamed.ends_stuck_jobs else blocked)
    if (case := tested.case) is None:
        return RemedyResults([])
    found = with_remedies(case, tested.findings, budget, blame=blamed.blame)
    absent = set(fork_only_objects(case.job, State()))
    cannot_be_edited = absent - {job} if job.kind == CRON_JOB.kind.name else absent

    def reworded(remedies: Sequence[Remedy]) -> tuple[Remedy, ...]:
        if tested.is_stand_in:
            remedies = [each for each in remedies if case.ref.subject not in each.subjects]
        adapted = (adapt_to_unsubmitted_job(each, absent) for each in remedies)
        return tuple(filter(None, (commands_to_manifest_edits(each, cannot_be_edited) for each in adapted)))

    findings = [structs.replace(each, remedies=reworded(each.remedies)) for each in found.findings]
    return found._replace(findings=findings)
