"""Repeats the decisions of a log, and finds the first one that differs."""

from typing import Any

import msgspec

from ganger.domain.cycle import decide
from ganger.domain.events import GroupAttempted
from ganger.domain.reducer import fold
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.state.state import State
from ganger.replay.divergence import Divergence
from ganger.replay.replay import replay
from ganger.replay.sources import ReplaySource
from ganger.testing.differences import (
    MISSING,
    Difference,
    Unequal,
    first_unequal_field,
    first_unequal_state_field,
)
from ganger.testing.failures import REPLAY
from ganger.testing.lines import events_of, initial_state_of


def find_replay_difference(source: ReplaySource) -> Difference | None:
    """Return the first decision that differs in a replay.

    Raises CorruptLog if the hash chain is broken, and AssertionError if every decision was skipped.
    """
    result = replay(source)
    if result.divergence is not None:
        return _divergence_to_difference(result.divergence)
    if not result.same:
        raise AssertionError(
            "None of the decisions in the log could be repeated: they were made by later or unknown rules,"
            " or depend on events before the log begins."
        )
    return None


def _divergence_to_difference(divergence: Divergence) -> Difference:
    attempt = (
        f"The attempt at position {divergence.attempt}"
        f"{f' of {divergence.entity}' if divergence.entity else ''}"
    )
    if divergence.overtaken is not None:
        what = f"{attempt} was committed although an event had made it invalid."
        unequal = Unequal("(position)", divergence.snapshot, divergence.overtaken)
        return Difference(
            what, divergence.position, unequal, ("its snapshot", "that event"), "replay", command=REPLAY
        )
    payloads = [
        MISSING if each is None else msgspec.json.decode(each)
        for each in (divergence.recorded, divergence.decided)
    ]
    unequal = Unequal("(the event)", *payloads)
    if divergence.recorded is not None and divergence.decided is not None and divergence.differences:
        first = divergence.differences[0]
        values = (
            MISSING if each is None else msgspec.json.decode(each) for each in (first.recorded, first.decided)
        )
        unequal = Unequal(first.path, *values)
    what = f"{attempt} is different when repeated."
    return Difference(
        what, divergence.position, unequal, ("in the log", "decided again"), "replay", command=REPLAY
    )


def find_snapshot_decision_difference(source: ReplaySource) -> Difference | None:
    """Return the first decision that differs between the running State and a copy restored from bytes."""
    state = initial_state_of(source)
    for event in events_of(source):
        if isinstance(event.payload, GroupAttempted) and (
            found := _diff_live_vs_restored_decision(state, event.at)
        ):
            return found
        fold(state, (event,))
    return _diff_live_vs_restored_decision(state, state.at)


def _diff_live_vs_restored_decision(state: State, now: int) -> Difference | None:
    before = encode_state(state)
    first, second = decide(state, now), decide(decode_state(before), now)
    if encode_state(state) != before:
        changed = first_unequal_state_field(decode_state(before), state)
        return Difference(
            "Deciding has changed the State.", state.position, changed, ("before", "after"), "snapshot"
        )
    if (
        first == second
        or (unequal := first_unequal_field(decision_to_plain_data(first), decision_to_plain_data(second)))
        is None
    ):
        return None
    what = "The next decision is different when it is made twice."
    return Difference(what, state.position, unequal, ("on the running State", "on a snapshot"), "snapshot")


def decision_to_plain_data(decision: Decision | None) -> dict[str, Any]:
    """Convert a scheduling decision, with its events and dependencies, to JSON-like data for comparison."""
    if decision is None:
        return {"events": []}
    fields = msgspec.structs.asdict(decision)
    events = [{type(each).__name__: each} for each in fields.pop("payloads")]
    encoded = msgspec.json.encode({"events": events, **_with_sorted_sets(fields)})
    return msgspec.json.decode(encoded, type=dict[str, Any])


def _with_sorted_sets(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: sorted(each) if isinstance(each, frozenset) else each for name, each in fields.items()}
