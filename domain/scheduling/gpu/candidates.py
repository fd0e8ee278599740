"""The entities that are worth an attempt under the policy `gpu`, in their order.

A refused entity is left out if the nodes cannot take enough Pods of its `MinimumDemand` (`CapacityBound`).
The nodes that it avoids do not count for it. Held nodes count only if it is exempt from a hold.
A group is also left out while its last refusal stands (`standing_refusals`).

The work follows the entities that come out, not those that wait. A whole class of demands is left out if its
least demand cannot be met, and a demand of another class is checked only when its first entity is next. A
demand that cannot be met is remembered until capacity is freed or a reservation changes.
"""

from collections.abc import Hashable, Iterator
from functools import cached_property, partial
from heapq import heappop, heappush, merge
from itertools import filterfalse
from typing import Final, NamedTuple

from ganger.domain.objects import Pod
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.gpu.avoided_nodes import (
    needs_plugin_devices,
    nodes_closed_by_device_errors,
    refusals_still_in_force,
)
from ganger.domain.scheduling.gpu.contenders import hold_order_key
from ganger.domain.scheduling.gpu.holds import is_exempt_from_hold
from ganger.domain.scheduling.gpu.order import GpuOrder, LazyBucket
from ganger.domain.scheduling.gpu.release import releasable_gangs
from ganger.domain.scheduling.gpu.reservation import ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.scheduling.gpu.standing_refusals import does_refusal_stand
from ganger.domain.state.deadlines import latest_deadline, time_limits_revision
from ganger.domain.state.gpu.demand_classes import DemandClass
from ganger.domain.state.state import State

_SPARE_ENTRIES: Final = 64


def entities_worth_attempting(
    state: State, now: int, order: GpuOrder, due: Entity | None
) -> Iterator[Entity]:
    """Yield, in scheduling order, the jobs due for an attempt and the refused jobs that may fit now."""
    queue, backlog = state.queue, state.gpu.backlog
    reserved, capacity = active_reservations(state, now), _FitChecker(state, now)
    stays_refused = partial(does_refusal_stand, state, now=now)
    # 1. An entity with a reservation or a nominated node may use capacity that others in its bucket may not.
    # It is always a candidate, unless it only holds nodes: then it is checked against its own bound.
    holders = {each.entity for each in capacity.holds}
    reserved_or_nominated = {name for each in reserved for name in each.entities} - holders
    reserved_or_nominated.update(state.entity_name(state.pods[key]) for key in state.nominated)
    individual_names = reserved_or_nominated | {
        name
        for name in holders
        if (demand := backlog.refused.demand_of(name)) is None
        or capacity.may_fit(demand, name, backfills=True)
    }
    queued = (name for name in individual_names if name in queue.entities)
    individuals = sorted((queue.entities[name] for name in filterfalse(stays_refused, queued)), key=order)
    # 2. All other entities are in buckets. Those without a demand, such as new entities, need no capacity.
    buckets: list[LazyBucket] = [(line[0][0], iter(line)) for line in backlog.without_demand.lines.values()]
    for of_class in backlog.classes.by_rounded.values():
        if not all(map(stays_refused, of_class.entity_names())):
            buckets += capacity.buckets_that_may_fit(of_class)

    def is_candidate(entity: Entity) -> bool:
        if entity.name in reserved_or_nominated or entity.name in holders or stays_refused(entity.name):
            return False
        if (demand := backlog.refused.demand_of(entity.name)) is not None:
            return capacity.may_start(entity, demand)
        return (
            entity.verdict is LastOutcome.WAITING
            or entity is due
            or queue.lane_of(entity, now) is Lane.ACTIVE
        )

    # 3. Merge both kinds in the order of the policy.
    others = filter(is_candidate, order.merge_buckets_in_order(buckets))
    return merge(individuals, others, key=order) if individuals else others


class _FitChecker:
    """Checks cheaply, with a cache, whether waiting jobs might fit, using `CapacityBound`."""

    def __init__(self, state: State, now: int) -> None:
        reserved = active_reservations(state, now)
        released = [root.subject for root in releasable_gangs(state, now)]
        room = [(each.entities, each.priority, each.purpose, each.shares) for each in reserved]
        stamp = state.queue.last_changes[ChangeKind.FREED], room, released
        self.holds = [each for each in reserved if each.purpose is ReservationPurpose.LONG_WAIT]
        self._state, self._now = state, now
        self._unmet: set[Hashable] = state.cached(_FitChecker, stamp, set)
        self._met: set[Hashable] = set()
        self._bounds: dict[tuple[str | None, bool], CapacityBound] = {}
        self._has_plugins = bool(state.config.added_plugins)

    def may_start(self, entity: Entity, demand: MinimumDemand) -> bool:
        """Whether a job may fit on nodes that it does not avoid. Held nodes count only if it may use them."""
        state, now = self._state, self._now
        skipped = (each.node for each in refusals_still_in_force(state, entity, now))
        avoided = self._closed_nodes_for(entity.namespace, demand).union(skipped)
        if self.may_fit(demand, avoided=avoided):
            return True
        return self._is_exempt_from_any_hold(entity) and self.may_fit(demand, backfills=True, avoided=avoided)

    def buckets_that_may_fit(self, of_class: DemandClass) -> list[LazyBucket]:
        """Return buckets of those jobs of a demand class that may fit, on free nodes or on held ones."""
        # A filter of another package can refuse a smaller Pod where it allows a larger one.
        is_unknown, least = self._has_plugins and len(of_class.lines) > 1, of_class.lower_bound_demand
        if not (is_unknown or self.may_fit(least, backfills=bool(self.holds))):
            return []
        buckets: list[LazyBucket] = []
        if is_unknown or self.may_fit(least):
            for part, heads in of_class.heads.items():
                buckets.append(
                    (
                        heads[0][0],
                        of_class.entities_in_order(
                            part, partial(self._may_fit_on_open_nodes, part.namespace)
                        ),
                    )
                )
        if self.holds:
            as_long_as = None if self._class_may_backfill_hold(of_class) else self._is_ahead_of_a_holder
            for part, heads in of_class.heads.items():
                if as_long_as is None or as_long_as(heads[0][1]):
                    takes = partial(self._fits_only_on_held_nodes, part.namespace)
                    buckets.append((heads[0][0], of_class.entities_in_order(part, takes, as_long_as)))
        return buckets

    def may_fit(
        self,
        demand: MinimumDemand,
        holder: str | None = None,
        *,
        backfills: bool = False,
        avoided: frozenset[str] = frozenset(),
    ) -> bool:
        if (key := (demand, holder, backfills, avoided)) in self._unmet:
            return False
        if key in self._met:
            return True
        if (holder, backfills) not in self._bounds:
            self._bounds[holder, backfills] = CapacityBound(
                self._state, self._now, holder, backfills=backfills
            )
        fits = self._bounds[holder, backfills].may_fit(demand, avoided)
        (self._met if fits else self._unmet).add(key)
        return fits

    def _may_fit_on_open_nodes(
        self, namespace: str, demand: MinimumDemand, *, backfills: bool = False
    ) -> bool:
        return self.may_fit(demand, backfills=backfills, avoided=self._closed_nodes_for(namespace, demand))

    def _fits_only_on_held_nodes(self, namespace: str, demand: MinimumDemand) -> bool:
        return not self._may_fit_on_open_nodes(namespace, demand) and self._may_fit_on_open_nodes(
            namespace, demand, backfills=True
        )

    def _closed_nodes_for(self, namespace: str, demand: MinimumDemand) -> frozenset[str]:
        state = self._state
        is_closed = state.gpu.setbacks.device_errors and needs_plugin_devices(state, demand)
        return frozenset(nodes_closed_by_device_errors(state, namespace, self._now) if is_closed else ())

    def _is_exempt_from_any_hold(self, entity: Entity) -> bool:
        return any(is_exempt_from_hold(self._state, entity, hold, self._now) for hold in self.holds)

    def _class_may_backfill_hold(self, of_class: DemandClass) -> bool:
        """Whether some job of a demand class may use held nodes, due to its deadline or its owner Pod."""
        state, index = self._state, backfill_index(self._state, self._now)
        ends = [each.expected_end_us for each in self.holds if each.expected_end_us is not None]
        if ends and index.any_entity_ends_by(state, of_class, max(ends)):
            return True
        return any(map(self._is_exempt_from_any_hold, index.entities_owned_by_pods(state, of_class)))

    def _is_ahead_of_a_holder(self, name: str) -> bool:
        """Whether the named job holds nodes, or precedes a current holder in the order for holds."""
        state = self._state
        return (
            name in state.gpu.holds
            or hold_order_key(state, state.queue.entities[name]) < self._last_holder_order_key
        )

    @cached_property
    def _last_holder_order_key(self) -> tuple[int, bool, int, int, int]:
        return max(
            hold_order_key(self._state, self._state.queue.entities[each.entity]) for each in self.holds
        )


# Whether any waiting entity of a class could be exempt from a hold by its deadline or by its owner.
#
# Few entities are, so the search for the next attempt should not ask each. The end of an entity that starts
# at `now` only moves later with time. So an end that was computed earlier is a lower bound, and a heap of
# these bounds has at its top the only entities that could end in time.


def backfill_index(state: State, now: int) -> BackfillIndex:
    """Return the up-to-date BackfillIndex. It is rebuilt when a Job's or Workload's time limit changes."""
    found = state.cached(backfill_index, time_limits_revision(state), BackfillIndex)
    found.index_changed_entities(state, now)
    return found


class _ClassEntries(NamedTuple):
    ends: list[tuple[int, int, str]]
    """A heap of the entities with a deadline: a lower bound for the end, the version, and the name."""
    owned: dict[str, int]
    """The versions of the entities whose Pods are all owned by other Pods."""


class BackfillIndex:
    """An index of the waiting jobs that may be allowed to run on nodes held for another gang.

    Each demand class is indexed on first use. An entry becomes stale when its job's version changes.
    """

    def __init__(self) -> None:
        self._classes: dict[MinimumDemand, _ClassEntries] = {}
        self._now = self._version = self._entries = 0

    def index_changed_entities(self, state: State, now: int) -> None:
        queue, backlog = state.queue, state.gpu.backlog
        if now < self._now or self._entries > 2 * len(queue.entities) + _SPARE_ENTRIES:
            self._classes, self._entries = {}, 0
        self._now = now
        for name in queue.names_changed_since(self._version) if self._classes else ():
            if (of_class := backlog.classes.class_of(name)) and of_class.rounded in self._classes:
                self._index_entity(state, self._classes[of_class.rounded], name)
        self._version = queue.newest_version

    def any_entity_ends_by(self, state: State, of_class: DemandClass, moment: int) -> bool:
        """Whether some job of a demand class, if started now, would reach its deadline by `moment`."""
        ends = self._entries_of_class(state, of_class).ends
        while ends and ends[0][0] <= moment:
            _, version, name = ends[0]
            is_current = state.queue.version_of(name) == version
            end = latest_deadline(state, _live_pending_pods(state, name), self._now) if is_current else None
            if end is not None and end <= moment:
                return True
            heappop(ends)
            if end is not None:
                heappush(ends, (end, version, name))
        return False

    def entities_owned_by_pods(self, state: State, of_class: DemandClass) -> Iterator[Entity]:
        queue, owned = state.queue, self._entries_of_class(state, of_class).owned
        for name in [name for name, version in owned.items() if queue.version_of(name) != version]:
            del owned[name]
        return map(queue.entities.__getitem__, owned)

    def _entries_of_class(self, state: State, of_class: DemandClass) -> _ClassEntries:
        if (entries := self._classes.get(of_class.rounded)) is None:
            entries = self._classes[of_class.rounded] = _ClassEntries([], {})
            self._entries += 1
            for name in of_class.entity_names():
                self._index_entity(state, entries, name)
        return entries

    def _index_entity(self, state: State, to: _ClassEntries, name: str) -> None:
        pods, version = _live_pending_pods(state, name), state.queue.version_of(name)
        if (end := latest_deadline(state, pods, self._now)) is not None:
            heappush(to.ends, (end, version, name))
            self._entries += 1
        if all(pod.owner is not None for pod in pods):
            to.owned[name] = version
            self._entries += end is None


def _live_pending_pods(state: State, name: str) -> list[Pod]:
    return [pod for pod in state.pending_pods_of(state.queue.entities[name]) if pod.deletion is None]
