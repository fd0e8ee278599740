"""A machine whose clock is wrong, or jumps: times in the log stay true, and another replica takes over."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler

import pytest

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from ganger.history.logged_gaps import read_gaps_split_by_kind
from ganger.record.handover import SchedulerRole
from ganger.record.recorder import Recorder
from ganger.schedule.scheduler import Replica
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import Unreachable
from ganger.sources.api_server.opening import resolve_cluster_access
from ganger.store.engine import open_store
from ganger.store.leases import read_lease_status
from ganger.testing.manifests import node, pod
from ganger.worker.clocks import SystemClock, wall_us
from ganger.worker.cluster import Cluster
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.real_api_server import needs_assets
from support.api_servers.scripted_api_server import write_kubeconfig
from support.real_cluster.cluster import node_of, shared_cluster
from support.stores.waiting import wait_for

HOUR = 3600 * SECOND
DAY = 24 * HOUR


class Machine:
    """Its clock is `off` microseconds ahead."""

    def __init__(self, off=0):
        self.off = off

    @contextmanager
    def running(self, location, kubeconfig, make=Recorder):
        with (
            closing(open_store(str(location), create=True)) as store,
            closing(ApiClient(resolve_cluster_access(None, kubeconfig))) as client,
            ThreadPoolExecutor(1) as threads,
        ):
            clock = SystemClock(wall=lambda: wall_us() + self.off)
            self.cluster = Cluster.open(store, "default", clock=clock)
            self.follower = make(self.cluster, client)
            task = threads.submit(self.follower.run)
            try:
                yield self
            finally:
                self.follower.stop()
                task.result()

    def records(self, server, name):
        server.put(POD, pod(name))
        wait_for(lambda: f"default/{name}" in self.cluster.state.pods)

    def pauses(self):
        return {
            gap.until - gap.since
            for _, gap in read_gaps_split_by_kind(self.cluster.log)
            if gap.cause == "paused"
        }


def replica(cluster, client):
    return Replica(cluster, client, SchedulerRole("ganger"))


def clock_warnings(caplog):
    return [line for line in caplog.messages if "this machine" in line]


@pytest.fixture
def server():
    with ChangingApiServer().running() as running:
        yield running


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("at_start", [False, True], ids=["later", "at the start"])
@pytest.mark.parametrize("off", [40 * DAY, -40 * DAY], ids=["ahead", "behind"])
def test_event_timestamps_stay_correct_when_local_clock_is_wrong(
    server, sqlite_path, tmp_path, caplog, off, at_start
):
    began = wall_us()
    with Machine(off * at_start).running(sqlite_path, write_kubeconfig(tmp_path, server.url)) as machine:
        for name, error in ("before", machine.off), ("during", off), ("still", off), ("after", 0):
            machine.off = error
            machine.records(server, name)
        assert all(began - 2 * SECOND < event.at < wall_us() + SECOND for event in machine.cluster.log.read())
        assert all(pause < HOUR for pause in machine.pauses())
    wrong, right = clock_warnings(caplog)
    assert f"d {'ahead of' if off > 0 else 'behind'} the API server's" in wrong
    assert "right again" in right


@pytest.mark.slow
def test_on_postgresql_recorder_delays_writes_until_its_clock_is_correct(
    server, postgres_url, tmp_path, caplog
):
    with Machine().running(postgres_url, write_kubeconfig(tmp_path, server.url)) as machine:
        machine.off = 2 * HOUR
        server.put(POD, pod("during"))
        wait_for(lambda: "waiting for the store" in caplog.text)
        machine.off = 0
        machine.records(server, "after")
        assert "default/during" in machine.cluster.state.pods
        assert all(pause < HOUR for pause in machine.pauses())


def test_clock_jump_is_logged_as_pause_only_after_api_server_confirms_time(
    server, sqlite_path, tmp_path, monkeypatch, caplog
):
    machine = Machine(-HOUR)
    monkeypatch.setattr(
        BaseHTTPRequestHandler, "date_time_string", lambda _: formatdate(time.time() + machine.off / SECOND)
    )
    monkeypatch.setattr("ganger.record.clock_check.RECHECK_INTERVAL_US", 0)

    def away(*_, **__):
        raise Unreachable("the network is not up yet")

    with machine.running(sqlite_path, write_kubeconfig(tmp_path, server.url)):
        with monkeypatch.context() as patch:
            patch.setattr(ApiClient, "_request_once", away)
            machine.off = 0
            wait_for(lambda: any("has jumped by" in line for line in clock_warnings(caplog)))
            assert machine.cluster.clock.now() < wall_us() - HOUR / 2
        wait_for(lambda: any(pause > HOUR - 3 * SECOND for pause in machine.pauses()))


@pytest.mark.slow(one_in=3, ci_one_in=6)
@needs_assets
@pytest.mark.parametrize("off", [2 * HOUR, -2 * HOUR], ids=["ahead", "behind"])
def test_a_replica_leads_only_while_its_clock_is_right(real, location, caplog, off):
    def binds(name):
        real.create(pod(name, schedulerName="ganger"))
        real.wait_for(lambda pods: node_of(pods[name]), f"{name} is bound")

    def holder():
        return read_lease_status(first.cluster.log.store, "default").holder

    kubeconfig = real.folder / "admin.kubeconfig"
    with Machine().running(location, kubeconfig, replica) as first:
        binds("a")
        with Machine().running(location, kubeconfig, replica):
            leader, first.off = holder(), off
            wait_for(lambda: holder() not in (leader, None))
            binds("b")
        wait_for(lambda: clock_warnings(caplog))
        assert first.follower.figures.obstacle().reason == "clock"
        assert holder() is None
        first.off = 0
        binds("c")
        assert first.cluster.log.head().at < wall_us() + SECOND
    (line,) = clock_warnings(caplog)
    assert "the API server's" in line


@needs_assets
def test_replica_started_with_wrong_clock_writes_nothing_until_corrected(real, sqlite_path):
    real.create(pod("a", schedulerName="ganger"))
    with Machine(40 * DAY).running(sqlite_path, real.folder / "admin.kubeconfig", replica) as machine:
        wait_for(lambda: machine.follower.progress.obstacle.reason == "clock")
        assert machine.cluster.log.head().position == 0
        machine.off = 0
        real.wait_for(lambda pods: node_of(pods["a"]), "the Pod is bound")


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with shared_cluster(tmp_path_factory.mktemp("real")) as cluster:
        cluster.create(node("n1"))
        yield cluster


@pytest.fixture
def real(shared):
    yield shared
    shared.clear(keep_nodes=True)
