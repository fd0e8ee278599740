"""The requests of a waiting entity. The queue stores them after a refusal, to see which change may help."""

from collections import Counter

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import POD_GROUP
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import Entity, RefusedRequest
from ganger.domain.state.state import State


def refused_request_of(state: State, entity: Entity, *, is_refused: bool = True) -> RefusedRequest:
    """Return the Pod shapes, count and topology that `entity` requests, without Pods being deleted."""
    shapes = [pod.spec.shape for pod in state.pending_pods_of(entity) if pod.deletion is None]
    demand = demand_of(state, entity) if state.gpu.policy is not None and is_refused else None
    return RefusedRequest(
        tuple(dict.fromkeys(shapes)), len(shapes), _child_topology_keys(state, entity), demand
    )


def demand_of(state: State, entity: Entity) -> MinimumDemand | None:
    """Return the minimum that a waiting job needs to bind any Pod; None if gated or without Pods to try."""
    pods = [pod for pod in state.pending_pods_of(entity) if pod.deletion is None]
    if entity.gate is not None or not pods:
        return None
    needed, key = 1, None
    if not entity.is_pod:
        tree = state.tree_of(entity)
        needed = 1 if tree.group.followers else max(state.count_missing_pods(tree.group), 1)
        key = None if state.has_bound_pods(tree.group) else tree.group.topology_key
    counts = Counter(pod.spec.shape for pod in pods)
    unscored = tuple((_without_score_fields(shape), count) for shape, count in counts.items())
    return MinimumDemand(
        unscored, needed, entity.priority, pods[0].spec.scheduler, key, entity.admitted_us is not None
    )


def _child_topology_keys(state: State, entity: Entity) -> tuple[str, ...]:
    if entity.is_pod or entity.kind == POD_GROUP or state.group_of(entity.name) is None:
        return ()
    _, *below = state.tree_of(entity).groups()
    return tuple(sorted({group.topology_key for group in below if group.topology_key is not None}))


@bounded_cache(1024, key_bytes=2048)
def _without_score_fields(shape: PodShape) -> PodShape:
    return msgspec.structs.replace(shape, images=(), preferred=())
