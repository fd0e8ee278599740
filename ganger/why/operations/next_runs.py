"""The next runs that cannot start: those of CronJobs, and of the jobs of the last seven days.

`past_jobs.py` finds the jobs, and `resubmission.py` tests one of each list of equal jobs.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Final, NamedTuple

from ganger.domain.findings.changes import Blame
from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Audience, Ref, always_visible
from ganger.domain.state.state import State
from ganger.domain.workloads.read_kinds.policies import RESOURCE_QUOTA
from ganger.report.rows import JobRow
from ganger.why.blame.search import CUT_SHORT, blame_of
from ganger.why.case.case import Case
from ganger.why.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.why.next_runs.cron_jobs import active_cron_jobs
from ganger.why.next_runs.past_jobs import CRON_JOB, PastJob, equal_past_jobs
from ganger.why.next_runs.resubmission import Resubmission, TestedRun, without_stuck_jobs
from ganger.why.remedies.proving import with_remedies
from ganger.why.remedies.unsubmitted_jobs import (
    adapt_to_unsubmitted_job,
    commands_to_manifest_edits,
    fork_only_objects,
)
from ganger.why.trial.trial import budget_interrupts_cel

NONE_TESTED: Final = "No next run was tested before the deadline."
_MOST_NAMES: Final = 3


@dataclass(frozen=True)
class BlockedRun:
    """A next run that cannot start. `job` is the CronJob, or the last run.

    `case` is the submitted job on its copy. Equal jobs share it, with the `findings` and the `blame`.
    """

    job: Ref
    ran_once: bool
    case: Case
    findings: Sequence[Finding]
    blame: Blame
    test_again: Callable[[], TestedRun] = field(repr=False)
    shared_remedies: list[Remedy] = field(repr=False)
    """The first remedy of an equal job, once it is known, unless it is about that job."""

    @cached_property
    def cause(self) -> Finding:
        """The cause that the end of other jobs does not lift."""
        cause = TestedRun(self.case, self.findings).cause
        assert cause is not None
        return cause

    def first_remedy(self, budget: SearchBudget) -> Remedy | None:
        """Return the remedy that `why` would show first; None if there is none."""
        if self.shared_remedies:
            return self.shared_remedies[0]
        remedy = self._search_first_remedy(budget)
        if remedy is not None and _is_about_cluster(remedy):
            self.shared_remedies.append(remedy)
        return remedy

    def _search_first_remedy(self, budget: SearchBudget) -> Remedy | None:
        tested = self.test_again()
        if tested.case is None:
            return None
        case = replace(tested.case, level=1, common={})
        found = with_remedies(case, tested.findings, budget, blame=self.blame)
        remedies = found.remedies
        if tested.is_stand_in:
            remedies = [each for each in remedies if case.ref.subject not in each.subjects]
        absent = set(fork_only_objects(case.job, State()))
        remedies = [adapt_to_unsubmitted_job(case, each, absent) for each in remedies]
        if self.job.kind == CRON_JOB.kind.name:
            absent.discard(self.job)
        return next(filter(None, (commands_to_manifest_edits(each, absent) for each in remedies)), None)


def _is_about_cluster(remedy: Remedy) -> bool:
    refs = [*map(Ref.parse, remedy.subjects), *(each for each in remedy.phrase if isinstance(each, Ref))]
    return bool(refs) and all(not ref.namespace or ref.kind == RESOURCE_QUOTA.name for ref in refs)


class NextRuns(NamedTuple):
    """The blocked runs, those of jobs that ran once last, and a sentence for each untested part."""

    blocked: tuple[BlockedRun, ...] = ()
    unexamined: tuple[str, ...] = ()


def blocked_cron_runs(
    case: Case,
    budget: SearchBudget,
    sees: Callable[[str], bool] = always_visible,
    on_progress: Callable[[int, int], None] = lambda done, total: None,
    *,
    forks: tuple[Case, Case] | None = None,
) -> NextRuns:
    """Return the next runs of CronJobs that cannot start at the moment of `case`, with the changes to blame.

    With `forks`, the cluster without and with a change, return the runs that only this change blocks, and
    blame nothing.
    """
    lists = [[PastJob(ref, None)] for ref in active_cron_jobs(case) if sees(ref.subject)]
    return _Search(case, budget, sees, forks).test_all(lists, on_progress)


def blocked_next_runs(
    case: Case,
    rows: Iterable[JobRow],
    budget: SearchBudget,
    sees: Callable[[str], bool] = always_visible,
    on_progress: Callable[[int, int], None] = lambda done, total: None,
    *,
    forks: tuple[Case, Case] | None = None,
) -> NextRuns:
    """Like `blocked_cron_runs`, for the other jobs. `rows` must cover the seven days before `case`."""
    try:
        lists = equal_past_jobs(case, rows, sees, budget.raise_if_stopped)
    except BudgetExhausted:
        return NextRuns(unexamined=(NONE_TESTED,))
    return _Search(case, budget, sees, forks).test_all(lists, on_progress)


class _Search:
    """Collects the `blocked` runs, and the `untested` jobs by the reason."""

    def __init__(
        self, case: Case, budget: SearchBudget, sees: Callable[[str], bool], forks: tuple[Case, Case] | None
    ) -> None:
        self._case = case
        self._budget = budget
        self._sees = sees
        self._without = None if forks is None else forks[0]
        self._cluster = case if forks is None else forks[1]
        self.blocked: list[BlockedRun] = []
        self.untested: dict[str, list[Ref]] = defaultdict(list)

    def test_all(
        self, lists: Sequence[Sequence[PastJob]], on_progress: Callable[[int, int], None]
    ) -> NextRuns:
        for done, equal in enumerate(lists):
            on_progress(done, len(lists))
            self.test(equal)
        blocked = sorted(self.blocked, key=lambda run: (run.ran_once, run.job.key, run.job.kind))
        return NextRuns(tuple(blocked), tuple(_describe_untested(self.untested)))

    def test(self, equal: Sequence[PastJob]) -> None:
        """Test the first of some equal jobs, and note the result for all."""
        reason = "its test failed, which is a fault of ganger"
        try:
            self._budget.raise_if_stopped()
            with budget_interrupts_cel(self._budget), self._budget.catching_errors("next runs"):
                reason = self._test_and_blame(equal)
        except BudgetExhausted:
            reason = "the deadline has passed"
        if reason:
            self.untested[reason] += (job.ref for job in equal)

    def _test_and_blame(self, equal: Sequence[PastJob]) -> str:
        """Add the jobs to `blocked` if they cannot start. Returns why the result is open, if it is."""
        run = Resubmission(self._case, equal[0])
        tested = run.test_on(self._cluster)
        if tested.case is None and not tested.doubt:
            return ""
        if self._without is not None and run.test_on(self._without).case is not None:
            return ""
        if tested.case is None:
            return Audience(equal[0].ref.namespace, self._sees).render(tested.doubt)
        blame = self._blame(tested)
        ends_stuck_jobs = False
        if not blame.changes and self._without is None:
            hidden = self._blame(without_stuck_jobs(tested))
            ends_stuck_jobs = bool(hidden.changes)
            blame = hidden if hidden.changes or hidden.limits else blame
        remedies: list[Remedy] = []
        repeats = run.has_earlier_pods
        for job in equal:
            test_again = partial(self._test_again, job, ends_stuck_jobs)
            ran_once = job.ran_once and not repeats
            self.blocked.append(
                BlockedRun(job.ref, ran_once, tested.case, tested.findings, blame, test_again, remedies)
            )
        return CUT_SHORT if CUT_SHORT in blame.limits else ""

    def _blame(self, tested: TestedRun) -> Blame:
        if tested.case is None or self._without is not None:
            return Blame()
        return blame_of(tested.case, tested.findings, self._budget, logged_in=self._case)

    def _test_again(self, job: PastJob, ends_stuck_jobs: bool) -> TestedRun:
        tested = Resubmission(self._case, job).test_on(self._cluster)
        return without_stuck_jobs(tested) if ends_stuck_jobs else tested


def _describe_untested(jobs_by_reason: Mapping[str, Sequence[Ref]]) -> Iterator[str]:
    for reason, jobs in jobs_by_reason.items():
        names = ", ".join(f"{job.kind} {job.key}" for job in jobs[:_MOST_NAMES])
        if len(jobs) > _MOST_NAMES:
            names += f" and {len(jobs) - _MOST_NAMES:,} more"
        yield f"The next run of {names} was not fully tested: {reason}."
