"""`ganger schedule` leaves room for the pending Pods of DaemonSets, which another scheduler binds."""

import json
from io import BytesIO

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.cli.main import run
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.scheduling.commit_check import is_still_valid
from ganger.domain.state.snapshots.codec import copy_state
from ganger.exporting.redact import redact_log
from ganger.interpreting.observing.observer import Observation
from ganger.replay.replay import StoredLog, replay
from ganger.store.files.importing import import_log
from ganger.store.log_reader import LogReader
from ganger.testing.differences import derived_indexes
from ganger.testing.memory_cluster import entities_with_missed_retry
from ganger.why.question import why
from support.running.binding_world import BindingWorld
from support.suite.rounds import rounds
from tests.schedule.test_rules import SchedulerWorld, gang, node, pod

OTHER = "default-scheduler"
each_policy = pytest.mark.parametrize("policy", [None, GpuPolicy()], ids=["kube-scheduler", "gpu"])


def sized(manifest, gpus, **spec):
    manifest["spec"]["containers"][0]["resources"]["requests"]["nvidia.com/gpu"] = str(gpus)
    manifest["spec"] |= spec
    return manifest


def daemon(name="agent", gpus=1, *, to="n", kind="DaemonSet", spec=None, **more):
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": True}
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [to]}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    made = pod(name, ownerReferences=[owner], **{"scheduler": OTHER, **more})
    return sized(made, gpus, affinity={"nodeAffinity": required}, **(spec or {}))


def refused(manifest, reason):
    message = f"0/1 nodes are available: {reason}. preemption: 0/1 nodes are available: 1 Insufficient cpu."
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    manifest["status"]["conditions"] = [condition]
    return manifest


def with_port(manifest):
    manifest["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    return manifest


class World(SchedulerWorld):
    """One node with four GPUs."""

    def __init__(self, policy=None, **options):
        super().__init__(**options)
        self.add(ev.SchedulerConfigured(gpu=policy, retry="onChange"))

    def run_later(self):
        self.now += 20 * SECOND
        return self.run()

    def unfolded_events(self, manifest):
        payloads = self.observer.observe(Observation("MODIFIED", "", "Pod", manifest), self.now)
        return [ev.Event(self.state.position + 1, self.now, each) for each in payloads]


@each_policy
@pytest.mark.parametrize(
    ("others", "starts"),
    [
        pytest.param([daemon()], False, id="equal priority"),
        pytest.param([daemon(priority=1)], False, id="higher priority"),
        pytest.param([daemon(priority=-1)], True, id="lower priority"),
        pytest.param([daemon(gates=["g"])], True, id="gated"),
        pytest.param([daemon(deletionTimestamp="2026-12-17T07:00:00Z")], True, id="being deleted"),
        pytest.param([daemon(phase="Failed")], True, id="ended"),
        pytest.param([daemon(gpus=5)], True, id="larger than the node"),
        pytest.param([daemon(to="gone")], True, id="of a node that is gone"),
        pytest.param([daemon(spec={"nodeSelector": {"a": "b"}})], True, id="selects other nodes"),
        pytest.param([daemon(kind="ReplicaSet")], True, id="of no DaemonSet"),
        pytest.param([refused(daemon(), "1 Insufficient nvidia.com/gpu")], False, id="refused for room"),
        pytest.param([refused(daemon(), 'persistentvolumeclaim "a" not found')], True, id="lacks a claim"),
    ],
)
def test_gang_that_needs_the_whole_node_starts_unless_a_daemon_set_pod_is_due(policy, others, starts):
    world = World(policy)
    world.see(*others, *gang("g", 4))
    assert len(world.run()) == 4 * starts


@each_policy
@pytest.mark.parametrize(
    ("waiting", "placed"),
    [
        pytest.param([daemon(gpus=1)], 1, id="fits"),
        pytest.param([daemon(gpus=3)], 2, id="does not fit"),
        pytest.param([daemon(gpus=3, priority=1)], 0, id="fits by preemption"),
        pytest.param([daemon(gpus=3, priority=1, spec={"preemptionPolicy": "Never"})], 2, id="never evicts"),
        pytest.param([with_port(daemon())], 2, id="its port is in use"),
        pytest.param([daemon("a", 1), daemon("b", 2)], 1, id="only the first of two fits"),
    ],
)
def test_room_is_left_only_for_what_fits_beside_the_pods_that_stay(policy, waiting, placed):
    world = World(policy)
    world.see(with_port(sized(pod("runs", on="n"), 2)), *waiting, pod("x"), pod("y"))
    assert len(world.run()) == placed


@each_policy
def test_host_port_of_a_pending_daemon_set_pod_is_left_free(policy):
    world = World(policy)
    world.see(with_port(daemon()), with_port(pod("a")))
    assert world.run() == []


@each_policy
def test_gang_evicts_nothing_for_room_that_a_daemon_set_pod_would_take(policy):
    world = World(policy)
    world.see(sized(pod("low", on="n"), 4), daemon(priority=9), *gang("g", 4, priority=5))
    assert (world.run(), world.pod("low").deletion) == ([], None)


@each_policy
@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda world: world.see(daemon(gpus=3), change="DELETED"), id="deleted"),
        pytest.param(lambda world: world.see(daemon(gpus=3, phase="Failed")), id="ended"),
        pytest.param(lambda world: world.see(node("n", 2)), id="the node shrinks"),
        pytest.param(lambda world: world.see(sized(pod("b", on="n"), 2)), id="another Pod takes its room"),
        pytest.param(lambda world: world.see(refused(daemon(gpus=3), "1 Custom")), id="refused"),
    ],
)
def test_gang_starts_when_the_daemon_set_pod_needs_no_room_any_more(policy, change):
    world = World(policy)
    world.see(daemon(gpus=3), *gang("g", 2))
    assert world.run() == world.run_later() == []
    change(world)
    assert world.run_later() == ["g-0", "g-1"]


def test_gang_is_tried_again_when_the_daemon_set_pod_is_bound():
    world = World()
    world.see(daemon(), *gang("g", 4))
    world.run()
    world.see(daemon(on="n"))
    assert world.run_later() == []
    assert world.state.queue.entities["PodGroup/default/g"].attempts == 2


def test_pod_is_woken_by_room_that_is_freed_beside_a_pending_daemon_set_pod():
    world = World()
    world.see(pod("runs", on="n"), daemon(gpus=2), sized(pod("a"), 2))
    assert world.run() == []
    world.see(pod("runs", on="n"), change="DELETED")
    assert world.run_later() == ["a"]


@pytest.mark.parametrize("is_gated_first", [False, True])
@pytest.mark.parametrize(("to", "is_valid"), [("n", False), ("other", True)])
def test_decision_is_not_committed_after_a_daemon_set_pod_came_for_its_node(to, is_valid, is_gated_first):
    world = World()
    world.see(*gang("g", 4), *[daemon(to=to, gates=["g"])] * is_gated_first)
    decision = decide(world.state, world.now)
    events = world.unfolded_events(daemon(to=to))
    assert all(is_still_valid(decision, each, world.state) for each in events) is is_valid


def test_log_of_an_earlier_release_leaves_no_room():
    world = World()
    world.see(*gang("g", 4))
    decision = decide(world.state, world.now)
    (added,) = world.unfolded_events(daemon())
    as_released = replace(added, payload=replace(added.payload, wait=None))
    assert is_still_valid(decision, as_released, world.state)
    world.add(as_released.payload)
    assert len(world.run()) == 4


def test_model_of_another_scheduler_leaves_no_room():
    world = World()
    world.see(*gang("g", 4), daemon())
    world.add(*world.state.observed.scheduler_change_events(()))
    assert len(decide(world.state, world.now).bindings) == 4


_STEPS = st.tuples(
    st.sampled_from(["daemon", "daemon", "own", "own", "bound", "delete", "node"]),
    st.integers(1, 4),
    st.integers(0, 1),
)


@each_policy
@settings(max_examples=rounds(10, full=300))
@given(steps=st.lists(_STEPS, max_size=10))
def test_no_retry_is_missed_and_a_snapshot_leaves_the_same_room(policy, steps):
    world, pods = World(policy), []
    for number, (step, size, priority) in enumerate(steps):
        if step == "node":
            world.see(node("n", size + 2))
        elif step == "delete":
            world.see(*pods[size - 1 : size], change="DELETED")
        else:
            name = f"{step}{number}"
            ordinary = sized(pod(name, priority=priority, on="n" if step == "bound" else None), size)
            pods.append(daemon(name, size, priority=priority) if step == "daemon" else ordinary)
            world.see(pods[-1])
        world.run_later()
        assert entities_with_missed_retry(world.state, world.now) == []
        assert derived_indexes(copy_state(world.state)) == derived_indexes(world.state)


@pytest.fixture
def blocked(sqlite_store):
    """A scheduler's log in which a DaemonSet's Pod needs half of the node that the Pod `large` wants."""
    world = BindingWorld(LogReader(sqlite_store, "real"), {"n": 2})
    world.commit([ev.SchedulerConfigured(scheduler_names=("ganger",))])
    agent = daemon()
    agent["spec"]["containers"][0] |= {"image": "i", "resources": {"requests": {"cpu": "1"}}}
    world.server.put(refused(agent, "1 Insufficient cpu"))
    world.add_pod(
        "large", {"containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "2"}}}]}
    )
    world.settle()
    return world


def test_why_names_the_pod_and_counts_it_on_new_nodes(blocked):
    told = why(blocked.cluster, kind_named("Pod"), "ns/large", budget=SearchBudget(200))
    assert (
        "reserved for Pod default/agent, which is pending and belongs to a DaemonSet" in told.findings[0].text
    )
    (more,) = (each.change for each in told.would_help if each.kind == "addNodes")
    assert "a node with 3 cpu" in more
    assert "DaemonSets" in more
    assert not any(each.rivals for each in told.would_help)


def test_log_replays_also_after_redaction(blocked):
    file = BytesIO()
    redact_log(blocked.log, file, codes={}, spool=BytesIO)
    file.seek(0)
    import_log(blocked.log.store, "shared", file)
    for log in (blocked.log, LogReader(blocked.log.store, "shared")):
        result = replay(StoredLog(log))
        assert (result.same, result.attempts) == (True, 1)


def why_in_dump(folder, capsys, *items):
    dump = folder / "dump.json"
    dump.write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": [node("n", 4), daemon(), *items]})
    )
    assert run(["why", "pod/large", "-f", str(dump)]) == 1
    return " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(
    ("scheduler", "gpus", "is_named"), [("ganger", 4, True), ("ganger", 3, False), (OTHER, 4, False)]
)
def test_dump_names_the_pod_only_if_it_blocks_a_job_of_ganger(tmp_path, capsys, scheduler, gpus, is_named):
    large = refused(sized(pod("large", scheduler=scheduler), gpus), "1 Insufficient nvidia.com/gpu")
    answer = why_in_dump(tmp_path, capsys, large)
    assert ("reserved for Pod default/agent" in answer) is is_named
    assert ("cannot start" in answer) is is_named


def test_job_in_a_dump_waits_if_it_fits_beside_the_pod_once_another_job_has_ended(tmp_path, capsys):
    running = sized(pod("runs", on="n", phase="Running"), 1, restartPolicy="Never")
    answer = why_in_dump(
        tmp_path, capsys, running, refused(sized(pod("large"), 3), "1 Insufficient nvidia.com/gpu")
    )
    assert "reserved for Pod default/agent" in answer
    assert "cannot start" not in answer


def test_room_is_left_only_while_the_node_exists_and_is_large_enough():
    world = World()
    world.see(daemon(gpus=2, to="later"))
    for gpus, is_left in ((2, True), (1, False), (2, True)):
        world.see(node("later", gpus))
        assert ("later" in world.state.daemons.nominated) is is_left
    world.add(ev.NodeDeleted(key="later", uid=world.state.node_records["later"].uid))
    assert "later" not in world.state.daemons.nominated
