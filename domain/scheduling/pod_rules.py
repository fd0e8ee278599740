"""Whether rules about other Pods apply (affinity, anti-affinity, spreading), and the shapes of Pods then.

Without such rules, Pods that differ only in labels have one shape, and one look at the nodes does for all.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.plugins.registry import any_plugin_reads_pod_labels
from ganger.domain.objects import Pod, SchedulingSpec
from ganger.domain.state.state import State


def inter_pod_rules_apply(state: State, pods: Iterable[Pod]) -> bool:
    """Whether one of `pods`, or any bound or nominated Pod, has inter-Pod affinity or spread rules."""
    return state.has_affinity_terms or any(pod.spec.shape.peer is not None for pod in pods)


def current_shape(state: State, pod: Pod, *, rules: bool) -> PodShape:
    """Return a Pod's shape. With `rules`, it includes what affinity and spread rules match on (`peer`)."""
    shape = state.shape_of(pod)
    return replace(shape, peer=state.affinity_peer_of(pod)) if rules else shape


def pods_with_shapes(state: State, pods: Sequence[Pod]) -> list[tuple[Pod, PodShape]]:
    """Pair each Pod with its shape, the fields that affect scheduling. Equal shapes share one object.

    Namespace and labels are a part of it only if rules about other Pods apply, or a plugin reads them.
    A Pod with volumes or devices has a shape of its own.
    """
    members = _pods_with_peer_shapes(state, pods)
    if not state.has_claims(pods):
        return members
    return [(pod, _shape_with_claims(state, pod, shape)) for pod, shape in members]


def _shape_with_claims(state: State, pod: Pod, shape: PodShape) -> PodShape:
    if not state.has_claims([pod]):
        return shape
    served = {request.resource for request in state.requests_served_by_devices(pod.spec)}
    counted = state.shape_of(pod)
    from_devices = tuple(sorted(served.union(counted.from_devices)))
    return replace(shape, claimant=pod.key, requests=counted.requests, from_devices=from_devices)


def _pods_with_peer_shapes(state: State, pods: Sequence[Pod]) -> list[tuple[Pod, PodShape]]:
    if not inter_pod_rules_apply(state, pods) and not any_plugin_reads_pod_labels(state.config.added_plugins):
        return [(pod, pod.spec.shape) for pod in pods]
    seen: dict[SchedulingSpec, PodShape] = {}
    shapes: dict[PodShape, PodShape] = {}
    for pod in pods:
        if pod.spec not in seen:
            shape = replace(pod.spec.shape, peer=pod.spec.peer)
            seen[pod.spec] = shapes.setdefault(shape, shape)
    return [(pod, seen[pod.spec]) for pod in pods]
