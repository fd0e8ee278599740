"""Whether a refused entity could be placed at all, as far as that can be shown."""

from typing import NamedTuple

from ganger.domain.describing.figures import PodPlacement
from ganger.domain.errors import PluginError
from ganger.domain.state.gpu.minimum import followers_complete_minimum, irreplaceable_members
from ganger.domain.state.objects import Group
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State
from ganger.why.explaining.proofs.exhaustive_search import Searched, missed, search
from ganger.why.explaining.proofs.infeasibility import infeasible

INFEASIBLE = "infeasible"
NOT_FOUND = "notFound"


class Feasibility(NamedTuple):
    """`infeasible`, shown by the argument `by`, or `notFound`: a placement may exist.

    `missed` is a placement that exists and that the scheduler does not find.
    """

    proof: str
    by: str | None = None
    missed: tuple[PodPlacement, ...] = ()


def feasibility(state: State, entity: Entity, now: int) -> Feasibility:
    """What can be shown for `entity` in the current cluster, without moving running Pods.

    That is nothing if a plugin of another package is enabled and cannot be used.
    """
    try:
        return _feasibility(state, entity, now)
    except PluginError:
        return Feasibility(NOT_FOUND)


def _feasibility(state: State, entity: Entity, now: int) -> Feasibility:
    if (root := state.group_of(entity.name)) is not None and followers_complete_minimum(state, root):
        return Feasibility(NOT_FOUND)  # the proofs know only Pods that exist
    argument = infeasible(state, entity, now)
    if argument is not None:
        return Feasibility(INFEASIBLE, argument)
    searched = search(state, entity, now)
    if searched is None:
        return Feasibility(NOT_FOUND)
    if not searched.found:
        return Feasibility(INFEASIBLE, _exhausted(searched.steps))
    if not missed(state, entity, searched, now) or _lacks_needed(state, root, searched):
        return Feasibility(NOT_FOUND)
    spots = (PodPlacement(pod=key.rpartition("/")[2], node=node) for key, node in searched.found)
    return Feasibility(NOT_FOUND, missed=tuple(spots))


def _lacks_needed(state: State, root: Group | None, searched: Searched) -> bool:
    """Whether the placement leaves out a member that the policy `gpu` counts toward the minimum."""
    if state.policy is None or root is None:
        return False
    leaves = (state.groups[key] for key in state.leaves_of(root.kind, root.key) if key in state.groups)
    needed = {
        key for leaf in leaves for key in irreplaceable_members(state, leaf) if state.pods[key].node is None
    }
    return not needed.issubset(key for key, _ in searched.found)


def _exhausted(steps: int) -> str:
    if not steps:
        return "none of its Pods fit"
    if steps == 1:
        return "the only way to place its Pods was tried, and it is not enough"
    tried = f"all {steps} ways to place its Pods were tried"
    return f"{tried}, and none is enough"
