"""Determines whether a refused entity could be placed at all, as far as that can be shown."""

from typing import NamedTuple

from ganger.domain.errors import PluginError
from ganger.domain.objects import Group
from ganger.domain.queue.queue import Entity
from ganger.domain.state.gpu.minimum import irreplaceable_members, is_tried_with_followers
from ganger.domain.state.state import State
from ganger.explaining.proofs.exhaustive_search import (
    PlacementSearchResult,
    scheduler_would_miss,
    search_placements,
)
from ganger.explaining.proofs.infeasibility import infeasibility_reason
from ganger.interpreting.describing.figures import PodPlacement

INFEASIBLE = "infeasible"
NOT_FOUND = "notFound"


class Feasibility(NamedTuple):
    """Whether a gang can be placed: `proof` is `infeasible` (reason in `by`), or `notFound` if unproven.

    `missed` is a placement that exists and that the scheduler does not find.
    """

    proof: str
    by: str | None = None
    missed: tuple[PodPlacement, ...] = ()


def check_feasibility(state: State, entity: Entity, now: int) -> Feasibility:
    """Try to show that `entity` can or cannot be placed now, without moving running Pods.

    Nothing is shown if a plugin of another package is enabled and cannot be used.
    """
    try:
        return _determine_feasibility(state, entity, now)
    except PluginError:
        return Feasibility(NOT_FOUND)


def _determine_feasibility(state: State, entity: Entity, now: int) -> Feasibility:
    if (root := state.group_of(entity.name)) is not None and is_tried_with_followers(state, root):
        return Feasibility(NOT_FOUND)  # the proofs know only Pods that exist
    argument = infeasibility_reason(state, entity, now)
    if argument is not None:
        return Feasibility(INFEASIBLE, argument)
    searched = search_placements(state, entity, now)
    if searched is None:
        return Feasibility(NOT_FOUND)
    if not searched.found:
        return Feasibility(INFEASIBLE, _describe_exhausted_search(searched.steps))
    if not scheduler_would_miss(state, entity, searched, now) or _omits_needed_member(state, root, searched):
        return Feasibility(NOT_FOUND)
    spots = (PodPlacement(pod=key.rpartition("/")[2], node=node) for key, node in searched.found)
    return Feasibility(NOT_FOUND, missed=tuple(spots))


def _omits_needed_member(state: State, root: Group | None, searched: PlacementSearchResult) -> bool:
    """Whether the placement leaves out a member that the policy `gpu` counts toward the minimum."""
    if state.policy is None or root is None:
        return False
    leaves = (state.groups[key] for key in state.leaf_group_keys(root.kind, root.key) if key in state.groups)
    needed = {
        key for leaf in leaves for key in irreplaceable_members(state, leaf) if state.pods[key].node is None
    }
    return not needed.issubset(key for key, _ in searched.found)


def _describe_exhausted_search(steps: int) -> str:
    if not steps:
        return "none of its Pods fit"
    if steps == 1:
        return "the only way to place its Pods was tried, and it is not enough"
    tried = f"all {steps} ways to place its Pods were tried"
    return f"{tried}, and none is enough"
