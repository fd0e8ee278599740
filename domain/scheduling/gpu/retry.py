"""No backoff after a refusal for room: a gang is tried again as soon as that would start it, and not before.

The rule: go through the queue in its order. The next decision is the first attempt of an entity that is new
or has changed, or the first attempt of a refused entity that has an effect. A refusal that only repeats is
not logged.

To try every refused entity after every event would be slow. Two shortcuts leave the result as it is:

- Entities with the same demand stand in one line. If the nodes cannot have enough Pods of that demand
  (`Places`), the whole line is skipped, until capacity is freed or a reservation changes.
- If the capacity is there but a filter refuses the Pods, the attempt is not repeated until something changes.
"""

from collections.abc import Hashable, Iterator
from heapq import merge

from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gpu.order import turn_at
from ganger.domain.scheduling.gpu.release import releasable
from ganger.domain.scheduling.gpu.reservation import Purpose
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.scheduling.places import Places
from ganger.domain.scheduling.policy import Attempt
from ganger.domain.state.queue import ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.state.refused import Demand
from ganger.domain.state.state import State


def next_decision(state: State, now: int, attempt: Attempt) -> Decision | None:
    queue = state.queue
    due = queue.first_due(now)
    # 1. Without refused entities and reservations, the head of the queue is next.
    if not queue.refused.lines and not reservations(state, now):
        return None if due is None else attempt(due)
    changes = tuple(queue.last_changes), len(state.listed), state.observed, _timed_rules(state, now)
    refused_again: set[Hashable] = state.remembered(next_decision, changes, set)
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
    """The entity that is `due`, and the refused entities for which there may be room, in their order."""
    queue, order, reserved = state.queue, turn_at(state, now), reservations(state, now)
    stamp = queue.last_changes[ChangeKind.FREED], _timed_rules(state, now)
    unmet: set[tuple[Demand, str | None]] = state.remembered(_candidates, stamp, set)
    places = Places(state, now)

    def may_fit(demand: Demand | None, holder: str | None = None) -> bool:
        if demand is None or (demand, holder) in unmet:
            return demand is None
        if (places if holder is None else Places(state, now, holder)).may_fit(demand):
            return True
        unmet.add((demand, holder))
        return False

    # Some entities cannot share the answer for their line, because they have room of their own.
    holders = {each.entity for each in reserved if each.purpose is Purpose.LONG_WAIT}
    changed = (queue.entities[name] for _, name in queue.refused.lines.get(None, ()))
    alone = {name for each in reserved for name in each.entities} - holders
    alone.update(state.entity_name(state.pods[key]) for key in state.nominated)
    alone.update(each.name for each in changed if each.verdict is LastOutcome.WAITING)
    alone.update(name for name in holders if may_fit(queue.refused.demand_of(name), name))
    alone.update(() if due is None else (due.name,))
    lines = (
        (queue.entities[name] for _, name in line if name not in alone and name not in holders)
        for demand, line in queue.refused.lines.items()
        if demand is not None and may_fit(demand)
    )
    singles = sorted((queue.entities[name] for name in alone if name in queue.entities), key=order)
    yield from merge(singles, *lines, key=order)


def _timed_rules(state: State, now: int) -> object:
    """What an attempt depends on that can change by time alone."""
    return reservations(state, now), [root.subject for root in releasable(state, now)]


def _attempt_key(state: State, entity: Entity, now: int) -> Hashable:
    """A value that is equal for entities whose attempts have the same result."""
    if entity.is_pod:
        pod = state.pods[entity.key]
        has_room = pod.nominated or any(entity.name in each.entities for each in reservations(state, now))
        if not has_room and not state.has_claims([pod]):
            return pod.spec
    return entity.name, entity.changed
