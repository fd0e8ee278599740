"""Decodes the State at which a log begins, and adds the facts that its encoding may lack."""

from collections.abc import Callable, Iterable, Sequence

from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.state.snapshots.codec import FORMAT, decode_state
from ganger.domain.state.snapshots.reread_manifests import manifest_positions, reread_manifests
from ganger.domain.state.state import State
from ganger.store.beginnings import LogStart
from ganger.store.chain import StoredEvent

type EventsAt = Callable[[Sequence[int]], Iterable[StoredEvent]]
"""Reads the events of a log at sorted positions, also those that it retains from before its start."""


def state_at_start(start: LogStart | None, events_at: EventsAt) -> State:
    """Return the State of `start`, or an empty one. Raises CorruptLog if it cannot be read."""
    if start is None:
        return State()
    line = start.state
    state = decode_state(line.state)
    return state if line.format == FORMAT else with_reread_manifests(state, events_at)


def with_reread_manifests(state: State, events_at: EventsAt) -> State:
    """Complete a State that an earlier release may have encoded."""
    stored = events_at(manifest_positions(state))
    return reread_manifests(state, (EVENT_READER.decode_event(each.type, each.line) for each in stored))
