"""Folds a log in several ways side by side, and finds the first event after which the States differ."""

from bisect import bisect_left
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from ganger.domain.events import Event
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.state.state import State
from ganger.replay.sources import ReplaySource
from ganger.testing.differences import (
    Difference,
    deep_copy_as_plain_data,
    first_unequal_field,
    first_unequal_state_field,
    state_comparison_key,
)
from ganger.testing.lines import events_of, initial_state_of

PIECE_SIZES: Final = (1, 7, 60)
"""The numbers of events that are folded at once."""

_MAX_FORKS: Final = 200
"""A deep copy of a State is slow, so a longer log is forked after every few events."""


class _FoldVariant(NamedTuple):
    """One way to fold a log: `size` events at a time, passing the State through `then` after each batch."""

    name: str
    size: int
    then: Callable[[State], State] = lambda state: state

    def fold(self, state: State, events: Sequence[Event]) -> State:
        for start in range(0, len(events), self.size):
            state = self.then(fold(state, events[start : start + self.size]))
        return state


_ONE_BY_ONE: Final = _FoldVariant("folded once", 1)


def find_fold_nondeterminism(source: ReplaySource, pieces: Sequence[int] = PIECE_SIZES) -> Difference | None:
    """Fold a log in batches, via snapshots and via forks; return the first mismatch of the States.

    States are compared after each batch, since a later event can hide a mismatch.
    """
    events, reference = events_of(source), initial_state_of(source)
    ways = [
        _FoldVariant("folded again", 1),
        *(_FoldVariant(f"folded {size} at once", size) for size in (*pieces, len(events)) if size > 1),
        *(_FoldVariant("through a snapshot", size, _snapshot_round_trip) for size in pieces),
        _FoldVariant("through a fork", max(len(events) // _MAX_FORKS, 1), State.fork),
    ]
    states = [initial_state_of(source) for _ in ways]
    for count, event in enumerate(events, 1):
        expected = state_comparison_key(fold(reference, (event,)))
        for index, way in enumerate(ways):
            if count % way.size == 0 or count == len(events):
                start = (count - 1) // way.size * way.size
                states[index] = way.fold(states[index], events[start:count])
                if state_comparison_key(states[index]) != expected:
                    pair = _earliest_differing_states(source, way, events[:count], start) or (
                        reference,
                        states[index],
                    )
                    return _build_fold_mismatch_report(way, *pair, pieces)
    return None


def _snapshot_round_trip(state: State) -> State:
    return decode_state(encode_state(state))


def _earliest_differing_states(
    source: ReplaySource, way: _FoldVariant, events: Sequence[Event], equal: int
) -> tuple[State, State] | None:
    """Bisect for the first event after which two ways of folding differ, and return both States.

    The first `equal` events are known to agree. Returns None if only the last event differs.
    """

    def fold_both_ways(count: int) -> tuple[State, State]:
        reference, other = (
            each.fold(initial_state_of(source), events[:count]) for each in (_ONE_BY_ONE, way)
        )
        return reference, other

    def states_differ(pair: tuple[State, State]) -> bool:
        return state_comparison_key(pair[0]) != state_comparison_key(pair[1])

    count = bisect_left(
        range(len(events)), True, lo=equal + 1, key=lambda each: states_differ(fold_both_ways(each))
    )
    return pair if count < len(events) and states_differ(pair := fold_both_ways(count)) else None


def _build_fold_mismatch_report(
    way: _FoldVariant, reference: State, other: State, pieces: Sequence[int]
) -> Difference:
    return Difference(
        "The same events give different States.",
        reference.position,
        first_unequal_state_field(reference, other),
        (_ONE_BY_ONE.name, way.name),
        options=() if pieces == PIECE_SIZES else ("--pieces", ",".join(map(str, pieces))),
    )


def find_field_shared_with_fork(source: ReplaySource) -> Difference | None:
    """Find a field that `State.fork` fails to copy, so that an event in one State changes the other."""
    events = events_of(source)
    size = max(len(events) // _MAX_FORKS, 1)
    state = initial_state_of(source)
    for number, start in enumerate(range(0, len(events), size)):
        # The fork goes on in turns with its origin, and each of both with and without shared Pods.
        state, found = _fold_and_check_fork_isolation(state, events[start : start + size], number)
        if found is not None:
            state = fold(initial_state_of(source), events[:start])
            for event in events[start : start + size]:
                state, earlier = _fold_and_check_fork_isolation(state, (event,), number)
                if earlier is not None:
                    return earlier
            return found
    return None


def _fold_and_check_fork_isolation(
    state: State, events: Sequence[Event], turn: int
) -> tuple[State, Difference | None]:
    fork = state.fork(share_pods=turn % 4 < 2)
    idle, state = (state, fork) if turn % 2 else (fork, state)
    before = deep_copy_as_plain_data(idle)
    fold(state, events)
    if (after := deep_copy_as_plain_data(idle)) == before or (
        unequal := first_unequal_field(before, after)
    ) is None:
        return state, None
    what = "State.fork shares a field: an event in one State has changed it in the other State."
    return state, Difference(what, state.position, unequal, ("before the event", "after the event"), "fork")
