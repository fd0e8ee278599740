"""The workers of a store, driven by hand: time passes as the tests say, and no thread runs."""

import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.errors import CorruptLog
from ganger.domain.kube.times import SECOND
from ganger.replay.replay import StoredLog, replay
from ganger.store.append import Appended, EventBatch, PendingAppends
from ganger.store.engine import Store, open_store
from ganger.store.errors import StoreDamaged, StoreFull, StoreReadOnly, StoreUpgraded
from ganger.store.leases import acquire, leases_of_streams_with_work
from ganger.store.log_reader import LogReader
from ganger.store.verify import verify_log
from ganger.worker.clocks import Clock, SystemClock, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from ganger.worker.peers import TTL_S, machine_id, new_process_name
from ganger.worker.pool import HEARTBEAT_INTERVAL_S, LINGER_S, SEARCH_INTERVAL_S, Pool
from support.objects.build import VIRTUAL_START_US, Manifest, node, pod
from support.stores.leasing import current_lease

TAKEN_OVER_S = int(TTL_S + 2 * SEARCH_INTERVAL_S + HEARTBEAT_INTERVAL_S)
"""How long a cluster can be without a worker at most, after its process has gone."""


class Server:
    """A process on a machine that has been up for `up_s` seconds. Its clusters stand still in time."""

    def __init__(self, store: Store, *, up_s: float = 0.0) -> None:
        self.store = store
        self.steady = up_s
        self.opened: list[str] = []
        self.running = True
        self._since_beat = 0.0
        self.pool = Pool(store, self._open, steady=lambda: self.steady)

    def pass_time(self, seconds: float) -> None:
        """Let time pass; a process that is stopped does nothing meanwhile, and does not notice."""
        self.steady += seconds
        if not self.running:
            return
        self._since_beat += seconds
        if self._since_beat >= HEARTBEAT_INTERVAL_S:
            self._since_beat = 0.0
            self.pool.write_heartbeat()
        while self.pool.process_next_item():
            pass

    def cluster(self, name: str) -> Cluster:
        return Cluster.open(self.store, name, clock=self.clock())

    def clock(self) -> Clock:
        return VirtualClock(VIRTUAL_START_US)

    def _open(self, name: str) -> Worker:
        self.opened.append(name)
        return Worker(self.cluster(name))


class WallClockServer(Server):
    """One whose clusters live in the time of the machine, which is `ahead_s` seconds ahead of the others."""

    def __init__(self, store: Store, *, up_s: float = 0.0, ahead_s: int = 0) -> None:
        super().__init__(store, up_s=up_s)
        self.wall = VIRTUAL_START_US + ahead_s * SECOND

    def pass_time(self, seconds: float) -> None:
        self.wall += round(seconds * SECOND)
        super().pass_time(seconds)

    def clock(self) -> Clock:
        return SystemClock(wall=lambda: self.wall, steady=lambda: round(self.steady * SECOND))


def _pass_time(seconds: int, *servers: Server) -> None:
    for _ in range(seconds):
        for server in servers:
            server.pass_time(1)


def _append(store: Store, name: str, *manifests: Manifest) -> None:
    """What another process appends."""
    Cluster.open(store, name, clock=VirtualClock(VIRTUAL_START_US)).apply(manifests)


def _bound(store: Store, name: str) -> Counter[str]:
    log = LogReader(store, name)
    return Counter(
        subject
        for event in log.events_of_type("PodBound")
        for subject in [event.line.decode().partition('"pod":"')[2].partition('"')[0]]
    )


def test_settled_cluster_releases_lease_and_reopens_only_on_new_event(store: Store) -> None:
    server = Server(store)
    for name in ("a", "b"):
        _append(store, name, node("n", cpu="2"), pod("p", cpu="1"))
    _pass_time(3, server)
    assert _bound(store, "a") == _bound(store, "b") == {"default/p": 1}
    assert current_lease(store, "a") is not None
    _pass_time(int(LINGER_S + SEARCH_INTERVAL_S), server)
    assert current_lease(store, "a") is None
    assert leases_of_streams_with_work(store) == []
    other = Server(store)
    _pass_time(3, other)
    assert other.opened == []
    _append(store, "b", pod("q", cpu="1"))
    _pass_time(3, other)
    assert other.opened == ["b"]
    assert _bound(store, "b") == {"default/p": 1, "default/q": 1}


def test_cluster_with_pending_work_has_a_worker_also_after_restart(sqlite_store: Store) -> None:
    store = sqlite_store
    runs = {"ganger.dev/run-seconds": "100"}
    _append(store, "due", node("n", cpu="2"), pod("p", cpu="1", annotations=runs))
    _append(store, "waits", node("n", cpu="2"), pod("p", cpu="4"))
    server = WallClockServer(store)
    _pass_time(60, server)
    assert current_lease(store, "due") is not None
    assert current_lease(store, "waits") is not None
    server.pool.stop()
    server = WallClockServer(store, ahead_s=60)
    _pass_time(60, server)
    assert sorted(server.opened) == ["due", "waits"]
    assert server.cluster("due").state.pods["default/p"].phase == "Succeeded"


def test_stopped_server_releases_its_clusters_for_immediate_takeover(store: Store) -> None:
    first, second = Server(store), Server(store)
    _append(store, "a", node("n", cpu="2"), pod("p", cpu="4"))
    _pass_time(3, first, second)
    assert (first.opened, second.opened) == (["a"], [])
    first.pool.stop()
    _append(store, "a", pod("q", cpu="1"))
    _pass_time(int(2 * SEARCH_INTERVAL_S), second)
    assert _bound(store, "a") == {"default/q": 1}


def test_single_cluster_pool_waits_for_lease_and_never_releases_it(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    rests: list[int | None] = []
    first, second = Server(store), Server(store)
    second.pool = Pool(store, second._open, only="a", on_rest=rests.append, steady=lambda: second.steady)
    for name in ("a", "b"):
        _append(store, name, node("n", cpu="2"), pod("p", cpu="1"))
    _pass_time(int(LINGER_S), first, second)
    assert (sorted(first.opened), second.opened) == (["a", "b"], [])
    told = f"cluster 'a' already has a running scheduler: {first.pool.name}; waiting until it stops"
    assert [record.getMessage() for record in caplog.records] == [told]
    _pass_time(int(2 * SEARCH_INTERVAL_S), first, second)
    assert second.opened == ["a"]
    assert set(rests) == {None}
    _append(store, "a", pod("q", cpu="1"))
    _pass_time(int(LINGER_S + SEARCH_INTERVAL_S), second, first)
    assert _bound(store, "a") == {"default/p": 1, "default/q": 1}
    lease = current_lease(store, "a")
    assert lease is not None
    assert lease.holder == second.pool.name


@pytest.mark.skipif(machine_id() is None, reason="processes cannot be told apart here")
def test_lease_of_dead_local_process_is_taken_over_at_once(store: Store) -> None:
    _append(store, "a", node("n", cpu="2"), pod("p", cpu="1"))
    killed = subprocess.Popen([sys.executable, "-c", ""])
    killed.wait(60)
    host, here, _, last = new_process_name().split("/")
    acquire(store, "a", f"{host}/{here}/{killed.pid}/{last}")
    _pass_time(1, Server(store))
    assert _bound(store, "a") == {"default/p": 1}


class FailingServer(Server):
    """Its worker of the cluster `a` fails for as long as there is an `error`."""

    def __init__(self, store: Store, error: Exception) -> None:
        super().__init__(store)
        self.error: Exception | None = error

    def _open(self, name: str) -> Worker:
        server, worker = self, super()._open(name)
        step = worker.step

        def fail_or_step() -> bool:
            if server.error is not None:
                raise server.error
            return step()

        if name == "a":
            worker.step = fail_or_step  # type: ignore[method-assign]
        return worker


@pytest.fixture
def two(sqlite_store: Store) -> Store:
    """A store with the clusters `a` and `b`, which have something to do."""
    for name in ("a", "b"):
        _append(sqlite_store, name, node("n", cpu="2"), pod("p", cpu="1"))
    return sqlite_store


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "error",
    [StoreReadOnly("the store is read-only"), StoreFull("the disk is full"), ValueError("a defect")],
    ids=["read-only", "full", "defect"],
)
def test_failing_worker_pauses_and_resumes_when_error_clears(
    error: Exception, two: Store, caplog: pytest.LogCaptureFixture
) -> None:
    server = FailingServer(two, error)
    _pass_time(60, server)
    assert server.pool.paused == {"a": error}
    assert current_lease(two, "a") is None, "nobody has to wait for this process"
    assert _bound(two, "b") == {"default/p": 1}
    server.error = None
    _pass_time(15, server)
    assert server.pool.paused == {}
    assert _bound(two, "a") == {"default/p": 1}
    told = [record.getMessage() for record in caplog.records]
    assert told == [f"the scheduler of cluster 'a' pauses: {error}", "the scheduler of cluster 'a' continues"]


def test_kubelet_update_is_retried_after_store_failure(
    sqlite_store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A Pod is bound, and then the node cannot report that it runs."""
    _append(sqlite_store, "a", node("n", cpu="2"), pod("p", cpu="1"))
    server = Server(sqlite_store)
    append = PendingAppends.append

    def fail(transaction: PendingAppends, batch: EventBatch) -> Appended:
        if any(draft.type == "PodUpdated" for draft in batch.drafts):
            raise StoreReadOnly("the store is read-only")
        return append(transaction, batch)

    with monkeypatch.context() as patch:
        patch.setattr(PendingAppends, "append", fail)
        _pass_time(10, server)
        assert server.pool.paused.keys() == {"a"}
        assert server.cluster("a").state.pods["default/p"].phase == "Pending"
    _pass_time(15, server)
    assert server.cluster("a").state.pods["default/p"].phase == "Running"


@pytest.mark.parametrize(
    "error", [CorruptLog("wrong", position=2), StoreDamaged("the file is damaged"), StoreUpgraded("too new")]
)
def test_corrupt_log_or_damaged_store_ends_that_worker_permanently(error: Exception, two: Store) -> None:
    server = FailingServer(two, error)
    _pass_time(3, server)
    server.error = None
    _pass_time(60, server)
    assert server.pool.ended == {"a": error}
    assert _bound(two, "a") == {}
    assert _bound(two, "b") == {"default/p": 1}


MACHINES = st.tuples(st.floats(0, 1e6), st.integers(-100_000, 100_000))
"""Since when each is up, and how far its date is ahead of the true one, in seconds."""

ACTIONS = st.one_of(
    st.tuples(st.just("pass"), st.integers(1, 30)),
    st.tuples(st.just("set the date"), st.integers(-100_000, 100_000)),
    st.tuples(st.sampled_from(["submit", "kill", "stop", "continue"]), st.just(0)),
)


@pytest.mark.slow
@settings(deadline=None)
@given(machines=st.lists(MACHINES, min_size=3, max_size=3), actions=st.lists(ACTIONS, max_size=12))
def test_each_pod_is_bound_once_despite_clock_skew_and_server_failures(
    machines: list[tuple[float, int]], actions: list[tuple[str, int]], sqlite_template: Path
) -> None:
    """Servers are killed and stopped while they work, and go on later as if nothing had been."""
    with TemporaryDirectory() as folder:
        store = open_store(str(shutil.copy(sqlite_template, folder)), create=False, durable=False)
        servers = [WallClockServer(store, up_s=up, ahead_s=ahead) for up, ahead in machines]
        _append(store, "c", node("n", cpu="1000"), pod("waits", cpu="2000"))  # so that it never settles
        pods = 0
        for what, value in [("pass", 1), *actions, ("submit", 0)]:
            lease = current_lease(store, "c")
            active = next(
                (n for n, each in enumerate(servers) if lease and each.pool.name == lease.holder), 0
            )
            match what:
                case "pass":
                    _pass_time(value, *servers)
                case "set the date":
                    servers[active].wall += value * SECOND
                case "submit":
                    _append(store, "c", pod(f"p{pods}", cpu="1"))
                    pods += 1
                case "kill":
                    servers[active] = WallClockServer(store, up_s=servers[active].steady)
                case "stop" if sum(server.running for server in servers) > 1:
                    servers[active].running = False
                case "continue":
                    for server in servers:
                        server.running = True
        _pass_time(TAKEN_OVER_S, *servers)
        assert _bound(store, "c") == {f"default/p{number}": 1 for number in range(pods)}
        for server in servers:
            server.running = True
        _pass_time(int(SEARCH_INTERVAL_S), *servers)
        log = LogReader(store, "c")
        verify_log(log)
        assert replay(StoredLog(log)).same
        assert not any(server.pool.paused or server.pool.ended for server in servers)
        store.close()
