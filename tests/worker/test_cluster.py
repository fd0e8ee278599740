"""One cluster: requests become batches, the State follows the log, and past States can be read."""

import sqlite3
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from ganger.domain import events as ev
from ganger.domain.errors import (
    AlreadyExists,
    CorruptLog,
    Expired,
    Invalid,
    NotFound,
    PositionConflict,
)
from ganger.domain.events.envelope import decode_line
from ganger.domain.kube.kinds import kind_named
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, encode_state
from ganger.domain.state.state import State
from ganger.interpreting.admission.admit import update
from ganger.store.engine import Store, open_store
from ganger.store.errors import IdempotencyMismatch
from ganger.store.snapshots import Snapshots
from ganger.whatif.whatif import whatif
from ganger.worker import current_state, folded_log
from ganger.worker.batch import Request
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import random_uid
from support.objects.build import VIRTUAL_START_US, group, node, pod

POD, NODE, GROUP = (kind_named(name) for name in ("pod", "node", "podgroup"))

_streams = count(1)


@pytest.fixture
def stream() -> str:
    return f"cluster-{next(_streams)}"


@pytest.fixture
def clock() -> VirtualClock:
    return VirtualClock(VIRTUAL_START_US)


@pytest.fixture
def cluster(shared_store: Store, stream: str, clock: VirtualClock) -> Cluster:
    """An empty cluster, on either store."""
    return Cluster.open(shared_store, stream, clock=clock)


def lines(cluster: Cluster) -> list[Any]:
    return [decode_line(stored.line) for stored in cluster.log.read()]


# Requests


def test_apply_logs_all_objects_of_request_as_one_batch(cluster: Cluster) -> None:
    outcomes = cluster.apply([node("n"), group("g", 1), pod("g-0", group="g")], actor="alice")
    assert [(outcome.kind.name, outcome.key, outcome.change) for outcome in outcomes] == [
        ("Node", "n", "created"),
        ("PodGroup", "default/g", "created"),
        ("Pod", "default/g-0", "created"),
    ]
    assert [(line.batch, line.index, line.actor, line.at) for line in lines(cluster)] == [
        (1, index, "alice", VIRTUAL_START_US) for index in range(3)
    ]
    assert cluster.state.position == 3


def test_rejected_request_leaves_log_and_state_unchanged(cluster: Cluster) -> None:
    cluster.apply([node("n")])
    before = encode_state(cluster.state)
    with pytest.raises(Invalid):
        cluster.apply([pod("a"), group("g", 0)])
    with pytest.raises(NotFound):
        cluster.delete([(NODE, "n"), (POD, "default/never")])
    assert cluster.log.head().position == 1
    assert encode_state(cluster.state) == before


def test_a_request_that_changes_nothing_appends_nothing(cluster: Cluster) -> None:
    cluster.apply([node("n")])
    (outcome,) = cluster.apply([node("n")])
    assert outcome.change == "unchanged"
    assert cluster.log.head().position == 1


def test_dry_run_reports_outcomes_without_appending_events(cluster: Cluster) -> None:
    assert [outcome.change for outcome in cluster.apply([node("n"), pod("a")], dry_run=True)] == [
        "created"
    ] * 2
    with pytest.raises(Invalid):
        cluster.apply([group("g", 0)], dry_run=True)
    assert cluster.log.head().position == 0
    cluster.apply([node("n")])
    assert cluster.delete([(NODE, "n")], dry_run=True)[0].change == "deleted"
    assert cluster.log.head().position == 1


def test_request_with_idempotency_key_is_applied_only_once(cluster: Cluster) -> None:
    for _ in range(2):
        cluster.apply([{**node("n"), "metadata": {"name": "n", "uid": "u"}}], idempotency_key="once")
    assert cluster.log.head().position == 1


def test_delete_is_one_batch_and_reports_deleted_or_terminating(cluster: Cluster) -> None:
    cluster.apply([node("n"), group("g", 1), pod("g-0", group="g"), pod("a", node="n")])
    outcomes = cluster.delete([(GROUP, "default/g"), (POD, "default/g-0"), (POD, "default/a")])
    assert [outcome.change for outcome in outcomes] == ["terminating", "deleted", "terminating"]
    assert {line.batch for line in lines(cluster)[4:]} == {5}
    assert "default/g" not in cluster.state.groups


def test_new_objects_get_uids_from_uid_factory_of_cluster(
    shared_store: Store, stream: str, clock: VirtualClock
) -> None:
    uids = iter(["u-1", "u-2"])
    cluster = Cluster.open(shared_store, stream, clock=clock, new_uid=lambda: next(uids))
    cluster.apply([node("n"), pod("a")])
    assert (cluster.state.node_records["n"].uid, cluster.state.pods["default/a"].uid) == ("u-1", "u-2")
    assert random_uid() != random_uid()


def test_independent_requests_share_a_transaction(cluster: Cluster) -> None:
    """Each is a batch of its own, sees those before it, and may be refused alone."""
    requests = [
        Request(lambda batch: batch.create(group("g", 1), namespace=None)),
        Request(lambda batch: batch.create(group("bad", 0), namespace=None)),
        Request(lambda batch: batch.create(pod("dry"), namespace=None), dry_run=True),
        Request(lambda batch: batch.create(group("g", 2), namespace=None)),
        Request(lambda batch: batch.add_admitted_object(update(batch, group("g", 3), namespace=None))),
        Request(lambda batch: batch.add_admitted_object(update(batch, group("g", 3), namespace=None))),
    ]
    results = cluster.execute_requests(requests)
    told = [type(result).__name__ if isinstance(result, Exception) else result.change for result in results]
    assert told == ["created", "Invalid", "created", "AlreadyExists", "configured", "unchanged"]
    assert [(line.kind, line.batch) for line in lines(cluster)] == [
        ("PodGroupAdded", 1),
        ("PodGroupUpdated", 2),
    ]
    assert cluster.state.groups["default/g"].min_count == 3


# Others write, too


@pytest.fixture
def other(cluster: Cluster, shared_store: Store, stream: str, clock: VirtualClock) -> Cluster:
    """Another process on the same log."""
    return Cluster.open(shared_store, stream, clock=clock)


def test_refresh_folds_what_others_appended(cluster: Cluster, other: Cluster) -> None:
    other.apply([node("n"), pod("a")])
    events = cluster.refresh()
    assert [(event.position, type(event.payload).__name__) for event in events] == [
        (1, "NodeAdded"),
        (2, "PodAdded"),
    ]
    assert encode_state(cluster.state) == encode_state(other.state)
    assert cluster.refresh() == []


def test_request_sees_earlier_writes_of_other_processes(cluster: Cluster, other: Cluster) -> None:
    other.apply([pod("a")])
    with pytest.raises(AlreadyExists):
        cluster._execute_one(
            lambda batch: batch.create(pod("a"), namespace=None), actor="user", dry_run=False
        )
    cluster.apply([node("n")])
    assert encode_state(cluster.state) == encode_state(_refreshed(other))


def test_request_is_revalidated_after_concurrent_write(cluster: Cluster, other: Cluster) -> None:
    """Somebody else creates the Pod between the look at the log and the append."""
    asked = []

    def create(batch: Any) -> Any:
        asked.append(batch.create(pod("a"), namespace=None))
        other.apply([pod("a")])
        return asked[-1]

    with pytest.raises(AlreadyExists):
        cluster._execute_one(create, actor="user", dry_run=False)
    assert len(asked) == 1
    assert [line.subjects for line in lines(cluster)] == [("Pod/default/a",)]


def test_retry_of_overtaken_request_locks_out_other_writers(cluster: Cluster, other: Cluster) -> None:
    """Somebody else writes whenever the request is admitted, and has to wait for it the second time."""
    writes: list[Future[Any]] = []

    def create(batch: Any) -> Any:
        writes.append(threads.submit(other.apply, [node(f"n{len(writes)}")]))
        wait(writes, timeout=None if len(writes) == 1 else 0.5)
        return batch.create(pod("a"), namespace=None)

    with ThreadPoolExecutor() as threads:
        cluster._execute_one(create, actor="user", dry_run=False)
    assert [line.subjects for line in lines(cluster)] == [("Node/n0",), ("Pod/default/a",), ("Node/n1",)]
    assert encode_state(_refreshed(cluster)) == encode_state(_refreshed(other))


def test_append_from_stale_position_raises_position_conflict(cluster: Cluster, other: Cluster) -> None:
    other.apply([node("n")])
    with pytest.raises(PositionConflict):
        cluster.append([ev.SchedulerConfigured()], actor="user")
    cluster.refresh()
    cluster.append([ev.SchedulerConfigured()], actor="user")
    assert cluster.state.position == 2


def test_reusing_idempotency_key_for_other_events_is_rejected(cluster: Cluster) -> None:
    cluster.append([ev.SchedulerConfigured()], actor="user", idempotency_key="k")
    with pytest.raises(IdempotencyMismatch):
        cluster.append([ev.SchedulerConfigured(retry="byClock")], actor="user", idempotency_key="k")
    assert cluster.state.config.retry == "onChange"


def test_listeners_hear_of_every_event_once_and_in_order(cluster: Cluster, other: Cluster) -> None:
    heard: list[int] = []

    def listen(state: State, events: Sequence[ev.Event]) -> None:
        assert state.position == events[-1].position
        heard.extend(event.position for event in events)

    cluster.listen(listen)
    cluster.apply([node("n")])
    other.apply([pod("a"), pod("b")])
    cluster.apply([pod("c")])
    other.apply([pod("d")])
    cluster.refresh()
    cluster.append([ev.SchedulerConfigured()], actor="user")
    assert heard == [1, 2, 3, 4, 5, 6]


def test_open_empty_cluster_picks_up_fork_saved_under_its_name(
    cluster: Cluster, shared_store: Store, stream: str, clock: VirtualClock
) -> None:
    """A fork is kept, or a window imported, under the name of a cluster that was empty when it was opened."""
    kept = Cluster.open(shared_store, f"{stream}-kept", clock=clock)
    cluster.apply([node("n")])
    whatif(cluster, lambda _: [], save=f"{stream}-kept")
    assert [outcome.change for outcome in kept.apply([node("n")])] == ["unchanged"]
    kept.apply([node("m")])
    assert set(kept.state.node_records) == {"n", "m"}
    assert encode_state(Cluster.open(shared_store, f"{stream}-kept", clock=clock).state) == encode_state(
        kept.state
    )


# The past


def test_state_at_restores_each_past_position_and_rejects_future(cluster: Cluster) -> None:
    states = []
    for number in range(4):
        cluster.apply([pod(f"p{number}")])
        states.append(encode_state(cluster.state))
    for position, state in enumerate(states, 1):
        assert encode_state(cluster.state_at(position)) == state
    assert encode_state(cluster.state_at(0)) == encode_state(State())
    with pytest.raises(Expired, match="position 5 is in the future: the log ends at 4"):
        cluster.state_at(5)


def test_state_at_returns_independent_copy(cluster: Cluster) -> None:
    cluster.apply([pod("a")])
    cluster.state_at(1).pods.clear()
    assert "default/a" in cluster.state_at(1).pods
    assert "default/a" in cluster.state.pods


def test_event_and_manifest_are_read_by_position_or_raise(cluster: Cluster) -> None:
    cluster.apply([pod("a")])
    cluster.append([ev.SchedulerConfigured()], actor="user")
    assert isinstance(cluster.event(1).payload, ev.PodAdded)
    assert cluster.manifest_at(1)["metadata"]["name"] == "a"
    with pytest.raises(CorruptLog, match="position 2: SchedulerConfigured contains no manifest"):
        cluster.manifest_at(2)
    with pytest.raises(Expired, match="there is no event at position 3"):
        cluster.event(3)


# What is shown


def test_cluster_gets_object_by_key_and_lists_sorted_by_namespace(cluster: Cluster) -> None:
    cluster.apply([pod("b"), pod("a"), pod("a", namespace="prod"), node("n")])
    assert cluster.get_object(POD, "default/never") is None
    found = cluster.get_object(POD, "default/a")
    assert found is not None
    assert found["metadata"]["resourceVersion"] == "2"
    keys = [
        f"{each['metadata']['namespace']}/{each['metadata']['name']}" for each in cluster.list_objects(POD)
    ]
    assert keys == ["default/a", "default/b", "prod/a"]
    assert [each["metadata"]["name"] for each in cluster.list_objects(POD, namespace="prod")] == ["a"]
    assert cluster.list_objects(kind_named("workload")) == []


def test_objects_can_be_read_as_of_a_past_state(cluster: Cluster) -> None:
    cluster.apply([group("g", 1)])
    cluster.apply([group("g", 2), pod("a")])
    past = cluster.state_at(1)
    found = cluster.get_object(GROUP, "default/g", past)
    assert found is not None
    assert found["spec"]["schedulingPolicy"]["gang"]["minCount"] == 1
    assert cluster.list_objects(POD, state=past) == []


# Opening


def _refreshed(cluster: Cluster) -> State:
    cluster.refresh()
    return cluster.state


def save_snapshot(cluster: Cluster, store: Store, position: int, body: bytes | None = None) -> None:
    stored = cluster.log.get(position)
    assert stored is not None
    if body is None:
        body = encode_state(cluster.state_at(position))
    Snapshots(store, cluster.log.stream, format=SNAPSHOT_FORMAT).save(position, stored.hash, body)


@pytest.fixture
def filled(cluster: Cluster) -> Cluster:
    cluster.apply([node("n"), group("g", 2)])
    cluster.apply([pod("g-0", group="g"), pod("a")])
    cluster.delete([(POD, "default/a")])
    return cluster


def test_open_loads_snapshot_and_folds_only_later_events(
    filled: Cluster, shared_store: Store, clock: VirtualClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    save_snapshot(filled, shared_store, 3)
    read: list[ev.Event] = []
    whole = folded_log.fold

    def fold(state: State, events: Any) -> State:
        found = list(events)
        read.extend(found)
        return whole(state, found)

    monkeypatch.setattr(folded_log, "fold", fold)
    again = Cluster.open(shared_store, filled.log.stream, clock=clock)
    assert [event.position for event in read] == [4, 5]
    assert encode_state(again.state) == encode_state(filled.state)
    assert again.notes == []


@pytest.mark.parametrize(
    "spoil",
    [
        pytest.param(lambda state: b"nonsense", id="not a state"),
        pytest.param(lambda state: state[:-1], id="torn before it was kept"),
        pytest.param(lambda state: b"\x9c\x63" + state[2:], id="of another format"),
    ],
)
def test_corrupt_snapshot_is_skipped_with_a_note(
    spoil: Callable[[bytes], bytes], filled: Cluster, shared_store: Store, clock: VirtualClock
) -> None:
    save_snapshot(filled, shared_store, 3, spoil(encode_state(filled.state_at(3))))
    again = Cluster.open(shared_store, filled.log.stream, clock=clock)
    assert encode_state(again.state) == encode_state(filled.state)
    (note,) = again.notes
    assert note.startswith("a snapshot was not used: ")


def test_snapshots_are_taken_as_the_log_grows(
    shared_store: Store, stream: str, clock: VirtualClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(folded_log, "SNAPSHOT_EVERY", 4)
    cluster = Cluster.open(shared_store, stream, clock=clock)
    for number in range(3):
        cluster.apply([pod(f"p{number}-{index}") for index in range(3)])
    assert Snapshots(shared_store, stream, format=SNAPSHOT_FORMAT).positions() == [9, 6]
    assert encode_state(Cluster.open(shared_store, stream, clock=clock).state) == encode_state(cluster.state)


@pytest.mark.parametrize(
    ("small", "apart"),
    [
        pytest.param(100, 2, id="small"),
        pytest.param(9, 4, id="twice as large"),
        pytest.param(1, 10, id="as large as counts"),
    ],
)
def test_the_larger_a_cluster_the_farther_apart_its_snapshots(
    shared_store: Store,
    stream: str,
    clock: VirtualClock,
    monkeypatch: pytest.MonkeyPatch,
    small: int,
    apart: int,
) -> None:
    for name, value in (("SNAPSHOT_EVERY", 2), ("SMALL_CLUSTER_SIZE", small), ("MAX_SNAPSHOT_FACTOR", 5)):
        monkeypatch.setattr(folded_log, name, value)
    cluster = Cluster.open(shared_store, stream, clock=clock)
    cluster.apply([pod(f"old-{index}", schedulerName="other") for index in range(10)])
    before = Snapshots(shared_store, stream, format=SNAPSHOT_FORMAT).positions()
    for index in range(4):
        cluster.apply([pod(f"p{index}", schedulerName="other")])
    after = Snapshots(shared_store, stream, format=SNAPSHOT_FORMAT).positions()
    assert before == [10]
    expected = [position for position in range(11, 15) if position % apart == 0]
    assert sorted(set(after) - set(before)) == expected


def test_backlog_of_pending_pods_increases_snapshot_interval(
    sqlite_store: Store, clock: VirtualClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(folded_log, "SMALL_CLUSTER_SIZE", 10)
    cluster = Cluster.open(sqlite_store, "backlog", clock=clock)
    cluster.apply([pod(f"waiting-{index}") for index in range(4)])
    assert folded_log.snapshot_interval(cluster.state) == 2 * folded_log.SNAPSHOT_EVERY


def test_open_with_verify_rejects_tampered_log(
    filled: Cluster, sqlite_store: Store, clock: VirtualClock
) -> None:
    cluster = Cluster.open(sqlite_store, "c", clock=clock)
    cluster.apply([pod("a"), pod("b"), pod("c")])
    with sqlite_store.write_transaction() as connection:
        connection.exec_driver_sql(
            'UPDATE events SET line = replace(line, \'"image":"app"\', \'"image":"apq"\') WHERE position = 2'
        )
    with pytest.raises(CorruptLog) as caught:
        Cluster.open(sqlite_store, "c", clock=clock, verify=True)
    assert caught.value.position == 2


def test_a_fold_that_fails_half_way_leaves_no_half_state(
    cluster: Cluster, shared_store: Store, stream: str, clock: VirtualClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    Cluster.open(shared_store, stream, clock=clock).apply([node("a"), node("b")])

    def fold_one(state: State, events: Iterable[ev.Event]) -> None:
        fold(state, [next(iter(events))])
        raise MemoryError

    with monkeypatch.context() as patch:
        patch.setattr(current_state, "fold", fold_one)
        with pytest.raises(MemoryError):
            cluster.refresh()
    assert [type(event.payload).__name__ for event in cluster.refresh()] == ["NodeAdded", "NodeAdded"]
    assert list(cluster.state.node_records) == ["a", "b"]


def test_missing_stream_opens_as_empty_cluster(cluster: Cluster) -> None:
    assert encode_state(cluster.state) == encode_state(State())
    assert cluster.log.head().position == 0


@pytest.mark.slow(one_in=2)
def test_reading_past_state_saves_snapshot_near_that_position(
    shared_store: Store, stream: str, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    for index in range(50):
        cluster.apply([pod(f"p{index}")])
    monkeypatch.setattr(folded_log, "WAYPOINT_EVERY", 10)
    kept = Snapshots(shared_store, stream, format=SNAPSHOT_FORMAT)

    there = encode_state(cluster.state_at(37))

    assert kept.positions() == [30]
    assert encode_state(cluster.state_at(37)) == there
    cluster.state_at(39)
    cluster.state_at(29)
    assert kept.positions() == [30, 20]


def test_past_state_can_be_read_while_store_is_write_locked(
    sqlite_path: Path, monkeypatch: pytest.MonkeyPatch, clock: VirtualClock
) -> None:
    store = open_store(str(sqlite_path), create=False)
    cluster = Cluster.open(store, "default", clock=clock)
    for index in range(30):
        cluster.apply([pod(f"p{index}")])
    monkeypatch.setattr(folded_log, "WAYPOINT_EVERY", 10)
    with closing(sqlite3.connect(sqlite_path)) as other:
        other.execute("BEGIN IMMEDIATE")
        reader = open_store(f"sqlite:///{sqlite_path}?timeout=0", create=False)
        looking = Cluster.open(reader, "default", clock=clock)
        assert len(looking.state_at(25).pods) == 25
        assert looking.notes
        reader.close()
    store.close()
