"""Changes leave the sorter in the order of their versions, soon, and it holds only so much."""

from threading import Thread

from hypothesis import given
from hypothesis import strategies as st

from ganger.live.recording.arrivals import Arrival, Changed, ListBegan, ListPart, Scope, WatchBegan
from ganger.live.recording.sorter import HOLD_S, MOST_BYTES, TICK_S, Sorter

PODS, NODES = Scope("pods", "Pod"), Scope("nodes", "Node")


def changed(scope: Scope, version: object) -> Changed:
    return Changed(scope, str(version), None)


def after(sorter: Sorter, *arrivals: Arrival) -> list[Arrival]:
    for arrival in arrivals:
        sorter.put(arrival)
    return sorter.take(0)[0]


def test_a_change_waits_until_each_kind_has_reached_it() -> None:
    sorter = Sorter(lambda: 0)
    after(sorter, WatchBegan(NODES, 0))

    assert after(sorter, changed(PODS, 10)) == []
    assert after(sorter, changed(NODES, 9), changed(NODES, 11)) == [changed(NODES, 9), changed(PODS, 10)]


def test_a_quiet_kind_holds_others_back_for_250_ms_at_most() -> None:
    times = [0.0]
    sorter = Sorter(lambda: times[-1])
    after(sorter, WatchBegan(Scope("namespaces", "Namespace"), 0), changed(PODS, 10))

    times.append(0.25 - TICK_S)

    assert after(sorter, changed(NODES, 9), changed(NODES, 11)) == [changed(NODES, 9), changed(PODS, 10)]


SCOPES = st.sampled_from([PODS, NODES])
ARRIVALS = st.one_of(
    st.builds(changed, SCOPES, st.integers(1, 9) | st.just("opaque")),
    st.builds(ListBegan, SCOPES),
    st.builds(WatchBegan, SCOPES, st.just(0)),
)


@given(st.lists(st.lists(ARRIVALS)))
def test_nothing_is_lost_and_each_watch_keeps_its_order(batches: list[list[Arrival]]) -> None:
    times = [0.0]
    sorter = Sorter(lambda: times[-1])
    taken = []
    for batch in batches:
        taken += after(sorter, *batch)
        times.append(times[-1] + HOLD_S / 2)
    sorter.close()
    taken += after(sorter)

    sent = [each for batch in batches for each in batch]
    assert sorted(taken, key=lambda each: each.scope) == sorted(sent, key=lambda each: each.scope)


def test_a_reader_waits_while_the_sorter_is_full() -> None:
    sorter, part = Sorter(), ListPart(PODS, (), MOST_BYTES)
    sorter.put(part)
    reader = Thread(target=sorter.put, args=(part,))
    reader.start()
    reader.join(0.1)

    assert reader.is_alive()
    assert [sorter.take(60)[0], sorter.take(60)[0]] == [[part], [part]]
