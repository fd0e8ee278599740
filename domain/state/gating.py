"""Gating: what holds an entity back before it is tried (PreEnqueue).

One Pod that is held back holds back its whole entity. Source: kube-scheduler 1.37, plugins SchedulingGates,
DynamicResources and GangScheduling; KEP-4671, KEP-6012.
"""

import re
from collections.abc import Iterable
from typing import Final

from ganger.domain.kube.messages import skipped
from ganger.domain.state.group_forest import Chain
from ganger.domain.state.incomplete_tree import flaw_of
from ganger.domain.state.objects import POD_GROUP, Group, Pod, Waiting
from ganger.domain.state.queue import OWN_PLUGIN, Lane, QueueGate
from ganger.domain.state.state import State

GANG_NAME: Final = "pod-group.scheduling.sigs.k8s.io/name"
GANG_MINIMUM: Final = "pod-group.scheduling.sigs.k8s.io/min-available"
"""The two labels with which Pods declare a gang that has no object."""

_LEADER_WORKER_SET: Final = "leaderworkerset.sigs.k8s.io"
_MINIMUM_RULE: Final = "must be a whole number of at least 1"
BELOW_MINIMUM = QueueGate(
    Lane.GATED, "GangScheduling", "waiting for minCount pods from a gang to appear in scheduling queue"
)


def gate_of_group(state: State, root: Group | None, waiting: Waiting, oldest: Pod) -> QueueGate | None:
    """Why the `waiting` Pods of one entity are held back, by the first rule that does; None if none does.

    `root` is the group that the entity is named for, if that exists, and `oldest` the oldest of the Pods.
    """
    if waiting.gated:
        first = state.pods[next(iter(waiting.gated))]
        return _gates(first)
    if root is None or root.parent is not None:
        assert oldest.group is not None
        if state.observed is not None and (
            text := unreadable_minimum(map(state.pods.__getitem__, waiting.pending))
        ):
            return QueueGate(Lane.INCOMPLETE, OWN_PLUGIN, text)
        if state.schedules and (text := _unreadable_size(oldest)):
            return QueueGate(Lane.INCOMPLETE, OWN_PLUGIN, text)
        return _incomplete(state.root_of(oldest.group))
    if text := refused_topology(state, root):
        return QueueGate(Lane.INCOMPLETE, OWN_PLUGIN, text)
    if state.schedules and state.of_other_schedulers(root):
        return None  # the attempt fails, and so says that the names differ
    if not state.forest.ready(root) and not leaders_are_enough(state, root):
        return BELOW_MINIMUM if root.kind == POD_GROUP else _without_quorum(root)
    if waiting.terminating == len(waiting.pending):
        return _terminating(oldest)
    held = _held_for_claims(state)
    return next((held[key] for key in waiting.pending if key in held), None) if held else None


def leaders_are_enough(state: State, root: Group) -> bool:
    """Whether `root` is tried although it has its minimum only with the followers of its pending Pods."""
    if not root.followers or state.policy is None:
        return False
    members = state.members_of(root.key)
    expected = sum(
        each.count for each in root.followers if f"{root.namespace}/{each.leader}" in members.pending
    )
    return members.created < root.min_count <= members.created + expected


def refused_topology(state: State, root: Group) -> str:
    """Why a topology that is required in the tree of `root` cannot be honoured; empty if none is refused."""
    if state.observed is None:
        return ""
    leaves = (root,) if root.kind == POD_GROUP else state.forest.leaves(root.key)
    return next((each.refusal for each in leaves if each.refusal), "")


def _without_quorum(root: Group) -> QueueGate:
    text = f'waiting for composite pod group "{root.name}" tree to meet quorum'
    return QueueGate(Lane.GATED, "GangScheduling", text)


def _incomplete(chain: Chain) -> QueueGate:
    kind, _, key = (chain.missing or "").partition("/")
    if kind == POD_GROUP:
        text = f'waiting for pods\'s pod group "{key.partition("/")[2]}" to appear in scheduling queue'
    else:
        text = flaw_of(chain)
    return QueueGate(Lane.INCOMPLETE, "GangScheduling", text)


def gate_of_pod(state: State, pod: Pod) -> QueueGate | None:
    """Why a Pod without a group is held back; None if nothing does."""
    if pod.spec.gates:
        return _gates(pod)
    if pod.deletion is not None:
        return _terminating(pod)
    return _held_for_claims(state).get(pod.key)


def _held_for_claims(state: State) -> dict[str, QueueGate]:
    """In an observed cluster a missing claim may only be unread. There the cycle judges it."""
    return state.claims.held if state.observed is None else {}


def _gates(pod: Pod) -> QueueGate:
    names = " ".join(pod.spec.gates)
    return QueueGate(Lane.GATED, "SchedulingGates", f"waiting for scheduling gates: [{names}]")


def _terminating(pod: Pod) -> QueueGate:
    return QueueGate(Lane.GATED, OWN_PLUGIN, skipped(pod.key))


def minimum_in(text: str) -> int | None:
    """The number of Pods in `text`; None if it is none that a gang can need."""
    return int(text) or None if re.fullmatch("[0-9]{1,9}", text) else None


def unreadable_minimum(pods: Iterable[Pod]) -> str | None:
    """What is wrong with the minimum in the labels of one of `pods`; None if nothing, or they have none."""
    for pod in pods:
        labels = dict(pod.labels)
        if GANG_NAME not in labels:
            return None
        text = labels.get(GANG_MINIMUM)
        if minimum_in(text or "") is None:
            found = "Required value" if text is None else f'Invalid value: "{text}"'
            return f"pod {pod.name}: metadata.labels[{GANG_MINIMUM}]: {found}: {_MINIMUM_RULE}"
    return None


def _unreadable_size(pod: Pod) -> str | None:
    """Why the group of `pod` is missing, if it is one of a LeaderWorkerSet: a readable size implies it."""
    labels = dict(pod.labels)
    name, index = (labels.get(f"{_LEADER_WORKER_SET}/{each}") for each in ("name", "group-index"))
    if not (name and index) or (pod.group or "").partition("/")[2] != f"{name}-{index}":
        return None
    return f"pod {pod.name}: metadata.annotations[{_LEADER_WORKER_SET}/size]: {_MINIMUM_RULE}"
