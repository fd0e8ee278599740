"""Which waiting Pods a map of nodes is about."""

from collections.abc import Sequence
from typing import NamedTuple

from ganger.domain.describing.figures import Explained
from ganger.domain.state.objects import POD_GROUP, Group, Pod
from ganger.domain.state.state import State


class NeededPods(NamedTuple):
    """The `pods` that `group` needs to start; `pod` is the one that did not fit, or else the last.

    `chain` are the groups above `pod`, from its own upward. `group` is the first of them with a topology
    constraint, or else its own. `others` is how many Pods wait in the rest of the tree.
    """

    pod: Pod
    pods: Sequence[Pod]
    group: Group | None = None
    chain: Sequence[Group] = ()
    others: int = 0


def needed_pods(state: State, explanation: Explained, waiting: Sequence[Pod]) -> NeededPods:
    """What needs room for the cause in `explanation` to go away. `waiting` are the Pods of its object."""
    pod = _deciding(state, explanation, waiting)
    chain = () if pod.group is None else state.root_of(pod.group).groups
    if chain and state.root_of(chain[0].key).root is None:
        chain = chain[:1]  # the groups above it are no tree, and may be a ring
    if not chain:
        return NeededPods(pod, [pod])
    group = next((each for each in chain if each.topology_key is not None), chain[0])
    others = len(waiting_below(state, chain[-1])) - len(waiting_below(state, group))
    return NeededPods(pod, _minimum(state, group, pod, chain), group, chain, others)


def waiting_below(state: State, group: Group) -> list[Pod]:
    """The pending Pods of a PodGroup, or of all those below a composite."""
    leaves = state.leaves_of(group.kind, group.key)
    return [state.pods[key] for leaf in leaves for key in state.members_of(leaf).pending]


def _deciding(state: State, explanation: Explained, waiting: Sequence[Pod]) -> Pod:
    """The first Pod that the cause names, or else the last one of the group that it names."""
    cause = explanation.cause
    if cause is None:
        return waiting[-1]
    group = state.group_of(cause.path[-1]) if cause.path else None
    leaves = () if group is None else state.leaves_of(group.kind, group.key)
    below = [pod for pod in waiting if pod.group in leaves] or waiting
    named = set(cause.pods)
    return next((pod for pod in below if pod.name in named), below[-1])


def _minimum(state: State, group: Group, pod: Pod, chain: Sequence[Group]) -> list[Pod]:
    """The Pods that bring `group` to its minimum, with `pod` if that is below it."""
    if group.kind != POD_GROUP:
        children = sorted(state.forest.children(group.key), key=lambda child: child not in chain)
        return [each for child in children[: group.min_count] for each in _minimum(state, child, pod, chain)]
    waiting = sorted(waiting_below(state, group), key=lambda each: each is not pod)
    missing = group.min_count - len(state.members_of(group.key).bound)
    if missing <= 0:
        return waiting if group in chain else []
    return waiting[:missing]
