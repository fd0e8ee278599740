"""Gating: the checks that an entity must pass before it is tried (PreEnqueue).

No node could help a gated entity, so it is not tried at all. The reducer checks again when the entity's Pods
or groups change. A gate names the plugin that refuses, with kube-scheduler's text, or OWN_PLUGIN if the rule
is ganger's. Its lane is INCOMPLETE if the gang is not declared properly, which its Pods report in a
condition. Otherwise the lane is GATED.

One gated Pod gates its whole entity, even if the others could reach minCount, since all Pods of a tree move
through the queue together.

Some checks depend on the kind of cluster. `state.observed` is set for every real cluster, and
`state.schedules` only for one that ganger schedules. In a simulated cluster, a gang that is declared by
labels has the rules of `ganger schedule`, too (`has_rules_of_ganger_schedule`).

Source: kube-scheduler 1.37, plugins SchedulingGates, DynamicResources and GangScheduling; KEP-4671, KEP-6012.
"""

import re
from collections.abc import Iterable
from typing import Final

from ganger.domain.kube.messages import pod_skipped_text
from ganger.domain.objects import POD_GROUP, EntityPendingPods, Group, Pod
from ganger.domain.queue.queue import OWN_PLUGIN, Lane, QueueGate
from ganger.domain.state.conditions import describe_broken_parent_chain
from ganger.domain.state.gpu.minimum import has_minimum_with_followers, is_below_task_minimum
from ganger.domain.state.group_forest import ParentChain
from ganger.domain.state.state import State

GANG_NAME: Final = "pod-group.scheduling.sigs.k8s.io/name"
GANG_MINIMUM: Final = "pod-group.scheduling.sigs.k8s.io/min-available"
"""The two labels with which Pods declare a gang that has no object."""
LABELS_SYSTEM: Final = "labels"
"""The gang system of the PodGroup that stands for such a gang in the log."""

_LEADER_WORKER_SET: Final = "leaderworkerset.sigs.k8s.io"
_MINIMUM_RULE: Final = "must be a whole number of at least 1"
BELOW_MINIMUM = QueueGate(
    Lane.GATED, "GangScheduling", "waiting for minCount pods from a gang to appear in scheduling queue"
)
BELOW_TASK_MINIMUM: Final = QueueGate(
    Lane.GATED, OWN_PLUGIN, "waiting for the minTaskMember pods of each task to appear in scheduling queue"
)


def gate_of_group(
    state: State, root: Group | None, waiting: EntityPendingPods, oldest: Pod
) -> QueueGate | None:
    """Return the first PreEnqueue check that blocks a group's pending Pods; None if all checks pass.

    `root` is the top group of their tree, if it exists. `oldest` is the oldest pending Pod.
    """
    # 1. A Pod has scheduling gates.
    if waiting.gated:
        first = state.pods[next(iter(waiting.gated))]
        return _gate_for_scheduling_gates(first)
    # 2. The tree has no root, so its minimum is unknown. A top group that names a parent is no root.
    if root is None or root.parent is not None:
        return _gate_of_tree_without_root(state, waiting, oldest)
    # 3. The gang requires a topology that ganger cannot honour. To start it anyway would break that rule.
    if text := topology_refusal_message(state, root):
        return QueueGate(Lane.INCOMPLETE, OWN_PLUGIN, text)
    # An exception: a gang with members that name another scheduler passes. They would not count in check 4,
    # so it could be gated in silence for ever. Its attempt fails, and reports the different schedulers.
    if has_rules_of_ganger_schedule(state, root) and state.other_schedulers_pods(root):
        return None
    # 4. Too few Pods exist for a quorum. The policy `gpu` also counts followers that do not exist yet, since
    # they are created only once their leader has a node.
    if not state.forest.has_quorum(root) and not has_minimum_with_followers(state, root):
        return BELOW_MINIMUM if root.kind == POD_GROUP else _quorum_gate(root)
    if is_below_task_minimum(state, root):
        return BELOW_TASK_MINIMUM
    # 5. All pending Pods are being deleted. An attempt skips such Pods, so it would have nothing to try.
    if waiting.terminating == len(waiting.pending):
        return _terminating_gate(oldest)
    # 6. A Pod waits for a claim.
    claim_gates = _claim_gates(state)
    if claim_gates:  # this runs for each new member, so a large gang must not be searched for nothing
        for key in waiting.pending:
            if key in claim_gates:
                return claim_gates[key]
    return None


def _gate_of_tree_without_root(state: State, waiting: EntityPendingPods, oldest: Pod) -> QueueGate:
    """Say why there is no root: the Pods declare an invalid size, or a group is missing or badly nested.

    ganger itself derives a group from a valid size. So the text must blame the size, and not the group.
    """
    assert oldest.group is not None
    if state.observed is not None or is_in_gang_of_its_label(oldest):
        pending = (state.pods[key] for key in waiting.pending)
        if text := invalid_minimum_message(pending):
            return QueueGate(Lane.INCOMPLETE, OWN_PLUGIN, text)
    if state.schedules and (text := _invalid_lws_size_message(oldest)):
        return QueueGate(Lane.INCOMPLETE, OWN_PLUGIN, text)
    return _incomplete_tree_gate(state.chain_to_root(oldest.group))


def topology_refusal_message(state: State, root: Group) -> str:
    """Return why ganger cannot honour the topology that a group tree requires; empty if it can."""
    if state.observed is None and not is_simulated_labelled_gang(state, root):
        return ""  # only a group that ganger has derived from other objects can have a refusal
    if root.kind == POD_GROUP:
        return root.refusal
    for leaf in state.forest.leaves(root.key):
        if leaf.refusal:
            return leaf.refusal
    return ""


def _quorum_gate(root: Group) -> QueueGate:
    text = f'waiting for composite pod group "{root.name}" tree to meet quorum'
    return QueueGate(Lane.GATED, "GangScheduling", text)


def is_quorum_gate(gate: QueueGate) -> bool:
    """Return whether a gang or a tree is gated because it has too few members."""
    # The text cannot tell, since that of a tree has the name of its root.
    return (gate.lane, gate.plugin) == (BELOW_MINIMUM.lane, BELOW_MINIMUM.plugin)


def _incomplete_tree_gate(chain: ParentChain) -> QueueGate:
    if chain.missing is not None and chain.missing.startswith(f"{POD_GROUP}/"):
        name = _name_in(chain.missing.removeprefix(f"{POD_GROUP}/"))
        # The typing error is kube-scheduler's.
        text = f'waiting for pods\'s pod group "{name}" to appear in scheduling queue'
    else:
        text = describe_broken_parent_chain(chain)
    return QueueGate(Lane.INCOMPLETE, "GangScheduling", text)


def _name_in(key: str) -> str:
    _namespace, _, name = key.partition("/")
    return name


def gate_of_pod(state: State, pod: Pod) -> QueueGate | None:
    """Return the first PreEnqueue check that blocks a Pod without a group; None if all checks pass."""
    if pod.spec.gates:
        return _gate_for_scheduling_gates(pod)
    if pod.deletion is not None:
        return _terminating_gate(pod)
    return _claim_gates(state).get(pod.key)


def _claim_gates(state: State) -> dict[str, QueueGate]:
    """The gates of the Pods that wait for a claim, by the key of the Pod.

    An observed cluster has no such gates: a claim may only be unread, so the scheduling attempt checks it.
    """
    return state.claims.gates if state.observed is None else {}


def _gate_for_scheduling_gates(pod: Pod) -> QueueGate:
    names = " ".join(pod.spec.gates)
    return QueueGate(Lane.GATED, "SchedulingGates", f"waiting for scheduling gates: [{names}]")


def _terminating_gate(pod: Pod) -> QueueGate:
    return QueueGate(Lane.GATED, OWN_PLUGIN, pod_skipped_text(pod.key))


def gang_label_of(pod: Pod) -> str | None:
    """Return the name of the gang in a Pod's labels; None if it has no such label."""
    return dict(pod.labels).get(GANG_NAME)


def is_in_gang_of_its_label(pod: Pod) -> bool:
    """Return whether the group of a Pod, which need not exist, has the name in its gang label."""
    if pod.group is None:
        return False
    name = _name_in(pod.group).removesuffix(f"@{LABELS_SYSTEM}")
    return bool(name) and name == gang_label_of(pod)


def is_simulated_labelled_gang(state: State, group: Group) -> bool:
    """Return whether a simulated cluster has derived a group from a gang label, which its Pods still have."""
    if state.observed is not None or not group.foreign or group.kind != POD_GROUP:
        return False
    members = state.members.get(group.key)
    if members is None:
        return False
    return is_in_gang_of_its_label(state.pods[members.any_pod_key])


def has_rules_of_ganger_schedule(state: State, root: Group) -> bool:
    """Return whether a group is scheduled as in a real cluster, where that differs from kube-scheduler."""
    return bool(state.schedules) or is_simulated_labelled_gang(state, root)


def parse_gang_minimum(text: str) -> int | None:
    """Return the number in `text`; None unless it is positive and has at most 9 digits."""
    if not re.fullmatch("[0-9]{1,9}", text):  # minCount has 32 bits, into which 9 digits always fit
        return None
    minimum = int(text)
    return minimum if minimum > 0 else None


def invalid_minimum_message(pods: Iterable[Pod]) -> str | None:
    """The error for the first of `pods` whose labels declare a gang with an invalid minimum, or None."""
    for pod in pods:
        labels = dict(pod.labels)
        if GANG_NAME not in labels:  # then this gang is not declared by labels
            return None
        text = labels.get(GANG_MINIMUM)
        if text is None or parse_gang_minimum(text) is None:
            found = "Required value" if text is None else f'Invalid value: "{text}"'
            return f"pod {pod.name}: metadata.labels[{GANG_MINIMUM}]: {found}: {_MINIMUM_RULE}"
    return None


def _invalid_lws_size_message(pod: Pod) -> str | None:
    """Return an "invalid size annotation" error for a LeaderWorkerSet Pod; None for any other Pod.

    Call it only if the Pod's group is missing: ganger derives the group from any valid size annotation.
    """
    labels = dict(pod.labels)
    name = labels.get(f"{_LEADER_WORKER_SET}/name")
    index = labels.get(f"{_LEADER_WORKER_SET}/group-index")
    if not name or not index or pod.group is None:
        return None
    if _name_in(pod.group) != f"{name}-{index}":  # the Pod waits for another group than the derived one
        return None
    return f"pod {pod.name}: metadata.annotations[{_LEADER_WORKER_SET}/size]: {_MINIMUM_RULE}"
