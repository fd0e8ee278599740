"""The search for remedies at the scheduling stage, for a job with all the Pods that it wants."""

from functools import cached_property, partial

from ganger.domain.findings.edits import DeleteObject
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref
from ganger.domain.log.events import PodDeleted
from ganger.domain.state.objects import Pod
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import is_about_job, planned, selected_by_queue
from ganger.why.checks.awaited.ending_jobs import can_end, ending_pods, running_job_of
from ganger.why.checks.scheduling.empty_nodes import to_fit_nodes
from ganger.why.counterfactuals.search_budget import SearchBudget
from ganger.why.counterfactuals.search_context import OtherJob
from ganger.why.counterfactuals.would_help import REPAIRS, SINGLE_CHANGES, Finder, HelpfulChanges
from ganger.why.remedies.help_search import help_on, preempting_others
from ganger.why.trial.published_holds import under_published_policy
from ganger.why.trial.trial import Trial


class JobSearch:
    """Searches on the `plan` of `case`. `own` has the keys of the job's Pods, if a job was asked about.

    If `case` is a copy of the Case that was `asked` about, that one tells of the other jobs.
    """

    def __init__(self, case: Case, budget: SearchBudget, asked: Case | None = None) -> None:
        self._case, self._budget, self._asked = case, budget, asked or case
        self.plan = plan = planned(case)
        self.own = {*plan.roles, *(pod.key for pod in case.job.pods)} if is_about_job(case) else set()
        self._goal = Ref.of(plan.entity.name) if self.own and plan.entity else case.ref
        self._trial = plan.trial
        self._outcome = ""
        if plan.entity is None:
            return
        self._trial = trial = under_published_policy(plan.trial, plan.entity)
        if case.state.observed is not None and plan.entity.gate is None:
            self._outcome = trial.decide(trial.state.queue.entities[plan.entity.name]).attempt.outcome

    @property
    def lacks_nodes(self) -> bool:
        """Whether Pods of the job wait, and would not be placed even without other waiting jobs."""
        return self.plan.entity is not None and self._outcome != "scheduled"

    def preempting_others(self) -> Remedy | None:
        """Raises CutOff."""
        if not (self._case.state.schedules and self._outcome == "unschedulable"):
            return None
        return preempting_others(self._trial, self._goal.kind, self._goal.key, self._budget)

    def changes(self, *only: Finder, has_repairs: bool = False) -> HelpfulChanges:
        """Return the changes that start the job now; with `only`, those of these finders.

        If the job `has_repairs`, no pairs of changes are searched.
        """
        return self._search(self._trial, only or (SINGLE_CHANGES if has_repairs else ()))

    def repairs(self) -> HelpfulChanges:
        """Return the changes with which the job starts once the running jobs have ended."""
        trial = self._after_running_jobs
        return HelpfulChanges() if trial is self._trial else self._search(trial, REPAIRS)

    def to_fit_nodes(self) -> frozenset[str]:
        """Return the kinds of remedy that make the job smaller, if it exceeds a node or the cluster."""
        return to_fit_nodes(self.plan.trial.state, self.plan.pods, self._case.job)

    def never_gets_nodes(self) -> bool:
        """Return True if the job is refused even after all jobs have ended that can."""
        trial, entity = self._after_running_jobs, self.plan.entity
        if entity is None or entity.gate is not None:
            return False
        attempt = trial.decide(trial.state.queue.entities[entity.name]).attempt
        return attempt.outcome == "unschedulable" and not attempt.victims

    @cached_property
    def _after_running_jobs(self) -> Trial:
        """The jobs that have reserved nodes are gone, too, and no room is kept for any of them."""
        state, entity = self._trial.state, self.plan.entity
        own = {pod.key for pod in self._case.job.pods}
        pods = [pod for pod in self._case.once_for_all(ending_pods) if pod.key in state.pods]
        for other in state.queue.entities.values():
            if other.name in state.gpu.holds or (
                state.nominated and any(p.nominated for p in state.pending_of(other))
            ):
                pods += state.pending_of(other)
        pods = [
            pod
            for pod in pods
            if pod.key not in own and (not entity or state.entity_name(pod) != entity.name)
        ]
        if not pods:
            return self._trial
        trial = self._trial.fork()
        trial.assume(PodDeleted(key=pod.key, uid=pod.uid, group=pod.group, node=pod.node) for pod in pods)
        short = [name.split("/", 1) for name in trial.state.gpu.vacancies if entity and name != entity.name]
        trial.edit([DeleteObject(kind, key) for kind, key in short if not trial.state.bound_below(kind, key)])
        return trial

    def _search(self, trial: Trial, only: tuple[Finder, ...]) -> HelpfulChanges:
        return help_on(
            trial,
            self._goal.kind,
            self._goal.key,
            self._budget,
            job=self.own,
            imposed=selected_by_queue(self._case),
            job_of=partial(other_job, self._asked),
            only=only,
        )


def other_job(case: Case, pod: Pod) -> OtherJob:
    """Return the job of a running `pod`, as a search sees it."""
    ref = running_job_of(case, pod)
    return OtherJob(ref.subject, case.about(ref).job.pods, partial(can_end, case, ref))
