"""No backoff after a refusal for room: a gang is tried again as soon as that would start it, and not before.

The next decision is the first in the order of the queue that changes something, or whose entity is new or has
changed. A refusal that only repeats is not logged. All else here finds that decision quickly:

- Entities with one demand stand in one line. If the nodes have too few places, the whole line is passed over.
  That stays so until room is freed, or a reservation moves.
- Where there are places, but rules or claims refuse them, the attempt is made once for each change.
"""

from collections.abc import Callable, Hashable, Iterator
from heapq import merge
from typing import TYPE_CHECKING

from ganger.domain.scheduling.gpu.order import WITHOUT_ROOM, Turn, turn_at
from ganger.domain.scheduling.gpu.release import releasable
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.scheduling.places import Places
from ganger.domain.state.queue import ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.state.refused import Demand, Line
from ganger.domain.state.state import State

if TYPE_CHECKING:
    from ganger.domain.scheduling.cycle import Decision


def next_decision(state: State, now: int, attempt: "Callable[[Entity], Decision]") -> "Decision | None":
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
    names = {each.entity for each in reservations(state, now)}
    names.update(state.entity_name(state.pods[key]) for key in state.nominated)
    names.update(name for _, name in queue.refused.lines.get(None, ()) if not _is_due(queue.entities[name]))
    names.update(() if due is None else (due.name,))
    apart = sorted((turn(queue.entities[name]), name) for name in names if name in queue.entities)
    stamp = queue.last_changes[ChangeKind.FREED], rules
    too_few: set[Demand] = state.remembered(_in_turn, stamp, set)
    lines = {
        demand: line
        for demand, line in queue.refused.lines.items()
        if demand is not None and demand not in too_few
    }
    places, passed = Places(state, now), set[Demand]()

    def turns(demand: Demand, line: Line) -> Iterator[tuple[Turn, str, Demand]]:
        for order, name in line:
            if demand in too_few:
                return
            if name not in names:
                yield (order[0], WITHOUT_ROOM, order), name, demand

    for _, name, *of_line in merge(apart, *(turns(demand, line) for demand, line in lines.items())):
        for demand in set(of_line) - passed:
            (passed if places.may_fit(demand) else too_few).add(demand)
        if too_few.isdisjoint(of_line):
            yield queue.entities[name]


def _is_due(entity: Entity) -> bool:
    """Of the refused entities that are in no line, these have changed themselves."""
    return entity.verdict is LastOutcome.REJECTED


def _likeness(state: State, entity: Entity, now: int) -> Hashable:
    """Equal for entities whose attempts come out alike."""
    if entity.is_pod:
        pod = state.pods[entity.key]
        has_room = pod.nominated or any(each.entity == entity.name for each in reservations(state, now))
        if not has_room and not state.has_claims([pod]):
            return pod.spec
    return entity.name, entity.changed
