"""The positions of a decision: an attempt, and the bindings, evictions or holds that were committed with it.

No reader can ever have seen a part of them, so no moment lies between them.
"""

from bisect import bisect_left

from ganger.domain.events.envelope import decode_line
from ganger.store.chain import StoredEvent
from ganger.store.errors import DamagedEvent
from ganger.store.log_reader import ATTEMPT, LogReader


def start_of_decision(log: LogReader, position: int) -> int | None:
    """Return the position of the attempt whose decision has the event at `position`; None if none has it."""
    event = _intact_event(log, position)
    if event is not None and event.type != ATTEMPT:
        event = _intact_event(log, decode_line(event.line).batch)
    return event.position if event is not None and event.type == ATTEMPT else None


def end_of_decision(log: LogReader, position: int) -> int:
    """Return the last position of the decision that has the event at `position`; else `position` itself."""
    following = _intact_event(log, position + 1)
    if following is None or decode_line(following.line).index == 0:
        return position
    attempt = start_of_decision(log, position)
    if attempt is None:
        return position

    def is_beyond(later: int) -> bool:
        event = _intact_event(log, later)
        return event is None or decode_line(event.line).batch != attempt

    step = 1
    while not is_beyond(position + step):
        position, step = position + step, step * 2
    return position + bisect_left(range(position + 1, position + step), True, key=is_beyond)


def _intact_event(log: LogReader, position: int) -> StoredEvent | None:
    """A damaged event belongs to no decision. Whoever needs its content reports the damage."""
    try:
        return log.get(position)
    except DamagedEvent:
        return None
