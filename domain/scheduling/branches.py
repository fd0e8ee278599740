"""What a cycle tries of an entity: its members in their order, and its tree of groups with them."""

from collections.abc import Callable, Iterator, Sequence

from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.placements import Running
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import COMPOSITE, Group, Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State


def pending_in(state: State, leaf: Tree) -> list[Pod]:
    """The pending Pods of a PodGroup, in the order in which they are tried.

    Under the policy `gpu`, those with the most GPUs are first, unless a Pod has a required affinity:
    it may need an earlier member beside it.
    """
    pods = sorted((state.pods[key] for key in state.members_of(leaf.group.key).pending), key=_turn)
    if state.policy is not None and not any(_needs_peer(pod) for pod in pods):
        pods.sort(key=state.gpus_of, reverse=True)
    return pods


def _needs_peer(pod: Pod) -> bool:
    return (terms := pod.spec.peer.terms) is not None and bool(terms.affinity)


def _turn(pod: Pod) -> tuple[int, int, int, str]:
    """The sort key in a group: Pods that failed more often first, then older ones."""
    return (-pod.attempts, pod.queued_us, pod.arrival, pod.key)


def members_of(state: State, entity: Entity) -> list[Pod]:
    """The Pods that an attempt would try, in their order."""
    if entity.is_pod:
        return [pod for pod in state.pending_of(entity) if pod.deletion is None]
    waiting = (pod for leaf in state.tree_of(entity).leaves() for pod in pending_in(state, leaf))
    return [pod for pod in waiting if pod.deletion is None]


def branch_of(
    state: State, tree: Tree, members: Sequence[Member], prepare: Callable[[State, GroupToTry], GroupToTry]
) -> GroupToTry:
    """The GroupToTry for `tree`, with the `members` of all its PodGroups. `prepare` adjusts each group."""
    by_group: dict[str | None, list[Member]] = {}
    for member in members:
        by_group.setdefault(member[0].group, []).append(member)

    def branch(tree: Tree, constrained: bool) -> GroupToTry:
        group = tree.group
        if group.kind == COMPOSITE:
            top = prepare(state, GroupToTry(group))
            constrained = constrained or group.topology_key is not None or top.prefers is not None
            return top._replace(children=tuple(branch(child, constrained) for child in tree.children))
        own = tuple(by_group.get(group.key, ()))
        leaf = prepare(state, GroupToTry(group, members=own, bound=len(state.members_of(group.key).bound)))
        has_domain = constrained or leaf.prefers or leaf.group.topology_key
        return leaf._replace(running=tuple(_running(state, group))) if has_domain else leaf

    return branch(tree, constrained=False)


def _running(state: State, group: Group) -> Iterator[Running]:
    """The members of a PodGroup that are on nodes, oldest first."""
    bound = [state.pods[key] for key in state.members_of(group.key).bound]
    for pod in sorted(bound, key=lambda pod: pod.arrival):
        labels = state.nodes.facts(pod.node).labels if pod.node in state.node_records else {}
        yield Running(pod.key.partition("/")[2], labels)
