"""Checks that all groups and Pods of a tree agree, for example in their priority.

Admission does not check it. The scheduler does so in every cycle, and one Pod or group that differs makes the
whole tree an error. So does a tree with too many levels. Source: kube-scheduler 1.37, PodGroup cycle; for
composites 1.38.
"""

import enum
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ganger.domain.events import FILTER_FAILED
from ganger.domain.kube import messages as texts
from ganger.domain.kube.alpha_groups import V1ALPHA1
from ganger.domain.objects import Group, Pod, SchedulingSpec
from ganger.domain.state.gating import has_rules_of_ganger_schedule
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.state import State

MAX_TREE_LEVELS = 5
"""How many levels a tree may have, that of the PodGroups included."""


class TreeRule(enum.Enum):
    """A rule that a tree can break. The values are those of the field `fault` of GroupAttempted."""

    LEVELS = "levels"
    GROUP_PRIORITY = "groupPriority"
    GROUP_PREEMPTION_POLICY = "groupPreemptionPolicy"
    WORKLOAD = "workload"
    BASIC_CHILD = "basicChild"
    SINGLE_CHILD = "singleChild"
    SCHEDULER_NAME = "schedulerName"
    PRIORITY = "priority"
    PREEMPTION_POLICY = "preemptionPolicy"
    NO_DOMAIN = "noDomain"
    SEVERAL_DOMAINS = "severalDomains"
    FILTER = FILTER_FAILED


class Fault(NamedTuple):
    """An error that stops a group tree from being scheduled: the violated rule and Kubernetes' message."""

    rule: TreeRule
    text: str
    child: Group | None = None
    """The group that breaks the rule WORKLOAD, BASIC_CHILD or SINGLE_CHILD."""


def find_tree_fault(state: State, tree: Tree, members: Sequence[Pod]) -> Fault | None:
    """Return why a group tree is invalid, such as mixed priorities or too many levels; None if valid.

    Third-party gangs and those of Kubernetes 1.35 are exempt, except that in a real cluster all Pods of any
    gang must name the same scheduler.
    """
    if has_rules_of_ganger_schedule(state, tree.group):
        first = members[0].spec.scheduler
        for pod in (*members, *state.other_schedulers_pods(tree.group), *bound_members_in_order(state, tree)):
            if pod.spec.scheduler != first:
                return Fault(
                    TreeRule.SCHEDULER_NAME, texts.scheduler_mismatch_text(pod.spec.scheduler, first)
                )
    if tree.group.foreign or (tree.group.alpha is not None and tree.group.alpha.version == V1ALPHA1):
        return None
    if tree.levels > MAX_TREE_LEVELS:
        return Fault(TreeRule.LEVELS, texts.tree_too_deep_text(tree.levels, MAX_TREE_LEVELS))
    return _find_group_mismatch(state, tree.group, tree) or _find_pod_mismatch(state, tree, members)


def _find_group_mismatch(state: State, root: Group, tree: Tree) -> Fault | None:
    for child in tree.children:
        fault = _find_child_fault(state, root, tree.group, child.group) or _find_group_mismatch(
            state, root, child
        )
        if fault is not None:
            return fault
    return None


def _find_child_fault(state: State, root: Group, parent: Group, group: Group) -> Fault | None:
    """Return the first rule that `group` breaks, in the order of kube-scheduler's validatePodGroup."""
    is_strict = state.kubernetes_version.has_beta_trees
    if is_strict and names_other_workload(group, root):
        workloads = (str(group.workload), group.key, str(root.workload), root.key)
        return Fault(TreeRule.WORKLOAD, texts.tree_workload_mismatch_text(*workloads), group)
    if group.priority != root.priority:
        priorities = (group.priority, group.key, root.priority, root.key)
        return Fault(TreeRule.GROUP_PRIORITY, texts.tree_priority_mismatch_text(*priorities))
    if group.preemption_policy != root.preemption_policy:
        policies = (group.preemption_policy, group.key, root.preemption_policy, root.key)
        return Fault(TreeRule.GROUP_PREEMPTION_POLICY, texts.tree_policy_mismatch_text(*policies))
    if is_strict and is_basic_below_gang(group, parent):
        return Fault(TreeRule.BASIC_CHILD, texts.basic_child_text(parent.key, group.key), group)
    if is_strict and is_single_below_all(group, parent):
        return Fault(TreeRule.SINGLE_CHILD, texts.single_child_text(parent.key, group.key), group)
    return None


def names_other_workload(group: Group, above: Group) -> bool:
    """Whether both Workloads are known and differ. A log that 0.5.0 has pruned begins without them."""
    return None not in (group.workload, above.workload) and group.workload != above.workload


def is_basic_below_gang(group: Group, above: Group) -> bool:
    return above.policy == "gang" and group.policy == "basic"


def is_single_below_all(group: Group, above: Group) -> bool:
    return above.disrupted_whole and not group.disrupted_whole


def _find_pod_mismatch(state: State, tree: Tree, members: Sequence[Pod]) -> Fault | None:
    root = tree.group
    first = members[0].spec.scheduler
    policy = root.preemption_policy_with(members[0])
    agreeing: set[SchedulingSpec] = set()
    for pod in (*members, *bound_members_in_order(state, tree)):
        if pod.spec in agreeing:
            continue
        spec = pod.spec
        if spec.scheduler != first:
            return Fault(TreeRule.SCHEDULER_NAME, texts.scheduler_mismatch_text(spec.scheduler, first))
        if root.alpha is not None:  # KEP-5710 forbids other priorities only from beta on
            continue
        if spec.priority != root.priority:
            return Fault(TreeRule.PRIORITY, texts.priority_mismatch_text(spec.priority, root.priority))
        if spec.preemption_policy != policy:
            text = texts.preemption_policy_mismatch_text(
                spec.preemption_policy, policy, is_of_group=not root.lacks_preemption_policy
            )
            return Fault(TreeRule.PREEMPTION_POLICY, text)
        agreeing.add(pod.spec)
    return None


def bound_members_in_order(state: State, tree: Tree) -> Iterator[Pod]:
    """The members of `tree` on nodes, the oldest of each PodGroup first."""
    for leaf in tree.leaves():
        bound = [state.pods[key] for key in state.members_of(leaf.group.key).bound]
        yield from sorted(bound, key=lambda pod: pod.arrival)
