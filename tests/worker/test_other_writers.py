"""The worker and the requests of one process make progress, however fast another process writes."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from itertools import count

import pytest
from sqlalchemy import event

from ganger.domain import events as ev
from ganger.domain.errors import AlreadyExists, Unfoldable
from ganger.worker import cycle_worker
from ganger.worker.batch import Request
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Limits, Worker
from support.objects.build import VIRTUAL_START_US, event_for_manifest, group, node, pod


def open_cluster(store):
    return Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))


def gang(name):
    return [group(name, 2), *[pod(f"{name}-{n}", cpu="1", group=name) for n in range(2)]]


def overtake_always(cluster, other):
    """Let `other` change the node just before `cluster` locks the log."""
    begin, cpus = cluster.log.transaction, count(100)

    def overtaken(*arguments):
        other.apply([node("n", cpu=str(next(cpus)))])
        return begin(*arguments)

    cluster.log.transaction = overtaken


@pytest.mark.parametrize("gangs", ["a", "abc"])
def test_gangs_are_bound_and_started_although_another_process_is_always_faster(store, gangs):
    cluster = open_cluster(store)
    cluster.apply([node("n"), *[each for name in gangs for each in gang(name)]])
    overtake_always(cluster, open_cluster(store))
    worker = Worker(cluster)

    assert [worker.step() for _ in range(3)] == [True, True, False]
    assert {each.phase for each in cluster.state.pods.values()} == {"Running"}


def test_a_request_is_admitted_before_the_lock_and_again_only_if_the_log_has_grown(store):
    cluster, other, was_locked = open_cluster(store), open_cluster(store), []

    def create(name, batch):
        was_locked.append(store.backend.is_locked("default"))
        return batch.create(node(name), namespace=None)

    cluster.execute_requests([Request(partial(create, "a"))])
    assert was_locked == [False]
    overtake_always(cluster, other)
    (refused,) = cluster.execute_requests([Request(partial(create, "n"))])

    assert was_locked == [False, False, True]
    assert isinstance(refused, AlreadyExists)


def test_a_kubelet_that_always_has_work_leaves_the_scheduler_its_turn(sqlite_store):
    cluster = open_cluster(sqlite_store)
    cluster.apply([node("n", cpu="8"), *gang("a")])
    worker = Worker(cluster, limits=Limits(seconds=0))
    for number in range(2):
        cluster.apply([pod(f"bound-{number}", node="n")])
        worker.step()

    assert cluster.state.pods["default/a-0"].node == "n"


@pytest.fixture
def other(postgres_store):
    """The cluster as another process has it."""
    with closing(postgres_store.open_writable_twin()) as store:
        yield open_cluster(store)


def end_connection_of_lock(store):
    with store.engine.begin() as connection:
        connection.exec_driver_sql(
            "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity"
            " WHERE datname = current_database() AND backend_xid IS NOT NULL"
        )


def test_a_slow_decision_that_is_still_valid_is_not_made_again(sqlite_store, monkeypatch):
    cluster, other = open_cluster(sqlite_store), open_cluster(sqlite_store)
    cluster.apply([node("n", cpu="8"), *gang("a"), *gang("b")])
    decide, names = cycle_worker.decide, count()

    def decide_slowly(state, now):
        other.apply([node(f"small-{next(names)}", cpu="1m")])
        return decide(state, now)

    monkeypatch.setattr(cycle_worker, "decide", decide_slowly)

    assert Worker(cluster, limits=Limits(seconds=0)).step()
    assert (cluster.state.pods["default/a-0"].node, next(names)) == ("n", 1)


def test_a_lock_that_is_lost_with_a_single_decision_is_no_error(postgres_store, other, monkeypatch):
    cluster = open_cluster(postgres_store)
    cluster.apply([node("n", cpu="8"), *gang("a")])
    decide, cpus = cycle_worker.decide, count(100)

    def decide_slowly(state, now):
        end_connection_of_lock(postgres_store)
        other.apply([node("n", cpu=str(next(cpus)))])
        return decide(state, now)

    with monkeypatch.context() as patch:
        patch.setattr(cycle_worker, "decide", decide_slowly)
        assert Worker(cluster).step()

    assert Worker(cluster).step()
    assert cluster.state.pods["default/a-0"].node == "n"


def test_a_decision_that_outlasts_the_lock_is_committed_without_it(postgres_store, other, monkeypatch):
    cluster = open_cluster(postgres_store)
    cluster.apply([node("n", cpu="8"), *gang("a"), *gang("b")])
    decide, names = cycle_worker.decide, count()

    def decide_slowly(state, now):
        end_connection_of_lock(postgres_store)
        other.apply([node(f"small-{next(names)}", cpu="1m")])
        with ThreadPoolExecutor(1) as reader:  # its read must not look as if the store went back
            reader.submit(cluster.log.head).result()
        return decide(state, now)

    monkeypatch.setattr(cycle_worker, "decide", decide_slowly)

    assert Worker(cluster).step()
    assert cluster.state.pods["default/a-0"].node == "n"


@pytest.mark.parametrize("statement", range(1, 9))
def test_a_connection_that_is_lost_under_the_lock_does_no_harm(postgres_store, other, statement):
    other.apply([pod("p")])
    cluster = open_cluster(postgres_store)
    overtake_always(cluster, other)
    cluster.apply([pod("first")])
    other.apply([pod("q")])
    statements = count(1)

    def cut(connection, *_):
        if connection in postgres_store._shared_by_thread.values() and next(statements) == statement:
            end_connection_of_lock(other.log.store)

    event.listen(postgres_store.engine, "before_cursor_execute", cut)
    changed = [pod(name, labels={"changed": "yes"}) for name in "pq"]
    assert [each.change for each in cluster.apply(changed)] == ["configured"] * 2

    assert [each.change for each in open_cluster(postgres_store).apply(changed)] == ["unchanged"] * 2


def test_state_and_listeners_have_the_events_of_other_processes_before_a_locked_write(sqlite_store):
    cluster, other = open_cluster(sqlite_store), open_cluster(sqlite_store)
    heard = []
    cluster.listen(lambda _, events: heard.extend(event.position for event in events))
    for name in "ab":
        other.apply([node(f"theirs-{name}")])
        mine = event_for_manifest(node(f"mine-{name}"))
        cluster.append_changes(lambda batch, mine=mine: batch.payloads.append(mine), actor="user", epoch=None)

    assert list(cluster.state.node_records) == ["theirs-a", "mine-a", "theirs-b", "mine-b"]
    assert heard == [1, 2, 3, 4]


def test_observation_is_appended_although_another_process_is_always_faster(sqlite_store):
    cluster, other = open_cluster(sqlite_store), open_cluster(sqlite_store)
    overtake_always(cluster, other)

    (event,) = cluster.append_observed([event_for_manifest(node("observed"))])

    assert event.position == cluster.log.head().position
    assert list(cluster.state.node_records) == ["n", "observed"]


def test_observation_that_cannot_be_folded_is_refused_whole(sqlite_store):
    cluster = open_cluster(sqlite_store)

    with pytest.raises(Unfoldable):
        cluster.append_observed([event_for_manifest(node("n")), ev.NodeDeleted(key="unknown", uid="")])

    assert (cluster.log.head().position, cluster.state.node_records) == (0, {})


def test_a_slow_decision_that_a_conflict_has_outdated_is_made_again_in_the_same_step(
    sqlite_store, monkeypatch
):
    cluster, other = open_cluster(sqlite_store), open_cluster(sqlite_store)
    cluster.apply([node("n", cpu="8"), node("m", cpu="2"), *gang("a")])
    decide = cycle_worker.decide

    def decide_slowly(state, now):
        other.apply([node("n", cpu="8", unschedulable=True)])
        return decide(state, now)

    monkeypatch.setattr(cycle_worker, "decide", decide_slowly)

    assert Worker(cluster, limits=Limits(seconds=0)).step()
    assert {member.node for member in cluster.state.pods.values()} == {"m"}
