"""All capacity that is reserved at a point in time, and what is left for one gang."""

from collections.abc import Sequence

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.avoided_nodes import (
    exclude_node_devices,
    exclude_nodes,
    nodes_closed_by_device_errors,
    refusals_still_in_force,
)
from ganger.domain.scheduling.gpu.holds import is_exempt_from_hold, logged_holds
from ganger.domain.scheduling.gpu.kept_capacity import (
    follower_reservations,
    kept_capacity_expiry_times,
    kept_capacity_reservations,
)
from ganger.domain.scheduling.gpu.release import times_gangs_become_releasable
from ganger.domain.scheduling.gpu.reservation import Reservation, ReservationPurpose, apply_reservations
from ganger.domain.scheduling.nominated_nodes import blocking_preemptors, usage_with_nominated
from ganger.domain.state.state import State


def active_reservations(state: State, now: int) -> Sequence[Reservation]:
    """Return the reservations for expected Pods, then the holds. Empty under the policy `kube-scheduler`."""
    policy = state.policy
    if policy is None:
        return ()

    def list_reservations() -> list[Reservation]:
        return [*kept_capacity_reservations(state, policy, now), *logged_holds(state)]

    return state.cached(
        active_reservations, (state.position, next_policy_deadline(state, now)), list_reservations
    )


def next_policy_deadline(state: State, now: int) -> int | None:
    """Return the next time that a reservation, pause or node avoidance ends, or a gang becomes evictable."""
    policy = state.policy
    assert policy is not None
    timers = state.cached(
        next_policy_deadline,
        state.position,
        lambda: [
            *kept_capacity_expiry_times(state, policy),
            *times_gangs_become_releasable(state, policy),
            *state.gpu.setbacks.expiry_times(),
        ],
    )
    return min((at for at in timers if at > now), default=None)


def reservations_blocking(state: State, name: str, priority: int, now: int) -> list[Reservation]:
    return [
        each
        for each in active_reservations(state, now)
        if name not in each.entities and each.priority >= priority
    ]


def reservations_for_others(state: State, entity: Entity, now: int) -> list[Reservation]:
    """Return the reservations that a job must respect. Holds exclude the nodes kept for its own lost Pods."""
    if not (reserved := active_reservations(state, now)):
        return []
    own = [
        each
        for each in reserved
        if entity.name in each.entities and each.purpose is not ReservationPurpose.LONG_WAIT
    ]
    kept = {node for each in own for node in each.nodes}
    firm = kept.difference(*(each.yielding for each in own))

    def without_own_nodes(hold: Reservation) -> Reservation:
        nodes = firm if hold.priority > entity.priority else kept
        return hold._replace(shares=tuple(share for share in hold.shares if share.node not in nodes))

    return [
        without_own_nodes(other) if kept and other.purpose is ReservationPurpose.LONG_WAIT else other
        for other in reservations_blocking(state, entity.name, entity.priority, now)
        if not (
            other.purpose is ReservationPurpose.LONG_WAIT and is_exempt_from_hold(state, entity, other, now)
        )
    ]


def node_usage_for_attempt(state: State, entity: Entity, own: Sequence[Pod], now: int) -> NodeUsage:
    """Build the node usage for trying a job's Pods, with capacity reserved for other jobs counted as used."""
    usage = usage_with_nominated(state, entity.priority, own)
    for other in reservations_for_others(state, entity, now):
        apply_reservations(usage, other.shares)
    for leader in blocking_preemptors(state, entity.priority, own):
        apply_reservations(usage, follower_reservations(state, usage, leader))
    if state.gpu.setbacks.has_refusing_nodes:
        exclude_node_devices(usage, nodes_closed_by_device_errors(state, entity.namespace, now))
        exclude_nodes(usage, (each.node for each in refusals_still_in_force(state, entity, now)))
    return usage


def is_blocked_by_reservation(state: State, entity: Entity, now: int) -> bool:
    """Whether another job of equal or higher priority has reserved a node that could take this job's Pods."""
    if not (blocking := reservations_blocking(state, entity.name, entity.priority, now)):
        return False
    stamp = active_reservations(state, now), state.nodes.current_columns()
    cache = state.cached(is_blocked_by_reservation, stamp, dict[tuple[PodShape, str], bool])
    for shape in {pod.spec.shape for pod in state.pending_pods_of(entity)}:
        for each in blocking:
            if (key := (shape, each.entity)) not in cache:
                cache[key] = any(fits_if_empty(state.nodes.facts(node), shape) for node in each.nodes)
            if cache[key]:
                return True
    return False
