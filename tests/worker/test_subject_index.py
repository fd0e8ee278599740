"""An index that moves between copies equals a scan of each copy's events."""

from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.events import Event, NodeDeleted
from ganger.worker.cluster_copy import SubjectIndex


@given(st.lists(st.tuples(st.integers(0, 9), st.sampled_from("abc")), min_size=8))
def test_index_has_only_the_events_of_the_copy_that_asks(steps):
    index = SubjectIndex()
    copies = [[]]
    for source, name in steps:
        earlier = copies[source % len(copies)]
        events = [*earlier, Event(len(earlier) + 1, 0, NodeDeleted(key=name, uid=""))]
        copies.append(events)

        names = {each.payload.key for each in events}
        scanned = {
            f"Node/{key}": [each.position for each in events if each.payload.key == key] for key in names
        }
        assert index.of(events) == scanned
