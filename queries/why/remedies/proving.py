"""Tests the remedies that checks propose, and adds those of the search for the scheduling stage."""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from ganger.domain.counterfactuals.search_budget import CutOff, SearchBudget
from ganger.domain.errors import PluginError
from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage
from ganger.domain.findings.harm import least_harm_first
from ganger.domain.findings.phrase import Ref
from ganger.live.advising.unread_objects import lacks_other_namespaces
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.kueue.lookup import queued_workload
from ganger.queries.why.checks.runner import findings_of
from ganger.queries.why.remedies.other_schedulers import drops_unjudged, within_its_queue
from ganger.queries.why.remedies.side_effects import with_side_effects
from ganger.queries.why.trial.deadlines import interrupted_by


class Remedied(NamedTuple):
    """`findings` with tested remedies. `cut_off`: the budget ended before all was tried.

    With a `plugin_error`, none was tested: a plugin of another package cannot be used.
    """

    findings: list[Finding]
    cut_off: bool = False
    plugin_error: str = ""

    @property
    def remedies(self) -> list[Remedy]:
        """The remedies of all findings, in the order of their harm."""
        return sorted((remedy for each in self.findings for remedy in each.remedies), key=least_harm_first)


class HelpKeeper(Protocol):
    """Has a budget of its own, and may know the result from before."""

    def kept(self, case: Case, find: Callable[[SearchBudget], Remedied]) -> Remedied: ...


def with_remedies(
    case: Case, findings: Sequence[Finding], budget: SearchBudget | HelpKeeper | None
) -> Remedied:
    """`findings` with what would help. Without a `budget`, nothing is tested or searched.

    A remedy is `proved` only if no stage still blocks after it. Otherwise it says what `remains`.
    """
    if budget is None or not case.level:
        return Remedied(list(findings))
    try:
        if isinstance(budget, SearchBudget):
            budget.fit_to(case.state)
            return _RemedyTests(case, findings, budget).run()
        return budget.kept(case, lambda own: _RemedyTests(case, findings, own).run())
    except PluginError as error:
        if case.level > 1:
            raise
        return Remedied(list(findings), plugin_error=str(error))


def doubts_placement(finding: Finding) -> bool:
    """Whether `finding` says that ganger cannot tell if the Pods get nodes."""
    is_unknown = finding.status is Effect.UNKNOWN and not finding.is_about_unread
    return is_unknown and (finding.stage is Stage.SCHEDULING or finding.code == "queue.notJudged")


class _RemedyTests:
    def __init__(self, case: Case, findings: Sequence[Finding], budget: SearchBudget) -> None:
        self._case, self._findings, self._budget = case, list(findings), budget
        self._cut_off = False

    def run(self) -> Remedied:
        findings = [
            _without_useless(replace(each, remedies=tuple(map(self._tested, each.remedies))))
            for each in self._findings
        ]
        index = next((index for index, each in enumerate(findings) if _is_for_search(each)), None)
        if index is not None:
            known = {(each.kind, each.subjects) for finding in findings for each in finding.remedies}
            possible = filter(None, (within_its_queue(self._case, each) for each in self._searched()))
            found = (each for each in possible if (each.kind, each.subjects) not in known)
            findings[index] = replace(findings[index], remedies=(*findings[index].remedies, *found))
        findings = list(map(self._with_side_effects, findings))
        if lacks_other_namespaces(self._case.state, for_certain=True):  # their Pods may have the room
            findings = list(map(_without_proof, findings))
        return Remedied(findings, self._cut_off)

    def _with_side_effects(self, finding: Finding) -> Finding:
        kept = (each for each in finding.remedies if not drops_unjudged(self._case, each))
        remedies = (with_side_effects(self._case, each) for each in kept)
        return replace(finding, remedies=tuple(each for each in remedies if each is not None))

    def _tested(self, remedy: Remedy) -> Remedy:
        if not remedy.edits:
            return remedy
        try:
            self._budget.spend()
            with interrupted_by(self._budget):
                after = self._case.after(remedy.edits)
                return (
                    remedy if after is None else _with_victims(_judged(remedy, self._left_in(after)), after)
                )
        except CutOff:
            self._cut_off = True
            return remedy

    def _left_in(self, after: Case) -> list[Finding]:
        """What the checks find on a copy, but for the lack of the Pods which its controller would now make.

        A copy makes all Pods of a changed template at once. Their operator does not, so a circle stays.
        """
        if after.job.missing:
            return [each for each in findings_of(after) if each.code != "scheduling.minimum"]
        return [*(each for each in self._findings if each.code == "controller.circle"), *findings_of(after)]

    def _searched(self) -> Iterator[Remedy]:
        from ganger.queries.why.case.planned_pods import is_about_job, planned, selected_by_queue
        from ganger.queries.why.remedies.help_search import help_on, preempting_others
        from ganger.queries.why.remedies.job_remedies import only_bound_pods, remedy_of
        from ganger.queries.why.trial.published_holds import under_published_policy

        case, plan = self._case, planned(self._case)
        if plan.entity is None:
            return
        own = {*plan.roles, *(pod.key for pod in case.job.pods)} if is_about_job(case) else set()
        goal = Ref.of(plan.entity.name) if own else case.ref
        trial = under_published_policy(plan.trial, plan.entity)
        if case.state.observed is not None and plan.entity.gate is None:
            attempt = trial.decide(trial.state.queue.entities[plan.entity.name]).attempt
            if attempt.outcome == "scheduled":
                return
            trial.assume([attempt])  # so it waits for what ganger finds, not for what another scheduler said
            if case.state.schedules and attempt.outcome == "unschedulable":
                try:
                    if (flag := preempting_others(trial, goal.kind, goal.key, self._budget)) is not None:
                        yield self._through_other_stages(flag, is_job=bool(own))
                except CutOff:
                    self._cut_off = True
        found = help_on(trial, goal.kind, goal.key, self._budget, job=own, imposed=selected_by_queue(case))
        self._cut_off |= found.cut_off
        for tried in found.changes:
            if own.isdisjoint(tried.evicts) and (remedy := remedy_of(case, plan, tried)) is not None:
                yield self._through_other_stages(remedy, is_job=bool(own))
        smaller = only_bound_pods(case, plan)
        if smaller is not None and all(each.kind != smaller.kind for each in found.changes):
            yield from (each for each in (self._tested(smaller),) if each.proved)

    def _through_other_stages(self, remedy: Remedy, *, is_job: bool) -> Remedy:
        """The search has shown that the Pods are placed. Its few results are all judged, whatever is left of
        the budget."""
        unit = self._case.unit
        if not remedy.edits and not remedy.evicts:
            return remedy
        if remedy.evicts and unit is not None and (system := unit.reported.system) and system.schedules:
            return remedy  # whether it preempts is in its configuration, which is not read
        others = [each for each in self._findings if each.stage is not Stage.SCHEDULING]
        needs_checks = is_job or sum(each.needs_change for each in self._findings) > 1
        needs_checks |= unit is not None and unit.dry_run.has_own_rules
        after = self._case.after(remedy.edits) if needs_checks else None
        if after is None:
            return replace(_judged(remedy, others), remains=())
        left = self._left_in(after)
        if remedy.evicts:  # no check waits for the victims to end
            left = [each for each in left if each.stage is not Stage.SCHEDULING]
        return _judged(remedy, left)


def _with_victims(remedy: Remedy, after: Case) -> Remedy:
    """`remedy`, which says whom Kueue would preempt `after` it."""
    if (queued := queued_workload(after)) is None or not queued.victims:
        return remedy
    from ganger.queries.why.remedies.job_remedies import with_victims

    pods = (pod.key for each in queued.admission.victims for pod in queued.pods_of(each.workload))
    return with_victims(after, replace(remedy, evicts=tuple(pods)), queued.victims)


def _without_useless(finding: Finding) -> Finding:
    """Drop the remedies after which the job still waits in a queue, if another remedy gets it admitted."""
    useful = tuple(each for each in finding.remedies if each.remains != finding.summary)
    has_better = finding.stage is Stage.QUEUE and any(each.proved or each.remains for each in useful)
    return replace(finding, remedies=useful) if has_better else finding


def _without_proof(finding: Finding) -> Finding:
    return replace(finding, remedies=tuple(replace(each, proved=False) for each in finding.remedies))


def _is_for_search(finding: Finding) -> bool:
    if (finding.code, finding.status) == ("scheduling.minimum", Effect.WOULD_BLOCK):
        return False  # its queue counts the members, and has no minCount to change
    return finding.stage is Stage.SCHEDULING and (finding.needs_change or finding.is_blocking)


def _judged(remedy: Remedy, left: Sequence[Finding]) -> Remedy:
    """`remedy`, after which the checks find `left`. It is no proof if ganger cannot tell whether Pods fit.

    No kubelet runs on a copy. So what one has reported neither proves nor disproves a remedy.
    """
    blocking = [each for each in left if each.needs_change]
    remains = next((each.summary for each in blocking if each.stage is not Stage.STARTUP), ())
    return replace(remedy, proved=not (blocking or any(map(doubts_placement, left))), remains=remains)
