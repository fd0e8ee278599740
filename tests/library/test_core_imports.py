"""The stable names of the reducer and the scheduler. The manual's example has their normal use."""

import pytest

from ganger import GangerError, State, decide, fold, read_events
from support.paths import REPO


@pytest.mark.parametrize(
    ("path", "message"),
    [
        ("tests/data/snapshots/window-of-format-18.jsonl", "must begin at position 1"),
        ("missing.jsonl", "missing.jsonl"),
    ],
)
def test_read_events_refuses_what_an_empty_state_cannot_fold(path, message):
    with pytest.raises(GangerError, match=message):
        read_events(REPO / path)


def test_an_event_out_of_order_raises_a_ganger_error():
    events = read_events(REPO / "examples/incidents/too-few-gpus.jsonl")
    with pytest.raises(GangerError, match="follows position 0"):
        fold(State(), events[1:])


def test_an_empty_state_has_nothing_to_decide():
    assert decide(State(), 0) is None
