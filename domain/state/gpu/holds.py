"""Holds: the nodes that the policy `gpu` reserves for waiting gangs. `scheduling/gpu/holds` decides them."""

from typing import TypeAlias

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.log.events import HeldRoom, NodesHeld
from ganger.domain.state.queue import LastOutcome, Queue


class HeldNodes(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A gang has held nodes without a break since `since_us`. `room` is what is reserved for it now."""

    room: tuple[HeldRoom, ...]
    since_us: int


Holds: TypeAlias = dict[str, HeldNodes]
"""By the name of the entity."""


def record_hold(holds: Holds, queue: Queue, held: NodesHeld, at: int) -> None:
    if held.entity not in queue.entities:
        raise CorruptLog(f"{held.entity} cannot hold nodes: it is not in the queue")
    before = holds.pop(held.entity, None)
    if held.room and queue.by_demand:
        holds[held.entity] = HeldNodes(held.room, at if before is None else before.since_us)


def drop_ended_holds(holds: Holds, queue: Queue) -> None:
    """A hold ends without an event of its own when its gang starts, preempts, is gated or is gone."""
    for name in list(holds):
        entity = queue.entities.get(name)
        is_refused = entity is not None and entity.gate is None and entity.verdict is LastOutcome.REJECTED
        if not (queue.by_demand and is_refused):
            del holds[name]
