"""What must fit for an entity to start, as input for proofs."""

from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.scheduling.policies import group_to_try_for
from ganger.domain.scheduling.search.need import PlacementNeed, need_of_group
from ganger.domain.state.state import State


def placement_need_of(state: State, entity: Entity) -> PlacementNeed:
    """Return the Pods and groups that must fit for a waiting Pod or complete group tree to start."""
    if entity.is_pod:
        return PlacementNeed(entity.name, 1, tuple(pods_with_shapes(state, pods_to_try(state, entity))))
    need = need_of_group(group_to_try_for(state, entity))
    return need.with_one_more_pod() if need.is_leaf else need
