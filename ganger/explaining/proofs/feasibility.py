"""Determines whether a refused entity could be placed at all, as far as that can be shown."""

from typing import NamedTuple

from ganger.domain.errors import PluginError
from ganger.domain.nodes.filter import feasible_nodes
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.placements import UndeterminedDomain, candidate_domains
from ganger.domain.scheduling.policies import group_to_try_for, policy_of
from ganger.domain.scheduling.search.exact import ExactSearch
from ganger.domain.scheduling.search.need import PlacementNeed
from ganger.domain.scheduling.search.pod_kinds import PodKinds, sort_into_kinds
from ganger.domain.scheduling.search.steps import OutOfSteps, Steps
from ganger.domain.scheduling.tree_fit import fit_tree
from ganger.domain.state.gpu.minimum import is_tried_with_followers
from ganger.domain.state.state import State
from ganger.explaining.proofs.demand import placement_need_of
from ganger.explaining.proofs.infeasibility import infeasibility_reason
from ganger.interpreting.describing.figures.node_use import PodPlacement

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
    return _search_for_placement(state, entity, now)


def _search_for_placement(state: State, entity: Entity, now: int) -> Feasibility:
    need = placement_need_of(state, entity).with_one_more_pod()
    usage = policy_of(state).node_usage_for(entity, pods_to_try(state, entity), now)
    members = list(need.all_members())
    if not members or _has_undetermined_domain(need, usage):
        return Feasibility(NOT_FOUND)
    steps = Steps(len(usage), len(members))
    try:
        pods = PodKinds(sort_into_kinds(members, usage), usage, steps)
        search = ExactSearch(need, pods, steps)
        plan = search.find_plan()
    except OutOfSteps:
        return Feasibility(NOT_FOUND)
    if plan is None:
        if not any(
            feasible_nodes(usage, shape).any() for shape in dict.fromkeys(each for _, each in members)
        ):
            return Feasibility(INFEASIBLE, "none of its Pods fit")
        if search.is_complete:
            return Feasibility(INFEASIBLE, "all ways to place its Pods were tried, and none is enough")
    if plan is None or entity.is_pod or fit_tree(state, group_to_try_for(state, entity), usage).succeeded:
        return Feasibility(NOT_FOUND)
    spots = (PodPlacement(pod=pod.name, node=usage.names[row]) for (pod, _), row in plan.placed)
    return Feasibility(NOT_FOUND, missed=tuple(spots))


def _has_undetermined_domain(need: PlacementNeed, usage: NodeUsage) -> bool:
    """Whether a group's running members are not in one domain. That is an error, not a lack of room."""
    try:
        for group in need.self_and_descendants():
            if group.key is not None and group.running:
                candidate_domains(usage.columns, group.key, group.running)
    except UndeterminedDomain:
        return True
    return False
