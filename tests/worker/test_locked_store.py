"""While a write waits for the store, readers go on, and see only what is committed."""

import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager

import psycopg
import pytest
from sqlalchemy import event

from ganger.domain.cycle import decide
from ganger.domain.kube.kinds import NODE
from ganger.domain.state.snapshots.codec import encode_state
from ganger.store import clock_skew, patience
from ganger.store.databases import postgres
from ganger.store.engine import open_store
from ganger.store.errors import StoreLocked
from ganger.worker import folded_log
from ganger.worker.clocks import SystemClock, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import ClusterView
from ganger.worker.cycle_worker import Worker
from ganger.worker.prepared_admission import PreparedAdmission
from ganger.worker.requests import RequestBatcher
from support.objects.build import VIRTUAL_START_US, node, pod
from support.stores.postgres import pgbouncer

TIMEOUT_S = 30


@pytest.fixture
def threads():
    with ThreadPoolExecutor(12) as threads:
        yield threads


def open_cluster(store, name="default"):
    cluster = Cluster.open(store, name, clock=VirtualClock(VIRTUAL_START_US))
    cluster.view = ClusterView.of_log(cluster.log, clock=cluster.clock)
    cluster.view.load()
    cluster.is_served = cluster.view.is_served = True
    return cluster


def with_timeout(location, seconds):
    if location.startswith("postgres"):
        location += f"&options=-c+lock_timeout={round(seconds * 1000)}"
    else:
        location = f"sqlite:///{location}?timeout={seconds}"
    return closing(open_store(location, create=False, durable=False))


@pytest.fixture
def store(location):
    """Its writes wait for longer than a test waits for a read."""
    with with_timeout(location, 2 * TIMEOUT_S) as store:
        yield store


@contextmanager
def locked(location, statement="SELECT FROM streams FOR UPDATE"):
    if location.startswith("postgres"):
        with psycopg.connect(location.replace("+psycopg", "")) as other:
            other.execute(statement)
            yield
    else:
        with closing(sqlite3.connect(location, isolation_level=None)) as other:
            other.execute("BEGIN IMMEDIATE")
            yield


def create(requests, name, about=None):
    return requests.submit(lambda batch: batch.create(node(name), namespace=None), about=about)


def until_it_writes(cluster):
    deadline = time.monotonic() + TIMEOUT_S
    while cluster.committer.began_s > time.monotonic():
        assert time.monotonic() < deadline
        time.sleep(0.001)


def read(threads, cluster):
    """Return the nodes and the bound Pods, as a GET sees them."""
    view = cluster.view

    def look():
        with view.lock:
            view.refresh()
            return sorted(view.state.node_records), sum(bool(p.node) for p in view.state.pods.values())

    return threads.submit(look).result(TIMEOUT_S)


def heard_positions(cluster):
    heard = []
    cluster.listen(lambda _state, events: heard.extend(each.position for each in events))
    return heard


def assert_equals_its_log(cluster, heard):
    cluster.refresh()
    assert encode_state(cluster.state) == encode_state(open_cluster(cluster.log.store).state)
    assert heard == list(range(1, cluster.log.head().position + 1))


def test_a_read_passes_a_request_that_waits(store, location, threads):
    cluster = open_cluster(store)
    heard = heard_positions(cluster)
    cluster.apply([node("a")])
    with locked(location):
        write = create(RequestBatcher(cluster, threads), "b")
        until_it_writes(cluster)
        assert read(threads, cluster) == (["a"], 0)
        assert not write.done()
    assert write.result(TIMEOUT_S).shown == cluster.get_object(NODE, "b")
    assert_equals_its_log(cluster, heard)


@pytest.mark.parametrize(
    ("pods", "bound_before"),
    [([pod("p")], 0), ([pod("p"), pod("q")], 0), ([pod("p", node="a")], 1)],
    ids=["a decision", "a run of decisions", "a kubelet"],
)
def test_a_read_passes_a_worker_that_waits(store, location, threads, pods, bound_before):
    cluster = open_cluster(store)
    heard = heard_positions(cluster)
    cluster.apply([node("a"), *pods])
    worker = Worker(cluster)
    with locked(location):
        step = threads.submit(worker.step)
        until_it_writes(cluster)
        assert read(threads, cluster) == (["a"], bound_before)
    assert step.result(TIMEOUT_S)
    while worker.step():
        pass
    assert [each.phase for each in cluster.state.pods.values()] == ["Running"] * len(pods)
    assert_equals_its_log(cluster, heard)


@contextmanager
def paused_before_lock(store):
    """Let the store's next write wait as for a lock, while other processes can write."""
    goes_on, begin = threading.Event(), store.backend.write_transaction
    store.backend.write_transaction = lambda: goes_on.wait(TIMEOUT_S) and begin()
    try:
        yield
    finally:
        goes_on.set()


def test_a_read_that_passes_sees_other_servers_and_the_request_is_admitted_again(store, threads):
    cluster = open_cluster(store)
    heard = heard_positions(cluster)
    with closing(store.open_writable_twin()) as twin, paused_before_lock(store):
        write = create(RequestBatcher(cluster, threads), "a")
        until_it_writes(cluster)
        open_cluster(twin).apply([node("a")])
        assert read(threads, cluster) == (["a"], 0)
    assert type(write.exception(TIMEOUT_S)).__name__ == "AlreadyExists"
    assert_equals_its_log(cluster, heard)


@pytest.mark.parametrize("names", ["p", "pq"])
def test_a_decision_that_waits_is_made_again_if_another_server_outdates_it(store, threads, names):
    cluster = open_cluster(store)
    heard = heard_positions(cluster)
    cluster.apply([node("a"), *map(pod, names)])
    with closing(store.open_writable_twin()) as twin, paused_before_lock(store):
        step = threads.submit(Worker(cluster).step)
        until_it_writes(cluster)
        open_cluster(twin).apply([node("b")], delete=[(NODE, "a")])
        assert read(threads, cluster) == (["b"], 0)
    assert step.result(TIMEOUT_S)
    assert read(threads, cluster) == (["b"], len(names))
    assert {each.node for each in cluster.state.pods.values()} == {"b"}
    assert_equals_its_log(cluster, heard)


def test_a_read_does_not_see_a_request_whose_commit_hangs(postgres_store, threads):
    """As when a synchronous standby does not answer."""
    cluster, commits, goes_on = open_cluster(postgres_store), threading.Event(), threading.Event()
    heard = heard_positions(cluster)

    def hang(_connection):
        if not commits.is_set() and cluster.position == 1:
            commits.set()
            goes_on.wait(TIMEOUT_S)

    event.listen(postgres_store.engine, "commit", hang)
    write = create(RequestBatcher(cluster, threads), "b")
    assert commits.wait(TIMEOUT_S)
    assert read(threads, cluster) == ([], 0)
    goes_on.set()
    shown = write.result(TIMEOUT_S).shown
    assert read(threads, cluster) == (["b"], 0)
    assert shown == cluster.get_object(NODE, "b")
    assert_equals_its_log(cluster, heard)


def test_a_slow_reader_does_not_delay_a_write(store, threads):
    cluster = open_cluster(store)
    with cluster.view.lock:
        assert create(RequestBatcher(cluster, threads), "a").result(TIMEOUT_S).outcome.change == "created"
    assert read(threads, cluster) == (["a"], 0)


def test_a_read_does_without_its_snapshot_if_the_store_is_locked(store, location, threads, monkeypatch):
    cluster = open_cluster(store)
    cluster.apply([node("a"), node("b")])
    monkeypatch.setattr(folded_log, "WAYPOINT_EVERY", 2)
    monkeypatch.setattr(folded_log, "CACHE_WAIT_S", 0.01)
    with locked(location, "LOCK snapshots IN SHARE MODE"):
        assert threads.submit(cluster.view.state_at, 2).result(TIMEOUT_S).position == 2
    assert cluster.view.notes[0].startswith("no snapshot was saved at position 2: ")


def test_writes_to_many_locked_clusters_leave_a_connection_for_reads(postgres_url, threads):
    with with_timeout(postgres_url, 2 * TIMEOUT_S) as store:
        clusters = [open_cluster(store, f"c{number}") for number in range(postgres.POOL_SIZE + 1)]
        for cluster in clusters:
            cluster.apply([node("a")])
        with locked(postgres_url):
            writes = [create(RequestBatcher(cluster, threads), "b") for cluster in clusters]
            for cluster in clusters:
                until_it_writes(cluster)
            assert read(threads, clusters[0]) == (["a"], 0)
            assert not any(each.done() for each in writes)
        assert all(each.result(TIMEOUT_S).shown for each in writes)


@pytest.mark.parametrize("statement", ["SELECT FROM streams FOR UPDATE", "LOCK events IN SHARE MODE"])
def test_a_request_that_has_waited_for_a_thread_does_not_wait_again(store, location, statement):
    cluster = open_cluster(store)
    if location.startswith("postgres"):  # it needs a row to lock; for SQLite, a write begins the wait anew
        cluster.apply([node("a")])
    with locked(location, statement), patience.limited_patience(since=time.monotonic() - 2 * TIMEOUT_S):
        began = time.monotonic()
        with pytest.raises(StoreLocked):
            cluster.apply([node("b")])
        assert time.monotonic() - began < TIMEOUT_S
    assert cluster.apply([node("b")])[0].change == "created"


def test_requests_for_one_object_share_one_time_limit(location, threads):
    """Each needs a transaction of its own. One after the other, they would wait for 5 minutes."""
    with with_timeout(location, 0.3) as store:
        cluster = open_cluster(store)
        cluster.apply([node("a")])
        requests = RequestBatcher(cluster, threads)
        with locked(location):
            done, _ = wait([create(requests, "b", about="b") for _ in range(1000)], TIMEOUT_S)
        assert sum(isinstance(each.exception(), StoreLocked) for each in done) == 1000
        assert create(requests, "b").result(TIMEOUT_S).outcome.change == "created"


def test_a_request_does_not_outwait_its_limit_behind_the_worker(location, threads):
    with with_timeout(location, 0.1) as store:
        cluster = open_cluster(store)
        cluster.apply([node("a"), pod("p")])
        with paused_before_lock(store):
            step = threads.submit(Worker(cluster).step)
            until_it_writes(cluster)
            assert isinstance(create(RequestBatcher(cluster, threads), "b").exception(TIMEOUT_S), StoreLocked)
            assert not step.done()
        assert step.result(TIMEOUT_S)


def test_a_writer_that_has_locked_the_log_needs_no_second_connection(postgres_url, monkeypatch):
    monkeypatch.setattr(clock_skew, "COMPARE_INTERVAL_US", -1)
    with (
        pgbouncer(postgres_url, sessions=1) as location,
        closing(open_store(location, create=False)) as store,
    ):
        cluster = Cluster.open(store, "default", clock=SystemClock())
        cluster.apply([node("a")])
        checkouts = []

        def act(batch):
            event.listen(store.engine, "checkout", lambda *_: checkouts.append(1))
            assert len(list(cluster.log.events_of_type("NodeAdded"))) == cluster.log.head().position
            cluster.save_snapshot(cluster.state)
            batch.create(node("b"), namespace=None)

        assert [each.position for each in cluster.append_changes(act, actor="user", epoch=None)] == [2]
        assert not checkouts


def test_a_request_waits_for_the_worker_if_the_store_has_no_time_limit(postgres_url, threads):
    with with_timeout(postgres_url, 0) as store:
        cluster = open_cluster(store)
        with cluster.lock:
            write = create(RequestBatcher(cluster, threads), "a")
            assert not wait([write], 0.1).done
        assert write.result(TIMEOUT_S).outcome.change == "created"


def test_a_decision_has_the_time_of_the_log_if_another_server_has_later_events(store):
    cluster, other = open_cluster(store), open_cluster(store)
    cluster.apply([node("a"), pod("p")])
    decision = decide(cluster.state, cluster.clock.now())
    other.clock.advance_to(VIRTUAL_START_US + 5_000_000)
    other.apply([node("b")])
    cluster.commit(decision)
    assert encode_state(cluster.state) == encode_state(open_cluster(store).state)


def test_a_new_worker_misses_no_request(store, threads, monkeypatch):
    cluster = open_cluster(store)
    cluster.apply([node("a")])
    listen, writes = cluster.listen, []

    def listen_late(listener):
        writes.append(threads.submit(cluster.apply, [pod("p", node="a")]))
        wait(writes, 0.2)
        listen(listener)

    monkeypatch.setattr(cluster, "listen", listen_late)
    worker = Worker(cluster)
    writes[0].result(TIMEOUT_S)
    assert worker.step()
    assert cluster.state.pods["default/p"].phase == "Running"


def test_an_early_admission_does_not_see_decisions_that_wait_for_their_commit(store, threads):
    cluster = open_cluster(store)
    cluster.apply([node("a"), pod("p"), pod("q")])
    steps, seen = [], []

    def admit(view):
        steps.append(threads.submit(Worker(cluster).step))
        until_it_writes(cluster)
        seen.append(view.get("Pod", "default/p")["spec"].get("nodeName"))

    with paused_before_lock(store):
        PreparedAdmission(admit, cluster.view)
    assert steps[0].result(TIMEOUT_S)
    assert seen == [None]


def test_requests_share_one_time_limit_if_the_store_cannot_even_be_read(postgres_url, threads):
    """As during `VACUUM FULL`. One after the other, they would each wait for the time limit."""
    with with_timeout(postgres_url, 0.2) as store:
        cluster = open_cluster(store)
        cluster.apply([node("a")])
        tries = []
        event.listen(store.engine, "checkout", lambda *_: tries.append(1))
        with locked(postgres_url, "LOCK streams IN ACCESS EXCLUSIVE MODE"):
            with cluster.lock, cluster.view.lock:
                waiting = [threads.submit(cluster.view.refresh) for _ in range(8)]
                requests = RequestBatcher(cluster, threads)
                waiting += [create(requests, "b", about="b") for _ in range(8)]
                while len(cluster.view.lock._queue) < 8:
                    time.sleep(0.001)
            assert [isinstance(each.exception(TIMEOUT_S), StoreLocked) for each in waiting] == [True] * 16
        assert len(tries) == 2, "one for all readers, and one for all writers"
        assert read(threads, cluster) == (["a"], 0)
