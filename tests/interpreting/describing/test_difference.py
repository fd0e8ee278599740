from hypothesis import given

from ganger.domain.events import Event
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.interpreting.describing.difference import diff_states
from support.objects.strategies import logs

TURNED = {"created": "deleted", "deleted": "created"}


@given(logs())
def test_a_state_does_not_differ_from_itself(events: list[Event]) -> None:
    state = fold(State(), events)

    assert diff_states(state, copy_state(state), then=state.at, now=state.at).same


@given(logs(min_size=2))
def test_swapping_the_two_states_inverts_their_difference(events: list[Event]) -> None:
    early, late = fold(State(), events[: len(events) // 2]), fold(State(), events)
    there = diff_states(early, late, then=early.at, now=late.at)
    back = diff_states(late, early, then=late.at, now=early.at)

    assert [(each.object, TURNED.get(each.change, each.change)) for each in there.objects] == [
        (each.object, each.change) for each in back.objects
    ]
    assert [(each.entity, each.before, each.after) for each in there.lanes] == [
        (each.entity, each.after, each.before) for each in back.lanes
    ]
