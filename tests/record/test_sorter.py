"""The sorter releases changes in the order of their versions, soon, and its buffer is bounded."""

import json
from threading import Thread

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.interpreting.observing.observer import Observation
from ganger.record.arrivals import Arrival, Changed, ListBegan, ListEnded, ListPart, Scope, WatchBegan
from ganger.record.change_sorter import (
    EARLY_POD_DELAY_S,
    LATE_WATCH_S,
    MAX_BUFFER_BYTES,
    REORDER_DELAY_S,
    TICK_S,
    ChangeSorter,
)
from ganger.record.dependencies import Reading
from ganger.sources.api_server.watches import parse_pod_watch_line
from ganger.testing.manifests import pod

PODS, NODES = Scope("pods", "Pod"), Scope("nodes", "Node")
EVENTS, WORKLOADS = Scope("events", "Event"), Scope("workloads.kueue.x-k8s.io", "Workload")
JOBS, GROUPS = Scope("jobs.batch", "Job"), Scope("podgroups.scheduling.k8s.io", "PodGroup")
CLAIMS = Scope("resourceclaims.resource.k8s.io", "ResourceClaim")


def changed(scope: Scope, version: object) -> Changed:
    return Changed(scope, str(version), None)


def put_and_take(sorter: ChangeSorter, *arrivals: Arrival) -> list[Arrival]:
    for arrival in arrivals:
        sorter.put(arrival)
    return sorter.take(0)[0]


def test_change_is_released_only_once_every_watch_has_reached_its_version() -> None:
    sorter = ChangeSorter(lambda: 0)
    put_and_take(sorter, WatchBegan(NODES, 0))

    assert put_and_take(sorter, changed(PODS, 10)) == []
    assert put_and_take(sorter, changed(NODES, 9), changed(NODES, 11)) == [
        changed(NODES, 9),
        changed(PODS, 10),
    ]


def test_idle_watch_delays_changes_of_other_kinds_by_at_most_250_ms() -> None:
    times = [0.0]
    sorter = ChangeSorter(lambda: times[-1])
    put_and_take(sorter, WatchBegan(Scope("namespaces", "Namespace"), 0), changed(PODS, 10))

    times.append(0.25 - TICK_S)

    assert put_and_take(sorter, changed(NODES, 9), changed(NODES, 11)) == [
        changed(NODES, 9),
        changed(PODS, 10),
    ]


def pod_change(version, change="ADDED", metadata=None, status=None, **fields) -> Changed:
    made = pod("p", **fields) | {"status": status or {}}
    made["metadata"] |= {"resourceVersion": str(version), **(metadata or {})}
    line = json.dumps({"type": change, "object": made}, separators=(",", ":"))
    return Changed(PODS, *parse_pod_watch_line(f"{line}\n".encode()))


def other_change(scope: Scope, version, change="MODIFIED") -> Changed:
    seen = Observation(change, scope.api_group, scope.kind, {"metadata": {"name": "x"}})
    return Changed(scope, str(version), seen)


CURRENT = Reading({}, is_complete=True)


class Scheduler:
    """A sorter that hurries Pods, in virtual time. The watches of Nodes and groups are quiet."""

    def __init__(self, *arrivals: Arrival, reading: Reading | None = CURRENT) -> None:
        self.now_s = 0.0
        self.sorter = ChangeSorter(lambda: self.now_s, hurries_pods=True)
        assert self.released(WatchBegan(NODES, 0), WatchBegan(GROUPS, 0, version="5"), *arrivals) == []
        self.now_s = EARLY_POD_DELAY_S
        if reading is not None:
            self.sorter.read_for_new_pods(lambda *_: reading)

    def released(self, *arrivals: Arrival, at_s: float | None = None) -> list[int]:
        self.now_s = at_s or self.now_s
        taken = put_and_take(self.sorter, *arrivals)
        return [int(each.version) for each in taken if isinstance(each, Changed)]


@pytest.mark.parametrize(
    ("arrivals", "released"),
    [
        pytest.param([pod_change(10)], [10], id="single Pod"),
        pytest.param(
            [pod_change(10), other_change(EVENTS, 9), other_change(EVENTS, 11)], [9, 10], id="Events"
        ),
        pytest.param([pod_change(9, "MODIFIED", node="n"), pod_change(10)], [9, 10], id="after a binding"),
        pytest.param([other_change(JOBS, 9), pod_change(10)], [9, 10], id="after a Job"),
        pytest.param([other_change(WORKLOADS, 9), pod_change(10)], [9, 10], id="after a Workload"),
        pytest.param([other_change(GROUPS, 9), pod_change(10)], [9, 10], id="after a group"),
        pytest.param([other_change(CLAIMS, 9, "ADDED"), pod_change(10)], [9, 10], id="after a new claim"),
        pytest.param([other_change(CLAIMS, 9), pod_change(10)], [], id="after the release of a claim"),
        pytest.param([other_change(GROUPS, 9, "DELETED"), pod_change(10)], [], id="after a deleted group"),
        pytest.param([pod_change(10), other_change(NODES, 9)], [], id="after a change of a Node"),
        pytest.param([pod_change(9, "DELETED", node="n"), pod_change(10)], [], id="after a deletion"),
        pytest.param(
            [pod_change(9, "MODIFIED", status={"phase": "Failed"}, node="n"), pod_change(10)],
            [],
            id="after an end",
        ),
        pytest.param([pod_change(9, "MODIFIED"), pod_change(10)], [], id="after the removal of a gate"),
        pytest.param([pod_change(8), pod_change(9, "DELETED"), pod_change(10)], [8], id="around a deletion"),
    ],
)
def test_new_pod_is_released_early_unless_an_older_change_needs_ordering(arrivals, released) -> None:
    assert Scheduler(*arrivals).released() == released


def test_a_recorder_hurries_no_pod() -> None:
    sorter = ChangeSorter(lambda: 0)
    put_and_take(sorter, WatchBegan(NODES, 0))

    assert put_and_take(sorter, pod_change(10)) == []


def test_a_watch_that_was_resumed_is_current_for_older_objects() -> None:
    assert Scheduler(pod_change(10), reading=Reading({GROUPS: 5}, is_complete=True)).released() == [10]


@pytest.mark.parametrize("is_complete", [True, False])
def test_new_pod_waits_beyond_the_usual_delay_for_a_watch_that_is_known_to_be_late(is_complete) -> None:
    scheduler = Scheduler(pod_change(10), reading=Reading({GROUPS: 9}, is_complete))

    assert scheduler.released(at_s=LATE_WATCH_S / 2) == []
    assert scheduler.released(other_change(GROUPS, 9)) == [9, 10]


def test_a_list_does_not_release_a_pod_whose_watch_is_late() -> None:
    scheduler = Scheduler(pod_change(10), other_change(EVENTS, 11), reading=Reading({GROUPS: 9}, True))

    assert scheduler.released(ListBegan(EVENTS), ListEnded(EVENTS, "12"), ListBegan(GROUPS)) == [11]
    assert scheduler.released(at_s=REORDER_DELAY_S) == []
    assert scheduler.released(ListEnded(GROUPS, "12")) == [10]


@pytest.mark.parametrize("reading", [None, Reading({GROUPS: 9}, is_complete=True)], ids=["read", "watch"])
def test_a_read_or_a_watch_that_hangs_does_not_stop_the_scheduler(reading) -> None:
    scheduler = Scheduler(other_change(NODES, 8), pod_change(10), reading=reading)

    assert scheduler.released(at_s=LATE_WATCH_S / 2) == [8]
    assert scheduler.released(at_s=LATE_WATCH_S) == [10]


def test_new_pod_with_unknown_dependencies_waits_for_the_usual_delay() -> None:
    scheduler = Scheduler(pod_change(10), reading=Reading({}, is_complete=False))

    assert scheduler.released(at_s=REORDER_DELAY_S - 0.001) == []
    assert scheduler.released(at_s=REORDER_DELAY_S) == [10]


def test_the_change_that_a_new_pod_awaits_ends_a_wait_that_has_begun_before_it() -> None:
    sorter, taken = Scheduler(new := pod_change(10), reading=Reading({GROUPS: 9}, True)).sorter, []
    consumer = Thread(target=lambda: taken.extend(sorter.take(3600)[0]), daemon=True)
    consumer.start()
    consumer.join(0.05)
    sorter.put(awaited := other_change(GROUPS, 9))
    consumer.join(60)

    assert taken == [awaited, new]


SCOPES = st.sampled_from([PODS, NODES])
ARRIVALS = st.one_of(
    st.builds(changed, SCOPES, st.integers(1, 9) | st.just("opaque")),
    st.builds(pod_change, st.integers(1, 9), st.sampled_from(["ADDED", "DELETED"])),
    st.builds(ListBegan, SCOPES),
    st.builds(WatchBegan, SCOPES, st.just(0)),
)


@given(st.lists(st.lists(ARRIVALS)), st.booleans())
def test_sorter_loses_no_change_and_preserves_order_within_each_watch(
    batches: list[list[Arrival]], hurries: bool
) -> None:
    times = [0.0]
    sorter = ChangeSorter(lambda: times[-1], hurries_pods=hurries)
    taken = []
    for batch in batches:
        taken += put_and_take(sorter, *batch)
        times.append(times[-1] + REORDER_DELAY_S / 2)
    sorter.close()
    taken += put_and_take(sorter)

    sent = [each for batch in batches for each in batch]
    assert sorted(taken, key=lambda each: each.scope) == sorted(sent, key=lambda each: each.scope)


def test_put_blocks_while_the_sorter_buffer_is_full() -> None:
    sorter, part = ChangeSorter(), ListPart(PODS, (), MAX_BUFFER_BYTES)
    sorter.put(part)
    reader = Thread(target=sorter.put, args=(part,))
    reader.start()
    reader.join(0.1)

    assert reader.is_alive()
    assert [sorter.take(60)[0], sorter.take(60)[0]] == [[part], [part]]
