"""Folds a log in several ways side by side, and finds the first event after which the States differ."""

from bisect import bisect_left
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from ganger.domain.log.events import Event
from ganger.domain.state.reducer import fold
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.state.state import State
from ganger.replay.replay import Source
from ganger.testing.differences import Difference, between_states, first_unequal, picture_of, snapshot_records
from ganger.testing.lines import events_of, first_state

PIECES: Final = (1, 7, 60)
"""How many events are folded at once."""

_MOST_FORKS: Final = 200
"""A picture of a State is slow, so a longer log is forked after every few events."""


class _Way(NamedTuple):
    """Folds `size` events at once, and goes on with what `then` makes of the State."""

    name: str
    size: int
    then: Callable[[State], State] = lambda state: state

    def fold(self, state: State, events: Sequence[Event]) -> State:
        for start in range(0, len(events), self.size):
            state = self.then(fold(state, events[start : start + self.size]))
        return state


_ONE_BY_ONE: Final = _Way("folded once", 1)


def fold_difference(source: Source, pieces: Sequence[int] = PIECES) -> Difference | None:
    """Compares each way with a fold of one event at a time. A later event can hide a difference again."""
    events, reference = events_of(source), first_state(source)
    ways = [
        _Way("folded again", 1),
        *(_Way(f"folded {size} at once", size) for size in (*pieces, len(events)) if size > 1),
        *(_Way("through a snapshot", size, _through_snapshot) for size in pieces),
        _Way("through a fork", max(len(events) // _MOST_FORKS, 1), State.fork),
    ]
    states = [first_state(source) for _ in ways]
    for count, event in enumerate(events, 1):
        expected = _contents(fold(reference, (event,)))
        for index, way in enumerate(ways):
            if count % way.size == 0 or count == len(events):
                start = (count - 1) // way.size * way.size
                states[index] = way.fold(states[index], events[start:count])
                if _contents(states[index]) != expected:
                    pair = _earliest(source, way, events[:count], start) or (reference, states[index])
                    return _between(way, *pair, pieces)
    return None


def _contents(state: State) -> object:
    return encode_state(state), snapshot_records(state)


def _through_snapshot(state: State) -> State:
    return decode_state(encode_state(state))


def _earliest(source: Source, way: _Way, events: Sequence[Event], equal: int) -> tuple[State, State] | None:
    """Both States at the first position after `equal` events that differs; None if that is the last."""

    def both(count: int) -> tuple[State, State]:
        reference, other = (each.fold(first_state(source), events[:count]) for each in (_ONE_BY_ONE, way))
        return reference, other

    def differ(pair: tuple[State, State]) -> bool:
        return _contents(pair[0]) != _contents(pair[1])

    count = bisect_left(range(len(events)), True, lo=equal + 1, key=lambda each: differ(both(each)))
    return pair if count < len(events) and differ(pair := both(count)) else None


def _between(way: _Way, reference: State, other: State, pieces: Sequence[int]) -> Difference:
    return Difference(
        "The same events give different States.",
        reference.position,
        between_states(reference, other),
        (_ONE_BY_ONE.name, way.name),
        options=() if pieces == PIECES else ("--pieces", ",".join(map(str, pieces))),
    )


def fork_difference(source: Source) -> Difference | None:
    """Finds a field that `State.fork` shares: it changes in one State when the other State gets an event."""
    events = events_of(source)
    size = max(len(events) // _MOST_FORKS, 1)
    state = first_state(source)
    for number, start in enumerate(range(0, len(events), size)):
        # The fork goes on in turns with its origin, and each of both with and without shared Pods.
        state, found = _fold_beside_fork(state, events[start : start + size], number)
        if found is not None:
            state = fold(first_state(source), events[:start])
            for event in events[start : start + size]:
                state, earlier = _fold_beside_fork(state, (event,), number)
                if earlier is not None:
                    return earlier
            return found
    return None


def _fold_beside_fork(state: State, events: Sequence[Event], turn: int) -> tuple[State, Difference | None]:
    fork = state.fork(share_pods=turn % 4 < 2)
    idle, state = (state, fork) if turn % 2 else (fork, state)
    before = picture_of(idle)
    fold(state, events)
    if (after := picture_of(idle)) == before or (unequal := first_unequal(before, after)) is None:
        return state, None
    what = "State.fork shares a field: an event in one State has changed it in the other State."
    return state, Difference(what, state.position, unequal, ("before the event", "after the event"), "fork")
