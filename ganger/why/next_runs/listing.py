"""The next runs that cannot start: those of CronJobs, and of the jobs of the last seven days.

`past_jobs.py` finds the jobs, and `resubmission.py` tests one of each list of equal jobs.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.domain.kube.phrase import Audience, Ref, always_visible
from ganger.domain.state.stored_manifests import parse_time_or
from ganger.interpreting.findings.changes import Blame
from ganger.interpreting.findings.finding import Finding, Outlook, Remedy
from ganger.interpreting.workloads.read_kinds.policies import RESOURCE_QUOTA
from ganger.report.rows import JobRow
from ganger.trial.trial import budget_interrupts_cel
from ganger.why.answer.concluding import shown_findings_and_prospect
from ganger.why.blame.search import CUT_SHORT
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.checks.started import is_obviously_running
from ganger.why.next_runs.blocked_run import RunBlame, blame_for_run, remedies_for_run
from ganger.why.next_runs.cron_jobs import active_cron_jobs
from ganger.why.next_runs.logged_runs import last_started_job_of
from ganger.why.next_runs.past_jobs import PastJob, equal_past_jobs, is_under_way
from ganger.why.next_runs.resubmission import Resubmission, TestedRun

NONE_TESTED: Final = "No next run was tested before the deadline."
_MOST_NAMES: Final = 3


@dataclass(frozen=True)
class BlockedRun:
    """A next run that cannot start. `job` is the CronJob, or the last run. Equal jobs share `tested`."""

    job: Ref
    ran_once: bool
    tested: TestedRun
    blamed: RunBlame
    test_again: Callable[[], TestedRun] = field(repr=False)
    shared_remedies: list[Remedy] = field(repr=False)
    """The first remedy of an equal job, once it is known, unless it is about that job."""

    @property
    def blame(self) -> Blame:
        return self.blamed.blame

    @cached_property
    def cause(self) -> Finding:
        """The cause that the end of other jobs does not lift."""
        return self.tested.shown_findings[0]

    def first_remedy(self, budget: SearchBudget) -> Remedy | None:
        """Return the remedy that `why` would show first; None if there is none."""
        if self.shared_remedies:
            return self.shared_remedies[0]
        remedy = next(iter(remedies_for_run(self.job, self.test_again(), self.blamed, budget).remedies), None)
        if remedy is not None and _is_about_cluster(remedy):
            self.shared_remedies.append(remedy)
        return remedy


def _is_about_cluster(remedy: Remedy) -> bool:
    refs = [*map(Ref.parse, remedy.subjects), *(each for each in remedy.phrase if isinstance(each, Ref))]
    return bool(refs) and all(not ref.namespace or ref.kind == RESOURCE_QUOTA.name for ref in refs)


class NextRuns(NamedTuple):
    """The blocked runs, those of jobs that ran once last, and a sentence for each untested part.

    `with_trimmed_pods` are the last runs of the jobs that passed a test of only their recorded Pods.
    """

    blocked: tuple[BlockedRun, ...] = ()
    unexamined: tuple[str, ...] = ()
    with_trimmed_pods: tuple[JobRow, ...] = ()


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
        self.with_trimmed_pods: list[JobRow] = []
        self.untested: dict[str, list[Ref]] = defaultdict(list)

    def test_all(
        self, lists: Sequence[Sequence[PastJob]], on_progress: Callable[[int, int], None]
    ) -> NextRuns:
        for done, equal in enumerate(lists):
            on_progress(done, len(lists))
            self.test(equal)
        blocked = sorted(self.blocked, key=lambda run: (run.ran_once, run.job.key, run.job.kind))
        return NextRuns(
            tuple(blocked), tuple(_describe_untested(self.untested)), tuple(self.with_trimmed_pods)
        )

    def test(self, equal: Sequence[PastJob]) -> None:
        """Test the first of some equal jobs, and note the result for all."""
        reason = "the test failed because of a bug in ganger"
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
            if run.has_used_trimmed_pods:
                self.with_trimmed_pods += filter(None, (job.last_run for job in equal))
            return ""
        if self._without is not None and run.test_on(self._without).case is not None:
            return ""
        if tested.case is None:
            return Audience(equal[0].ref.namespace, self._sees).render(tested.doubt)
        blamed = RunBlame()
        if self._without is None:
            equal = [job for job in equal if not _has_stuck_run(self._case, job)]
            if not equal:
                return ""
            blamed = blame_for_run(tested, self._case, self._budget)
        remedies: list[Remedy] = []
        repeats = run.has_earlier_pods
        for job in equal:
            test_again = partial(Resubmission(self._case, job).test_on, self._cluster)
            ran_once = job.ran_once and not repeats
            of_job = blamed._replace(blame=_without_outlived_contributors(self._case, job, blamed.blame))
            self.blocked.append(BlockedRun(job.ref, ran_once, tested, of_job, test_again, remedies))
        return CUT_SHORT if CUT_SHORT in blamed.blame.limits else ""


def _without_outlived_contributors(case: Case, job: PastJob, blame: Blame) -> Blame:
    """A change has not contributed if the job's last run was created after it, and has started."""
    if not blame.contributors:
        return blame
    if job.last_run is not None:
        created = job.last_run.created
    elif run := last_started_job_of(case, job.ref):
        created = parse_time_or(run.manifest["metadata"].get("creationTimestamp"), 0)
    else:
        return blame
    return replace(blame, contributors=tuple(each for each in blame.contributors if each.at > created))


def _has_stuck_run(case: Case, job: PastJob) -> bool:
    """Whether the job's newest run that has not ended cannot start. That run is then named in its place."""
    present = next((row.ref for row in reversed(job.runs) if is_under_way(case, row)), None)
    if present is None or is_obviously_running(of_run := case.for_other_job(present)):
        return False
    _, prospect = shown_findings_and_prospect(of_run, findings_of(of_run))
    return prospect is not None and prospect.outlook is Outlook.STUCK


def _describe_untested(jobs_by_reason: Mapping[str, Sequence[Ref]]) -> Iterator[str]:
    for reason, jobs in jobs_by_reason.items():
        names = ", ".join(f"{job.kind} {job.key}" for job in jobs[:_MOST_NAMES])
        if len(jobs) > _MOST_NAMES:
            names += f" and {len(jobs) - _MOST_NAMES:,} more"
        yield f"The next run of {names} was not fully tested: {reason}."
