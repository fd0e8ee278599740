"""Which replica of a scheduler leads, and what it takes over."""

import time
from itertools import count

import pytest

from ganger.api.monitoring.metrics_port import recorder_readiness_problems
from ganger.domain.errors import Forbidden
from ganger.domain.events import KindListed, SchedulerConfigured
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.policy import GpuPolicy
from ganger.record.writer import RecordWriter
from ganger.schedule.leading import RENEW_DEADLINE_S, LeaderCandidate
from ganger.schedule.name_lease import NameTaken
from ganger.store.errors import StaleEpoch, StoreUnavailable
from ganger.store.leases import UNSETTLED, acquire, leases_of_streams_with_work, release
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from ganger.worker.peers import TTL_S
from support.api_servers.binding_api_server import BindingApiServer
from support.commands.cli_world import Ganger
from support.commands.record_process import RecordProcess
from support.objects.build import pod
from support.running.replicas import World
from support.stores.leasing import current_lease
from support.stores.waiting import wait_for


@pytest.fixture
def world(tmp_path, monkeypatch):
    for module in ("leading", "name_lease"):
        monkeypatch.setattr(f"ganger.schedule.{module}.HEARTBEAT_INTERVAL_S", 0.3)
    with BindingApiServer().running() as server:
        yield World(server, tmp_path)


@pytest.mark.slow
def test_scheduler_continues_a_recorders_log_and_binds_only_its_own_pods(world, sqlite_path):
    world.add_gang("a")
    world.add_gang("other", "default-scheduler")
    with world.running(sqlite_path, schedules=False) as recorder:
        recorder.until(lambda state: len(state.pods) == 4)
    with world.running(sqlite_path) as replica:
        replica.until_bound("a0", "a1")
        types = replica.types()
        assert not leases_of_streams_with_work(replica.cluster.log.store), (
            "the workers of `serve` would take its lease"
        )
    assert (types.count("PodAdded"), types.count("BindingCompleted"), types.count("PodBound")) == (4, 2, 0)
    assert world.server.nodes_of_pods() == {"a0": "n1", "a1": "n1", "other0": None, "other1": None}
    assert world.server.lease["spec"]["holderIdentity"] == ""


def test_scheduler_keeps_the_gpu_resources_of_the_recorder(world, sqlite_path):
    with world.running(sqlite_path, schedules=False, gpu_resources=("nvidia.com/h100",)) as recorder:
        recorder.until(lambda state: state.gpu_resources)
    with world.running(sqlite_path) as replica:
        world.add_gang("a")
        replica.until(lambda state: state.schedules and state.pods)
        replica.until(lambda state: state.gpu_resources == ("nvidia.com/h100",))


@pytest.mark.slow
def test_recorder_is_rejected_while_scheduler_runs_then_unassumes_its_pods(world, sqlite_path):
    world.server.takes_bindings = False
    world.add_gang("a")
    with world.running(sqlite_path) as replica:
        replica.until(lambda state: state.assumed)
        with (
            pytest.raises(Forbidden, match="has a running scheduler"),
            world.running(sqlite_path, schedules=False),
        ):
            pass
    with world.running(sqlite_path, schedules=False) as recorder:
        recorder.until(lambda state: not state.schedules)
        assert [each.node for each in recorder.cluster.state.pods.values()] == [None, None]


@pytest.mark.slow
def test_standby_takes_over_and_binds_pods_that_old_leader_assumed(world, postgres_url):
    world.server.takes_bindings = False
    world.add_gang("a")
    with world.running(postgres_url) as first:
        first.until(lambda _: world.server.bindings)
        with world.running(postgres_url) as second:
            second.until(lambda _: second.stands_by())
            assert recorder_readiness_problems(second.follower.progress.figures(), time.monotonic()) == []
            first.follower.stop()
            first.task.result()
            world.server.takes_bindings = True
            second.until_bound("a0", "a1")
            assert second.types().count("PodAssumed") == 2


@pytest.mark.slow
def test_leader_that_lost_its_lease_stands_by_and_can_lead_again(world, postgres_url):
    world.add_gang("a")
    with world.running(postgres_url) as first:
        first.until_bound("a0", "a1")
        store = first.cluster.log.store
        old = current_lease(store, "default")
        with world.running(postgres_url) as second:

            def has_taken_over():
                second.ahead_s += TTL_S
                return current_lease(store, "default") != old

            wait_for(has_taken_over)
            first.until(lambda _: first.stands_by())
            world.add_gang("b")
            second.until_bound("b0", "b1")
        world.add_gang("c")
        first.until_bound("c0", "c1")
    assert sorted(world.server.bindings) == ["a0", "a1", "b0", "b1", "c0", "c1"]


@pytest.mark.slow
def test_replica_waits_out_lease_of_unknown_old_leader_and_then_binds(world, sqlite_path):
    world.add_gang("a")
    versions = count(1)

    def renewed(*_):
        version = next(versions)
        spec = {"holderIdentity": "the old leader" if version < 4 else ""}
        return 200, {"metadata": {"resourceVersion": str(version)}, "spec": spec}

    world.server._lease = renewed
    with world.running(sqlite_path) as replica:
        replica.until_bound("a0", "a1")


def test_record_writer_with_stale_lease_epoch_cannot_write(store):
    cluster = Cluster.open(store, "default", clock=SystemClock())
    lease = acquire(store, "default", "old")
    writer = RecordWriter(cluster, "uid", epoch=lease.epoch)
    acquire(store, "default", "new", abandoned=lease.epoch)
    with pytest.raises(StaleEpoch):
        writer.write((), {"pods/Pod/": "7"}, [KindListed(kind="Job", namespace="")])
    with pytest.raises(StaleEpoch):
        RecordWriter(cluster, "uid", epoch=lease.epoch)
    assert cluster.log.head().position == 1


def test_paused_leader_stops_trusting_its_lease_before_another_takes_it(sqlite_store):
    now = [0.0]
    old, new = (LeaderCandidate(sqlite_store, "default", name, lambda: now[0]) for name in ("old", "new"))
    lead = old.try_acquire_lease()
    assert (lead.is_leading(), new.try_acquire_lease()) == (True, None)
    now[0] = RENEW_DEADLINE_S
    assert (lead.is_leading(), new.try_acquire_lease()) == (False, None)
    now[0] = TTL_S
    assert new.try_acquire_lease().after == "old"
    lead.renew()
    assert not lead.is_leading()
    with pytest.raises(StaleEpoch):
        lead.raise_if_lost()


@pytest.mark.slow
def test_no_pod_is_bound_while_the_store_is_unavailable(world, sqlite_path, monkeypatch):
    world.add_gang("a")
    with world.running(sqlite_path) as replica:
        replica.until_bound("a0", "a1")
        refused = []

        def away(*_, **__):
            refused.append(True)
            raise StoreUnavailable("the store is away")

        with monkeypatch.context() as patch:
            patch.setattr(replica.cluster.log, "transaction", away)
            world.add_gang("b")
            wait_for(lambda: len(refused) >= 3)
            assert sorted(world.server.bindings) == ["a0", "a1"]
        replica.until_bound("b0", "b1")


@pytest.mark.slow
def test_second_scheduler_with_same_name_but_another_store_exits(world, sqlite_path, tmp_path):
    world.server.takes_bindings = False
    world.add_gang("a")
    with world.running(sqlite_path) as first:
        first.until(lambda state: state.assumed)

        def has_ended():
            second.ahead_s += RENEW_DEADLINE_S * (not second.ahead_s and second.cluster.position > 0)
            return second.task.done()

        with pytest.raises(NameTaken, match="another store"), world.running(tmp_path / "other.db") as second:
            wait_for(has_ended)
    assert second.cluster.state.assumed == {}


@pytest.mark.parametrize(
    ("words", "missing", "told"),
    [
        (["-n", "team"], set(), "drop -n"),
        (["--name", "My Scheduler"], set(), "--name 'My Scheduler' must be"),
        ([], {"create pods/binding", "watch nodes"}, "`create` on `pods/binding`, `watch` on `nodes`"),
        ([], set(), "is a record of another cluster"),
    ],
)
def test_schedule_with_bad_flags_rights_or_store_prints_one_line_error(
    world, sqlite_store, sqlite_path, capsys, monkeypatch, words, missing, told
):
    world.server.missing_rights = missing
    if not missing:
        RecordWriter(Cluster.open(sqlite_store, "default", clock=SystemClock()), "another")
    ganger = Ganger(capsys, monkeypatch)
    error = ganger.error(
        "--store", str(sqlite_path), "schedule", "--kubeconfig", str(world.kubeconfig), *words
    )
    assert told in error
    assert len(error.splitlines()) == 1


@pytest.mark.slow
def test_restarted_scheduler_keeps_its_name_and_names_the_flags_that_it_lacks(world, sqlite_path, tmp_path):
    (folder := tmp_path / "process").mkdir()
    scheduler = RecordProcess(world.server.url, str(sqlite_path), folder, "schedule")
    for gang, options in (("a", ["--name", "own", "--preempt-others"]), ("b", [])):
        world.add_gang(gang, "own")
        scheduler.start(*options)
        try:
            wait_for(lambda: all(world.server.nodes_of_pods().values()))
        finally:
            scheduler.stop()
    assert "ran with --preempt-others, and this one runs without it" in scheduler.notes()


GPU = SchedulerConfigured(gpu=GpuPolicy())
OLDEST = SchedulerConfigured(gpu=GpuPolicy(order="oldest"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("configs", "changes"),
    [([GPU, None, GPU], 1), ([SchedulerConfigured(), GPU], 1), ([GPU, OLDEST], 2)],
    ids=["the same or none", "the default", "another"],
)
def test_a_configuration_is_logged_before_the_next_decision_if_it_differs(
    world, sqlite_path, configs, changes
):
    for number, config in enumerate(configs):
        world.server.put(
            POD, {**(one := pod(f"p{number}")), "spec": {**one["spec"], "schedulerName": "ganger"}}
        )
        with world.running(sqlite_path, config=config) as replica:
            replica.until_bound(f"p{number}")
            types = replica.types()
    assert types.count("SchedulerConfigured") == changes
    assert "SchedulerConfigured" not in types[len(types) - types[::-1].index("GroupAttempted") :]
    assert replica.cluster.state.config == configs[-1].for_scheduler("ganger")


@pytest.mark.parametrize(
    ("is_new", "config", "policy"),
    [
        pytest.param(True, None, "gpu", id="a new log"),
        pytest.param(True, SchedulerConfigured(), "kube-scheduler", id="a new log with another policy"),
        pytest.param(False, None, "kube-scheduler", id="a log without a configuration"),
    ],
)
def test_only_a_new_log_gets_the_policy_gpu_by_default(world, sqlite_path, is_new, config, policy):
    if not is_new:
        with world.running(sqlite_path, config=SchedulerConfigured()) as earlier:
            earlier.until(lambda state: state.schedules)
            assert "SchedulerConfigured" not in earlier.types()
    world.add_gang("a")
    with world.running(sqlite_path, config=config) as replica:
        replica.until_bound("a0", "a1")
        assert replica.cluster.state.config.policy == policy
        assert (replica.cluster.state.policy is not None) == (policy == "gpu")
        # So no crash can leave a new log without its configuration.
        assert (replica.types()[:2] == ["ClusterObserved", "SchedulerConfigured"]) == (policy == "gpu")


@pytest.mark.slow
def test_standby_with_different_config_does_not_overwrite_it_on_takeover(
    world, sqlite_store, sqlite_path, caplog
):
    lease = acquire(sqlite_store, "default", "one that goes")
    with world.running(sqlite_path, config=GPU) as one, world.running(sqlite_path, config=OLDEST) as other:
        release(sqlite_store, {lease: UNSETTLED})
        one.until(lambda state: state.policy)
        first, second = (one, other) if one.cluster.state.policy == GPU.gpu else (other, one)
        first.follower.stop()
        world.add_gang("a")
        second.until_bound("a0", "a1")
        wait_for(lambda: "has changed since this replica started" in caplog.text)
        assert second.types().count("SchedulerConfigured") == 1


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("ganger: {policy: fair}", 'ganger.policy: Unsupported value: "fair"'),
        ("ganger: {policy: gpu, holdAfter: -1h}", "must not be negative"),
        ("ganger: {policy: gpu, holdFor: 1h}", "holdFor"),
        ("profiles: [{plugins: {filter: {enabled: [{name: Mine}]}}}]", "no installed package has it"),
    ],
)
def test_invalid_config_file_prints_one_line_error_and_creates_no_store(
    world, tmp_path, capsys, monkeypatch, text, told
):
    file, store = tmp_path / "config.yaml", tmp_path / "new.db"
    file.write_text(f"apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n{text}\n")
    error = Ganger(capsys, monkeypatch).error(
        "--store", str(store), "schedule", "--kubeconfig", str(world.kubeconfig), "--config", str(file)
    )
    assert told in error
    assert len(error.splitlines()) == 1
    assert not store.exists()
