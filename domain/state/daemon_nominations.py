"""Counts the pending Pod of a DaemonSet as nominated to its node, as long as it fits there.

Such a Pod has only one node, and another scheduler binds it. If ganger gave its room to a gang first, that
scheduler would preempt the gang, or the node would lack its agent.

The Pod fits if it can run beside the Pods that it may not preempt. Take a node with 96 cpu, on which a job
uses 92, and a Pod that needs 6. With a higher priority than the job, the Pod counts, since its scheduler
will evict the job. With the same priority, it counts once the job has ended. Until then, the 4 cpu are free.

This depends on one node alone. So after each event only the changed nodes are looked at again.
"""

from collections import Counter
from collections.abc import Iterable
from copy import copy
from typing import Final

from msgspec.structs import replace

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.host_ports import ports_conflict
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.objects import PREEMPT_LOWER, Pod
from ganger.domain.state import queueing_hints as hints
from ganger.domain.state.conditions import UNSCHEDULABLE
from ganger.domain.state.requeueing import retry_nominated_to
from ganger.domain.state.state import State
lazy from ganger.domain.nodes.eligibility import fits_if_empty

_LACK_OF_ROOM: Final = ("Insufficient ", "Too many pods", "free ports")
"""Parts of kube-scheduler's reasons, from NodeResourcesFit and NodePorts."""


def update_daemon_nominations(state: State, position: int) -> None:
    """Bring the nominations up to date after an event, and wake the entities that this concerns."""
    daemons = state.daemons
    before = {node: daemons.nominated.get(node, ()) for node in sorted(daemons.changed_nodes)}
    derive_daemon_nominations(state)
    for node, old_pods in before.items():
        old = {pod.key: pod.spec for pod in old_pods}
        new = {pod.key: pod.spec for pod in daemons.nominated.get(node, ())}
        for key, spec in old.items():
            if new.get(key) != spec:
                hints.wake_on_pod_removed(state, node, spec, position)
        for key, spec in new.items():
            if old.get(key) != spec:
                hints.wake_on_pod_placed(state, node, spec, position)
                retry_nominated_to(state, node, position)


def derive_daemon_nominations(state: State) -> None:
    """Compute the nominations of the changed nodes, and leave the queue as it is."""
    daemons = state.daemons
    for node in sorted(daemons.changed_nodes):
        if fitting := _fitting_daemon_pods(state, node):
            daemons.nominated[node] = tuple(_nominated_copy(pod, node) for pod in fitting)
        else:
            daemons.nominated.pop(node, None)
    daemons.changed_nodes.clear()


def _fitting_daemon_pods(state: State, node: str) -> list[Pod]:
    """Return the pending Pods that fit on `node` together, in the order of kube-scheduler's queue."""
    if node not in state.nodes or node not in state.daemons.keys_by_node:
        return []
    pending = [state.pods[key] for key in state.daemons.keys_by_node[node]]
    pending.sort(key=lambda pod: (-pod.spec.priority, pod.arrival))
    residents = [state.pods[key] for key in state.pods_by_node.pods_on(node)]
    fitting: list[Pod] = []
    for pod in filter(_only_needs_room, pending):
        staying = (other for other in residents if not _may_preempt(pod, other))
        if _fits_beside(pod.spec.shape, state.nodes.facts(node), (*staying, *fitting)):
            fitting.append(pod)
    return fitting


def _only_needs_room(pod: Pod) -> bool:
    """Return False if the Pod is gated or being deleted, or was refused for a reason such as a volume."""
    if pod.spec.gates or pod.deletion is not None:
        return False
    if pod.condition is None or pod.condition.reason != UNSCHEDULABLE:
        return True
    reasons = pod.condition.message.partition("preemption: ")[0]
    return any(words in reasons for words in _LACK_OF_ROOM)


def _may_preempt(pod: Pod, other: Pod) -> bool:
    return pod.spec.preemption_policy == PREEMPT_LOWER and other.spec.priority < pod.spec.priority


def _fits_beside(shape: PodShape, node: NodeFacts, others: Iterable[Pod]) -> bool:
    used = Counter[str]()
    for other, count in Counter(pod.spec.shape for pod in others).items():
        if ports_conflict(shape.host_ports, other.host_ports):
            return False
        for resource, amount in ((PODS, 1), *other.requests):
            used[resource] += count * int(amount)
    return fits_if_empty(node, shape) and all(
        used[resource] + int(amount) <= int(node.allocatable.get(resource, 0))
        for resource, amount in ((PODS, 1), *shape.requests)
    )


def _nominated_copy(pod: Pod, node: str) -> Pod:
    nominated = copy(pod)
    nominated.nominated = node
    nominated.spec = replace(pod.spec, shape=_shared_shape(hints.requests_and_ports_of(pod.spec.shape)))
    return nominated


@bounded_cache(256, key_bytes=2048)
def _shared_shape(shape: PodShape) -> PodShape:
    """Return one object for equal shapes, so that a cycle groups the Pods of a DaemonSet quickly."""
    return shape
