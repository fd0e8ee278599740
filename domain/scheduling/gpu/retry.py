"""No backoff after a refusal for room: a gang is tried again as soon as that would start it, and not before.

The rule: go through the queue in its order. The next decision is the first attempt of an entity that is new
or has changed, or the first attempt of a refused entity that has an effect. A refusal that only repeats is
not logged.

To try every refused entity after every event would be slow. Two shortcuts leave the result as it is:

- Entities with the same demand stand in one line. If the nodes cannot have enough Pods of that demand
  (`CapacityBound`), the whole line is skipped, until capacity is freed or a reservation changes. If only
  a hold is in the way, the entities of the line that may backfill are still tried.
- If the capacity is there but a filter refuses the Pods, the attempt is not repeated until something changes.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from heapq import merge

from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gpu.holds import is_exempt
from ganger.domain.scheduling.gpu.order import GpuOrder, namespaces_compete
from ganger.domain.scheduling.gpu.release import releasable
from ganger.domain.scheduling.gpu.reservation import Purpose, Reservation
from ganger.domain.scheduling.gpu.reservations import for_others, reservations
from ganger.domain.scheduling.policy import Attempt
from ganger.domain.state.queue import ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.state.refused import Demand, Line
from ganger.domain.state.state import State


def next_decision(state: State, now: int, attempt: Attempt) -> Decision | None:
    queue = state.queue
    due = queue.first_due(now)
    # 1. Without refused entities, reservations and other namespaces, the head of the queue is next.
    if not queue.refused.lines and not reservations(state, now) and not namespaces_compete(state):
        return None if due is None else attempt(due)
    refused_again: set[Hashable] = state.remembered(next_decision, _last_change(state, now), set)
    # 2. Go through the entities that may have room, in their order.
    for entity in _candidates(state, now, due):
        # 3. The attempt of a new or changed entity is logged, whatever it finds.
        if entity is due or queue.lane(entity, now) is Lane.ACTIVE:
            return attempt(entity)
        if not entity.rejected or entity.hold is not None:
            continue
        # 4. A refused entity is tried, unless an equal attempt has failed since the last change.
        if (key := _attempt_key(state, entity, now)) in refused_again:
            continue
        decision = attempt(entity)
        # 5. Its attempt is logged only if it has an effect.
        if has_effect(state, entity, decision):
            return decision
        if len(decision.payloads) == 1 and decision.attempt.outcome != "waitingOnPreemption":
            refused_again.add(key)
    return None


def has_effect(state: State, entity: Entity, decision: Decision) -> bool:
    """Whether the new attempt of a refused `entity` is worth its events."""
    if decision.bindings or decision.victims:
        return True
    # Any further event changes a nomination or frees devices. A preemptor does that after its backoff.
    has_changed = max(state.queue.last_changes) > entity.snapshot
    return len(decision.payloads) > 1 and entity.verdict is LastOutcome.REJECTED and has_changed


def _candidates(state: State, now: int, due: Entity | None) -> Iterator[Entity]:
    """The entities that are due, and the refused entities for which there may be room, in their order."""
    queue, order, reserved = state.queue, GpuOrder(state, now), reservations(state, now)
    capacity = _Capacity(state, now)
    # An entity with room of its own cannot share the answer for its line.
    holders = {each.entity for each in reserved if each.purpose is Purpose.LONG_WAIT}
    with_room = {name for each in reserved for name in each.entities} - holders
    with_room.update(state.entity_name(state.pods[key]) for key in state.nominated)
    alone = with_room | {
        name for name in holders if capacity.may_fit(queue.refused.demand_of(name), name, backfills=True)
    }
    singles = sorted((queue.entities[name] for name in alone if name in queue.entities), key=order)
    # The other entities come from the lines. Under None are those that do not simply wait for room.
    lines: list[Line] = []
    for demand, by_namespace in queue.candidates.lines.items():
        if capacity.may_fit(demand):
            lines += by_namespace.values()
        elif holders and capacity.may_fit(demand, backfills=True):
            lines += filter(None, _exempt_from_a_hold(state, by_namespace.values(), now))

    def is_candidate(entity: Entity) -> bool:
        if entity.name in with_room or entity.name in holders:
            return False
        if queue.refused.demand_of(entity.name) is not None or entity.verdict is LastOutcome.WAITING:
            return True
        return entity is due or queue.lane(entity, now) is Lane.ACTIVE

    yield from merge(singles, filter(is_candidate, order.merged(lines)), key=order)


def _exempt_from_a_hold(state: State, lines: Iterable[Line], now: int) -> Iterator[Line]:
    """Of each line, the entities that may start on held nodes. The others are remembered."""
    entities = state.queue.entities
    holds = [each for each in reservations(state, now) if each.purpose is Purpose.LONG_WAIT]
    kept_off: dict[str, int] = state.remembered(_exempt_from_a_hold, _exemptions(state, now), dict)
    for line in lines:
        exempt = []
        for entry in line:
            entity = entities[entry[1]]
            if kept_off.get(entity.name) == entity.changed:
                continue
            if any(is_exempt(state, entity, hold, now) for hold in holds):
                exempt.append(entry)
            elif not any(pod.owner for pod in state.pending_of(entity)):  # an owner can start there later
                kept_off[entity.name] = entity.changed
        yield exempt


class _Capacity:
    """`CapacityBound`, with a memory of the demands that cannot be met until capacity is freed."""

    def __init__(self, state: State, now: int) -> None:
        reserved, released = _timed_rules(state, now)
        room = [(each.entities, each.priority, each.purpose, each.shares) for each in reserved]
        stamp = state.queue.last_changes[ChangeKind.FREED], room, released
        self._unmet: set[tuple[Demand, str | None, bool]] = state.remembered(_Capacity, stamp, set)
        self._state, self._now = state, now
        self._places: dict[tuple[str | None, bool], CapacityBound] = {}

    def may_fit(self, demand: Demand | None, holder: str | None = None, *, backfills: bool = False) -> bool:
        """Without a demand, only an attempt can tell."""
        if demand is None or (demand, holder, backfills) in self._unmet:
            return demand is None
        if (holder, backfills) not in self._places:
            self._places[holder, backfills] = CapacityBound(
                self._state, self._now, holder, backfills=backfills
            )
        if self._places[holder, backfills].may_fit(demand):
            return True
        self._unmet.add((demand, holder, backfills))
        return False


def _last_change(state: State, now: int) -> object:
    """A value that differs after each change that an attempt can notice."""
    return tuple(state.queue.last_changes), len(state.listed), state.observed, _exemptions(state, now)


def _exemptions(state: State, now: int) -> object:
    """A value that differs whenever an unchanged entity may have become exempt from a reservation."""
    deadlines = state.position if state.holds and state.read_objects else None  # of Jobs and Workloads
    # A gang that Kueue has admitted holds early, so an older gang can become exempt by time alone.
    holders = (state.queue.entities[name] for name in state.holds if name in state.queue.entities)
    moment = now if any(each.admitted_us is not None for each in holders) else None
    return _timed_rules(state, now), state.policy, deadlines, moment


def _timed_rules(state: State, now: int) -> tuple[Sequence[Reservation], list[str]]:
    """What an attempt depends on that can change by time alone."""
    return reservations(state, now), [root.subject for root in releasable(state, now)]


def _attempt_key(state: State, entity: Entity, now: int) -> Hashable:
    """A value that is equal for entities whose attempts have the same result."""
    if entity.is_pod:
        pod = state.pods[entity.key]
        binding = [each for each in reservations(state, now) if each.priority >= entity.priority]
        if not pod.nominated and not state.has_claims([pod]) and for_others(state, entity, now) == binding:
            return pod.spec
    return entity.name, entity.changed
