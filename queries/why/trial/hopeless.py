"""Spares a Trial the attempts for Pods and gangs that plainly cannot fit.

An entity is hopeless if the nodes that it may use have too little capacity for it, even without all Pods that
it could preempt. Other filters can only rule out more nodes. So its attempt would be a refusal that changes
nothing but its own place in the queue, and that needs no diagnosis.

Most such entities would then wait for capacity to be freed. They are set aside, and their refusals are
recorded only before an event that could wake them. Most Trials have no such event.
"""

from collections.abc import Hashable, Iterator, Sequence
from typing import NamedTuple

from msgspec import UNSET

from ganger.domain.log.events import (
    BindingCompleted,
    GroupAttempted,
    Payload,
    PodAssumed,
    PodBound,
    PodUpdated,
)
from ganger.domain.log.scheduler_version import SCHEDULER
from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.state.asks import asks_of, demand_of
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.state.queue import ChangeKind, Entity
from ganger.domain.state.queueing_hints import change_that_helps
from ganger.domain.state.refused import Demand
from ganger.domain.state.state import State


class PlacesNeeded(NamedTuple):
    demand: Demand
    waits_for_room: bool


class Demands:
    """The demands of entities, cached for all forks of a State, unless an entity changed after `position`."""

    def __init__(self, position: int) -> None:
        self._position = position
        self._known: dict[Hashable, PlacesNeeded | None] = {}

    def of(self, state: State, entity: Entity) -> PlacesNeeded | None:
        """What `entity` needs; None if only an attempt can tell whether it fits."""
        if entity.changed > self._position or state.devices.classes:
            return _demand(state, entity)
        key = entity.name, state.has_terms, not state.node_records, *state.waiting_pods(entity.name).pending
        if key not in self._known:
            self._known[key] = _demand(state, entity)
        return self._known[key]


def _demand(state: State, entity: Entity) -> PlacesNeeded | None:
    pods = list(state.pending_of(entity))
    if state.has_claims(pods) or any(pod.deletion is not None for pod in pods):
        return None
    if not entity.is_pod:
        if entity.kind != POD_GROUP:
            return None
        group, bound = state.groups[entity.key], len(state.members_of(entity.key).bound)
        if bound and group.topology_key is not None:  # bound members in several domains would be an error
            return None
    demand, helps = demand_of(state, entity), change_that_helps(state, entity, pods, asks_of(state, entity))
    return None if demand is None else PlacesNeeded(demand, helps is ChangeKind.FREED)


class HopelessEntities:
    """The hopeless entities of one run on `state`. Pass each batch to `before`, and only then fold it."""

    def __init__(self, state: State, demands: Demands) -> None:
        self._state, self._demands = state, demands
        self._aside: list[tuple[Entity, int]] = []
        """The entities that are set aside, each with the time at which it would have been tried."""
        self._capacity = CapacityBound(state)

    def first_other(self, now: int) -> Entity | None:
        """The first entity that is due at `now` and cannot be set aside."""
        queue = self._state.queue
        while (entity := queue.first_due(now)) is not None and not queue.by_clock:
            unmet = self._unmet_demand(entity)
            if unmet is None or not unmet.waits_for_room:
                break
            queue.set_aside(entity.name)
            self._aside.append((entity, now))
        return entity

    def refusal(self, entity: Entity, now: int) -> GroupAttempted | None:
        """The attempt of `entity` without findings, if it is hopeless."""
        return None if self._unmet_demand(entity) is None else self._refused(entity, now)

    def before(self, batch: Sequence[Payload]) -> Iterator[GroupAttempted]:
        """The refusals that must be recorded before `batch`, since it could wake their entities."""
        if not all(isinstance(each, GroupAttempted) for each in batch):
            self._capacity = CapacityBound(self._state)
        if not all(map(self._wakes_no_entity, batch)):
            aside, self._aside = self._aside, []
            yield from (self._refused(entity, at) for entity, at in aside)

    def line_before(self, own: Entity, now: int) -> int:
        """How many times the entities before `own` could fill the free capacity.

        An entity counts only if it will be tried and may fit: no other can take capacity from `own`. Its
        share is the number of Pods that it needs, divided by how many such Pods the nodes could take.
        """
        queue, order = self._state.queue, policy_of(self._state).order(now)
        last = order(own)
        ahead = (each for each in queue.entities.values() if each.gate is None and order(each) < last)
        woken = (each for each in ahead if queue.by_demand or queue.awake(each))
        demands = (found.demand for each in woken if (found := self._demands.of(self._state, each)))
        shares = (
            demand.needed * 1000 // sum(self._capacity.total(shape, demand) for shape, _ in demand.counts)
            for demand in demands
            if self._capacity.may_fit(demand)
        )
        return sum(shares) // 1000

    def put_back(self) -> None:
        """Make the entities that are still set aside due again."""
        while self._aside:
            self._state.queue.put(self._aside.pop()[0])

    def _wakes_no_entity(self, payload: Payload) -> bool:
        """Whether `payload` is an attempt, the binding of a plain Pod, or the start of a Pod."""
        if isinstance(payload, PodBound | PodAssumed):
            bound = self._state.pods[payload.pod]
            return bound.spec.peer.terms is None and bound.nominated is None
        if isinstance(payload, PodUpdated):
            pod = self._state.pods.get(payload.key)
            is_report = payload.object is UNSET and payload.deletion is None
            return is_report and pod is not None and pod.phase == "Pending" and pod.deletion is None
        return isinstance(payload, GroupAttempted | BindingCompleted)

    def _refused(self, entity: Entity, at: int) -> GroupAttempted:
        return GroupAttempted(
            at=at,
            entity=entity.name,
            number=entity.attempts + 1,
            outcome="unschedulable",
            scheduler=SCHEDULER,
            snapshot=self._state.position,
        )

    def _unmet_demand(self, entity: Entity) -> PlacesNeeded | None:
        """The demand of `entity` if it is hopeless; else None.

        A nominated entity is never hopeless, since its refusal can end the nomination. Nor is any entity if a
        plugin of another package is enabled, since that plugin can fail.
        """
        state = self._state
        if state.config.added_plugins or (found := self._demands.of(state, entity)) is None:
            return None
        if state.policy is not None and state.policy.release_short_gang_after_us is not None:
            return None  # time alone can free capacity
        if state.nominated and any(pod.nominated is not None for pod in state.pending_of(entity)):
            return None
        return None if self._capacity.may_fit(found.demand) else found
