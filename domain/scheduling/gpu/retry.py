"""No backoff after a refusal for room: a gang is tried again as soon as that would start it, and not before.

The next decision is the first in the order of the queue that changes something, or whose entity is new or has
changed. A refusal that only repeats is not logged. All else here finds that decision quickly:

- Entities with one demand stand in one line. If the nodes have too few places, the whole line is passed over.
  That stays so until room is freed, or a reservation moves.
- Where there are places, but rules or claims refuse them, the attempt is made once for each change.
"""

from collections.abc import Hashable, Iterator
from heapq import merge
from typing import TypeAlias

from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gpu.order import WITHOUT_ROOM, Turn, turn_at
from ganger.domain.scheduling.gpu.release import releasable
from ganger.domain.scheduling.gpu.reservation import Purpose
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.scheduling.places import Places
from ganger.domain.scheduling.policy import Attempt
from ganger.domain.state.queue import ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.state.refused import Demand, Line
from ganger.domain.state.state import State

_InTurn: TypeAlias = tuple[Turn, str, Demand | None]
"""An entity by its name, with the demand that there must be places for; None if only an attempt can tell."""


def next_decision(state: State, now: int, attempt: Attempt) -> Decision | None:
    queue = state.queue
    due = queue.first_due(now)
    if not queue.refused.lines and not reservations(state, now):
        return None if due is None else attempt(due)
    rules = reservations(state, now), [root.subject for root in releasable(state, now)]
    changes = tuple(queue.last_changes), len(state.listed), state.observed
    in_vain: set[Hashable] = state.remembered(next_decision, (changes, rules), set)
    for entity in _in_turn(state, now, due, rules):
        if entity is due or queue.lane(entity, now) is Lane.ACTIVE:
            return attempt(entity)
        if (
            not entity.rejected
            or entity.hold is not None
            or (like := _likeness(state, entity, now)) in in_vain
        ):
            continue
        decision = attempt(entity)
        if decision.bindings or decision.victims:
            return decision
        if len(decision.payloads) == 1:
            if decision.attempt.outcome != "waitingOnPreemption":
                in_vain.add(like)
        elif entity.verdict is LastOutcome.REJECTED and max(queue.last_changes) > entity.snapshot:
            return decision  # it nominates, or frees devices. A preemptor does that after its backoff.
    return None


def _in_turn(state: State, now: int, due: Entity | None, rules: object) -> Iterator[Entity]:
    """The entity that is `due`, and the refused ones for which there may be room."""
    queue, turn = state.queue, turn_at(state, now)
    too_few: set[tuple[str, Demand]] = state.remembered(
        _in_turn, (queue.last_changes[ChangeKind.FREED], rules), set
    )
    holders = {each.entity for each in reservations(state, now) if each.purpose is Purpose.LONG_WAIT}
    names = {each.entity for each in reservations(state, now)} - holders
    names.update(state.entity_name(state.pods[key]) for key in state.nominated)
    waiting = (queue.entities[name] for _, name in queue.refused.lines.get(None, ()))
    names.update(each.name for each in waiting if each.name in holders or each.verdict is LastOutcome.WAITING)
    names.update(() if due is None else (due.name,))
    apart: list[_InTurn] = [
        (turn(queue.entities[name]), name, None) for name in names if name in queue.entities
    ]
    apart += ((turn(queue.entities[name]), name, queue.refused.demand_of(name)) for name in holders - names)

    def turns(demand: Demand, line: Line) -> Iterator[_InTurn]:
        for order, name in line:
            if ("", demand) in too_few:
                return
            if name not in names and name not in holders:
                yield (order[0], WITHOUT_ROOM, order), name, demand

    lines = [
        turns(key, line) for key, line in queue.refused.lines.items() if key and ("", key) not in too_few
    ]
    places, passed = Places(state, now), set[tuple[str, Demand]]()
    for _, name, demand in merge(sorted(apart), *lines):
        if demand is not None and (asker := (name if name in holders else "", demand)) not in passed:
            if asker in too_few or not (Places(state, now, name) if name in holders else places).may_fit(
                demand
            ):
                too_few.add(asker)
                continue
            passed.add(asker)
        yield queue.entities[name]


def _likeness(state: State, entity: Entity, now: int) -> Hashable:
    """Equal for entities whose attempts come out alike."""
    if entity.is_pod:
        pod = state.pods[entity.key]
        has_room = pod.nominated or any(each.entity == entity.name for each in reservations(state, now))
        if not has_room and not state.has_claims([pod]):
            return pod.spec
    return entity.name, entity.changed
