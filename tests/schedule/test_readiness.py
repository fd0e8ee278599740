"""What stops all binding reaches the output, the metrics and `/readyz`."""

import re
from contextlib import contextmanager

import httpx2
import pytest
from starlette.testclient import TestClient

from ganger.api.monitoring.metrics_port import metrics_app
from ganger.domain.kube.kinds import POD
from ganger.schedule.leading import RENEW_DEADLINE_S
from ganger.sources.api_server.errors import Unreachable
from ganger.store.errors import StoreFull, StoreReadOnly
from ganger.testing.manifests import node, pod
from ganger.worker.peers import TTL_S
from support.api_servers.admission_policies import enforce_policy, lift_policy
from support.api_servers.binding_api_server import BindingApiServer
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.cluster import node_of, shared_cluster
from support.running.replicas import World
from support.stores.leasing import current_lease


def readiness_of(client):
    """The status of `/readyz`, the leader's metric, and the reasons whose metric is 1."""
    text = client.get("/metrics").text
    reasons = re.findall(r'^ganger_scheduler_blocked{.*reason="(\w+)"} 1', text, re.MULTILINE)
    return client.get("/readyz").status_code, 'name="ganger"} 1.0' in text, *reasons


def wait_for_readiness(client, *expected):
    wait_until(lambda: readiness_of(client) == expected, f"the replica says {expected}")


def metrics_client(process):
    return TestClient(metrics_app("default", process.follower.progress, scheduler=process.follower.figures))


def raising(error):
    def fail(*_, **__):
        raise error

    return fail


@pytest.fixture
def world(tmp_path, monkeypatch):
    for name in (
        "leading.HEARTBEAT_INTERVAL_S",
        "name_lease.HEARTBEAT_INTERVAL_S",
        "watchdog.TRY_EVERY_S",
        "watchdog.FAULT_TOLD_S",
    ):
        monkeypatch.setattr(f"ganger.schedule.{name}", 0.2)
    with BindingApiServer().running() as server:
        yield World(server, tmp_path)


@pytest.mark.slow
def test_leader_fault_fails_readyz_and_its_start_and_end_are_logged_once(
    world, sqlite_path, monkeypatch, caplog
):
    with world.running(sqlite_path) as leader:
        port, server, full = metrics_client(leader), world.server, raising(StoreFull("the disk is full"))
        faults = [
            ("binding", "pods/binding", server, "missing_rights", {"create pods/binding"}),
            ("store", "the disk is full", leader.cluster.log, "transaction", full),
            ("store", "the disk is full", leader.cluster.log.store, "write_transaction", full),
            ("name", "no leases today", server, "_lease", lambda *_: (500, {"message": "no leases today"})),
            ("name", "not in the role", server, "_lease", lambda *_: (403, {"message": "not in the role"})),
        ]
        wait_for_readiness(port, 200, True)
        assert caplog.messages == ["this replica leads"]
        for number, (reason, text, *fault) in enumerate(faults):
            caplog.clear()
            with monkeypatch.context() as patch:
                patch.setattr(*fault)
                server.put(POD, pod(f"p{number}"))
                leader.ahead_s += 10 * (reason == "name")  # a Lease is trusted for so long
                wait_for_readiness(port, 503, False, reason)
                wait_until(lambda text=text: text in port.get("/readyz").text, "/readyz has the error")
                wait_until(lambda: "cannot bind" in caplog.text, "the fault is told")
            wait_for_readiness(port, 200, True)
            wait_until(lambda: "can bind again" in caplog.text, "its end is told")
            assert caplog.text.count(f"cannot bind ({reason})") == caplog.text.count("can bind again") == 1


@pytest.mark.slow
def test_leader_stays_fit_if_only_access_reviews_are_slow(world, sqlite_path, monkeypatch, caplog):
    answer, reviews = world.server.answer, []

    def with_slow_reviews(method, path, body):
        if path.endswith("/selfsubjectaccessreviews"):
            reviews.append(body)
            if len(reviews) == 1:
                world.server.changed.wait_for(lambda: False, RENEW_DEADLINE_S + 1)  # other requests pass
        return answer(method, path, body)

    monkeypatch.setattr("ganger.schedule.watchdog.FAULT_TOLD_S", 0)
    with world.running(sqlite_path) as leader:
        wait_for_readiness(metrics_client(leader), 200, True)
        monkeypatch.setattr(world.server, "answer", with_slow_reviews)
        wait_until(lambda: len(reviews) > 2, "the slow review is answered")
        assert caplog.messages == ["this replica leads"]


@pytest.mark.slow
def test_hung_scheduling_loop_fails_readyz_and_clears_leader_metric(world, sqlite_path, monkeypatch):
    with world.running(sqlite_path) as leader, metrics_client(leader) as port:
        wait_for_readiness(port, 200, True)
        monkeypatch.setattr("ganger.schedule.watchdog.HUNG_TIMEOUT_S", 1)
        with leader.cluster.lock:
            wait_for_readiness(port, 503, False, "hung")


@pytest.mark.slow
def test_a_standby_is_ready_only_if_it_could_take_over(world, sqlite_path, monkeypatch):
    with world.running(sqlite_path) as leader:
        wait_for_readiness(metrics_client(leader), 200, True)
        with world.running(sqlite_path) as standby:
            for reason, *fault in (
                (
                    "store",
                    standby.cluster.log.store,
                    "write_transaction",
                    raising(StoreReadOnly("read-only")),
                ),
                ("cluster", world.server, "missing_rights", {"watch jobs"}),
                ("cluster", world.server, "answer", lambda *_: (401, {"message": "Unauthorized"})),
            ):
                wait_for_readiness(port := metrics_client(standby), 200, False)
                with monkeypatch.context() as patch:
                    patch.setattr(*fault)
                    wait_for_readiness(port, 503, False, reason)


@pytest.mark.slow
def test_standby_takes_over_the_lease_only_once_it_is_able_to_bind(
    world, sqlite_store, sqlite_path, monkeypatch
):
    with world.running(sqlite_path) as first:
        wait_for_readiness(metrics_client(first), 200, True)
        with world.running(sqlite_path) as second:
            lease = current_lease(sqlite_store, "default")
            world.server.missing_rights = {"create pods/binding"}
            for replica in (first, second):
                wait_for_readiness(metrics_client(replica), 503, False, "binding")
            for _ in range(3):
                second.ahead_s += TTL_S
                wait_until(lambda: second.follower.progress.idle_s() > 0.2, "the standby rests")
                wait_until(lambda: second.follower.progress.idle_s() < 0.2, "it has looked at the lease")
            assert current_lease(sqlite_store, "default") == lease, "no replica is fit"
            monkeypatch.setattr(first.follower.progress, "idle_s", lambda: 60)  # as if it hung
            world.server.missing_rights = set()
            wait_for_readiness(metrics_client(second), 200, True)


def test_replica_retries_becoming_leader_after_cluster_was_unreachable(world, sqlite_path, monkeypatch):
    monkeypatch.setattr("ganger.schedule.scheduler.TRY_EVERY_S", 0.5)
    with monkeypatch.context() as patch:
        patch.setattr("ganger.record.recorder.fetch_cluster_uid", raising(Unreachable("cut off")))
        with world.running(sqlite_path) as replica:
            wait_for_readiness(metrics_client(replica), 503, False, "cluster")
            patch.undo()
            wait_for_readiness(metrics_client(replica), 200, True)


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize(("given", "lasts_s"), [(3600, 3600), (-1, 15), ("long", 15)])
def test_replica_waits_lease_duration_seconds_before_taking_foreign_lease(world, sqlite_path, given, lasts_s):
    spec = {"holderIdentity": "other", "leaseDurationSeconds": given}
    world.server.lease = {"metadata": {"resourceVersion": "1"}, "spec": spec}
    with world.running(sqlite_path) as replica:
        port = metrics_client(replica)
        wait_until(lambda: f"waiting up to {lasts_s}s" in port.get("/readyz").text, "it waits")

        def is_taken():
            replica.ahead_s += lasts_s / 20
            return world.server.lease["spec"] is not spec

        began_s = replica.steady()
        wait_until(is_taken, "the Lease is taken")
        assert replica.steady() - began_s > lasts_s / 2
        wait_until(lambda: '"policy":' in str(world.server.lease["metadata"]), "the policy is published")


@contextmanager
def refusing(cluster, resource):
    """A real admission policy refuses all writes of `resource`, with 422."""
    only_ganger = {"expression": "!request.userInfo.username.endsWith(':ganger-scheduler')"}
    name = f"no-{resource[:4]}"
    enforce_policy(cluster.client, name, resource, only_ganger, operation="*")
    yield
    lift_policy(cluster.client, name)


@pytest.mark.slow
@needs_assets
def test_readyz_fails_while_admission_policy_denies_lease_or_bindings(tmp_path):
    store = str(tmp_path / "ganger.db")

    def port(number):
        wait_until(lambda: cluster.notes().count("metrics at") > number, "the port is open")
        url = re.findall(r"metrics at (\S+)/metrics", cluster.notes())[number]
        return httpx2.Client(base_url=url, trust_env=False, timeout=30)

    with (
        shared_cluster(tmp_path) as cluster,
        cluster.ganger(store, "--metrics-port", "0"),
        port(0) as leader,
    ):
        cluster.create(node("n1"))
        wait_for_readiness(leader, 200, True)
        with cluster.ganger(store, "--metrics-port", "0"), port(1) as standby:
            wait_for_readiness(standby, 200, False)
            assert "cannot" not in cluster.notes()
            with refusing(cluster, "leases"):
                wait_for_readiness(standby, 503, False, "name")
                wait_for_readiness(leader, 503, False, "name")
                told = r"cannot bind \(name\): .*ValidatingAdmissionPolicy 'no-leas'"
                wait_until(lambda: re.search(told, cluster.notes()), "the output names the policy")
        with refusing(cluster, "pods/binding"):
            wait_for_readiness(leader, 200, True)
            cluster.create(pod("p", schedulerName="ganger"))
            wait_for_readiness(leader, 503, False, "binding")
        cluster.wait_for(lambda pods: node_of(pods["p"]), "the Pod is bound")
        wait_for_readiness(leader, 200, True)
