"""The queue of an observed cluster: what its scheduler is to place, and the gangs that other systems hold."""

from itertools import count

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.explaining.members_that_differ import cause_of_difference
from ganger.domain.explaining.queue_listing import QueuedEntity, QueueListing, list_queue
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.state.queue import Lane
from ganger.domain.state.state import State
from ganger.queries.gaps import not_watched_at
from ganger.queries.held_gangs import HeldGang, held_gangs
from ganger.queries.if_admitted import planned_pods
from ganger.worker.cluster import Cluster


def observed_queue(cluster: Cluster, state: State, now: int) -> QueueListing:
    """The queue of `state` at `now` (microseconds). Held gangs are the last of the gated ones."""
    listing = replace(list_queue(state, now), not_watched=not_watched_at(cluster.log, now) or UNSET)
    listing = replace(listing, waiters=tuple(_as_agreed(state, waiter) for waiter in listing.waiters))
    held = list(held_gangs(cluster, state))
    if not held:
        return listing
    later = [each for each in listing.waiters if each.lane == Lane.INCOMPLETE]
    earlier = listing.waiters[: len(listing.waiters) - len(later)]
    places = count(sum(each.lane == Lane.GATED for each in earlier) + 1)
    rows = [_row(cluster, state, gang, place) for gang, place in zip(held, places, strict=False)]
    return replace(listing, waiters=(*earlier, *rows, *later))


def _as_agreed(state: State, waiter: QueuedEntity) -> QueuedEntity:
    """`waiter`, which no node helps if its own Pods and groups differ where they must not."""
    entity = state.queue.entities[waiter.entity]
    if entity.is_pod or waiter.lane != Lane.UNSCHEDULABLE:
        return waiter
    cause = cause_of_difference(state, entity)
    if cause is None:
        return waiter
    return replace(waiter, waits_for=f"when one of its own Pods or groups changes: {cause.text}")


def _row(cluster: Cluster, state: State, gang: HeldGang, place: int) -> QueuedEntity:
    pods, priority = planned_pods(cluster, state, gang.group)
    return QueuedEntity(
        entity=gang.group.subject,
        lane=Lane.GATED,
        place=place,
        priority=priority,
        pods=pods,
        attempts=gang.said.attempts,
        since=rfc3339_micro(gang.group.created_us),
        due=None,
        waits_for=gang.waits_for,
    )
