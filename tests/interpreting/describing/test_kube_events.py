"""Kubernetes Events that follow from the log. Source: events of a kube-scheduler 1.37.2, as recorded."""

from collections.abc import Iterator

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.interpreting.describing.kube_events import (
    FAILED,
    HOUR,
    PREEMPTED,
    SCHEDULED,
    EventAggregator,
    KubeEvent,
    Occurrence,
    OnePodView,
    Preemptor,
    RegardedPod,
    WholeClusterView,
    kube_events_caused_by,
    truncate_note,
)
from support.objects.build import VIRTUAL_START_US, Manifest, group, node, pod
from support.objects.memory_clusters import MemoryCluster, event_counts
from support.objects.strategies import default_clusters, priority_class

NO_ROOM = "0/1 nodes are available: 1 Insufficient cpu."
TOO_FEW = "minCount (3) cannot be satisfied: 1 scheduled, 1 remaining"
NO_VICTIMS = "pod group preemption: No preemption victims found for incoming preemptor"


class DerivedEvents:
    """The Kubernetes Events of a log, for the whole cluster or for one Pod from its own events."""

    def __init__(self, cluster: MemoryCluster) -> None:
        self._cluster = cluster
        self._preemptors: dict[int, Preemptor] = {}

    def of_all(self) -> list[KubeEvent]:
        state, recorder = State(), EventAggregator()
        world = WholeClusterView(state, self._attempt)
        for event in self._cluster.events:
            if isinstance(event.payload, ev.PodEvicted):
                self._preemptors[event.position] = world.preemptor(event.payload, event.position)
            for occurrence in kube_events_caused_by(event, world):
                recorder.add_occurrence(occurrence)
            fold(state, (event,))
        return recorder.events

    def of_one(self, key: str) -> list[KubeEvent]:
        recorder, one = EventAggregator(), OnePodView(key, self._attempt, lambda _, at: self._preemptors[at])
        for event in self._about(key):
            for occurrence in kube_events_caused_by(event, one):
                recorder.add_occurrence(occurrence)
            one.apply_event(event)
        return recorder.events

    def _about(self, key: str) -> Iterator[ev.Event]:
        for event in self._cluster.events:
            subject = f"Pod/{key}"
            if isinstance(event.payload, ev.GroupAttempted) or subject in ev.subjects_of_event(event.payload):
                yield event

    def _attempt(self, position: int) -> ev.GroupAttempted:
        payload = self._cluster.events[position - 1].payload
        assert isinstance(payload, ev.GroupAttempted)
        return payload


def event_rows(cluster: MemoryCluster) -> list[tuple[str, str, str]]:
    """Pod, reason and note of each Event, by Pod."""
    found = [
        (each.first.regarding.key.partition("/")[2], each.first) for each in DerivedEvents(cluster).of_all()
    ]
    return sorted((name, first.what.reason, first.note) for name, first in found)


def finalized(manifest: Manifest) -> Manifest:
    """`manifest` with a finalizer, so that it stays when it is deleted."""
    return manifest | {"metadata": manifest["metadata"] | {"finalizers": ["example.com/hold"]}}


def test_each_member_of_a_placed_gang_gets_a_scheduled_event() -> None:
    cluster = MemoryCluster(node("n1"), group("g", 2), pod("g-0", group="g"), pod("g-1", group="g")).settle()
    assert event_rows(cluster) == [
        ("g-0", "Scheduled", "Successfully assigned default/g-0 to n1"),
        ("g-1", "Scheduled", "Successfully assigned default/g-1 to n1"),
    ]


def test_each_member_of_a_refused_gang_gets_its_own_failure_message() -> None:
    members = (pod(f"g-{index}", cpu=cpu, group="g") for index, cpu in enumerate(["1", "9", "1"]))
    cluster = MemoryCluster(node("n1", cpu="4"), group("g", 3), *members).decide()
    assert event_rows(cluster) == [
        ("g-0", "FailedScheduling", f"pod group is unschedulable, {TOO_FEW}, {NO_VICTIMS}"),
        ("g-1", "FailedScheduling", NO_ROOM),
        ("g-2", "FailedScheduling", TOO_FEW),
    ]


def test_terminating_member_gets_a_skip_schedule_deleting_pod_event() -> None:
    cluster = MemoryCluster(group("g"), finalized(pod("g-0", group="g")), pod("g-1", group="g"))
    cluster.delete("pod", "default/g-0")
    cluster.apply([node("n1")])
    cluster.decide()
    assert event_rows(cluster) == [
        ("g-0", "FailedScheduling", "skip schedule deleting pod: default/g-0"),
        ("g-1", "Scheduled", "Successfully assigned default/g-1 to n1"),
    ]
    assert cluster.state.pods["default/g-0"].condition is None


def test_a_gated_pod_has_no_event() -> None:
    assert (
        event_rows(
            MemoryCluster(node("n1"), pod("a", gates=["x/y"]), group("g", 2), pod("b", group="g")).settle()
        )
        == []
    )


def test_pod_and_group_priority_mismatch_gives_a_failed_scheduling_event() -> None:
    cluster = MemoryCluster(
        node("n1"), priority_class("high", 100), group("g", 1, priorityClassName="high"), pod("a", group="g")
    ).decide()
    (event,) = DerivedEvents(cluster).of_all()
    assert event.first.what == FAILED
    assert event.first.note == cluster.state.pods["default/a"].condition.message  # type: ignore[union-attr]
    assert event.first.note.endswith("the pod group's priority, got 0 and 100")


def _full(*preemptor: Manifest) -> MemoryCluster:
    high = priority_class("high", 100)
    return MemoryCluster(high, node("n1", cpu="2"), pod("low", cpu="2", node="n1"), *preemptor)


def test_victim_of_a_podgroup_gets_a_preempted_event_naming_the_group() -> None:
    cluster = _full(
        group("g", 1, priorityClassName="high"), pod("g-0", cpu="2", group="g", priorityClassName="high")
    )
    cluster.decide()
    uid = cluster.state.groups["default/g"].uid
    failed, preempted = DerivedEvents(cluster).of_all()
    assert (failed.first.what, failed.first.note) == (FAILED, NO_ROOM)
    assert preempted.first.what == PREEMPTED
    assert preempted.first.note == f"Preempted by podgroup {uid} on node cluster"
    assert preempted.first.related == Preemptor("PodGroup/default/g", uid, None, failed.first.position)


def test_victim_of_a_pod_gets_a_preempted_event_naming_pod_and_node() -> None:
    cluster = _full(pod("a", cpu="2", priorityClassName="high")).decide()
    uid = cluster.state.pods["default/a"].uid
    failed, preempted = DerivedEvents(cluster).of_all()
    assert failed.first.note == (
        f"{NO_ROOM} preemption: found a potential placement for pod on node n1, preempting 1 victims"
    )
    assert (preempted.first.note, preempted.first.related) == (f"Preempted by pod {uid} on node n1", None)


def test_repeated_failures_increment_the_event_count_while_pod_is_unchanged() -> None:
    """As recorded: the first attempt writes the condition, so the second one sees another Pod."""
    cluster = MemoryCluster(node("n1", cpu="1"))
    cluster.append(ev.SchedulerConfigured(retry="byClock"))
    cluster.apply([group("g", 1), pod("a", cpu="2", group="g")])
    for _ in range(4):
        cluster.decide().wait(60)
    first, again = DerivedEvents(cluster).of_all()
    assert (first.count, again.count) == (1, 3)
    assert first.first.note == again.first.note
    assert first.first.regarding.revision < again.first.regarding.revision == first.first.position
    assert (again.first.at, again.last_at) == (
        VIRTUAL_START_US + 60 * SECOND,
        VIRTUAL_START_US + 180 * SECOND,
    )
    assert again.last == cluster.state.position


def test_changed_failure_message_creates_a_new_event() -> None:
    cluster = MemoryCluster(node("n1", cpu="1"), pod("a", cpu="2")).decide()
    cluster.apply([node("n2", cpu="2"), pod("b", cpu="2", node="n2")])
    cluster.wait(60).decide()
    assert [each.first.note[:20] for each in DerivedEvents(cluster).of_all()] == [
        "0/1 nodes are availa",
        "0/2 nodes are availa",
    ]


def test_failed_binding_gives_a_failed_scheduling_event() -> None:
    cluster = MemoryCluster(node("n1"), pod("a")).decide()
    uid = cluster.state.pods["default/a"].uid
    cluster.append(ev.BindingFailed(pod="default/a", uid=uid, node="n1", message="no route to the node"))
    scheduled, failed = DerivedEvents(cluster).of_all()
    assert scheduled.first.what == SCHEDULED
    assert (failed.first.what, failed.first.note) == (FAILED, "no route to the node")


def _occurrence(at: int) -> Occurrence:
    return Occurrence(at, at, RegardedPod("default/a", "u", "s", 1), FAILED, "no")


@given(st.lists(st.integers(0, 3 * HOUR), max_size=30).map(sorted), st.data())
def test_events_are_the_same_when_reading_starts_at_a_later_full_hour(
    times: list[int], data: st.DataObject
) -> None:
    begin = HOUR * data.draw(st.integers(0, 3))
    whole, part = EventAggregator(), EventAggregator()
    for at in times:
        whole.add_occurrence(_occurrence(at))
        if at >= begin:
            part.add_occurrence(_occurrence(at))
    assert [event for event in whole.events if event.first.at >= begin] == part.events


def test_event_name_is_the_pod_name_plus_a_hexadecimal_suffix() -> None:
    recorder = EventAggregator()
    recorder.add_occurrence(_occurrence(811))
    (event,) = recorder.events
    assert (event.namespace, event.name) == ("default", "a.000000000000032b")


@pytest.mark.parametrize(
    ("note", "expected"),
    [
        pytest.param("a" * 1024, "a" * 1024, id="as long as may be"),
        pytest.param("a" * 1025, "a" * 1020 + " ...", id="longer"),
        pytest.param("ä" * 513, "ä" * 510 + " ...", id="counted in bytes"),
        pytest.param("a" + "ä" * 512, "a" + "ä" * 509 + " ...", id="no half characters"),
    ],
)
def test_event_note_is_truncated_to_1024_bytes(note: str, expected: str) -> None:
    assert truncate_note(note) == expected
    assert len(truncate_note(note).encode()) <= 1024


@given(default_clusters(min_size=5))
def test_events_derived_for_one_pod_match_those_from_the_whole_log(cluster: MemoryCluster) -> None:
    telling = DerivedEvents(cluster)
    whole = telling.of_all()
    keys = {each.payload.key for each in cluster.events if isinstance(each.payload, ev.PodAdded)}
    for key in sorted(keys):
        of_it = [each for each in whole if each.first.regarding.key == key]
        assert event_counts(telling.of_one(key)) == event_counts(of_it)


@given(default_clusters(min_size=5))
def test_every_unschedulable_pod_has_an_event_with_its_condition_message(cluster: MemoryCluster) -> None:
    notes = {(each.first.regarding.uid, each.first.note) for each in DerivedEvents(cluster).of_all()}
    for each in cluster.state.pods.values():
        condition = each.condition
        if condition is not None and condition.reason in ("Unschedulable", "SchedulerError"):
            assert (each.uid, truncate_note(condition.message)) in notes
