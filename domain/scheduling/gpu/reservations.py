"""All capacity that is reserved at a point in time, and what is left for one gang."""

from collections.abc import Sequence

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.eligibility import could_have
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.gpu.avoided_nodes import (
    closed_nodes,
    leave_out,
    leave_out_devices,
    skipped_by,
)
from ganger.domain.scheduling.gpu.holds import is_exempt, logged_holds
from ganger.domain.scheduling.gpu.kept_room import ends_of_kept_room, kept_room, room_of_followers
from ganger.domain.scheduling.gpu.release import begins_of_releases
from ganger.domain.scheduling.gpu.reservation import Purpose, Reservation, reserve
from ganger.domain.scheduling.nominated_nodes import reserving, usage_with_nominated
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State


def reservations(state: State, now: int) -> Sequence[Reservation]:
    """The capacity kept for expected Pods, then the holds. The policy `kube-scheduler` has neither."""
    policy = state.policy
    if policy is None:
        return ()

    def find() -> list[Reservation]:
        return [*kept_room(state, policy, now), *logged_holds(state)]

    return state.cached(reservations, (state.position, next_timer(state, now)), find)


def next_timer(state: State, now: int) -> int | None:
    """The first time after `now` at which a reservation, pause or avoidance ends, or a release begins."""
    policy = state.policy
    assert policy is not None
    timers = state.cached(
        next_timer,
        state.position,
        lambda: [
            *ends_of_kept_room(state, policy),
            *begins_of_releases(state, policy),
            *state.gpu.setbacks.expiry_times(),
        ],
    )
    return min((at for at in timers if at > now), default=None)


def reservations_blocking(state: State, name: str, priority: int, now: int) -> list[Reservation]:
    """The reservations that the entity `name` of `priority` must respect."""
    return [
        each for each in reservations(state, now) if name not in each.entities and each.priority >= priority
    ]


def for_others(state: State, entity: Entity, now: int) -> list[Reservation]:
    """The reservations that `entity` may not use. No hold applies on the nodes kept for its own Pods."""
    if not (reserved := reservations(state, now)):
        return []
    own = [
        each for each in reserved if entity.name in each.entities and each.purpose is not Purpose.LONG_WAIT
    ]
    kept = {node for each in own for node in each.nodes}
    firm = kept.difference(*(each.yielding for each in own))

    def without_own_nodes(hold: Reservation) -> Reservation:
        nodes = firm if hold.priority > entity.priority else kept
        return hold._replace(shares=tuple(share for share in hold.shares if share.node not in nodes))

    return [
        without_own_nodes(other) if kept and other.purpose is Purpose.LONG_WAIT else other
        for other in reservations_blocking(state, entity.name, entity.priority, now)
        if not (other.purpose is Purpose.LONG_WAIT and is_exempt(state, entity, other, now))
    ]


def room_for(state: State, entity: Entity, own: Sequence[Pod], now: int) -> NodeUsage:
    """The node usage in which `entity` is tried with its `own` Pods. Capacity for others counts as used."""
    usage = usage_with_nominated(state, entity.priority, own)
    for other in for_others(state, entity, now):
        reserve(usage, other.shares)
    for leader in reserving(state, entity.priority, own):
        reserve(usage, room_of_followers(state, usage, leader))
    if state.gpu.setbacks.has_refusing_nodes:
        leave_out_devices(usage, closed_nodes(state, entity.namespace, now))
        leave_out(usage, (each.node for each in skipped_by(state, entity, now)))
    return usage


def is_kept_off_nodes(state: State, entity: Entity, now: int) -> bool:
    """Whether capacity is reserved against `entity` on a node that could take one of its Pods."""
    if not (blocking := reservations_blocking(state, entity.name, entity.priority, now)):
        return False
    stamp = reservations(state, now), state.nodes.arranged()
    known = state.cached(is_kept_off_nodes, stamp, dict[tuple[PodShape, str], bool])
    for shape in {pod.spec.shape for pod in state.pending_of(entity)}:
        for each in blocking:
            if (key := (shape, each.entity)) not in known:
                known[key] = any(could_have(state.nodes.facts(node), shape) for node in each.nodes)
            if known[key]:
                return True
    return False
