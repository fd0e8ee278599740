"""All capacity that is reserved at a point in time, and what is left for one gang."""

from collections.abc import Sequence

from ganger.domain.nodes.node_usage import NodeUsage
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

    return state.remembered(reservations, (state.position, next_timer(state, now)), find)


def next_timer(state: State, now: int) -> int | None:
    """The first time after `now` at which kept capacity expires, or a gang becomes releasable."""
    policy = state.policy
    assert policy is not None
    timers = state.remembered(
        next_timer,
        state.position,
        lambda: [*ends_of_kept_room(state, policy), *begins_of_releases(state, policy)],
    )
    return min((at for at in timers if at > now), default=None)


def reservations_blocking(state: State, name: str, priority: int, now: int) -> list[Reservation]:
    """The reservations that the entity `name` of `priority` must respect."""
    return [
        each for each in reservations(state, now) if name not in each.entities and each.priority >= priority
    ]


def for_others(state: State, entity: Entity, now: int) -> list[Reservation]:
    """The reservations that `entity` may not use. No hold applies on the nodes kept for its own Pods."""
    own = (each for each in reservations(state, now) if entity.name in each.entities)
    kept = {node for each in own if each.purpose is not Purpose.LONG_WAIT for node in each.nodes}
    return [
        other._replace(shares=tuple(share for share in other.shares if share.node not in kept))
        if kept and other.purpose is Purpose.LONG_WAIT
        else other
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
    return usage
