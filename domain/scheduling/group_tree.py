"""Scheduling a tree of groups: each group all or nothing, in order, each within its topology domain.

The attempt is a recursion. `_schedule_group` chooses the nodes that a group may use, and `_try_on_all_nodes`
places its members, or calls `_schedule_group` for its children. After a success the members stay assumed in
the node usage, so the next group sees what is left. After a refusal the node usage is as it was before.

The recursion is greedy: a group takes all members that fit, and gives none back for a later sibling. For
example, a node has 4 cpu, and a composite needs both its children. Each child has a minCount of 1. Child `a`
has four Pods of 1 cpu, and child `b` has one. `a` takes the whole node, so `b` fails, and the composite with
it. With `siblings: lean`, a second pass gives each child its minimum first. Then `a` gets three Pods, and `b`
gets one.

A group with a topology constraint must be tried in each domain, and the best domain is chosen. There are
three ways to do that (`_schedule_in_best_domain`), with the same result: by counting (`survey_domains`), in
all domains at once (`try_all_domains_at_once`), or, where members or rules are of many kinds, in one domain
after the other.

Source: kube-scheduler 1.37, PodGroup scheduling cycle, with the texts of 1.38 for composites; KEP-6012,
KEP-5732.
"""

import enum
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

import msgspec
import numpy as np
from msgspec.structs import replace

from ganger.domain.events import PlacementFinding
from ganger.domain.kube import messages as texts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import AmountArray, stack_amounts
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Pod
from ganger.domain.quorum import QuorumCheck, check_quorum
from ganger.domain.scheduling.fewest_racks import try_in_fewest_racks
from ganger.domain.scheduling.gang import UnfitMembers, try_pod_group
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.homogeneity import Fault, TreeRule
from ganger.domain.scheduling.placement_score import best_domain
from ganger.domain.scheduling.placements import UndeterminedDomain, candidate_domains, most_nominated_domain
from ganger.domain.scheduling.survey_domains import (
    can_predict_by_counting,
    can_try_all_domains_at_once,
    predict_outcome_per_domain,
    shortfall_finding,
    shortfall_findings,
    try_all_domains_at_once,
)


class GroupStatus(enum.Enum):
    """The result for a group. The values are those of `GroupFinding.status`."""

    SUCCESS = "Success"
    UNSCHEDULABLE = "Unschedulable"
    ERROR = "Error"
    UNTRIED = "Untried"
    """Not reached. At the end, such a group gets the status of a group above it."""


class PlacedPod(NamedTuple):
    pod: Pod
    shape: PodShape
    node: str


class GroupOutcome(msgspec.Struct):
    """The result for a group. `text` is its message without the part about preemption; empty on success.

    `scheduled` and `remaining` are the numbers of the last quorum check. `placed` are the members of the
    group and its descendants that got a node, in the order of the cycle; after a refusal they are not assumed
    any more. `misfits` and `untried` are about a PodGroup's own members. `domain` and `placements` are as in
    GroupFinding.
    """

    branch: GroupToTry
    status: GroupStatus
    text: str = ""
    scheduled: int = 0
    remaining: int = 0
    placed: list[PlacedPod] = msgspec.field(default_factory=list)
    misfits: list[UnfitMembers] = msgspec.field(default_factory=list)
    untried: list[Pod] = msgspec.field(default_factory=list)
    children: list[GroupOutcome] = msgspec.field(default_factory=list)
    domain: str | None = None
    placements: tuple[PlacementFinding, ...] = ()
    refused_with: str | None = None
    """The subject of the ancestor from which the group inherits its status; None if the status is its own."""
    broken: TreeRule | None = None
    """The rule that the group or a descendant breaks, if its error is not inherited."""
    lean: bool = False
    """For a root: whether each group got its minimum before any got more."""
    searched: frozenset[str] = frozenset()
    """For a PodGroup: the keys of the members whose nodes the exact search chose, whatever their scores."""
    search_stopped: bool = False
    """Whether the bound ended the search for this group, so that it may fit although it is refused."""
    search_steps: int = 0
    """For a root: the steps of all searches in the tree."""

    @property
    def fault(self) -> Fault | None:
        """The broken rule with its text; None if the group has no error of its own."""
        return None if self.broken is None else Fault(self.broken, self.text)

    @property
    def succeeded(self) -> bool:
        return self.status is GroupStatus.SUCCESS

    @property
    def has_stopped_search(self) -> bool:
        return bool(self.search_steps) and any(each.search_stopped for each in self.walk_outcomes())

    def walk_outcomes(self) -> Iterator[GroupOutcome]:
        """The outcomes of the group and of all below it, parents first."""
        yield self
        for child in self.children:
            yield from child.walk_outcomes()


def conclude_attempt(outcome: GroupOutcome) -> GroupOutcome:
    """Let the groups of a tree inherit the failures of those above them.

    A tree that succeeds without placing any Pod counts as unschedulable, so that preemption is tried.
    """
    if outcome.succeeded and not outcome.placed:
        outcome.status, outcome.text = GroupStatus.UNSCHEDULABLE, texts.group_unschedulable_text()
    _propagate_failure(outcome, None)
    return outcome


def try_tree(root: GroupToTry, usage: NodeUsage, *, lean: bool = False) -> GroupOutcome:
    """Try to place a whole group tree in its order. On success, the placed Pods stay assumed in `usage`.

    If `lean` is set and some group fails, the tree is retried with each group's minimum placed first.
    """
    # 1. The greedy pass: each group gets all members that fit before the next group is tried.
    outcome = _schedule_group(root, usage, alone=root.is_leaf)
    # 2. If a group failed, its siblings may have used the capacity for members beyond their minimum.
    if lean and not root.is_leaf and not all(each.succeeded for each in outcome.walk_outcomes()):
        outcome = _retry_with_minimums_first(root, usage, outcome)
    # 3. The rack that one group prefers may be the only place for another group: try without preferences.
    has_preferences = any(each.prefers for child in root.children for each in child.walk_groups())
    if has_preferences and not all(each.succeeded for each in outcome.walk_outcomes()):
        unassume_placed_pods(outcome.placed if outcome.succeeded else (), usage)
        no_preferences = try_tree(root.without_rack_preferences(), usage, lean=lean)
        if _count_started_groups(no_preferences) > _count_started_groups(outcome):
            return no_preferences
        unassume_placed_pods(no_preferences.placed if no_preferences.succeeded else (), usage)
        assume_placed(outcome.placed if outcome.succeeded else (), usage)
    return outcome


def _retry_with_minimums_first(root: GroupToTry, usage: NodeUsage, greedy: GroupOutcome) -> GroupOutcome:
    """Retry the tree, placing each group's minimum first. Fall back to `greedy` unless more groups start."""
    if greedy.status is GroupStatus.ERROR:
        return greedy
    # 1. Undo the greedy pass, and start as many groups as possible, each with only its minimum.
    if greedy.succeeded:
        unassume_placed_pods(greedy.placed, usage)
    outcome = _schedule_group(root.with_minimal_children(), usage)
    if outcome.succeeded:
        _start_extra_groups(outcome, usage)
    # 2. If more groups start, add the members beyond the minimum. An error in one group fails the whole
    # lean pass, whatever the order in which groups are tried.
    if not _has_error(outcome) and _count_started_groups(outcome) > _count_started_groups(greedy):
        _place_extra_members(outcome, usage)
        if not _has_error(outcome):
            outcome.lean = True
            return outcome
    # 3. Otherwise, undo the lean pass and restore the greedy pass.
    if outcome.succeeded:
        unassume_placed_pods(outcome.placed, usage)
    if greedy.succeeded:
        assume_placed(greedy.placed, usage)
    return greedy


def add_extras_to_minimums(outcome: GroupOutcome, usage: NodeUsage) -> bool:
    """Add the further groups and members that fit to a tree whose minimum is assumed in `usage`.

    If one of them has an error, forget the whole tree, and return False.
    """
    _start_extra_groups(outcome, usage)
    if not _has_error(outcome):
        _place_extra_members(outcome, usage)
    if _has_error(outcome):
        unassume_placed_pods(outcome.placed, usage)
    return not _has_error(outcome)


def _has_error(outcome: GroupOutcome) -> bool:
    return any(each.status is GroupStatus.ERROR for each in outcome.walk_outcomes())


def _count_started_groups(outcome: GroupOutcome) -> int:
    return 1 + sum(map(_count_started_groups, outcome.children)) if outcome.succeeded else 0


def _start_extra_groups(outcome: GroupOutcome, usage: NodeUsage) -> list[PlacedPod]:
    """Try the child groups beyond the minimum of each composite, each child with only its own minimum.

    Parents come first, and children stay in the domain of their composite. The placed members are assumed in
    `usage` and returned.
    """
    if outcome.branch.is_leaf:
        return []
    inner = usage_in_domain(outcome, usage)
    placed: list[PlacedPod] = []
    for index, child in enumerate(outcome.children):
        if child.status is GroupStatus.UNTRIED:
            tried = outcome.children[index] = _schedule_group(child.branch, inner)
            outcome.remaining -= 1
            outcome.scheduled += tried.succeeded
            placed += tried.placed if tried.succeeded else []
    for child in outcome.children:
        placed += _start_extra_groups(child, inner) if child.succeeded else []
    if inner is not usage:
        assume_placed(placed, usage)
    outcome.placed += placed
    return placed


def usage_in_domain(outcome: GroupOutcome, usage: NodeUsage) -> NodeUsage:
    """Return the node usage restricted to the group's chosen topology domain; unrestricted if it has none."""
    key = outcome.branch.group.topology_key
    if key is None or outcome.domain is None:
        return usage
    return usage.for_named_domain(key, outcome.domain)


def _place_extra_members(outcome: GroupOutcome, usage: NodeUsage) -> list[PlacedPod]:
    """Try the members beyond the minimum of each PodGroup that started, in the order of the tree.

    Members stay in the domain of their groups. The placed members are assumed in `usage` and returned.
    """
    inner = usage_in_domain(outcome, usage)
    if outcome.branch.is_leaf:
        untried = {pod.key for pod in outcome.untried}
        rest = tuple(member for member in outcome.branch.members if member[0].key in untried)
        bound = outcome.branch.bound + len(outcome.placed)
        more = _try_members(outcome.branch._replace(members=rest, bound=bound, most=None), inner)
        outcome.status, outcome.scheduled, outcome.remaining = more.status, more.scheduled, more.remaining
        outcome.misfits, outcome.untried, placed = [*outcome.misfits, *more.misfits], [], more.placed
    else:
        placed = [
            each
            for child in outcome.children
            if child.succeeded
            for each in _place_extra_members(child, inner)
        ]
    if inner is not usage:
        assume_placed(placed, usage)
    outcome.placed += placed
    return placed


def tree_error_outcome(root: GroupToTry, fault: Fault) -> GroupOutcome:
    """Return an error outcome for every group of a tree that is invalid and so is not tried."""
    outcome = _error_outcome(root, fault)
    _propagate_failure(outcome, None)
    return outcome


def unassume_placed_pods(placed: Sequence[PlacedPod], usage: NodeUsage) -> None:
    for shape, alike in groupby(reversed(placed), key=lambda each: each.shape):
        usage.unassume_all([usage.columns.row[each.node] for each in alike], shape)


def assume_placed(placed: Sequence[PlacedPod], usage: NodeUsage) -> None:
    for shape, alike in groupby(placed, key=lambda each: each.shape):
        usage.assume_all([usage.columns.row[each.node] for each in alike], shape)


def _schedule_group(branch: GroupToTry, usage: NodeUsage, *, alone: bool = False) -> GroupOutcome:
    """Try to place one group, honouring its required or preferred topology.

    `alone` marks a PodGroup without a parent, or a subgroup of leaders. Its failure message mentions
    placements only if it has a topology constraint; that of any other group always does.
    """
    if branch.prefers is not None:
        return _schedule_in_fewest_racks(branch, branch.prefers[-1], usage, alone=alone)
    if branch.group.topology_key is not None:
        return _schedule_in_best_domain(branch, usage)
    outcome = _try_on_all_nodes(branch, usage)
    # Without a constraint, the message counts all nodes as one placement.
    if outcome.status is GroupStatus.UNSCHEDULABLE and not alone:
        outcome.text = texts.no_placement_text(1, outcome.text)
    return outcome


def _schedule_in_fewest_racks(branch: GroupToTry, key: str, usage: NodeUsage, *, alone: bool) -> GroupOutcome:
    # 1. Try the group without its preference, to learn how many members fit.
    plain = branch._replace(prefers=None)
    anywhere = _schedule_group(plain, usage, alone=alone)
    placed = anywhere.placed if anywhere.succeeded else []
    # A refused group can still fit a rack: with Pod affinity, its first member may have chosen a small one.
    members = [each[:2] for each in placed] if anywhere.succeeded else list(branch.all_members())
    if anywhere.status is GroupStatus.ERROR or not members:
        return anywhere

    # 2. Look for the fewest racks that take as many members. If that fails, use the result of step 1.
    def try_on_nodes(inner: NodeUsage) -> GroupOutcome | None:
        tried = _schedule_group(plain, inner, alone=alone)
        return tried if tried.succeeded and len(tried.placed) >= len(placed) else None

    unassume_placed_pods(placed, usage)
    outcome = try_in_fewest_racks(branch, members, usage, try_on_nodes) or anywhere
    if outcome.succeeded:
        assume_placed(outcome.placed, usage)
        labels = [usage.columns.facts[usage.columns.row[each.node]].labels for each in outcome.placed]
        racks = {each.get(key) for each in (*labels, *(member.labels for member in branch.running))}
        # The finding names a single rack, unless members are still to be tried, which must not be confined to
        # it.
        if len(racks) == 1 and branch.is_leaf and not (outcome.domain or outcome.untried or None in racks):
            outcome.branch = plain._replace(group=replace(branch.group, topology_key=key))
            outcome.domain = racks.pop()
    return outcome


def _try_on_all_nodes(branch: GroupToTry, usage: NodeUsage) -> GroupOutcome:
    if branch.leader_subgroups:
        return _try_leader_subgroups(branch, usage)
    return _try_members(branch, usage) if branch.is_leaf else _try_children(branch, usage)


def _try_leader_subgroups(branch: GroupToTry, usage: NodeUsage) -> GroupOutcome:
    """Try each leader with stand-ins for its followers. All of these subgroups must fit.

    On success, `placed` includes the stand-ins. A refusal names only real Pods.
    """
    placed: list[PlacedPod] = []
    for subgroup in branch.leader_subgroups:
        outcome = _schedule_group(subgroup, usage, alone=True)
        if not outcome.succeeded:
            unassume_placed_pods(placed, usage)
            return _refusal_of_leader_subgroup(branch, subgroup, outcome)
        placed += outcome.placed
    return GroupOutcome(branch, GroupStatus.SUCCESS, scheduled=branch.bound + len(placed), placed=placed)


def _refusal_of_leader_subgroup(
    branch: GroupToTry, subgroup: GroupToTry, outcome: GroupOutcome
) -> GroupOutcome:
    """Turn the `outcome` of a failed subgroup into that of its whole PodGroup, without the stand-ins."""
    leader, _ = subgroup.members[0]
    misfits = []
    untried = [pod for pod, _ in branch.members]
    if outcome.misfits:
        misfits = [_blame_misfit_on_leader_pod(outcome.misfits[-1], subgroup)]
        untried = [pod for pod in untried if pod is not leader]
    if outcome.placements:  # these are domains of the subgroup's topology key, which the PodGroup may lack
        branch = branch._replace(group=subgroup.group)
    return replace(outcome, branch=branch, placed=[], misfits=misfits, untried=untried)


def _blame_misfit_on_leader_pod(misfit: UnfitMembers, subgroup: GroupToTry) -> UnfitMembers:
    """Attribute a failed fit to the leader Pod, noting in the message if a follower placeholder caused it."""
    (leader, _), *followers = subgroup.members
    diagnosis = misfit.diagnosis
    if misfit.pods[0] is not leader:
        text = f"no room for this pod and the {len(followers)} to be created after it: {diagnosis.message}"
        diagnosis = replace(diagnosis, message=text)
    return replace(misfit, diagnosis=diagnosis, pods=[leader])


def _try_members(branch: GroupToTry, usage: NodeUsage) -> GroupOutcome:
    minimum, most = branch.group.min_count, branch.most
    leaf = try_pod_group(
        usage, branch.members, minimum=minimum, bound=branch.bound, most=most, needed=branch.needed
    )
    if leaf.misfits and leaf.misfits[-1].diagnosis.failed:
        return _filter_error_outcome(branch, leaf.misfits[-1])
    names = usage.names
    shapes = {pod.key: shape for pod, shape in branch.members}
    return GroupOutcome(
        branch,
        GroupStatus.SUCCESS if leaf.succeeded else GroupStatus.UNSCHEDULABLE,
        leaf.text,
        leaf.scheduled,
        leaf.remaining,
        [PlacedPod(pod, shapes[pod.key], names[row]) for pod, row in leaf.placed],
        leaf.misfits,
        leaf.untried,
    )


def _try_children(branch: GroupToTry, usage: NodeUsage) -> GroupOutcome:
    """Try the child groups in order, each on the capacity that the earlier children have left.

    As with members, the attempt goes on beyond the minimum, and stops as soon as the quorum check fails.
    """
    minimum = branch.group.min_count
    outcome = GroupOutcome(branch, GroupStatus.SUCCESS, remaining=len(branch.children))
    can_succeed = check_quorum(minimum, 0, outcome.remaining) is not QuorumCheck.IMPOSSIBLE
    for child, enough in branch.children_with_limits():
        if not can_succeed or (enough is not None and outcome.scheduled >= enough):
            outcome.children.append(untried_outcome(child))
            continue
        result = _schedule_group(child, usage)
        outcome.children.append(result)
        if result.status is GroupStatus.ERROR:
            outcome.status, outcome.text = GroupStatus.ERROR, texts.child_error_text(result.text)
            outcome.broken = result.broken
            can_succeed = False
            continue
        outcome.remaining -= 1
        if result.succeeded:
            outcome.scheduled += 1
            outcome.placed += result.placed
        can_succeed = (
            check_quorum(minimum, outcome.scheduled, outcome.remaining) is not QuorumCheck.IMPOSSIBLE
        )
    # A refused composite gives back what its successful children have taken.
    if not can_succeed:
        if outcome.status is not GroupStatus.ERROR:
            outcome.status = GroupStatus.UNSCHEDULABLE
            outcome.text = texts.min_groups_unmet_text(minimum, outcome.scheduled, outcome.remaining)
        unassume_placed_pods(outcome.placed, usage)
    return outcome


def _error_outcome(branch: GroupToTry, fault: Fault) -> GroupOutcome:
    outcome = untried_outcome(branch, GroupStatus.ERROR, fault.text)
    outcome.broken = fault.rule
    return outcome


def _filter_error_outcome(branch: GroupToTry, misfit: UnfitMembers) -> GroupOutcome:
    """Return the group's outcome after a filter error: one Pod gets that error, the others a group error."""
    outcome = _error_outcome(
        branch, Fault(TreeRule.FILTER, texts.other_member_failed_text(misfit.diagnosis.message))
    )
    outcome.misfits = [misfit]
    outcome.untried = [pod for pod in outcome.untried if pod not in misfit.pods]
    return outcome


def untried_outcome(
    branch: GroupToTry, status: GroupStatus = GroupStatus.UNTRIED, text: str = ""
) -> GroupOutcome:
    return GroupOutcome(
        branch,
        status,
        text,
        scheduled=branch.bound,
        remaining=len(branch.members) if branch.is_leaf else len(branch.children),
        untried=[pod for pod, _ in branch.members],
        children=[untried_outcome(child) for child in branch.children],
    )


def _propagate_failure(outcome: GroupOutcome, cause: GroupOutcome | None) -> None:
    """If `outcome` failed, pass its status to the descendants that did not fail by themselves.

    `cause` is the ancestor from which `outcome` inherits its status; None if the status is its own.
    """
    above = outcome if cause is None else cause
    for child in outcome.children:
        inherits = not above.succeeded and child.status in (GroupStatus.SUCCESS, GroupStatus.UNTRIED)
        if inherits:
            child.refused_with = above.branch.group.subject
            child.status = above.status
            child.text = above.text
            if above.status is GroupStatus.UNSCHEDULABLE:
                name = above.branch.group.name
                child.text = texts.parent_refused_text(name, above.text, parent=above is outcome)
            child.misfits, child.untried = [], [pod for pod, _ in child.branch.members]
        _propagate_failure(child, above if inherits else None)


class _DomainTrial(NamedTuple):
    """The result of trying a group in one topology domain, with the usage of its nodes afterwards."""

    name: str
    usage: NodeUsage
    outcome: GroupOutcome


def _schedule_in_best_domain(branch: GroupToTry, usage: NodeUsage) -> GroupOutcome:
    """Try a group in each domain that its constraint allows, and assume it in the best one.

    Before Kubernetes 1.38, nominated nodes do not decide the domain, so a group takes a better domain that
    has become free since its preemption. 1.38 takes the nominated domain if the group fits there, and places
    at least one Pod.
    """
    key = branch.group.topology_key
    assert key is not None
    try:
        numbers = candidate_domains(usage.columns, key, branch.all_running_members())
    except UndeterminedDomain as undetermined:
        return _error_outcome(branch, undetermined.fault)
    if not numbers:
        return untried_outcome(branch, GroupStatus.UNSCHEDULABLE, texts.NO_PLACEMENTS)
    if len(numbers) > 1 and (nominated := _try_nominated_domain(branch, usage, key, numbers)) is not None:
        return _assume_pods_of_domain_trial(nominated, usage)
    if len(numbers) > 1 and can_predict_by_counting(branch):
        return _choose_domain_by_counting(branch, usage, key, numbers)
    if len(numbers) > 1 and can_try_all_domains_at_once(branch, usage):
        return _choose_domain_trying_all_at_once(branch, usage, key, numbers)
    return _choose_domain_trying_each(branch, usage, key, numbers)


def _try_nominated_domain(
    branch: GroupToTry, usage: NodeUsage, key: str, numbers: Sequence[int]
) -> _DomainTrial | None:
    """Return the trial in the domain with the most nominated members, if the group takes that domain."""
    if not branch.prefers_nominated_domain:
        return None
    number = most_nominated_domain(usage.columns, key, (pod for pod, _ in branch.all_members()), numbers)
    if number is None:
        return None
    trial = _try_domain(branch, usage, key, number)
    return trial if trial.outcome.succeeded and trial.outcome.placed else None


def _choose_domain_trying_each(
    branch: GroupToTry, usage: NodeUsage, key: str, numbers: Sequence[int]
) -> GroupOutcome:
    """Try the group in each candidate topology domain in turn, and assume its Pods in the best one."""
    trials = {}
    for number in numbers:
        trials[number] = _try_domain(branch, usage, key, number)
        if trials[number].outcome.status is GroupStatus.ERROR:
            return trials[number].outcome
    fitting = {number: trial.outcome.placed for number, trial in trials.items() if trial.outcome.succeeded}
    if fitting:
        asked = stack_amounts([_total_usage_of(placed, usage) for placed in fitting.values()]).T
        best = best_domain(usage, key, list(fitting), [len(placed) for placed in fitting.values()], asked)
        return _assume_pods_of_domain_trial(trials[best], usage)
    # The group fits in no domain: record what each domain lacks.
    return _outcome_when_no_domain_fits(
        trials[_domain_to_report(branch, usage, key, numbers)],
        tuple(
            shortfall_finding(
                branch,
                trial.usage,
                trial.name,
                scheduled=trial.outcome.scheduled,
                text=trial.outcome.text,
                misfits=_failing_group(trial.outcome).misfits,
            )
            for trial in trials.values()
        ),
    )


def _total_usage_of(placed: Sequence[PlacedPod], usage: NodeUsage) -> AmountArray:
    """Sum the resources that the placed Pods use, as a vector with the rows of `NodeUsage.used`."""
    taken: AmountArray = np.zeros(len(usage.used), dtype=np.int64)
    for shape, alike in groupby(placed, key=lambda each: each.shape.without_claims):
        taken = taken + usage.usage_per_pod(shape) * sum(1 for _ in alike)
    return taken


def _domain_to_report(branch: GroupToTry, usage: NodeUsage, key: str, numbers: Sequence[int]) -> int:
    """Return the topology domain to name in a failure message: the one with the most nominated members."""
    number = most_nominated_domain(usage.columns, key, (pod for pod, _ in branch.all_members()), numbers)
    return numbers[0] if number is None else number


def _failing_group(refused: GroupOutcome) -> GroupOutcome:
    """Return the descendant whose failure made this group miss its minimum, or else the group itself."""
    below = [child for child in refused.children if child.status is GroupStatus.UNSCHEDULABLE]
    return _failing_group(below[-1]) if below else refused


def _choose_domain_by_counting(
    branch: GroupToTry, usage: NodeUsage, key: str, numbers: Sequence[int]
) -> GroupOutcome:
    """Pick the best topology domain by counting how many Pods fit in each, and place the group only there."""
    survey = predict_outcome_per_domain(branch, usage, key)
    fitting = [number for number in numbers if survey.tallies[number].succeeded]
    if fitting:
        placed = np.array([survey.tallies[number].placed for number in fitting], dtype=np.int64)
        asked = np.multiply.outer(usage.usage_per_pod(survey.shape), placed)
        return _assume_pods_of_domain_trial(
            _try_domain(branch, usage, key, best_domain(usage, key, fitting, placed, asked)), usage
        )
    shown = _domain_to_report(branch, usage, key, numbers)
    return _outcome_when_no_domain_fits(
        _try_domain(branch, usage, key, shown), shortfall_findings(branch, usage, survey, numbers)
    )


def _choose_domain_trying_all_at_once(
    branch: GroupToTry, usage: NodeUsage, key: str, numbers: Sequence[int]
) -> GroupOutcome:
    """Pick the best topology domain by simulating all domains in one pass, and place the group there.

    If none fits, each domain is tried separately to find the reasons.
    """
    found = try_all_domains_at_once(branch, usage, key)
    fitting = [number for number in numbers if found.succeeded[number]]
    if not fitting:
        return _choose_domain_trying_each(branch, usage, key, numbers)
    best = best_domain(usage, key, fitting, found.placed[fitting], found.asked[:, fitting])
    return _assume_pods_of_domain_trial(_try_domain(branch, usage, key, best), usage)


def _try_domain(branch: GroupToTry, usage: NodeUsage, key: str, number: int) -> _DomainTrial:
    """Try `branch` on the nodes of one domain of `key`, without assuming anything in `usage`."""
    inner = usage.for_domain(key, number)
    return _DomainTrial(usage.columns.domains(key).names[number], inner, _try_on_all_nodes(branch, inner))


def _assume_pods_of_domain_trial(trial: _DomainTrial, usage: NodeUsage) -> GroupOutcome:
    assume_placed(trial.outcome.placed, usage)
    trial.outcome.domain = trial.name
    return trial.outcome


def _outcome_when_no_domain_fits(shown: _DomainTrial, findings: tuple[PlacementFinding, ...]) -> GroupOutcome:
    """Return the outcome of a group that fits in no topology domain, quoting one domain's message."""
    outcome = shown.outcome
    outcome.text = texts.no_placement_text(len(findings), outcome.text)
    outcome.domain, outcome.placements = shown.name, findings
    return outcome
