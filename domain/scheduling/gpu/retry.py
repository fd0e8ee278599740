"""No backoff after a refusal for room: a gang is tried again as soon as that would start it, and not before.

The rule: go through the queue in its order. The next decision is the first attempt of an entity that is new
or has changed, or the first attempt of a refused entity that has an effect. A refusal that only repeats is
not logged.

To try every refused entity after every event would be slow. Two shortcuts leave the result as it is:

- Entities with the same demand stand in one line. If the nodes cannot have enough Pods of that demand
  (`Places`), the whole line is skipped, until capacity is freed or a reservation changes. If only
  a hold is in the way, the entities of the line that may backfill are still tried.
- If the capacity is there but a filter refuses the Pods, the attempt is not repeated until something changes.
"""

from collections.abc import Hashable, Iterator
from heapq import merge

from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gpu.order import GpuOrder, namespaces_compete
from ganger.domain.scheduling.gpu.release import releasable
from ganger.domain.scheduling.gpu.reservation import Purpose
from ganger.domain.scheduling.gpu.reservations import for_others, reservations
from ganger.domain.scheduling.places import Places
from ganger.domain.scheduling.policy import Attempt
from ganger.domain.state.queue import ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.state.refused import Demand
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
    demands = [
        demand for demand in queue.candidates.lines if capacity.may_fit(demand, backfills=bool(holders))
    ]
    blocked = {demand for demand in demands if holders and not capacity.may_fit(demand)}
    kept_off: set[tuple[str, int]] = state.remembered(_candidates, _last_change(state, now), set)

    def is_candidate(entity: Entity) -> bool:
        if entity.name in with_room or entity.name in holders or (entity.name, entity.changed) in kept_off:
            return False
        if (demand := queue.refused.demand_of(entity.name)) is None:
            is_due = entity is due or queue.lane(entity, now) is Lane.ACTIVE
            return is_due or entity.verdict is LastOutcome.WAITING
        if demand in blocked and not _has_exemption(state, entity, now):
            kept_off.add((entity.name, entity.changed))
            return False
        return True

    lines = (line for demand in demands for line in queue.candidates.lines[demand].values())
    yield from merge(singles, filter(is_candidate, order.merged(lines)), key=order)


class _Capacity:
    """`Places`, with a memory of the demands that cannot be met until capacity is freed."""

    def __init__(self, state: State, now: int) -> None:
        stamp = state.queue.last_changes[ChangeKind.FREED], _timed_rules(state, now)
        self._unmet: set[tuple[Demand, str | None, bool]] = state.remembered(_Capacity, stamp, set)
        self._state, self._now = state, now
        self._places: dict[tuple[str | None, bool], Places] = {}

    def may_fit(self, demand: Demand | None, holder: str | None = None, *, backfills: bool = False) -> bool:
        """Without a demand, only an attempt can tell."""
        if demand is None or (demand, holder, backfills) in self._unmet:
            return demand is None
        if (holder, backfills) not in self._places:
            self._places[holder, backfills] = Places(self._state, self._now, holder, backfills=backfills)
        if self._places[holder, backfills].may_fit(demand):
            return True
        self._unmet.add((demand, holder, backfills))
        return False


def _has_exemption(state: State, entity: Entity, now: int) -> bool:
    """Whether `entity` may use reserved room that others of its priority may not, as by backfill."""
    binding = [each for each in reservations(state, now) if each.priority >= entity.priority]
    return for_others(state, entity, now) != binding


def _last_change(state: State, now: int) -> object:
    """A value that differs after each change that an attempt can notice."""
    queue = state.queue
    # What may start on held nodes depends on the deadlines of Jobs and Workloads, too. And a gang that Kueue
    # has admitted holds early, so an older gang can become exempt from its hold by time alone.
    deadlines = state.position if state.holds and state.read_objects else None
    is_early = any(
        queue.entities[name].admitted_us is not None for name in state.holds if name in queue.entities
    )
    rules = _timed_rules(state, now), deadlines, now if is_early else None
    return tuple(queue.last_changes), len(state.listed), state.observed, rules


def _timed_rules(state: State, now: int) -> object:
    """What an attempt depends on that can change by time alone."""
    return reservations(state, now), [root.subject for root in releasable(state, now)]


def _attempt_key(state: State, entity: Entity, now: int) -> Hashable:
    """A value that is equal for entities whose attempts have the same result."""
    if entity.is_pod:
        pod = state.pods[entity.key]
        if not pod.nominated and not state.has_claims([pod]) and not _has_exemption(state, entity, now):
            return pod.spec
    return entity.name, entity.changed
