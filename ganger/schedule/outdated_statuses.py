"""Finds the entities whose Pods may need another status, without a look at all entities that wait.

The status follows from the entity, and the queue knows which entities have changed. But the status also shows
whether nodes are reserved or avoided, and that changes without the entity. Most entities are alike in this
respect: those with the same priority, namespace and Pod shapes get the same answer. So a review asks one of
each bucket. An entity that a reservation names, or whose job a node has refused, is a bucket of its own.

A bucket is outdated only if two reviews in a row find that. When one hold follows another, the moment between
them would otherwise cost two writes for each waiting Pod.
"""

from collections.abc import Iterable
from itertools import filterfalse, islice
from typing import Final, NamedTuple

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import SECOND
from ganger.domain.queue.queue import Entity, Queue
from ganger.domain.scheduling.gpu.reservations import (
    active_reservations,
    is_blocked_by_reservation,
    next_policy_deadline,
)
from ganger.domain.state.gpu.job_records import job_subject_of_entity
from ganger.domain.state.state import State
from ganger.interpreting.describing.avoided_nodes import avoided_nodes

REVIEW_INTERVAL_US: Final = SECOND // 2
MAX_PER_TURN: Final = 200
"""So many entities that have not changed themselves are checked in one turn. Bindings wait for a turn."""


class NodesLeftOut(NamedTuple):
    """Two flags for a pending job: whether nodes that fit it are reserved for another job, or avoided."""

    reserved: bool
    avoided: bool


def has_reserved_or_avoided_nodes(state: State, entity: Entity, now: int) -> NodesLeftOut:
    may_avoid = entity.gate is None and state.gpu.setbacks.has_refusing_nodes
    avoids = may_avoid and bool(avoided_nodes(state, entity, state.pending_pods_of(entity), now))
    return NodesLeftOut(is_blocked_by_reservation(state, entity, now), avoids)


class _Bucket(NamedTuple):
    """A key shared by pending Pods and groups for which the same nodes are reserved or avoided."""

    left_out: NodesLeftOut
    priority: int
    namespace: str
    shapes: frozenset[PodShape]
    is_gated: bool
    only: str | None


class OutdatedStatuses:
    def __init__(self) -> None:
        self._queue: Queue | None = None
        self._version = 0
        """The newest version in that queue at the last call."""
        self._seen: dict[str, tuple[object, _Bucket]] = {}
        """By entity, as of its last check: its own values that decide its Pods' status, and its bucket."""
        self._kinds: dict[_Bucket, dict[str, None]] = {}
        self._unchecked: dict[str, bool] = {}
        """The entities to check in the next turns, and whether they count as outdated in any case."""
        self._named: set[str] = set()
        """The entities for which capacity is reserved."""
        self._refused_jobs: set[str] = set()
        self._surroundings: object = None
        self._needs_review = False
        self._next_review_us = 0
        self._suspects: set[_Bucket] = set()

    def invalidate_all(self) -> None:
        """Mark the status of every pending Pod and group as outdated, to be redone in batches."""
        self._unchecked = dict.fromkeys(self._seen, True)

    def cached_node_exclusion_flags(self, name: str) -> NodesLeftOut:
        return self._seen[name][1].left_out

    def find_outdated_and_gone(self, state: State, now: int) -> tuple[list[Entity], list[str]]:
        """Return the queued Pods and groups whose status is stale, and the names of those that left."""
        queue, entities = state.queue, state.queue.entities
        changed = list(queue.names_changed_since(self._version))[::-1] if queue is self._queue else entities
        self._queue, self._version = queue, queue.newest_version
        names = *changed, *self._track_reservations(state, now), *islice(self._unchecked, MAX_PER_TURN)
        outdated = []
        for name in filter(entities.__contains__, dict.fromkeys(names)):
            is_doubted, before = self._unchecked.get(name), self._unindex_entity(name)
            if self._index_entity(state, entities[name], now) != before or is_doubted:
                outdated.append(entities[name])
        # All entities are known now, so the surplus has left. Mostly, those are among the oldest.
        gone = list(islice(filterfalse(entities.__contains__, self._seen), len(self._seen) - len(entities)))
        for name in gone:
            self._unindex_entity(name)
        if self._needs_review and now >= self._next_review_us:
            self._recheck_one_entity_per_bucket(state, now)
        return outdated, gone

    def _track_reservations(self, state: State, now: int) -> list[str]:
        """Track reserved and avoided nodes. Return the names of jobs that gained or lost a reservation."""
        setbacks = state.gpu.setbacks
        reserved = [(each.entities, each.priority, each.nodes) for each in active_reservations(state, now)]
        refusing = setbacks.has_refusing_nodes and (state.position, next_policy_deadline(state, now))
        surroundings = (reserved or refusing) and (reserved, refusing, state.nodes.current_columns())
        if surroundings == self._surroundings:
            return []
        self._surroundings, self._needs_review = surroundings, True
        if not setbacks.refusals.keys() <= self._refused_jobs:  # no index has the single Pods of a job
            self._queue_for_recheck(self._seen)
        self._refused_jobs = set(setbacks.refusals)
        before, self._named = self._named, {name for entities, _, _ in reserved for name in entities}
        return sorted(before ^ self._named)

    def _recheck_one_entity_per_bucket(self, state: State, now: int) -> None:
        differing = [
            kind
            for kind, names in self._kinds.items()
            if has_reserved_or_avoided_nodes(state, state.queue.entities[next(reversed(names))], now)
            != kind.left_out
        ]
        for kind in filter(self._suspects.__contains__, differing):
            self._queue_for_recheck(self._kinds[kind])
        self._suspects = set(differing)
        self._needs_review, self._next_review_us = bool(differing), now + REVIEW_INTERVAL_US

    def _queue_for_recheck(self, names: Iterable[str]) -> None:
        for name in names:
            self._unchecked.setdefault(name, False)

    def _index_entity(self, state: State, entity: Entity, now: int) -> object:
        """Index a queued Pod or group, and return the values that determine its Pods' status."""
        name, refused = entity.name, self._refused_jobs
        is_apart = name in self._named or (bool(refused) and job_subject_of_entity(state, entity) in refused)
        kind = _Bucket(
            has_reserved_or_avoided_nodes(state, entity, now),
            entity.priority,
            entity.namespace,
            frozenset(pod.spec.shape for pod in state.pending_pods_of(entity)),
            entity.gate is not None,
            name if is_apart else None,
        )
        values = entity.changed, entity.last_attempt, entity.errors, entity.gate, kind.left_out
        self._seen[name] = values, kind
        self._kinds.setdefault(kind, {})[name] = None
        return values

    def _unindex_entity(self, name: str) -> object:
        """Remove a Pod or group from the index; return its stored status inputs, None if unknown."""
        if name not in self._seen:
            return None
        values, kind = self._seen.pop(name)
        self._unchecked.pop(name, None)
        del self._kinds[kind][name]
        if not self._kinds[kind]:
            del self._kinds[kind]
        return values
