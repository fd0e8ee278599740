"""The queue of a cluster, ganger's own or an observed one."""

from typing import Final

from msgspec.structs import replace

from ganger.domain.state.state import State
from ganger.history.gaps import describe_gaps_at
from ganger.interpreting.describing.contention import (
    find_contested_resource,
    users_of_contested_resource,
    younger_jobs_started_first,
)
from ganger.interpreting.describing.queue_listing import QueuedEntity, QueueListing, list_queue
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.store.skipped_damage import skipped_events, skipping_damage
from ganger.worker.cluster_view import ClusterView
lazy from ganger.history.wait import overtakers_among
lazy from ganger.queue.observed_queue import observed_queue, with_jobs_and_order_of_kueue

MAX_WIDE_ENTITIES: Final = 100
"""A wide listing shows contention for the first entities only: each takes milliseconds."""


@skipping_damage()
def queue_listing_of(cluster: ClusterView, state: State, now: int, *, wide: bool = False) -> QueueListing:
    """Return the scheduling queue at `now` (microseconds). `wide` adds blocking and overtaking jobs."""
    listing = observed_queue(cluster, state, now) if state.is_observe_only else list_queue(state, now)
    if state.read_objects.get(KUEUE_WORKLOAD.name):
        listing = with_jobs_and_order_of_kueue(cluster, state, now, listing)
    if wide:
        listing = with_blockers_and_overtakers(cluster, state, listing)
    return replace(listing, not_watched=describe_gaps_at(cluster, now)) if skipped_events() else listing


def with_blockers_and_overtakers(cluster: ClusterView, state: State, listing: QueueListing) -> QueueListing:
    """Add to the first queue rows the jobs that use the needed capacity, and those that overtook them."""
    first, rest = listing.waiters[:MAX_WIDE_ENTITIES], listing.waiters[MAX_WIDE_ENTITIES:]
    return replace(
        listing, waiters=(*(_row_with_blocking_jobs(cluster, state, each) for each in first), *rest)
    )


def _row_with_blocking_jobs(cluster: ClusterView, state: State, waiter: QueuedEntity) -> QueuedEntity:
    entity = state.queue.entities.get(waiter.entity)
    contention = None if entity is None else find_contested_resource(state, entity)
    if entity is None or contention is None:
        return replace(waiter, held_by=(), overtaken_by=())
    later = younger_jobs_started_first(state, contention)
    overtakers = overtakers_among(cluster, state, next(state.pending_pods_of(entity)), later)
    return replace(
        waiter,
        held_by=tuple(each.subject for each in users_of_contested_resource(state, contention)),
        overtaken_by=tuple(each.subject for each in overtakers),
    )
