"""What other jobs can do to the cause of a wait. It follows from the cause, so most Pods need no look."""

import enum
from collections.abc import Iterable
from typing import Final, NamedTuple

from ganger.domain import events as ev
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.state.state import State
from ganger.interpreting.findings.codes import Trait
from ganger.interpreting.findings.finding import Effect, Finding, Outlook, Stage
from ganger.why.case.case import Case

_MOVES_OF_PODS: Final = (
    ev.NodesHeld,
    ev.PodAssumed,
    ev.PodBound,
    ev.PodDeleted,
    ev.PodEvicted,
    ev.PodGroupDeleted,
    ev.PodNominated,
    ev.PodPlaced,
)


class Reach(enum.IntEnum):
    """The Pods of other jobs that can change a cause or its outlook. Each value includes the earlier ones."""

    NONE = 0
    """The job lacks something that no other job has: a label, a member, an image."""
    STAYING = 1
    """The Pods that stay on their nodes: see `occupancy.py`."""
    LEAVING = 2
    """The Pods that leave room which the job does not get at once, as when it is held for another gang."""
    ALL = 3
    """Each Pod that takes or leaves a node, and each reservation. Such a cause passes soon, as a rule."""


class Exposure(NamedTuple):
    """The `reach` of other Pods on the nodes that suit one of `shapes`; without shapes, on all nodes."""

    reach: Reach = Reach.NONE
    shapes: frozenset[PodShape] = frozenset()

    def includes_any(self, state: State, nodes: Iterable[str]) -> bool:
        if not self.shapes:
            return True
        known = (state.nodes.facts(name) for name in nodes if name in state.nodes)
        return any(fits_if_empty(node, shape) for node in known for shape in self.shapes)

    def is_hit_by(self, state: State, payload: ev.Payload) -> bool:
        """Whether an event that `state` already has is within reach. The Pods that stay are left out."""
        if self.reach < Reach.LEAVING:
            return False
        if (node := _node_left(state, payload)) is not None:
            return self.includes_any(state, [node]) and (
                self.reach is Reach.ALL or self._is_unused(state, node)
            )
        if self.reach < Reach.ALL:
            return False
        match payload:
            case ev.PodBound() | ev.PodAssumed() | ev.PodPlaced() | ev.PodEvicted():
                return self.includes_any(state, [payload.node])
            case ev.PodNominated():
                return payload.node is None or self.includes_any(state, [payload.node])
            case ev.NodesHeld():
                return not payload.room or self.includes_any(state, (each.node for each in payload.room))
            case ev.PodDeleted(node=None) | ev.PodGroupDeleted():  # its reservation ends without an event
                return state.policy is not None or not self.shapes
            case _:
                return False

    def _is_unused(self, state: State, node: str) -> bool:
        """Whether a Pod of the job fits on `node`, and its scheduler may leave it waiting nonetheless."""
        if not (state.is_observe_only or state.policy is not None or state.nominated):
            return False  # ganger tries the job again, and that attempt tells
        allocatable, used = state.nodes.facts(node).allocatable, state.nodes.used(node)
        return any(
            all(
                used.get(name, 0) + int(amount) <= int(allocatable.get(name, amount))
                for name, amount in shape.requests
            )
            for shape in self.shapes
        )


def may_hit(payload: ev.Payload) -> bool:
    """Return False for an event that is within the reach of no Exposure."""
    if isinstance(payload, ev.PodUpdated):
        return payload.node is not None
    return isinstance(payload, _MOVES_OF_PODS)


def _node_left(state: State, payload: ev.Payload) -> str | None:
    match payload:
        case ev.PodDeleted() if payload.node is not None and payload.node in state.nodes:
            return payload.node
        case ev.PodUpdated() if payload.node is not None and payload.node in state.nodes:
            pod = state.pods.get(payload.key)
            return payload.node if pod is not None and pod.terminal else None
        case _:
            return None


def exposure_of(case: Case, cause: Finding, outlook: Outlook | None) -> Exposure:
    """Return what can change `cause`, besides the job's own events and the changes of the cluster."""
    is_behind_others = cause.has(Trait.BEHIND_OTHERS)
    if outlook is None or not (cause.is_about_capacity or is_behind_others):
        return Exposure()
    is_of_nodes = cause.stage is Stage.SCHEDULING
    shapes = frozenset(pod.spec.shape for pod in case.job.pending if is_of_nodes)
    if is_behind_others or cause.status is not Effect.BLOCKS:
        return Exposure(Reach.ALL, shapes)
    if not cause.needs_test_of_waiting and not cause.has(Trait.DEADLOCK):
        return Exposure()
    if outlook is Outlook.STUCK or not shapes:
        return Exposure(Reach.STAYING, shapes)
    return Exposure(Reach.ALL if cause.shortage is None else Reach.LEAVING, shapes)
