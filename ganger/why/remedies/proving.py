"""Tests the remedies that checks propose, and adds those of the searches.

Each remedy is found and tested for the job alone. Then it gets its side effects, and its rivals.
"""

import dataclasses
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final, NamedTuple, Protocol

from msgspec.structs import replace

from ganger.advising.unread_objects import find_unread_nodes
from ganger.counterfactuals.protected_pods import HIGHEST_USER_PRIORITY
from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.domain.errors import PluginError
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.interpreting.findings.changes import Blame, BlamedHarm
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Finding, Fix, Outlook, Remedy, Stage
from ganger.interpreting.findings.harm import ranked_remedies
from ganger.interpreting.findings.remedy_kinds import FEWER_MEMBERS_KINDS, Harm
from ganger.interpreting.workloads.controllers.scale_up import autoscaler_of
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.read_scope import lacks_other_namespaces
from ganger.store.skipped_damage import dropped_at_damage
from ganger.why.blame.search import blame_of
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.outlook.later_copies import users_of_nodes
from ganger.why.outlook.prospect import prospect_of
from ganger.why.remedies.faulty_nodes import with_repairs_first
from ganger.why.remedies.further_steps import with_new_submission, with_reactivation
from ganger.why.remedies.judging import (
    case_after_other_jobs,
    case_of_promise,
    needs_repair_at_next_try,
    verify_against_other_stages,
    verify_remedy,
)
from ganger.why.remedies.needless_parts import without_needless_parts
from ganger.why.remedies.side_effects import with_side_effects
lazy from ganger.counterfactuals.higher_priority import higher_priority_text_prefix, search_higher_priority
lazy from ganger.counterfactuals.wider_topology import search_wider_topology
lazy from ganger.counterfactuals.would_help import HelpfulChanges
lazy from ganger.interpreting.quota.kai import exceeded_kai_limits, is_preemptible
lazy from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
lazy from ganger.interpreting.workloads.queues.kai import KAI_QUEUES
lazy from ganger.interpreting.workloads.queues.volcano import VOLCANO_QUEUES
lazy from ganger.why.case.planned_pods import plan_job_with_all_pods
lazy from ganger.why.remedies.across_stages import quota_and_nodes_remedy
lazy from ganger.why.remedies.job_remedies import shrink_to_bound_pods_remedy, to_job_remedy
lazy from ganger.why.remedies.job_search import JobSearch
lazy from ganger.why.remedies.moved_services import move_services_remedy
lazy from ganger.why.remedies.rival_jobs import check_against_rivals
lazy from ganger.why.remedies.undo_remedy import with_remedies_for_changes
lazy from ganger.why.remedies.waiting import search_wait_remedy

_QUEUE_KINDS: Final = ("ClusterQueue", "Queue", "ResourceQuota")
_ADDING_KINDS: Final = frozenset((Fix.RAISE_QUOTA, Fix.ADD_NODES))


class RemedyResults(NamedTuple):
    """A job's findings with their tested remedies.

    `not_tried` names the changes skipped when the search budget ran out. `plugin_error` is set if a broken
    third-party plugin prevented all tests. `failures` describes each search that raised an error.
    `needs_repair` means that waiting does not help. `blame` has the changes that stop the job.
    """

    findings: list[Finding]
    not_tried: tuple[str, ...] = ()
    plugin_error: str = ""
    failures: tuple[str, ...] = ()
    needs_repair: bool = False
    blame: Blame = Blame()

    @property
    def remedies(self) -> list[Remedy]:
        """Return the remedies of all findings, ranked as they are shown to the user."""
        return ranked_remedies(self.findings, needs_repair=self.needs_repair)


class RemedyCache(Protocol):
    """A cache of remedy search results. On a miss, it supplies the budget for the search."""

    def cached_or_find(self, case: Case, find: Callable[[SearchBudget], RemedyResults]) -> RemedyResults: ...


def with_remedies(
    case: Case,
    findings: Sequence[Finding],
    budget: SearchBudget | RemedyCache | None,
    *,
    all_pods: bool = False,
    blame: Blame | None = None,
) -> RemedyResults:
    """Return the findings with remedies searched and tested; without a `budget`, return them untested.

    A remedy counts as proved only if nothing blocks the job afterwards. Otherwise it names what still blocks.
    If Pods of a plain Job wait for nodes, it must start the next one, or with `all_pods` all of them.
    `blame` is given if it is known already.
    """
    if budget is None or not case.level:
        return RemedyResults(with_repairs_first(case, findings), needs_repair=_needs_repair(case, findings))
    is_at_scheduler = bool(findings) and findings[0].stage is Stage.SCHEDULING and len(case.job.pending) > 1
    if is_at_scheduler and not all_pods and case.job.pods_need_each_other is None:
        case = dataclasses.replace(case, tests_next_pod=True)
    try:
        if isinstance(budget, SearchBudget):
            budget.scale_to_cluster(case.state)
            return _RemedyTests(case, findings, budget).run(blame)
        return budget.cached_or_find(case, lambda own: _RemedyTests(case, findings, own).run(blame))
    except PluginError as error:
        if case.level > 1:
            raise
        return RemedyResults(list(findings), plugin_error=str(error))


class _RemedyTests:
    def __init__(self, case: Case, findings: Sequence[Finding], budget: SearchBudget) -> None:
        self._case, self._findings, self._budget = case, list(findings), budget
        self._not_tried: dict[str, None] = {}
        self._needs_repair = _needs_repair(case, findings)

    def run(self, known_blame: Blame | None) -> RemedyResults:
        proposed = self._with_wait_remedy()
        findings = [
            _without_useless_remedies(
                replace(each, remedies=tuple(map(self._verify_if_needed, each.remedies)))
            )
            for each in proposed
        ]
        with self._skip_search_on_failure("more quota with more nodes"):
            findings = self._with_quota_and_nodes_remedy(findings, proposed)
        known = [each for finding in findings for each in finding.remedies]
        index = next((index for index, each in enumerate(findings) if _needs_remedy_search(each)), None)
        if index is not None and not self._waits_for_stuck_member() and not _has_outdated_pods(findings):
            with self._skip_search_on_failure("changes of the nodes and of the job"):
                for found in filter(
                    None, (_adapt_to_volcano_or_kai(self._case, each) for each in self._search_remedies())
                ):
                    if not any(_covers(each, found) for each in known):
                        findings[index] = replace(
                            findings[index], remedies=(*findings[index].remedies, found)
                        )
        with self._skip_search_on_failure("needless parts of the remedies"):
            verify = partial(verify_remedy, self._case, self._findings, budget=self._budget)
            findings = without_needless_parts(self._case, findings, known, verify)
        findings = [
            replace(each, remedies=tuple(map(self._reactivating, each.remedies))) for each in findings
        ]
        is_at_zero = not self._case.state.node_records and autoscaler_of(self._case.state)
        lacks_nodes = _was_no_node_read(self._case)
        has_autoscaler_answer = any(
            each.has(Trait.OF_AUTOSCALER) and not (each.not_judged or each.allows_manual_nodes)
            for each in findings
        )
        if is_at_zero or lacks_nodes or has_autoscaler_answer:
            findings = list(map(_without_added_nodes, findings))
        blame = Blame()
        with self._skip_search_on_failure("changes to undo"):
            blame = known_blame or blame_of(self._case, self._findings, self._budget)
            findings = self._with_undo_remedy(findings, blame)
        findings = [
            replace(each, remedies=tuple(self._with_effects_and_rivals(each.remedies))) for each in findings
        ]
        findings = with_repairs_first(self._case, findings)
        if lacks_nodes:
            findings = list(map(_without_test_results, findings))
        # The Pods of namespaces that were not read may have the room, and a dry run may use avoided nodes.
        is_unsure = self._case.unit is not None and self._case.unit.reported.mentions_avoided_nodes
        if is_unsure or lacks_other_namespaces(self._case.state, for_certain=True):
            findings = list(map(_with_remedies_unproved, findings))
        failures = (
            f"the search for {name} failed with {error}, which is a bug in ganger"
            for name, error in self._budget.failures.items()
        )
        return RemedyResults(findings, tuple(self._not_tried), "", tuple(failures), self._needs_repair, blame)

    def _with_undo_remedy(self, findings: list[Finding], blame: Blame) -> list[Finding]:
        """Add the remedy that undoes the blamed changes. It is tested even if the budget is spent."""
        can_wait_after_preemption = blame.harm is BlamedHarm.PREEMPTED and not self._needs_repair
        if not (blame.changes and blame.is_tested) or can_wait_after_preemption:
            return findings

        def verify(remedy: Remedy) -> Remedy:
            if blame.needs_new_submission:
                remedy = with_new_submission(self._case, remedy)
            tested = verify_remedy(self._case, self._findings, remedy, SearchBudget(1))
            whole = with_reactivation(self._case, self._findings, tested)
            return (
                tested if whole is None else verify_remedy(self._case, self._findings, whole, SearchBudget(1))
            )

        return with_remedies_for_changes(self._case, findings, blame.changes, verify)

    def _reactivating(self, tested: Remedy) -> Remedy:
        whole = with_reactivation(self._case, self._findings, tested)
        return tested if whole is None else self._verify_if_needed(whole)

    @contextmanager
    def _skip_search_on_failure(self, name: str) -> Iterator[None]:
        """Suppress and record an error or an exhausted budget in the enclosed search."""
        try:
            with dropped_at_damage(), self._budget.catching_errors(name):
                yield
        except BudgetExhausted:
            self._not_tried[name] = None

    def _with_wait_remedy(self) -> list[Finding]:
        """Return the findings with their separate "wait for jobs" remedies replaced by a single one."""
        case, findings = self._case, self._findings
        if not findings:
            return findings
        if (prospect := prospect_of(case, findings)).needs_repair:
            sized = (each if each.never else self._with_lasting_quota(each) for each in findings)
            return [each.without_wait_remedy() for each in sized]
        if prospect.is_tested and not self._waits_for_stuck_member():
            with self._skip_search_on_failure("jobs to wait for"):
                wait = search_wait_remedy(case, findings, self._budget)
                main, *others = (
                    replace(
                        each,
                        remedies=tuple(
                            one for one in each.remedies if one.kind != Fix.WAIT_FOR_JOBS or not one.edits
                        ),
                    )
                    for each in findings
                )
                return [replace(main, remedies=(wait, *main.remedies)) if wait else main, *others]
        return findings

    def _with_lasting_quota(self, finding: Finding) -> Finding:
        """Size the raised quotas of a job that cannot start for the time when the running jobs have ended."""
        others = [each for each in finding.remedies if each.kind != Fix.RAISE_QUOTA]
        if len(others) == len(finding.remedies):
            return finding
        later = findings_of(case_after_other_jobs(self._case, self._findings))
        same = (each for one in later if one.code == finding.code for each in one.remedies)
        raises = [each for each in same if each.kind == Fix.RAISE_QUOTA]
        return replace(finding, remedies=(*raises, *others)) if raises else finding

    def _waits_for_stuck_member(self) -> bool:
        """Return True if the job lacks Pods while a member is stuck, which may delay their creation.

        Remedies are then not searched: a Trial would create the replacement Pod at once, but the controller
        may wait for the stuck Pod to end.
        """
        is_stuck = any(each.code == Code.SCHEDULING_MEMBER_STUCK for each in self._findings)
        return is_stuck and bool(self._case.job.missing)

    def _with_quota_and_nodes_remedy(self, findings: list[Finding], proposed: list[Finding]) -> list[Finding]:
        """Add a remedy of more quota plus more nodes if no quota increase is enough by itself.

        An increase whose test ran out of budget does not count as enough.
        """
        cause = next((each for each in findings if _lacks_quota_or_nodes(each)), None)
        raises = (
            each for finding in findings for each in finding.remedies if _is_sufficient_capacity_remedy(each)
        )
        if cause is None or any(each.proved or each.then_waits or not self._not_tried for each in raises):
            return findings
        if prospect_of(self._case, self._findings).needs_repair:  # the nodes are sized for that time, too
            proposed = [self._with_lasting_quota(each) if each.never else each for each in proposed]
        whole = quota_and_nodes_remedy(self._case, proposed, self._budget)
        if whole is None:
            return findings
        return [
            replace(each, remedies=(*each.remedies, whole)) if each is cause else each for each in findings
        ]

    def _with_effects_and_rivals(self, remedies: Sequence[Remedy]) -> Iterator[Remedy]:
        """Yield the remedies with their side effects and competing jobs, even if the budget is spent."""
        case = self._case
        for remedy in remedies:
            with self._skip_search_on_failure(f"the effects of {remedy.kind.json_name}"):
                if (
                    _drops_unmodelled_request(case, remedy)
                    or (found := with_side_effects(case, remedy)) is None
                ):
                    continue
                promised = case_of_promise(case, found)
                if promised.tests_next_pod and found.proved and found.edits:
                    found = replace(found, phrase=(*found.phrase, ", which starts some of its Pods"))
                if (
                    found.edits
                    and (found.proved or found.kind == Fix.WAIT_FOR_JOBS)
                    and case.cached(_may_other_jobs_wait)
                ):
                    found = check_against_rivals(promised, self._findings[0], found)
                yield replace(found, phrase=(*found.phrase, *self._condition_for(found)))

    def _condition_for(self, remedy: Remedy) -> Phrase:
        """Return what must be true of the job for `remedy` to be right, and only its owner knows."""
        if remedy.condition:
            return (f", if {remedy.condition}",)
        has_fewer_gpus = remedy.lowered is not None and is_gpu(remedy.lowered.resource)
        is_smaller = remedy.kind in FEWER_MEMBERS_KINDS or has_fewer_gpus
        if is_smaller and self._needs_repair:
            return (f", if it can run with {remedy.after}",)
        if remedy.kind == Fix.TOLERATE and not self._needs_repair:
            return (", if it may use these nodes",)
        return ()

    def _verify_if_needed(self, remedy: Remedy) -> Remedy:
        if not remedy.proved and (remedy.edits or remedy.kind == Fix.WAIT_FOR_RETRY):
            with self._skip_search_on_failure("tests of the other remedies"):
                return verify_remedy(self._case, self._findings, remedy, self._budget)
        return remedy

    def _search_remedies(self) -> Iterator[Remedy]:
        """Yield the remedies that the searches at the scheduling stage find.

        A job that cannot start need only be made to wait. So its remedies are sized for the cluster after the
        running jobs have ended. Only a preemption, and the topology level that starts it at once, depend on
        what runs now.
        """
        case, search = self._case, JobSearch(self._case, self._budget)
        if not search.lacks_nodes:
            return
        with self._skip_search_on_failure("--preempt-others"):
            if (flag := search.preempt_others_remedy()) is not None:
                yield verify_against_other_stages(case, self._findings, flag)
        with self._skip_search_on_failure("releaseShortGangAfter"):
            if (wait := search.wait_for_release_remedy()) is not None:
                yield wait
            elif (setting := search.release_short_gangs_remedy()) is not None:
                yield (
                    setting
                    if setting.then_waits
                    else verify_against_other_stages(case, self._findings, setting)
                )
        base, repairs = case, HelpfulChanges()
        if self._needs_repair and any(users_of_nodes(case)):
            repairs = search.find_repairs_on(base := case_after_other_jobs(case, self._findings))
        only = () if base is case else (search_higher_priority, search_wider_topology)
        now = search.find_changes(*only)
        self._not_tried |= dict.fromkeys((*repairs.not_tried, *now.not_tried))
        for tried in repairs.changes:
            if not tried.evicts and (remedy := to_job_remedy(case, search.plan, tried)) is not None:
                yield self._verify_if_needed(remedy)
        levels = {
            each.phrase for each in repairs.changes if each.kind is Fix.WIDEN_TOPOLOGY and not each.evicts
        }
        for tried in (each for each in now.changes if each.phrase not in levels):
            if search.own.isdisjoint(tried.evicts) and (remedy := to_job_remedy(case, search.plan, tried)):
                if tried.kind.harm is Harm.AS_MEANT:  # the search also gives one that is not enough
                    yield self._verify_if_needed(remedy)
                else:
                    yield verify_against_other_stages(case, self._findings, remedy)
        found = {each.kind: each for each in (*now.changes, *repairs.changes)}
        has_smaller_job = any(kind in found for kind in FEWER_MEMBERS_KINDS)
        others = [None if has_smaller_job else shrink_to_bound_pods_remedy(case, search.plan)]
        if self._needs_repair and Fix.DELETE in found:
            with self._skip_search_on_failure("moving a long-running workload"):
                others.append(move_services_remedy(case, base, found[Fix.DELETE], self._budget))
        verified = map(self._verify_if_needed, filter(None, others))
        yield from (each for each in verified if each.proved or each.then_waits)


def _covers(proposed: Remedy, found: Remedy) -> bool:
    """Return True if a check has `proposed` the change that the search has `found`."""
    if proposed.kind is Fix.MATCH_SIZES:
        return found.kind in (Fix.LOWER_MINIMUM, Fix.CREATE, Fix.CREATE_BESIDE_JOB)
    if proposed.kind is Fix.CHANGE_SCHEDULER and proposed.proved:
        return found.kind in (Fix.AGREE, Fix.LOWER_MINIMUM)
    if proposed.kind is found.kind is Fix.REPAIR_DEVICES:
        return set(found.subjects) <= set(proposed.subjects)
    return (proposed.kind, proposed.subjects) == (found.kind, found.subjects)


def _may_other_jobs_wait(case: Case) -> bool:
    """Return False if no other Pod waits, and no queue or quota gates one."""
    state, own = case.state, {pod.key for pod in case.job.pods}
    waiting = (pod for pod in state.pods.values() if pod.node is None and not pod.terminal)
    has_queues = any(
        kind.partition(".")[0] in _QUEUE_KINDS and some for kind, some in state.read_objects.items()
    )
    return has_queues or any(pod.key not in own for pod in waiting)


def _needs_repair(case: Case, findings: Sequence[Finding]) -> bool:
    if not (findings and case.level):
        return False
    prospect = prospect_of(case, findings)
    return needs_repair_at_next_try(case, findings) or (
        prospect.outlook is Outlook.UNKNOWN and any(each.never for each in findings)
    )


def _has_outdated_pods(findings: Sequence[Finding]) -> bool:
    """Whether the job's Pods differ from its template, so that no change of the template is called for."""
    return any(
        each.is_exact_repair and each.kind == Fix.RESUBMIT for one in findings for each in one.remedies
    )


def _lacks_quota_or_nodes(finding: Finding) -> bool:
    """Whether the job lacks quota, or is about to get quota and would then lack nodes."""
    if any(each.kind == Fix.WAIT_FOR_RETRY and each.remains for each in finding.remedies):
        return True
    return finding.has(Trait.LACKS_ROOM_BEFORE_NODES) and finding.needs_change


def _is_sufficient_capacity_remedy(remedy: Remedy) -> bool:
    """Return True if the remedy only adds quota or nodes, evicts no Pod, and has failed no test."""
    is_harmless = _ADDING_KINDS.issuperset(remedy.kind.single_kinds) and not remedy.evicts
    return is_harmless and bool(remedy.edits) and not remedy.leaves_job_blocked


def _without_useless_remedies(finding: Finding) -> Finding:
    """Drop the remedies after which the job still waits in a queue, if another remedy gets it admitted."""
    useful = tuple(
        each for each in finding.remedies if each.remaining_code != finding.code or each.then_waits
    )
    has_better = finding.stage is Stage.QUEUE and any(each.proved or each.remains for each in useful)
    return replace(finding, remedies=useful) if has_better else finding


def _without_added_nodes(finding: Finding) -> Finding:
    """Drop the advice to add nodes by hand, where an autoscaler provides them or none was read."""
    return replace(
        finding, remedies=tuple(one for one in finding.remedies if not one.kind.includes(Fix.ADD_NODES))
    )


def _was_no_node_read(case: Case) -> bool:
    state = case.state
    return not (state.observed is None or state.node_records) and bool(find_unread_nodes(case.cluster, state))


def _without_test_results(finding: Finding) -> Finding:
    remedies = tuple(replace(each, then_waits=False, remains=()) for each in finding.remedies)
    return _with_remedies_unproved(replace(finding, remedies=remedies))


def _with_remedies_unproved(finding: Finding) -> Finding:
    return replace(
        finding,
        remedies=tuple(replace(each, proved=False, rivals=(), caveat=()) for each in finding.remedies),
    )


def _needs_remedy_search(finding: Finding) -> bool:
    if finding.code == Code.SCHEDULING_MINIMUM and Code.QUEUE_NOT_ADMITTED in finding.ends_with:
        return False  # its queue counts the members, and has no minCount to change
    if finding.has(Trait.NOT_LIFTED_BY_ROOM) or finding.code == Code.SCHEDULING_NODE_COMING:
        return False
    return finding.stage is Stage.SCHEDULING and (finding.needs_change or finding.is_blocking)


# The search follows kube-scheduler. These rules correct its remedies for the Pods of another scheduler.


def _drops_unmodelled_request(case: Case, remedy: Remedy) -> bool:
    """Return True if the remedy would cost the job a resource that only its own scheduler provides.

    That is a part of a GPU in an annotation, or a resource that no node lists, which an extender may serve.
    """
    if remedy.kind not in (Fix.CHANGE_SCHEDULER, Fix.DROP_REQUEST) or case.state.observed is None:
        return False
    plan, state = plan_job_with_all_pods(case), case.state
    pods = {pod.spec: pod for pod in (*case.job.pending, *plan.pods)}.values()
    pods_of_others = [pod for pod in pods if pod.spec.scheduler not in (DEFAULT_SCHEDULER, *state.schedules)]
    if remedy.kind == Fix.DROP_REQUEST:
        return bool(pods_of_others)
    annotations = {name for system in ADAPTERS for name in system.requests_in}
    return any(
        not annotations.isdisjoint(plan.trial.manifest_at(pod.manifest)["metadata"].get("annotations") or ())
        or any(
            "/" in name and name not in state.nodes.allocatable_and_used_totals()
            for name, _ in pod.spec.shape.requests
        )
        for pod in pods_of_others
    )


def _adapt_to_volcano_or_kai(case: Case, remedy: Remedy) -> Remedy | None:
    """Adapt a remedy of the search to the rules of Volcano and KAI; None if it cannot work there.

    Both preempt only within a Queue, and compare the priorities of PodGroups, which their Pods need not have.
    KAI spares jobs that are not preemptible. Source: `actions/preempt` of both.
    """
    unit, state, raises = case.unit, case.state, remedy.kind.includes(Fix.RAISE_PRIORITY)
    if (
        not (raises or remedy.evicts)
        or unit is None
        or unit.group is None
        or unit.reported.gang_system is None
    ):
        return remedy
    reader = {each.system: each for each in (KAI_QUEUES, VOLCANO_QUEUES)}.get(
        unit.reported.gang_system.system
    )
    if reader is None or any(pod.spec.scheduler in state.schedules for pod in unit.pods):
        return remedy
    tree = reader.read(state, case.manifests_at)
    if (own := tree.gangs.get((root_group_of(state, unit.group) or unit.group).uid)) is None:
        return remedy
    roots = (root_group_of(state, state.pods[key]) for key in remedy.evicts if key in state.pods)
    victims = []
    for root in roots:
        gang = None if root is None else tree.gangs.get(root.uid)
        if gang is None or gang.queue != own.queue or not gang.preemptible:
            return None
        victims.append(gang)
    if not raises:
        return remedy if all(each.priority < own.priority for each in victims) else None

    # The priority must be above that of the victims, and above the one that the PodGroup has already.
    floor = max(each.priority for each in (own, *victims))
    if remedy.parts or (victims and all(each.priority < own.priority for each in victims)):
        return None
    classes = ((each.value, name) for name, each in state.priority_classes.items())
    higher = (each for each in classes if floor < each[0] <= HIGHEST_USER_PRIORITY)
    value, existing = min(higher, default=(floor + 1, ""))
    if reader is KAI_QUEUES and exceeded_kai_limits(
        tree, own._replace(preemptible=is_preemptible("", value))
    ):
        return None  # with that priority it is not preemptible, and must fit the quota
    if str(value) == remedy.after:
        return remedy
    remedy = remedy.with_action(higher_priority_text_prefix(existing, value))
    return replace(remedy, edits=(), before=str(own.priority), after=str(value))
