"""Does a job fit? Attempts, preemption, holds and `why` all ask here, and so get the same answer.

The usual order comes first (`group_tree`), and under the policy `kube-scheduler` it is the last word. Under
`gpu`, a group that it refuses gets more, unless the order cannot matter:

1. The first stage of the exact search (`search/`). If that finds nothing, nothing else will.
2. A few other orders (`likely_orders`), since these respect the scores.
3. The placement of the exact search. The members beyond the minimum then take what is left.

A refusal has the findings of the usual order.
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from ganger.domain.kube import messages as texts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.fewest_racks import try_in_fewest_racks
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.group_tree import (
    GroupOutcome,
    GroupStatus,
    PlacedPod,
    add_extras_to_minimums,
    assume_placed,
    conclude_attempt,
    try_tree,
    untried_outcome,
    usage_in_domain,
)
from ganger.domain.scheduling.likely_orders import likely_orders
from ganger.domain.scheduling.search.counting import likeness_of
from ganger.domain.scheduling.search.exact import ExactSearch, Plan
from ganger.domain.scheduling.search.need import PlacementNeed, need_of_group
from ganger.domain.scheduling.search.pod_kinds import (
    PodKind,
    PodKinds,
    is_one_node_each,
    required_rules,
    sort_into_kinds,
)
from ganger.domain.scheduling.search.steps import OutOfSteps, Steps
from ganger.domain.state.state import State


def fit_tree(state: State, root: GroupToTry, usage: NodeUsage, *, lean: bool = False) -> GroupOutcome:
    """Try to place a whole group tree. On success, the placed Pods stay assumed in `usage`.

    `lean` overrides the configuration's `siblings: greedy`.
    """
    return conclude_attempt(try_to_fit_tree(state, root, usage, lean=lean))


def try_to_fit_tree(state: State, root: GroupToTry, usage: NodeUsage, *, lean: bool = False) -> GroupOutcome:
    """Like `fit_tree`, but child groups do not inherit failures, and placing no Pod can be a success."""
    lean = (lean or state.config.siblings == "lean") and root.most is None
    outcome = try_tree(root, usage, lean=lean)
    if state.policy is None or not _has_refusal(outcome) or _is_gang_of_equal_pods(root, usage):
        return outcome
    search = _Search(Steps(len(usage), sum(len(each.members) for each in root.walk_groups())), lean)
    outcome = search.improve(root, outcome, usage)
    outcome.search_steps = search.steps.spent
    return outcome


def _has_refusal(outcome: GroupOutcome) -> bool:
    if not outcome.succeeded:
        return outcome.status is GroupStatus.UNSCHEDULABLE
    return any(map(_has_refusal, outcome.children))


def _is_gang_of_equal_pods(group: GroupToTry, usage: NodeUsage) -> bool:
    """The commonest case in which the order cannot matter, told without sorting the Pods into kinds."""
    shapes = {shape for _, shape in group.members}
    return len(shapes) == 1 and not _has_competing_rules(shapes.pop(), usage)


def _order_can_matter(need: PlacementNeed, kinds: Sequence[PodKind], usage: NodeUsage) -> bool:
    if len(kinds) != 1:
        return bool(kinds)
    return _has_competing_rules(kinds[0].shape, usage) or any(
        len({likeness_of(child, lambda _: 0) for child in group.children}) > 1
        for group in need.self_and_descendants()
    )


def _has_competing_rules(shape: PodShape, usage: NodeUsage) -> bool:
    """Whether several of a Pod's rules reach beyond its node, so that even equal Pods can choose badly."""
    keys = [rule.topology_key for rule in required_rules(shape)]
    return len(keys) > 1 and sum(not is_one_node_each(usage.columns, key) for key in keys) > 1


class _Search:
    """The searches of one attempt, which share their steps."""

    def __init__(self, steps: Steps, lean: bool) -> None:
        self.steps, self._lean = steps, lean

    def improve(self, group: GroupToTry, outcome: GroupOutcome, usage: NodeUsage) -> GroupOutcome:
        """Search for a group that was refused, and then for those of its children that are."""
        if outcome.status is GroupStatus.UNSCHEDULABLE:
            outcome = self._search_for_group(group, outcome, usage)
        if not outcome.succeeded or group.most is not None or not _has_refusal(outcome):
            return outcome
        inner = usage_in_domain(outcome, usage)
        for index, (child, before) in enumerate(zip(group.children, outcome.children, strict=True)):
            had_started, known = before.succeeded, len(before.placed) if before.succeeded else 0
            after = outcome.children[index] = self.improve(child, before, inner)
            outcome.scheduled += after.succeeded - had_started
            outcome.placed += (placed := after.placed[known:] if after.succeeded else [])
            if inner is not usage:
                assume_placed(placed, usage)
        return outcome

    def _search_for_group(self, group: GroupToTry, refused: GroupOutcome, usage: NodeUsage) -> GroupOutcome:
        if not len(usage) or any(each.leader_subgroups for each in group.walk_groups()):
            return refused
        need = need_of_group(group)
        if not (self._lean or group.is_leaf or group.most is not None):
            need = need.with_all_members()  # `siblings: greedy` holds no Pod back for a later group
        kinds = sort_into_kinds(list(need.all_members()), usage)
        if not _order_can_matter(need, kinds, usage):
            return refused
        try:
            return self._find_placement(group, need, kinds, usage) or refused
        except OutOfSteps:
            refused.search_stopped, refused.text = True, texts.search_stopped_text(refused.text)
            return refused

    def _find_placement(
        self, group: GroupToTry, need: PlacementNeed, kinds: Sequence[PodKind], usage: NodeUsage
    ) -> GroupOutcome | None:
        pods = PodKinds(kinds, usage, self.steps)
        search = ExactSearch(need, pods, self.steps)
        try:
            if not search.may_fit():
                return None
        except OutOfSteps:
            if found := self._try_likely_orders(group, pods):
                return found
            raise
        if found := self._try_likely_orders(group, pods):
            return found
        if (plan := search.find_plan()) is None:
            return None
        outcome = _outcome_of_plan(group, plan, usage)
        if group.prefers:
            find = partial(self._plan_on_some_nodes, group, need, kinds)
            with suppress(OutOfSteps):  # a preference is no reason to refuse the group
                members = [member for member, _ in plan.placed]
                outcome = try_in_fewest_racks(group, members, usage, find) or outcome
        assume_placed(outcome.placed, usage)
        if group.most is not None:
            return outcome
        outcome.lean = self._lean and not group.is_leaf
        return outcome if add_extras_to_minimums(outcome, usage) else None

    def _plan_on_some_nodes(
        self, group: GroupToTry, need: PlacementNeed, kinds: Sequence[PodKind], usage: NodeUsage
    ) -> GroupOutcome | None:
        plan = ExactSearch(need, PodKinds(kinds, usage, self.steps), self.steps).find_plan()
        return None if plan is None else _outcome_of_plan(group, plan, usage)

    def _try_likely_orders(self, group: GroupToTry, pods: PodKinds) -> GroupOutcome | None:
        for ordered in likely_orders(group, pods):
            if (outcome := try_tree(ordered, pods.usage, lean=self._lean)).succeeded:
                _restore_order_of_children(outcome, group)
                return outcome
        return None


def _restore_order_of_children(outcome: GroupOutcome, group: GroupToTry) -> None:
    by_subject = {child.branch.group.subject: child for child in outcome.children}
    outcome.children = [by_subject[child.group.subject] for child in group.children]
    for child_outcome, child in zip(outcome.children, group.children, strict=True):
        _restore_order_of_children(child_outcome, child)


def _outcome_of_plan(root: GroupToTry, plan: Plan, usage: NodeUsage) -> GroupOutcome:
    """Return the outcome in which the planned groups have their minimum, and all else is untried."""
    paths: dict[str | None, tuple[GroupOutcome, ...]] = {}

    def start(outcome: GroupOutcome, above: tuple[GroupOutcome, ...]) -> None:
        group = outcome.branch.group
        outcome.status, outcome.domain = GroupStatus.SUCCESS, plan.domains[group.subject]
        if outcome.branch.is_leaf:
            paths[group.key] = (*above, outcome)
        for child in outcome.children:
            if child.branch.group.subject in plan.domains:
                start(child, (*above, outcome))
                outcome.scheduled, outcome.remaining = outcome.scheduled + 1, outcome.remaining - 1

    start(result := untried_outcome(root.with_minimal_children()), ())
    for (pod, shape), row in plan.placed:
        placed = PlacedPod(pod, shape, usage.names[row])
        for outcome in paths[pod.group]:
            outcome.placed.append(placed)
    for *_, leaf in paths.values():
        keys = leaf.searched = frozenset(each.pod.key for each in leaf.placed)
        leaf.untried = [pod for pod in leaf.untried if pod.key not in keys]
        leaf.scheduled, leaf.remaining = leaf.scheduled + len(keys), len(leaf.untried)
    return result
