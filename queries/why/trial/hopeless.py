"""Spares a Trial the attempts for Pods and gangs that plainly have no room.

An entity is hopeless if the nodes that it may use have too few places for it, even without all Pods that it
could preempt. Other filters can only take places away. So its attempt would be a refusal that changes nothing
but its own place in the queue, and that needs no diagnosis.

Most such entities would then wait for room to be freed. They are set aside, and their refusals are recorded
only before something happens that could wake them. In most Trials nothing does.
"""

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np
from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.log.events import (
    BindingCompleted,
    GroupAttempted,
    Payload,
    PodAssumed,
    PodBound,
    PodUpdated,
)
from ganger.domain.log.scheduler_version import SCHEDULER
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.scheduling.reprieve import remove_units
from ganger.domain.scheduling.victims import units_below
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.state.queue import ChangeKind, Entity
from ganger.domain.state.queueing_hints import change_that_helps
from ganger.domain.state.state import State

_MOST_ON_A_NODE: Final = 2**31


class PlacesNeeded(NamedTuple):
    """An entity starts only if `needed` of its Pods get a place. `counts` are those of each shape."""

    counts: tuple[tuple[PodShape, int], ...]
    needed: int
    scheduler: str
    waits_for_room: bool


class Demands:
    """What entities need. It is kept for all forks of a State, unless they changed after its `position`."""

    def __init__(self, position: int) -> None:
        self._position = position
        self._known: dict[Hashable, PlacesNeeded | None] = {}

    def of(self, state: State, entity: Entity) -> PlacesNeeded | None:
        """None if only an attempt can tell what becomes of `entity`."""
        if entity.changed > self._position or state.devices.classes:
            return _demand(state, entity)
        key = entity.name, state.has_terms, not state.node_records, *state.waiting_pods(entity.name).pending
        if key not in self._known:
            self._known[key] = _demand(state, entity)
        return self._known[key]


def _demand(state: State, entity: Entity) -> PlacesNeeded | None:
    pods, needed = list(state.pending_of(entity)), 1
    if state.has_claims(pods) or any(pod.deletion is not None for pod in pods):
        return None
    if not entity.is_pod:
        if entity.kind != POD_GROUP:
            return None
        group, bound = state.groups[entity.key], len(state.members_of(entity.key).bound)
        if bound and group.topology_key is not None:  # they may be in several domains, which is an error
            return None
        needed = max(group.min_count - bound, 1)
    counts = Counter(pod.spec.shape for pod in pods)
    return PlacesNeeded(
        tuple((replace(shape, images=()), count) for shape, count in counts.items()),  # they only score
        needed,
        pods[0].spec.scheduler,
        change_that_helps(state, entity, pods, state.asks_of(entity)) is ChangeKind.FREED,
    )


class HopelessEntities:
    """Those of one run on `state`. It must see each batch `before` that is folded."""

    def __init__(self, state: State, demands: Demands) -> None:
        self._state, self._demands = state, demands
        self._aside: list[tuple[Entity, int]] = []
        """Each with the time at which it was its turn."""
        self._places: dict[tuple[PodShape, str, int], int] = {}

    def first_other(self, now: int) -> Entity | None:
        """The first entity that is due at `now` and cannot be set aside."""
        queue = self._state.queue
        while (entity := queue.first_due(now)) is not None and not queue.by_clock:
            demand = self._unmet(entity)
            if demand is None or not demand.waits_for_room:
                break
            queue.set_aside(entity.name)
            self._aside.append((entity, now))
        return entity

    def refusal(self, entity: Entity, now: int) -> GroupAttempted | None:
        """The attempt of `entity` without findings, if it is hopeless."""
        return None if self._unmet(entity) is None else self._refused(entity, now)

    def before(self, batch: Sequence[Payload]) -> Iterator[GroupAttempted]:
        """The refusals that must be recorded before `batch`, since it could wake their entities."""
        if not all(isinstance(each, GroupAttempted) for each in batch):
            self._places.clear()
        if not all(map(self._wakes_none, batch)):
            aside, self._aside = self._aside, []
            yield from (self._refused(entity, at) for entity, at in aside)

    def line_before(self, own: Entity) -> int:
        """How many times those could fill the room which are woken, come before `own`, and may each fit."""
        queue, last = self._state.queue, own.order()
        ahead = (each for each in queue.entities.values() if each.hold is None and each.order() < last)
        demands = ((self._demands.of(self._state, each), each) for each in ahead if queue.awake(each))
        shares = (
            demand.needed * 1000 // sum(self._places_for(shape, demand, each) for shape, _ in demand.counts)
            for demand, each in demands
            if demand is not None and self._may_fit(demand, each)
        )
        return sum(shares) // 1000

    def put_back(self) -> None:
        """Let those that are still set aside be due again."""
        while self._aside:
            self._state.queue.put(self._aside.pop()[0])

    def _wakes_none(self, payload: Payload) -> bool:
        """Whether it is an attempt, the binding of a plain Pod, or the start of a Pod."""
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

    def _unmet(self, entity: Entity) -> PlacesNeeded | None:
        """Its demand, if it is hopeless. A refusal can end a nomination, and a plugin can fail."""
        state = self._state
        if state.config.added_plugins or (demand := self._demands.of(state, entity)) is None:
            return None
        if state.nominated and any(pod.nominated is not None for pod in state.pending_of(entity)):
            return None
        return None if self._may_fit(demand, entity) else demand

    def _may_fit(self, demand: PlacesNeeded, entity: Entity) -> bool:
        places = (min(count, self._places_for(shape, demand, entity)) for shape, count in demand.counts)
        return sum(places) >= demand.needed

    def _places_for(self, shape: PodShape, demand: PlacesNeeded, entity: Entity) -> int:
        key = shape, demand.scheduler, entity.priority
        if key not in self._places:
            self._places[key] = _places(self._state, *key)
        return self._places[key]


def _places(state: State, shape: PodShape, scheduler: str, priority: int) -> int:
    """At most so many Pods of `shape` fit, if they preempt all that is below `priority`."""
    usage = state.nodes.for_cycle(state.config.profile(scheduler))
    if not len(usage):
        return 0
    remove_units(state, usage, units_below(state, priority), rules=False)
    rows = np.flatnonzero(eligibility(usage, shape).allowed)
    return int(usage.capacity(shape, rows, _MOST_ON_A_NODE).sum())
