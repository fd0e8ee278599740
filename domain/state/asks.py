"""What a waiting entity asks for. The queue keeps this after a refusal, to tell which change may help."""

from collections import Counter
from functools import lru_cache

import msgspec

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.state.queue import Asks, Entity
from ganger.domain.state.refused import Demand
from ganger.domain.state.state import State


def asks_of(state: State, entity: Entity, *, is_refused: bool = True) -> Asks:
    """What `entity` asks for, without its Pods that are being deleted."""
    shapes = [pod.spec.shape for pod in state.pending_of(entity) if pod.deletion is None]
    demand = demand_of(state, entity) if state.queue.by_demand and is_refused else None
    return Asks(tuple(dict.fromkeys(shapes)), len(shapes), _chosen_keys(state, entity), demand)


def demand_of(state: State, entity: Entity) -> Demand | None:
    """The least that `entity` needs for an attempt to bind a Pod; None if it cannot be tried."""
    pods = [pod for pod in state.pending_of(entity) if pod.deletion is None]
    if entity.gate is not None or not pods:
        return None
    needed, key = 1, None
    if not entity.is_pod:
        tree = state.tree_of(entity)
        needed = 1 if tree.group.followers else max(fewest_lacking(state, tree), 1)
        key = None if state.has_bound(tree.group) else tree.group.topology_key
    counts = Counter(pod.spec.shape for pod in pods)
    unscored = tuple((_unscored(shape), count) for shape, count in counts.items())
    return Demand(
        unscored, needed, entity.priority, pods[0].spec.scheduler, key, entity.admitted_us is not None
    )


def fewest_lacking(state: State, tree: Tree) -> int:
    """The fewest Pods with which `tree` would get its minimum."""
    if tree.group.kind == POD_GROUP:
        return max(tree.group.min_count - len(state.members_of(tree.group.key).bound), 0)
    return sum(sorted(fewest_lacking(state, child) for child in tree.children)[: tree.group.min_count])


def _chosen_keys(state: State, entity: Entity) -> tuple[str, ...]:
    """The labels of the topology constraints below the root of `entity`."""
    if entity.is_pod or entity.kind == POD_GROUP or state.group_of(entity.name) is None:
        return ()
    _, *below = state.tree_of(entity).groups()
    return tuple(sorted({group.topology_key for group in below if group.topology_key is not None}))


@lru_cache(maxsize=1024)
def _unscored(shape: PodShape) -> PodShape:
    """`shape` without the fields that only scores read."""
    return msgspec.structs.replace(shape, images=(), preferred=())
