"""Finds the Pods and groups that cause an error because they differ from the rest of their tree.

Kubernetes' texts have the two values, but no names.
"""

from collections.abc import Sequence

from ganger.domain.kube.wording import by_count, count_noun, first_few, format_pod_names
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.group_to_try import sorted_pending_pods
from ganger.domain.scheduling.homogeneity import (
    MAX_TREE_LEVELS,
    TreeRule,
    bound_members_in_order,
    find_tree_fault,
)
from ganger.domain.state.gating import has_rules_of_ganger_schedule
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.state import State
from ganger.explaining.analysis import RootCause
from ganger.explaining.topology_domains import domain_noun
from ganger.interpreting.describing.figures.causes import CauseKind


def cause_of_broken_tree_rule(state: State, entity: Entity, broken: TreeRule) -> RootCause | None:
    """Explain how a tree of groups violates a rule on its depth, equal members or topology domain.

    None if it no longer breaks the rule.
    """
    tree = state.tree_of(entity)
    members = [pod for leaf in tree.leaves() for pod in sorted_pending_pods(state, leaf)]
    if not members:
        return None
    if broken not in (TreeRule.NO_DOMAIN, TreeRule.SEVERAL_DOMAINS):
        fault = find_tree_fault(state, tree, members)
        if fault is None or fault.rule is not broken:
            return None
        if fault.child is not None:
            return _forbidden_child_cause(state, tree.group, fault.child, broken)
        odd = _too_deep_tree_cause(tree) or _differing_groups_cause(state, tree.group)
        return odd or _differing_pods_cause(state, tree.group, members)
    causes = (_split_domains_cause(state, group, broken) for group in tree.groups())
    return next((cause for cause in causes if cause is not None), None)


def cause_of_member_mismatch(state: State, entity: Entity) -> RootCause | None:
    """Explain how a gang's members differ in priority, preemption policy or scheduler; else None."""
    tree = state.tree_of(entity)
    members = [pod for leaf in tree.leaves() for pod in sorted_pending_pods(state, leaf)]
    fault = find_tree_fault(state, tree, members) if members else None
    return None if fault is None else cause_of_broken_tree_rule(state, entity, fault.rule)


def differing_groups(state: State, root: Group) -> list[Group]:
    """The groups below `root` with another priority or preemption policy than `root`."""
    return [
        group
        for group in state.forest.tree(root).groups()
        if (group.priority, group.preemption_policy) != (root.priority, root.preemption_policy)
    ]


def differing_pods(state: State, root: Group, members: Sequence[Pod]) -> list[Pod]:
    """Return the pending or bound Pods whose priority, preemption policy or scheduler is the odd one out.

    Priority and policy are compared with the root group, the scheduler with the first of `members`. So is the
    policy, if the root has none.
    """
    first = members[0].spec.scheduler
    of_other_schedulers = (
        state.other_schedulers_pods(root) if has_rules_of_ganger_schedule(state, root) else ()
    )
    pods = (*members, *of_other_schedulers, *state.bound_pods_below(root.kind, root.key))
    if root.alpha is not None:
        return [pod for pod in pods if pod.spec.scheduler != first]
    expected = (first, root.priority, root.preemption_policy_with(members[0]))
    return [pod for pod in pods if _scheduler_priority_and_policy(pod) != expected]


def _scheduler_priority_and_policy(pod: Pod) -> tuple[str, int, str]:
    spec = pod.spec
    return (spec.scheduler, spec.priority, spec.preemption_policy)


def _too_deep_tree_cause(tree: Tree) -> RootCause | None:
    """Return the cause that the tree has too many levels, with a path to its deepest group; else None."""
    if tree.levels <= MAX_TREE_LEVELS:
        return None
    path = [tree]
    while path[-1].children:
        path.append(max(path[-1].children, key=lambda child: child.levels))
    last = path[-1].group
    where = f"is {len(path)} levels deep, and the limit is {MAX_TREE_LEVELS}"
    return RootCause(
        kind=CauseKind.MEMBERS,
        path=tuple(each.group.subject for each in path),
        clauses=((f"{last.kind} {last.name} {where}",),),
    )


def _forbidden_child_cause(state: State, root: Group, child: Group, broken: TreeRule) -> RootCause:
    if broken is TreeRule.WORKLOAD:
        fact = f'names the Workload "{child.workload}", but the root {root.name} names "{root.workload}"'
        rule = "all groups of a tree must name the same Workload"
    elif broken is TreeRule.BASIC_CHILD:
        fact = f"has the policy basic, and its parent {child.parent} is a gang"
        rule = "the children of a gang must be gangs"
    else:
        fact = f'has the disruptionMode "single", and its parent {child.parent} has "all"'
        rule = 'the children of such a group must have "all", too'
    return RootCause(
        kind=CauseKind.MEMBERS,
        path=_path_from_root(state, child),
        clauses=((f"{child.kind} {child.name} {fact}",), (f"since Kubernetes 1.38, {rule}",)),
    )


def _differing_groups_cause(state: State, root: Group) -> RootCause | None:
    odd = differing_groups(state, root)
    if not odd:
        return None
    first = odd[0]
    if first.priority != root.priority:
        whose = f"has priority {_describe_priority(state, first.priority)}, but the root {root.name} has "
        text = f"{first.kind} {first.name} {whose}{_describe_priority(state, root.priority)}"
    else:
        whose = f"has the preemption policy {first.preemption_policy}, but the root {root.name} has "
        text = f"{first.kind} {first.name} {whose}{root.preemption_policy}"
    clauses = [(text,)]
    if more := len(odd) - 1:
        clauses.append((f"{more} more {by_count(more, 'group differs', 'groups differ')} from the root",))
    return RootCause(kind=CauseKind.MEMBERS, path=_path_from_root(state, first), clauses=tuple(clauses))


def _differing_pods_cause(state: State, root: Group, members: Sequence[Pod]) -> RootCause:
    odd = differing_pods(state, root, members)
    first, *_ = odd
    alike = [
        pod for pod in odd if _scheduler_priority_and_policy(pod) == _scheduler_priority_and_policy(first)
    ]
    this, main = first.spec, members[0].spec
    if this.scheduler != main.scheduler:
        what, but = f"scheduler {this.scheduler}", f"other members have {main.scheduler}"
    elif this.priority != root.priority:
        what = f"priority {_describe_priority(state, this.priority)}"
        but = f"{root.kind} {root.name} has {_describe_priority(state, root.priority)}"
    else:
        what = f"preemption policy {this.preemption_policy}"
        who = "other members have" if root.lacks_preemption_policy else f"{root.kind} {root.name} has"
        but = f"{who} {root.preemption_policy_with(members[0])}"
    runs = "" if first.node is None else f" on {first.node}" if len(alike) == 1 else " on nodes"
    summary = f"{count_noun(len(alike), 'Pod')} of the gang {by_count(len(alike), 'has', 'have')} {what}"
    which = f"{by_count(len(alike), 'that is', 'these are')} {format_pod_names(alike)}{runs}"
    leaf = state.groups[str(first.group)]
    return RootCause(
        kind=CauseKind.MEMBERS,
        path=_path_from_root(state, leaf),
        clauses=((f"{summary}, but {but}",), (which,)),
        pods=tuple(pod.name for pod in alike),
    )


def _split_domains_cause(state: State, group: Group, broken: TreeRule) -> RootCause | None:
    """Return the cause that members run in several domains, or on a node without one; else None."""
    if group.topology_key is None:
        return None
    places = bound_pods_by_domain(state, group)
    lost = places.pop(None, [])
    if broken is TreeRule.NO_DOMAIN and lost:
        first = next(pod for pod in bound_members_in_order(state, state.forest.tree(group)) if pod in lost)
        if first.node in state.node_records:
            summary = f"a member runs on {first.node}, which has no label {group.topology_key}"
        else:
            summary = f"a member is bound to {first.node}, which has been deleted"
        where = f"that member is {format_pod_names([first])}"
    elif broken is TreeRule.SEVERAL_DOMAINS and len(places) > 1:
        noun, domains = domain_noun(group.topology_key), first_few(map(str, places))
        summary = f"all members must run in one {noun}, but they are running in {domains}"
        where = ", ".join(f"{noun} {domain} has {format_pod_names(pods)}" for domain, pods in places.items())
    else:
        return None
    return RootCause(
        kind=CauseKind.MEMBERS,
        path=_path_from_root(state, group),
        clauses=((summary,), (where,)),
        topology_key=group.topology_key,
    )


def bound_pods_by_domain(state: State, group: Group) -> dict[str | None, list[Pod]]:
    """The Pods of `group` on nodes, by domain; the domain with most Pods comes first.

    None is the domain of deleted nodes and of nodes without the label.
    """
    by_domain: dict[str | None, list[Pod]] = {}
    for pod in state.bound_pods_below(group.kind, group.key):
        known = pod.node is not None and pod.node in state.node_records
        labels = state.nodes.facts(str(pod.node)).labels if known else {}
        by_domain.setdefault(labels.get(str(group.topology_key)), []).append(pod)
    return dict(sorted(by_domain.items(), key=lambda item: (-len(item[1]), item[0] or "")))


def _path_from_root(state: State, group: Group) -> tuple[str, ...]:
    path = [group.subject]
    while group.parent_key is not None:
        group = state.composites[group.parent_key]
        path.append(group.subject)
    return tuple(reversed(path))


def _describe_priority(state: State, value: int) -> str:
    """A priority, with its PriorityClass if there is exactly one."""
    classes = [name for name, facts in state.priority_classes.items() if facts.value == value]
    return f"{value} (PriorityClass {classes[0]})" if len(classes) == 1 else str(value)
