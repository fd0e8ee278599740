"""Tests the remedies that checks propose, and adds those of the search for the scheduling stage."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple, Protocol

from msgspec.structs import replace

from ganger.domain.counterfactuals.search_budget import CutOff, SearchBudget
from ganger.domain.errors import PluginError
from ganger.domain.findings.finding import WAIT_FOR_RETRY, Effect, Finding, Remedy, Stage
from ganger.domain.findings.harm import least_harm_first
from ganger.live.advising.unread_objects import lacks_other_namespaces
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.kueue.lookup import queued_workload
from ganger.queries.why.remedies.judging import among_rivals, judged, left_in, tested
from ganger.queries.why.remedies.other_schedulers import drops_unjudged, within_its_queue
from ganger.queries.why.remedies.side_effects import with_side_effects

_OF_QUOTA: Final = (
    "queue.quotaExceeded",
    "queue.behindAnother",
    "queue.borrowingBlocked",
    "queue.topology",
    "queue.overLimit",
    "creation.quotaExceeded",
)
"""The causes before the scheduling stage that more quota or more nodes can lift."""

_NOT_BY_ROOM: Final = ("scheduling.wouldNotBind", "scheduling.neededMember", "scheduling.memberStuck")
"""The causes that more room does not lift. A Trial would start the job in spite of them."""

_MORE: Final = frozenset(("raiseQuota", "addNodes"))


class Remedied(NamedTuple):
    """`findings` with tested remedies. `not_tried` names the changes that were left when the budget ended.

    With a `plugin_error`, none was tested: a plugin of another package cannot be used.
    """

    findings: list[Finding]
    not_tried: tuple[str, ...] = ()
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


class _RemedyTests:
    def __init__(self, case: Case, findings: Sequence[Finding], budget: SearchBudget) -> None:
        self._case, self._findings, self._budget = case, list(findings), budget
        self._not_tried: dict[str, None] = {}

    def run(self) -> Remedied:
        findings = [
            _without_useless(replace(each, remedies=tuple(map(self._tested, each.remedies))))
            for each in self._findings
        ]
        findings = self._with_quota_and_nodes(findings)
        index = next((index for index, each in enumerate(findings) if _is_for_search(each)), None)
        if index is not None and not self._waits_for_stuck_member():
            known = {(each.kind, each.subjects) for finding in findings for each in finding.remedies}
            possible = filter(None, (within_its_queue(self._case, each) for each in self._searched()))
            found = (each for each in possible if (each.kind, each.subjects) not in known)
            findings[index] = replace(findings[index], remedies=(*findings[index].remedies, *found))
        findings = list(map(self._with_side_effects, findings))
        # The Pods of namespaces that were not read may have the room, and a dry run may use avoided nodes.
        is_unsure = self._case.unit is not None and self._case.unit.reported.names_avoided_nodes
        if is_unsure or lacks_other_namespaces(self._case.state, for_certain=True):
            findings = list(map(_without_proof, findings))
        return Remedied(findings, tuple(self._not_tried))

    def _waits_for_stuck_member(self) -> bool:
        """A Trial would make the replacement for which its controller may wait."""
        is_stuck = any(each.code == "scheduling.memberStuck" for each in self._findings)
        return is_stuck and bool(self._case.job.missing)

    def _with_quota_and_nodes(self, findings: list[Finding]) -> list[Finding]:
        """If the job lacks quota, and no raise that a check has proposed is enough by itself.

        A raise whose test was cut off does not count as enough.
        """
        cause = next((each for each in findings if _needs_more(each)), None)
        raises = (each for finding in findings for each in finding.remedies if _is_enough_more(each))
        if cause is None or any(each.proved or not self._not_tried for each in raises):
            return findings
        from ganger.queries.why.remedies.across_stages import quota_and_nodes

        try:
            whole = quota_and_nodes(self._case, self._findings, self._budget)
        except CutOff:
            self._not_tried["more quota with more nodes"] = None
            return findings
        if whole is None:
            return findings
        return [
            replace(each, remedies=(*each.remedies, whole)) if each is cause else each for each in findings
        ]

    def _with_side_effects(self, finding: Finding) -> Finding:
        kept = (each for each in finding.remedies if not drops_unjudged(self._case, each))
        remedies = (with_side_effects(self._case, each) for each in kept)
        return replace(finding, remedies=tuple(each for each in remedies if each is not None))

    def _tested(self, remedy: Remedy) -> Remedy:
        if not remedy.edits and remedy.kind != WAIT_FOR_RETRY:
            return remedy
        try:
            return tested(self._case, self._findings, remedy, self._budget)
        except CutOff:
            self._not_tried["tests of the other changes"] = None
            return remedy

    def _searched(self) -> Iterator[Remedy]:
        from ganger.queries.why.remedies.job_remedies import only_bound_pods, remedy_of
        from ganger.queries.why.remedies.job_search import JobSearch

        search = JobSearch(self._case, self._budget)
        if not search.lacks_nodes:
            return
        case, plan, own = self._case, search.plan, search.own
        try:
            if (flag := search.preempting_others()) is not None:
                yield self._through_other_stages(flag, is_job=bool(own))
        except CutOff:
            self._not_tried["--preempt-others"] = None
        found = search.all_changes()
        self._not_tried |= dict.fromkeys(found.not_tried)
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
            return replace(judged(remedy, others), remains=())
        left = left_in(after, self._findings)
        if remedy.evicts:  # no check waits for the victims to end
            left = [each for each in left if each.stage is not Stage.SCHEDULING]
        remedy = judged(remedy, left)
        return remedy if queued_workload(after) is None else among_rivals(remedy, after)  # it may admit more


def _needs_more(finding: Finding) -> bool:
    """Whether the job lacks quota, or is about to get quota and would then lack nodes."""
    if any(each.kind == WAIT_FOR_RETRY and each.remains for each in finding.remedies):
        return True
    return finding.code in _OF_QUOTA and finding.needs_change


def _is_enough_more(remedy: Remedy) -> bool:
    """Whether `remedy` only adds quota or nodes, stops no Pod, and no test speaks against it."""
    is_harmless = _MORE.issuperset(remedy.kind.split("+")) and not remedy.evicts
    return is_harmless and bool(remedy.edits) and not remedy.remains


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
    if finding.code in _NOT_BY_ROOM:
        return False
    return finding.stage is Stage.SCHEDULING and (finding.needs_change or finding.is_blocking)
