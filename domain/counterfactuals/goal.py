"""The goal of a change: when it counts as helpful."""

from typing import NamedTuple

from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP, Group
from ganger.domain.state.state import State


class Goal(NamedTuple):
    """The object that waits, and how many of its Pods are on nodes already."""

    kind: str
    key: str
    bound: int

    def reached(self, state: State) -> bool:
        """Whether the Pod is bound, or the group has its minimum and more bound Pods than before.

        A Pod which has a node but waits for a volume or a device does not count.
        """
        if self.kind == "Pod":
            pod = state.pods.get(self.key)
            return pod is not None and pod.bound_to is not None and not pod.terminal
        group = state.groups_of(self.kind).get(self.key)
        return (
            group is not None
            and _bound_count(state, group) > self.bound
            and _runs(state, state.forest.tree(group))
        )


def _runs(state: State, tree: Tree) -> bool:
    if tree.group.kind == POD_GROUP:
        return _bound_count(state, tree.group) >= tree.group.min_count
    return sum(_runs(state, child) for child in tree.children) >= tree.group.min_count


def _bound_count(state: State, group: Group) -> int:
    return sum(pod.bound_to is not None for pod in state.bound_below(group.kind, group.key))


def goal_for(state: State, kind: str, key: str) -> Goal:
    """The goal that the object, which waits in `state`, starts."""
    return Goal(kind, key, 0 if kind == "Pod" else len(state.bound_below(kind, key)))
