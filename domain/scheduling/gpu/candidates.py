"""The entities that are worth an attempt under the policy `gpu`, in their order.

A refused entity is left out if the nodes cannot take enough Pods of its `Demand` (`CapacityBound`). The nodes
that it avoids do not count for it. Held nodes count only if it is exempt from a hold.

The work follows the entities that come out, not those that wait. A whole class of demands is left out if its
least demand cannot be met, and a demand of another class is checked only when its first entity is next. A
demand that cannot be met is remembered until capacity is freed or a reservation changes.
"""

from collections.abc import Hashable, Iterator, Sequence
from functools import cached_property, partial
from heapq import heappop, heappush, merge
from typing import Final, NamedTuple

from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.gpu.avoided_nodes import closed_nodes, is_closed_to, skipped_by
from ganger.domain.scheduling.gpu.contenders import turn_to_hold
from ganger.domain.scheduling.gpu.holds import is_exempt
from ganger.domain.scheduling.gpu.order import GpuOrder, LazyLine
from ganger.domain.scheduling.gpu.release import releasable
from ganger.domain.scheduling.gpu.reservation import Purpose, Reservation
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.state.deadlines import latest_end, limits_revision
from ganger.domain.state.demand_classes import DemandClass
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.state.refused import Demand
from ganger.domain.state.state import State

_SPARE_ENTRIES: Final = 64


def candidates(state: State, now: int, order: GpuOrder, due: Entity | None) -> Iterator[Entity]:
    """The entities that are due, and the refused entities that may fit now, in their order."""
    queue, reserved, capacity = state.queue, reservations(state, now), _Capacity(state, now)
    # 1. An entity with a reservation or a nominated node may use capacity that the rest of its line may not.
    # It is always a candidate, unless it only holds nodes: then it is checked against its own bound.
    holders = {each.entity for each in capacity.holds}
    reserved_or_nominated = {name for each in reserved for name in each.entities} - holders
    reserved_or_nominated.update(state.entity_name(state.pods[key]) for key in state.nominated)
    individual_names = reserved_or_nominated | {
        name
        for name in holders
        if (demand := queue.refused.demand_of(name)) is None or capacity.may_fit(demand, name, backfills=True)
    }
    individuals = sorted(
        (queue.entities[name] for name in individual_names if name in queue.entities), key=order
    )
    # 2. All other entities stand in lines. Those without a demand, such as new entities, need no capacity.
    lines: list[LazyLine] = [(line[0][0], iter(line)) for line in queue.without_demand.lines.values()]
    for of_class in queue.classes.by_rounded.values():
        lines += capacity.lines_of(of_class)

    def is_candidate(entity: Entity) -> bool:
        if entity.name in reserved_or_nominated or entity.name in holders:
            return False
        if (demand := queue.refused.demand_of(entity.name)) is not None:
            return capacity.may_start(entity, demand)
        return (
            entity.verdict is LastOutcome.WAITING
            or entity is due
            or queue.lane_of(entity, now) is Lane.ACTIVE
        )

    # 3. Merge both kinds in the order of the policy.
    others = filter(is_candidate, order.merged(lines))
    return merge(individuals, others, key=order) if individuals else others


def timed_rules(state: State, now: int) -> tuple[Sequence[Reservation], list[str]]:
    """The reservations and the releasable gangs: the inputs of an attempt that can change by time alone."""
    return reservations(state, now), [root.subject for root in releasable(state, now)]


class _Capacity:
    """What `CapacityBound` says about the waiting entities in `state` at `now`."""

    def __init__(self, state: State, now: int) -> None:
        reserved, released = timed_rules(state, now)
        room = [(each.entities, each.priority, each.purpose, each.shares) for each in reserved]
        stamp = state.queue.last_changes[ChangeKind.FREED], room, released
        self.holds = [each for each in reserved if each.purpose is Purpose.LONG_WAIT]
        self._state, self._now = state, now
        self._unmet: set[Hashable] = state.cached(_Capacity, stamp, set)
        self._met: set[Hashable] = set()
        self._bounds: dict[tuple[str | None, bool], CapacityBound] = {}
        self._has_plugins = bool(state.config.added_plugins)

    def may_start(self, entity: Entity, demand: Demand) -> bool:
        """The rule of the module, for one entity. `lines_of` has all entities for which it is true."""
        state, now = self._state, self._now
        skipped = (each.node for each in skipped_by(state, entity, now))
        avoided = self._closed(entity.namespace, demand).union(skipped)
        if self.may_fit(demand, avoided=avoided):
            return True
        return self._is_exempt(entity) and self.may_fit(demand, backfills=True, avoided=avoided)

    def lines_of(self, of_class: DemandClass) -> list[LazyLine]:
        """The entities of the class whose demands may be met, and those that may be exempt from a hold."""
        # A filter of another package can refuse a smaller Pod where it allows a larger one.
        is_unknown, least = self._has_plugins and len(of_class.lines) > 1, of_class.least_demand
        if not (is_unknown or self.may_fit(least, backfills=bool(self.holds))):
            return []
        lines: list[LazyLine] = []
        if is_unknown or self.may_fit(least):
            for part, heads in of_class.heads.items():
                lines.append(
                    (heads[0][0], of_class.entities_in_order(part, partial(self._fits, part.namespace)))
                )
        if self.holds:
            as_long_as = None if self._has_backfiller(of_class) else self._is_ahead_of_a_holder
            for part, heads in of_class.heads.items():
                if as_long_as is None or as_long_as(heads[0][1]):
                    takes = partial(self._fits_only_on_held_nodes, part.namespace)
                    lines.append((heads[0][0], of_class.entities_in_order(part, takes, as_long_as)))
        return lines

    def may_fit(
        self,
        demand: Demand,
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

    def _fits(self, namespace: str, demand: Demand, *, backfills: bool = False) -> bool:
        return self.may_fit(demand, backfills=backfills, avoided=self._closed(namespace, demand))

    def _fits_only_on_held_nodes(self, namespace: str, demand: Demand) -> bool:
        return not self._fits(namespace, demand) and self._fits(namespace, demand, backfills=True)

    def _closed(self, namespace: str, demand: Demand) -> frozenset[str]:
        state = self._state
        is_closed = state.gpu.setbacks.device_errors and is_closed_to(state, demand)
        return frozenset(closed_nodes(state, namespace, self._now) if is_closed else ())

    def _is_exempt(self, entity: Entity) -> bool:
        return any(is_exempt(self._state, entity, hold, self._now) for hold in self.holds)

    def _has_backfiller(self, of_class: DemandClass) -> bool:
        """False if no entity of the class is exempt from a hold by its deadline or by its owner."""
        state, index = self._state, backfillers(self._state, self._now)
        ends = [each.expected_end_us for each in self.holds if each.expected_end_us is not None]
        if ends and index.any_ends_by(state, of_class, max(ends)):
            return True
        return any(map(self._is_exempt, index.owned(state, of_class)))

    def _is_ahead_of_a_holder(self, name: str) -> bool:
        """True for a holder, too, whose turn does not follow from its place in the line."""
        state = self._state
        return name in state.gpu.holds or turn_to_hold(state, state.queue.entities[name]) < self._last_turn

    @cached_property
    def _last_turn(self) -> tuple[int, bool, int, int, int]:
        return max(turn_to_hold(self._state, self._state.queue.entities[each.entity]) for each in self.holds)


# Whether any waiting entity of a class could be exempt from a hold by its deadline or by its owner.
#
# Few entities are, so the search for the next attempt should not ask each. The end of an entity that starts
# at `now` only moves later with time. So an end that was computed earlier is a lower bound, and a heap of
# these bounds has at its top the only entities that could end in time.


def backfillers(state: State, now: int) -> "Backfillers":
    """The index of `state`, up to date. It begins anew when a Job or a Workload with a limit changes."""
    found = state.cached(backfillers, limits_revision(state), Backfillers)
    found.catch_up(state, now)
    return found


class _OfClass(NamedTuple):
    ends: list[tuple[int, int, str]]
    """A heap of the entities with a deadline: a lower bound for the end, the version, and the name."""
    owned: dict[str, int]
    """The versions of the entities whose Pods are all owned by other Pods."""


class Backfillers:
    """A class is read at the first question about it. An entry counts only with its entity's version."""

    def __init__(self) -> None:
        self._classes: dict[Demand, _OfClass] = {}
        self._now = self._version = self._entries = 0

    def catch_up(self, state: State, now: int) -> None:
        queue = state.queue
        if now < self._now or self._entries > 2 * len(queue.entities) + _SPARE_ENTRIES:
            self._classes, self._entries = {}, 0
        self._now = now
        for name in queue.names_changed_since(self._version) if self._classes else ():
            if (of_class := queue.classes.class_of(name)) and of_class.rounded in self._classes:
                self._add(state, self._classes[of_class.rounded], name)
        self._version = queue.newest_version

    def any_ends_by(self, state: State, of_class: DemandClass, moment: int) -> bool:
        """Whether an entity of the class must have ended by `moment` if it starts now."""
        ends = self._read(state, of_class).ends
        while ends and ends[0][0] <= moment:
            _, version, name = ends[0]
            is_current = state.queue.version_of(name) == version
            end = latest_end(state, _pods_of(state, name), self._now) if is_current else None
            if end is not None and end <= moment:
                return True
            heappop(ends)
            if end is not None:
                heappush(ends, (end, version, name))
        return False

    def owned(self, state: State, of_class: DemandClass) -> Iterator[Entity]:
        """The entities of the class whose Pods are all owned by other Pods."""
        queue, owned = state.queue, self._read(state, of_class).owned
        for name in [name for name, version in owned.items() if queue.version_of(name) != version]:
            del owned[name]
        return map(queue.entities.__getitem__, owned)

    def _read(self, state: State, of_class: DemandClass) -> _OfClass:
        if (found := self._classes.get(of_class.rounded)) is None:
            found = self._classes[of_class.rounded] = _OfClass([], {})
            self._entries += 1
            for name in of_class.entity_names():
                self._add(state, found, name)
        return found

    def _add(self, state: State, to: _OfClass, name: str) -> None:
        pods, version = _pods_of(state, name), state.queue.version_of(name)
        if (end := latest_end(state, pods, self._now)) is not None:
            heappush(to.ends, (end, version, name))
            self._entries += 1
        if all(pod.owner is not None for pod in pods):
            to.owned[name] = version
            self._entries += end is None


def _pods_of(state: State, name: str) -> list[Pod]:
    return [pod for pod in state.pending_of(state.queue.entities[name]) if pod.deletion is None]
