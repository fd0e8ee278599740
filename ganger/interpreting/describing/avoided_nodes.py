"""The nodes that the policy `gpu` avoids for a job, and the words for why it does."""

from collections.abc import Iterable, Mapping, Sequence

from ganger.domain.events import BINDING_REFUSED
from ganger.domain.kube.times import rfc3339
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.avoided_nodes import (
    exclude_node_devices,
    exclude_nodes,
    nodes_closed_by_device_errors,
    refusals_still_in_force,
)
from ganger.domain.state.gpu.node_closures import DEVICE_ERROR
from ganger.domain.state.gpu.policy_state import DeviceErrors, NodeRefusal
from ganger.domain.state.state import State

IS_AVOIDED = "is avoided, because it has rejected Pods"


def avoided_nodes(
    state: State, entity: Entity, pods: Iterable[Pod], now: int
) -> dict[str, NodeRefusal | DeviceErrors]:
    """Return the otherwise suitable nodes that a job avoids after Pod rejections, with the cause for each.

    A node with device errors is included only if one of the Pods requests devices.
    """
    setbacks = state.gpu.setbacks
    if not setbacks.has_refusing_nodes:
        return {}
    alike = list({pod.spec.shape: pod for pod in pods}.values())
    with_devices = [pod for pod in alike if pod.spec.extended]
    avoided: dict[str, NodeRefusal | DeviceErrors] = {
        each.node: each
        for each in refusals_still_in_force(state, entity, now)
        if _empty_node_fits_any_pod(state, each.node, alike)
    }
    for node in nodes_closed_by_device_errors(state, entity.namespace, now):
        if _empty_node_fits_any_pod(state, node, with_devices):
            avoided[node] = setbacks.device_errors[node]
    return dict(sorted(avoided.items()))


def _empty_node_fits_any_pod(state: State, node: str, pods: Sequence[Pod]) -> bool:
    return any(fits_if_empty(state.nodes.facts(node), pod.spec.shape) for pod in pods)


def exclude_avoided_nodes(usage: NodeUsage, avoided: Mapping[str, NodeRefusal | DeviceErrors]) -> None:
    """Mark avoided nodes as full in `usage`; after device errors, only their devices."""
    exclude_nodes(usage, (node for node, record in avoided.items() if isinstance(record, NodeRefusal)))
    exclude_node_devices(
        usage, (node for node, record in avoided.items() if isinstance(record, DeviceErrors))
    )


def describe_avoided_node(node: str, record: NodeRefusal | DeviceErrors, now: int) -> str:
    """Describe until when `node` is avoided, and why, without naming other jobs."""
    if isinstance(record, NodeRefusal):
        when = (
            f"until {rfc3339(record.until_us)}" if now < record.until_us else "while it reserves other nodes"
        )
        return f"it skips {node} {when} because {describe_node_rejection(record)}"
    end = rfc3339(record.until_us) if now < record.until_us else "its kubelet admits the Pod that tries it"
    rejected = f"its kubelet rejected Pods of {len(record.jobs)} jobs ({DEVICE_ERROR})"
    return f"{node} is closed until {end}, because {rejected}"


def describe_node_rejection(refusal: NodeRefusal) -> str:
    times = "" if refusal.times == 1 else f" {refusal.times} times in a row"
    if refusal.reason == BINDING_REFUSED:
        return f"the API server rejected its binding to {refusal.node}{times}"
    return f"the kubelet of {refusal.node} rejected its Pods{times} ({refusal.reason})"
