"""The search for remedies at the scheduling stage, for a job with all the Pods that it wants."""

from ganger.domain.counterfactuals.search_budget import SearchBudget
from ganger.domain.counterfactuals.would_help import HelpfulChanges
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.planned_pods import is_about_job, planned, selected_by_queue
from ganger.queries.why.remedies.help_search import help_on, preempting_others
from ganger.queries.why.remedies.incoming import incoming_pods
from ganger.queries.why.trial.published_holds import under_published_policy


class JobSearch:
    """Searches on the `plan` of `case`. `own` has the keys of the job's Pods, if a job was asked about."""

    def __init__(self, case: Case, budget: SearchBudget) -> None:
        self._case, self._budget = case, budget
        self.plan = plan = planned(case)
        self.own = {*plan.roles, *(pod.key for pod in case.job.pods)} if is_about_job(case) else set()
        self._goal = Ref.of(plan.entity.name) if self.own and plan.entity else case.ref
        self._trial = plan.trial
        self._outcome = ""
        if plan.entity is None:
            return
        self._trial = trial = under_published_policy(plan.trial, plan.entity)
        if case.state.observed is not None and plan.entity.gate is None:
            attempt = trial.decide(trial.state.queue.entities[plan.entity.name]).attempt
            self._outcome = attempt.outcome
            if attempt.outcome != "scheduled":
                trial.assume([attempt])  # it waits for what ganger finds, not for what another scheduler said

    @property
    def lacks_nodes(self) -> bool:
        """Whether Pods of the job wait, and would not be placed even without other waiting jobs."""
        return self.plan.entity is not None and self._outcome != "scheduled"

    def preempting_others(self) -> Remedy | None:
        """Raises CutOff."""
        if not (self._case.state.schedules and self._outcome == "unschedulable"):
            return None
        return preempting_others(self._trial, self._goal.kind, self._goal.key, self._budget)

    def all_changes(self) -> HelpfulChanges:
        return self._search(only_nodes=False)

    def more_nodes(self) -> HelpfulChanges:
        """The nodes for the job, and for all jobs that its queue would then let in."""
        return self._search(only_nodes=True) if self.plan.entity is not None else HelpfulChanges()

    def _search(self, *, only_nodes: bool) -> HelpfulChanges:
        return help_on(
            self._trial,
            self._goal.kind,
            self._goal.key,
            self._budget,
            job=self.own,
            imposed=selected_by_queue(self._case),
            incoming=incoming_pods(self._case, with_more_nodes=only_nodes),
            only_nodes=only_nodes,
        )
