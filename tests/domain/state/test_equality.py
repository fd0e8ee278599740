"""Two States are equal exactly if their snapshots are."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger import State, decide, fold
from ganger.domain.state.snapshots import codec
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.testing import MemoryCluster, group, memory_clusters, node, pod


@given(memory_clusters(min_size=8), st.data())
def test_the_same_log_gives_equal_states_whatever_their_caches(cluster, data):
    events = cluster.events
    cut = data.draw(st.integers(0, len(events) - 1))
    earlier = fold(State(), events[:cut])
    decide(cluster.state, cluster.now)
    cluster.state.cached("anything", None, list)
    assert fold(State(), events) == cluster.state
    assert fold(decode_state(encode_state(earlier)), events[cut:]) == cluster.state
    assert fold(earlier.fork(), events[cut:]) == cluster.state
    assert earlier != cluster.state


@given(memory_clusters(min_size=4), memory_clusters(min_size=4))
def test_states_at_one_position_are_equal_exactly_if_their_snapshots_are(one, other):
    first, second = State(), State()
    for first_event, second_event in zip(one.events, other.events, strict=False):
        fold(first, [first_event])
        fold(second, [second_event])
        assert (first == second) == (encode_state(first) == encode_state(second))


def test_equality_compares_each_part_of_a_snapshot():
    in_groups = {"workloads", "without_preemption_policy"}
    encoded = set(codec._EncodedState.__struct_fields__) - {"format", "specs", "kept"} - in_groups
    assert State().contents().keys() == encoded | {"other_objects"}


@pytest.mark.parametrize("field", ["pods", "groups", "node_records"])
def test_the_order_of_objects_counts(field):
    state = MemoryCluster(*(build(name) for build in (pod, group, node) for name in "ab")).state
    other = state.fork()
    setattr(other, field, dict(reversed(getattr(state, field).items())))
    assert state != other


def test_a_state_is_a_key_by_its_identity():
    first, second = State(), State()
    names = {first: "first", second: "second"}
    fold(first, MemoryCluster(node("n")).events)
    assert (names[first], names[second]) == ("first", "second")
    assert first != "first"
