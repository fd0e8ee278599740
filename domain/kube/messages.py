"""Kubernetes' texts about groups and about Pods that fit on no node, byte for byte.

Source: kube-scheduler 1.37.2, plugin GangScheduling, the PodGroup cycle and its preemption.
"""

import re
from collections.abc import Mapping

UNSCHEDULABLE = "pod group is unschedulable"
"""The start of a group's message if no Pod was tried, or none was the reason (`group_unschedulable_text`)."""
FITTED_PREFIX = f"{UNSCHEDULABLE}, "
"""The start of the message for a member that fitted while its group did not."""
NO_PLACEMENTS = "no feasible placements found"
GATED_MESSAGE = "Scheduling is blocked due to non-empty scheduling gates"
PREEMPTED = "PreemptionByScheduler"
"""The reason of the condition DisruptionTarget on a victim."""
PREEMPTION_REASONS = ("Preempted", PREEMPTED)
NODE_SHUTDOWN_MESSAGE = "Pod was terminated in response to imminent node shutdown."
NEVER_PREEMPTS = "not eligible due to preemptionPolicy=Never."
NO_VICTIMS = "No preemption victims found for incoming preemptor"
NO_VICTIMS_ON_NODE = "No preemption victims found for incoming pod"
NOT_HELPFUL = "Preemption is not helpful for scheduling"
DEALLOCATED = "deallocation of ResourceClaim completed"
ONGOING = "ongoing preemption on nominated nodes"
VICTIM_ENDS = "not eligible due to a terminating pod on the nominated node."

HELD_ROOM_MESSAGE = "Room that is held for another job counts as used."
"""ganger's own text in the condition of a Pod that is refused while nodes are held for another job."""
AVOIDED_NODES_MESSAGE = "Nodes that are avoided because they refused Pods count as full."
"""ganger's own text in the condition of a Pod that is refused while it avoids nodes."""
NEEDED_MEMBER = "a member that belongs to the minimum, such as the head or index 0, does not fit"
RELEASED_MESSAGE = "Released, since its gang has stayed below its minimum and another gang can use its nodes"
"""The text of the Event on a released Pod, in place of `preempted_by_text`."""

NO_NODES = "no nodes available to schedule pods"


def group_preempts_text(victims: int) -> str:
    return f"found a placement for podgroup, preempting {victims} victims"


def pod_preempts_text(node: str, victims: int) -> str:
    return f"found a potential placement for pod on node {node}, preempting {victims} victims"


def preempted_by_text(kind: str, uid: str, node: str) -> str:
    """Return the Event message for a preempted Pod. `node` is the preemptor's, or `cluster` for a group."""
    return f"Preempted by {kind} {uid} on node {node}"


def pod_assigned_text(pod: str, node: str) -> str:
    return f"Successfully assigned {pod} to {node}"


def pod_skipped_text(pod: str) -> str:
    """Return the Event message for a group member that was skipped because it is being deleted."""
    return f"skip schedule deleting pod: {pod}"


def victim_disruption_text(scheduler: str, kind: str) -> str:
    """Return the DisruptionTarget message for a preempted Pod. `kind` is the preemptor's, in lower case."""
    return f"{scheduler}: preempting to accommodate a higher priority {kind}"


def scheduler_in_disruption_text(text: str) -> str | None:
    """Return the scheduler that has preempted a Pod, which need not be the Pod's own; None if unnamed."""
    scheduler, colon, _ = text.partition(": ")
    return scheduler if colon and " " not in scheduler else None


def gang_released_text(scheduler: str) -> str:
    """Return the message for a Pod evicted because its gang stays below its minimum (ganger only)."""
    return f"{scheduler}: releasing a gang that stays below its minimum, since another can use its room"


def min_count_unmet_text(minimum: int, scheduled: int, remaining: int) -> str:
    """Return kube-scheduler's message for a PodGroup that can no longer reach its `minCount`."""
    return f"minCount ({minimum}) cannot be satisfied: {scheduled} scheduled, {remaining} remaining"


def min_groups_unmet_text(minimum: int, scheduled: int, remaining: int) -> str:
    return f"minGroupCount ({minimum}) cannot be satisfied: {scheduled} scheduled, {remaining} remaining"


def search_stopped_text(refusal: str) -> str:
    return f"{refusal}; the search for another placement reached its limit"


def no_placement_text(count: int, text: str) -> str:
    """Return the message for a group that fits no topology placement, quoting why the first one failed.

    If that reason begins with `pod group is unschedulable`, only those words are quoted.
    """
    shown = UNSCHEDULABLE if text.startswith(UNSCHEDULABLE) else text
    return group_unschedulable_text(f"0/{count} placements are available, first placement status: {shown}")


def is_pointer_to_group(message: str) -> bool:
    """Whether a member's message only refers to its PodGroup, which has the details since Kubernetes 1.38."""
    return re.fullmatch(r'parent pod group "[^"]*" is unschedulable\.?', message) is not None


def parent_refused_text(composite: str, text: str, *, parent: bool) -> str:
    """Return the message for a group whose parent or ancestor CompositePodGroup is unschedulable."""
    above = "parent" if parent else "ancestor"
    return f'{above} composite pod group "{composite}" is unschedulable: {text}'


def other_member_failed_text(text: str) -> str:
    return f"failed to schedule other pod from a pod group: {text}"


def child_error_text(text: str) -> str:
    return f"composite pod group evaluation failed due to child error: {text}"


def several_domains_text(first: str, second: str) -> str:
    return (
        "cannot determine domain for already scheduled pods: more than 1 domain found for pod group: "
        f"{first}, {second}"
    )


def no_domain_text(pod: str) -> str:
    return f"cannot determine domain for already scheduled pods: no topology domain found for pod {pod}"


def tree_too_deep_text(depth: int, allowed: int) -> str:
    return f"hierarchy depth {depth} exceeds maximum allowed depth {allowed}"


def group_unschedulable_text(reason: str = "") -> str:
    """Return the message `pod group is unschedulable`, followed by the reason if there is one."""
    return f"{UNSCHEDULABLE}, {reason}" if reason else UNSCHEDULABLE


def append_preemption_result(text: str, answer: str) -> str:
    return f"{text}, pod group preemption: {answer}"


def scheduler_mismatch_text(this: str, first: str) -> str:
    return (
        "all pods in a single pod group should have the same .spec.schedulerName set, "
        f'got: "{this}" and "{first}"'
    )


def priority_mismatch_text(pod: int, group: int) -> str:
    return (
        "all pods in a single pod group should have the same priority as the pod group's priority, "
        f"got {pod} and {group}"
    )


def preemption_policy_mismatch_text(pod: str, expected: str, *, is_of_group: bool) -> str:
    whose = " as the pod group's preemption policy" if is_of_group else ""
    return (
        f"all pods in a single pod group should have the same preemption policy{whose}, "
        f"got {pod} and {expected}"
    )


def tree_priority_mismatch_text(this: int, group: str, priority: int, root: str) -> str:
    return (
        "all pod groups in a hierarchy should have the same priority as the root pod group's priority, "
        f'got {this} ("{group}") and {priority} ("{root}")'
    )


def tree_policy_mismatch_text(this: str, group: str, policy: str, root: str) -> str:
    return (
        "all pod groups in a hierarchy should have the same preemption policy as the root pod group's "
        f'preemption policy, got {this} ("{group}") and {policy} ("{root}")'
    )


def tree_workload_mismatch_text(this: str, group: str, workload: str, root: str) -> str:
    return (
        "pod group workload does not match root workload, "
        f'got: "{this}" ("{group}") and "{workload}" ("{root}")'
    )


def basic_child_text(parent: str, child: str) -> str:
    return f'gang parent "{parent}" cannot have basic child "{child}"'


def single_child_text(parent: str, child: str) -> str:
    return (
        f'parent "{parent}" with All disruption mode cannot have child "{child}" with Single disruption mode'
    )


def binding_refused_text(pod: str, node: str, answer: str) -> str:
    """Return the message for a binding, or its dry run, that the API server rejected (ganger only)."""
    return f"binding of Pod {pod} to node {node} was refused: {answer}"


def preemption_paused_text(until: str) -> str:
    """Return the message that preemption is paused because freed capacity was lost (ganger only)."""
    return f"paused until {until}, since the capacity that earlier victims freed was lost."


def unread_claims_text(resource: str) -> str:
    """Return ganger's own text for a Pod whose claims depend on a `resource` that it has not read."""
    return f"ganger cannot evaluate the claims of this Pod: it has not read all {resource}"


def no_nodes_available_text(total_nodes: int, counts: Mapping[str, int], prefilter: str | None = None) -> str:
    """Return kube-scheduler's message `0/N nodes are available: ...` for an unschedulable Pod.

    `counts` is how many nodes gave each reason. `prefilter` is what refused the Pod for all nodes.
    The items are sorted as strings, their counts included.
    Source: kube-scheduler 1.37, FitError.Error.
    """
    if total_nodes == 0:
        return NO_NODES
    items = [prefilter] if prefilter else sorted(f"{count} {reason}" for reason, count in counts.items())
    reasons = f" {', '.join(items)}." if items else ""
    return f"0/{total_nodes} nodes are available:{reasons}"
