"""The input of an attempt: a group with its pending members in order, or with its child groups."""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import COMPOSITE, POD_GROUP, Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.placements import RunningMember
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.state import State


class GroupToTry(NamedTuple):
    """A group, with the members and child groups to try.

    For a PodGroup, `members` are tried in order, and `bound` other members are on nodes already; `running`
    shows where, if a topology constraint applies. `most` limits how many members are placed. In a composite,
    it limits the child groups, both running and newly started. With `prefers_nominated_domain`, a group with
    a topology constraint first tries the domain of its nominated nodes.

    Under the policy `gpu`, `prefers` lists node labels from the widest level down: the group prefers one
    domain of the last label. If the group has `leader_subgroups`, they replace it: each is one leader
    with stand-ins for its followers. The group fails unless the members with the keys `needed` fit.
    """

    group: Group
    children: tuple[GroupToTry, ...] = ()
    members: tuple[Member, ...] = ()
    bound: int = 0
    running: tuple[RunningMember, ...] = ()
    most: int | None = None
    prefers: tuple[str, ...] | None = None
    leader_subgroups: tuple[GroupToTry, ...] = ()
    needed: frozenset[str] = frozenset()
    prefers_nominated_domain: bool = False

    def with_minimal_children(self) -> GroupToTry:
        return self._replace(children=tuple(child.limited_to_minimum() for child in self.children))

    def limited_to_minimum(self) -> GroupToTry:
        """Return a copy in which the group and each descendant get only their minimum."""
        return self.with_minimal_children()._replace(most=max(self.group.min_count - self.bound, 0))

    def without_rack_preferences(self) -> GroupToTry:
        return self._replace(
            prefers=None, children=tuple(each.without_rack_preferences() for each in self.children)
        )

    def children_with_limits(self) -> Iterator[tuple[GroupToTry, int | None]]:
        """Yield (child group, limit) pairs. Skip a child once `limit` earlier children have started.

        The limit is `most` minus the later children that already run. None means no limit.
        """
        if self.most is None:
            yield from ((child, None) for child in self.children)
            return
        running_later = sum(child.has_minimum_running for child in self.children)
        for child in self.children:
            running_later -= child.has_minimum_running
            yield child, None if child.has_minimum_running else self.most - running_later

    @property
    def has_minimum_running(self) -> bool:
        running = self.bound if self.is_leaf else sum(child.has_minimum_running for child in self.children)
        return running >= self.group.min_count

    @property
    def is_leaf(self) -> bool:
        """Whether the group is a PodGroup, and not a composite."""
        return self.group.kind == POD_GROUP

    def walk_groups(self) -> Iterator[GroupToTry]:
        """The group and all below it, parents first."""
        yield self
        for child in self.children:
            yield from child.walk_groups()

    def all_members(self) -> Iterator[Member]:
        for branch in self.walk_groups():
            yield from branch.members

    def all_running_members(self) -> Iterator[RunningMember]:
        for branch in self.walk_groups():
            yield from branch.running

    def shape_shared_by_all_members(self) -> PodShape | None:
        """The shape of all members to try; None if there are several shapes, or no members."""
        if any(each.leader_subgroups or each.prefers for each in self.walk_groups()):
            return None
        shapes = {shape for _, shape in self.all_members()}
        return shapes.pop() if len(shapes) == 1 else None


def sorted_pending_pods(state: State, leaf: Tree) -> list[Pod]:
    """The pending Pods of a PodGroup, in the order in which they are tried.

    Under the policy `gpu`, the Pods with the most GPUs are first within each priority, unless a Pod has a
    required affinity: it may need an earlier member beside it.
    """
    pods = sorted((state.pods[key] for key in state.members_of(leaf.group.key).pending), key=_member_sort_key)
    if state.policy is not None and not any(_has_required_affinity(pod) for pod in pods):
        pods.sort(key=lambda pod: (-pod.spec.priority, -state.gpus_of(pod)))
    return pods


def _has_required_affinity(pod: Pod) -> bool:
    return (terms := pod.spec.peer.terms) is not None and bool(terms.affinity)


def _member_sort_key(pod: Pod) -> tuple[int, int, int, int, str]:
    """Return the key that orders a group's Pods: highest priority, then most failed attempts, then oldest.

    Source: kube-scheduler, PodGroupMemberPodsOrderingFunc.
    """
    return (-pod.spec.priority, -pod.attempts, pod.queued_us, pod.arrival, pod.key)


def pods_to_try(state: State, entity: Entity) -> list[Pod]:
    """The Pods that an attempt would try, in their order."""
    if entity.is_pod:
        return [pod for pod in state.pending_pods_of(entity) if pod.deletion is None]
    waiting = (pod for leaf in state.tree_of(entity).leaves() for pod in sorted_pending_pods(state, leaf))
    return [pod for pod in waiting if pod.deletion is None]


def build_group_to_try(
    state: State, tree: Tree, members: Sequence[Member], prepare: Callable[[State, GroupToTry], GroupToTry]
) -> GroupToTry:
    """Build the GroupToTry tree, assigning each Pod to its PodGroup and calling `prepare` on every group."""
    by_group: dict[str | None, list[Member]] = {}
    for member in members:
        by_group.setdefault(member[0].group, []).append(member)

    def build_subtree(tree: Tree, constrained: bool) -> GroupToTry:
        group = tree.group
        if group.kind == COMPOSITE:
            top = prepare(state, GroupToTry(group))
            constrained = constrained or group.topology_key is not None or top.prefers is not None
            return top._replace(children=tuple(build_subtree(child, constrained) for child in tree.children))
        own = tuple(by_group.get(group.key, ()))
        leaf = prepare(state, GroupToTry(group, members=own, bound=state.member_counts().placed(group.key)))
        has_domain = constrained or leaf.prefers or leaf.group.topology_key
        return leaf._replace(running=tuple(_running_members(state, group))) if has_domain else leaf

    return build_subtree(tree, constrained=False)


def _running_members(state: State, group: Group) -> Iterator[RunningMember]:
    """The members of a PodGroup that are on nodes, oldest first."""
    bound = [state.pods[key] for key in state.members_of(group.key).bound]
    for pod in sorted(bound, key=lambda pod: pod.arrival):
        labels = state.nodes.facts(pod.node).labels if pod.node in state.node_records else {}
        yield RunningMember(pod.key.partition("/")[2], labels)
