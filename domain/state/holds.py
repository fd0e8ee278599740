"""The holds of the policy `gpu`, as the log has them. `scheduling/gpu/holds` decides them."""

from ganger.domain.errors import CorruptLog
from ganger.domain.log.events import NodesHeld
from ganger.domain.state.objects import HeldNodes
from ganger.domain.state.queue import LastOutcome
from ganger.domain.state.state import State


def record_hold(state: State, held: NodesHeld, position: int, at: int) -> None:
    entity = state.queue.entities.get(held.entity)
    if entity is None:
        raise CorruptLog(f"{held.entity} cannot hold nodes: it is not in the queue")
    before = state.holds.pop(held.entity, None)
    if held.room:
        state.holds[held.entity] = HeldNodes(held.room, at if before is None else before.since_us, position)


def drop_ended_holds(state: State) -> None:
    """A hold ends without an event of its own when its gang starts, preempts, is gated or is gone."""
    for name in list(state.holds):
        entity = state.queue.entities.get(name)
        is_refused = entity is not None and entity.hold is None and entity.verdict is LastOutcome.REJECTED
        if state.policy is None or not is_refused:
            del state.holds[name]
