"""Kubernetes' texts about groups and about Pods that fit on no node, byte for byte.

Source: kube-scheduler 1.37.2, plugin GangScheduling, the PodGroup cycle and its preemption.
"""

from collections.abc import Mapping

UNSCHEDULABLE = "pod group is unschedulable"
"""The start of a group's message if no Pod was tried, or none was the reason (`flagged`)."""
FITTED_PREFIX = f"{UNSCHEDULABLE}, "
"""The start of the message for a member that fitted while its group did not."""
NO_PLACEMENTS = "no feasible placements found"
GATED_MESSAGE = "Scheduling is blocked due to non-empty scheduling gates"
PREEMPTED = "PreemptionByScheduler"
"""The reason of the condition DisruptionTarget on a victim."""
NEVER_PREEMPTS = "not eligible due to preemptionPolicy=Never."
NO_VICTIMS = "No preemption victims found for incoming preemptor"
NO_VICTIMS_ON_NODE = "No preemption victims found for incoming pod"
NOT_HELPFUL = "Preemption is not helpful for scheduling"
DEALLOCATED = "deallocation of ResourceClaim completed"
ONGOING = "ongoing preemption on nominated nodes"
VICTIM_ENDS = "not eligible due to a terminating pod on the nominated node."

HELD_ROOM_MESSAGE = "Room that is held for another job counts as used."
"""ganger's own, in the condition of a refused Pod."""
AVOIDED_NODES_MESSAGE = "Nodes that are avoided because they refused Pods count as full."
"""ganger's own, too."""
NEEDED_MEMBER = "a member that belongs to the minimum, such as the head or index 0, does not fit"
RELEASED_MESSAGE = "Released, since its gang has stayed below its minimum and another gang can use its nodes"
"""The Event on such a Pod, in place of `preempted_by`."""

NO_NODES = "no nodes available to schedule pods"


def found_for_group(victims: int) -> str:
    """A group fits once its victims have ended."""
    return f"found a placement for podgroup, preempting {victims} victims"


def found_for_pod(node: str, victims: int) -> str:
    """A single Pod fits on `node` once its victims have ended."""
    return f"found a potential placement for pod on node {node}, preempting {victims} victims"


def preempted_by(kind: str, uid: str, node: str) -> str:
    """The Event on a victim. `node` is that of the preemptor, or the word `cluster` if this is a group."""
    return f"Preempted by {kind} {uid} on node {node}"


def successfully_assigned(pod: str, node: str) -> str:
    """The Event on a bound Pod."""
    return f"Successfully assigned {pod} to {node}"


def skipped(pod: str) -> str:
    """The Event on a group member that is being deleted and was not tried."""
    return f"skip schedule deleting pod: {pod}"


def disruption(scheduler: str, kind: str) -> str:
    """The message on a victim; `kind` is that of the preemptor, in lower case."""
    return f"{scheduler}: preempting to accommodate a higher priority {kind}"


def release(scheduler: str) -> str:
    """The message on a member of a gang that is released. kube-scheduler has no such rule."""
    return f"{scheduler}: releasing a gang that stays below its minimum, since another can use its room"


def minimum_not_satisfiable(minimum: int, scheduled: int, remaining: int) -> str:
    """The quorum check failed, whatever happens to the `remaining` members."""
    return f"minCount ({minimum}) cannot be satisfied: {scheduled} scheduled, {remaining} remaining"


def groups_not_satisfiable(minimum: int, scheduled: int, remaining: int) -> str:
    """The same for a composite and its children."""
    return f"minGroupCount ({minimum}) cannot be satisfied: {scheduled} scheduled, {remaining} remaining"


def no_placement(count: int, text: str) -> str:
    """The group fits in none of `count` placements; `text` is the message for the first one.

    Of a `flagged` text, only the start is repeated.
    """
    shown = UNSCHEDULABLE if text.startswith(UNSCHEDULABLE) else text
    return flagged(f"0/{count} placements are available, first placement status: {shown}")


def refused_with_parent(composite: str, text: str, *, parent: bool) -> str:
    """A group is refused because `composite`, its parent or a group further up, was refused with `text`."""
    above = "parent" if parent else "ancestor"
    return f'{above} composite pod group "{composite}" is unschedulable: {text}'


def member_error(text: str) -> str:
    return f"failed to schedule other pod from a pod group: {text}"


def child_error(text: str) -> str:
    return f"composite pod group evaluation failed due to child error: {text}"


def several_domains(first: str, second: str) -> str:
    return (
        "cannot determine domain for already scheduled pods: more than 1 domain found for pod group: "
        f"{first}, {second}"
    )


def no_domain(pod: str) -> str:
    return f"cannot determine domain for already scheduled pods: no topology domain found for pod {pod}"


def too_deep(depth: int, allowed: int) -> str:
    return f"hierarchy depth {depth} exceeds maximum allowed depth {allowed}"


def flagged(reason: str = "") -> str:
    """A refusal without a Pod that was tried, or without any reason."""
    return f"{UNSCHEDULABLE}, {reason}" if reason else UNSCHEDULABLE


def with_preemption(text: str, answer: str) -> str:
    """The group's text with that of preemption."""
    return f"{text}, pod group preemption: {answer}"


def other_scheduler(this: str, first: str) -> str:
    return (
        "all pods in a single pod group should have the same .spec.schedulerName set, "
        f'got: "{this}" and "{first}"'
    )


def other_priority(pod: int, group: int) -> str:
    return (
        "all pods in a single pod group should have the same priority as the pod group's priority, "
        f"got {pod} and {group}"
    )


def other_policy(pod: str, group: str) -> str:
    return (
        "all pods in a single pod group should have the same preemption policy as the pod group's "
        f"preemption policy, got {pod} and {group}"
    )


def other_group_priority(this: int, group: str, priority: int, root: str) -> str:
    return (
        "all pod groups in a hierarchy should have the same priority as the root pod group's priority, "
        f'got {this} ("{group}") and {priority} ("{root}")'
    )


def other_group_policy(this: str, group: str, policy: str, root: str) -> str:
    return (
        "all pod groups in a hierarchy should have the same preemption policy as the root pod group's "
        f'preemption policy, got {this} ("{group}") and {policy} ("{root}")'
    )


def binding_was_refused(pod: str, node: str, answer: str) -> str:
    """ganger's own, with the API server's `answer` to a binding or to its dry run."""
    return f"binding of Pod {pod} to node {node} was refused: {answer}"


def preemption_paused(until: str) -> str:
    """ganger's own, in place of Kubernetes' text about preemption."""
    return f"paused until {until}, since the capacity that earlier victims freed was lost."


def preemption_in_vain(refusal: str) -> str:
    """ganger's own, in place of Kubernetes' text about preemption."""
    return f"not attempted, since the binding would fail: {refusal}."


def fit_error(total_nodes: int, counts: Mapping[str, int], prefilter: str | None = None) -> str:
    """The text of a Pod that fits none of `total_nodes`.

    `counts` is how many nodes gave each reason. `prefilter` is what refused the Pod for all nodes.
    The items are sorted as strings, their counts included.
    Source: kube-scheduler 1.37, FitError.Error.
    """
    if total_nodes == 0:
        return NO_NODES
    items = [prefilter] if prefilter else sorted(f"{count} {reason}" for reason, count in counts.items())
    reasons = f" {', '.join(items)}." if items else ""
    return f"0/{total_nodes} nodes are available:{reasons}"
