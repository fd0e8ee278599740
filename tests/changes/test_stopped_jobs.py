"""Which operation a stop belongs to. An innocent node is tainted just before each stop."""

from random import Random

import pytest

from ganger.changes.listing import list_changes
from ganger.domain.kube.kinds import DEVICE_TAINT_RULE, POD
from ganger.domain.kube.taints import UNREACHABLE_KEY
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.reporters.disruptions import NODE_SHUTDOWN_MESSAGE
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects import build
from support.questions.creating import spec_of
from support.questions.story_world import World, member
from support.stopped_jobs.cluster import PlayedCluster
from support.stopped_jobs.disruptions import evict_for_taint, mark_as_victim
from support.stopped_jobs.jobs import BatchJob, Deployment, QueuedJob, StatefulSet, create_queue
from support.week.cluster import daemon_set_of

HOUR = 3600


@pytest.fixture
def played(sqlite_store):
    return PlayedCluster(sqlite_store, Random(1), node_count=6)


@pytest.fixture
def stopping_operations(sqlite_store, played):
    def summaries(since=None, pruned_to=0):
        played.wait(60)
        played.add_node()  # a record ends at its last change
        played.wait(0)
        cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(played.now * SECOND))
        if pruned_to:
            prune(cluster, pruned_to)
        begin = since and Moment(cluster.log.position_at(since * SECOND), since * SECOND)
        operations = list_changes(cluster, begin).operations
        return [each.summary for each in operations if any(job.harm == "stopped" for job in each.hurt)]

    return summaries


def running(played, kind=BatchJob):
    job = kind(played, "train")
    played.wait(HOUR)
    used = {each["spec"]["nodeName"] for each in job.pods.values()}
    idle = next(each for name, each in played.nodes.items() if name not in used)
    played.update(idle, spec={"taints": [{"key": "innocent", "effect": "NoExecute"}]})
    played.wait(1)
    return job


@pytest.mark.parametrize("cause", ["drained", "scaledDown", "nodeLost"])
def test_stop_belongs_to_the_operation_on_its_node(played, stopping_operations, cause):
    job = running(played)
    job.lose_member(cause)

    (summary,) = stopping_operations()
    (node,) = job.diary[0].first_pods.values()
    assert node in summary


@pytest.mark.parametrize("cause", ["preemptedByScheduler", "evicted", "evictedByKubelet", "containerFailed"])
def test_stop_without_a_change_behind_it_blames_nothing(played, stopping_operations, cause):
    running(played).lose_member(cause)

    assert stopping_operations() == []


@pytest.mark.parametrize(
    ("kind", "cause", "wait", "is_hurt"),
    [
        (Deployment, "drained", 60, False),
        (StatefulSet, "scaledDown", 60, False),
        (Deployment, "drained", HOUR, True),
        (StatefulSet, "drained", HOUR, True),
        (Deployment, "nodeLost", 60, True),
        (BatchJob, "drained", 60, True),
    ],
)
def test_service_that_a_drain_only_moves_is_not_hurt(played, stopping_operations, kind, cause, wait, is_hurt):
    class WithoutGpus(kind):
        def create_objects(self):
            self.size = 3
            self.template = {"spec": spec_of({"cpu": "1"}, restartPolicy=self.restart_policy)}
            return super().create_objects()

        def draw_wait(self):
            return wait

    running(played, WithoutGpus).lose_member(cause)

    assert bool(stopping_operations()) == is_hurt


def test_eviction_belongs_to_its_taint_although_that_was_lifted(played, stopping_operations):
    victim = running(played).pods[0]
    played.update(played.node_of(victim), spec={"taints": [{"key": "repair", "effect": "NoExecute"}]})
    evict_for_taint(played, victim)
    played.wait(600)
    played.update(played.node_of(victim), spec={"taints": []})

    (summary,) = stopping_operations()
    assert "repair:NoExecute" in summary


@pytest.mark.parametrize(
    ("toleration", "is_blamed"),
    [
        pytest.param({"key": "other"}, True, id="not tolerated"),
        pytest.param({"tolerationSeconds": 300}, True, id="its toleration has ended"),
        pytest.param({"tolerationSeconds": HOUR}, False, id="still tolerated"),
        pytest.param({}, False, id="tolerated for ever"),
    ],
)
def test_pod_that_leaves_when_its_toleration_ends_was_stopped_by_the_taint(
    played, stopping_operations, toleration, is_blamed
):
    """No condition and no Event says why the Pod was deleted."""
    victim = running(played).pods[0]
    node = played.node_of(victim)
    played.update(victim, spec={"tolerations": [{"operator": "Exists", "effect": "NoExecute"} | toleration]})
    played.update(node, spec={"taints": [{"key": "repair", "effect": "NoExecute"}]})
    played.wait(200)
    played.update(node, metadata={"labels": {"later": "change"}})
    played.wait(100)
    played.delete_pod(victim)

    assert [victim["spec"]["nodeName"] in each for each in stopping_operations()] == [True] * is_blamed


def test_pod_that_leaves_an_unreachable_node_was_stopped_by_its_taint(sqlite_store):
    world = World(sqlite_store)
    lost = build.node("n", cpu="2")
    world.apply(lost, build.group("g", 2), member("a"), member("b"), wait=HOUR)
    world.apply(lost | {"spec": {"taints": [{"key": UNREACHABLE_KEY, "effect": "NoExecute"}]}}, wait=300)
    world.delete(POD, "a", wait=60)
    world.apply(build.node("spare", cpu="4"), member("c"), wait=60)

    (tainting,) = (each for each in list_changes(world.cluster, None).operations if each.hurt)
    assert UNREACHABLE_KEY in tainting.summary
    assert [job.harm for job in tainting.hurt] == ["stopped"]
    assert [stop.cause for stop in world.story().stops] == ["nodeLost"]


def test_event_without_a_uid_does_not_hide_the_taint_in_a_pruned_log(
    sqlite_store, played, stopping_operations
):
    victim = running(played).pods[0]
    cut = Cluster.open(sqlite_store, "default", clock=VirtualClock(played.now * SECOND)).position
    played.update(played.node_of(victim), spec={"taints": [{"key": "repair", "effect": "NoExecute"}]})
    by_name = victim | {"metadata": victim["metadata"] | {"uid": ""}}  # as Kubernetes 1.34 refers to it
    played.emit(by_name, "taint-eviction-controller", "TaintManagerEviction", "Marking for deletion Pod")
    played.wait(1)
    played.set_condition(victim, "DisruptionTarget", True, "DeletionByTaintManager", "")
    played.delete_pod(victim)

    (summary,) = stopping_operations(pruned_to=cut)
    assert "repair:NoExecute" in summary


def test_eviction_for_a_device_belongs_to_the_rule_that_tainted_it(played, stopping_operations):
    victim = running(played).pods[0]
    spec = {"deviceSelector": {}, "taint": {"key": "repair", "effect": "NoExecute"}}
    played.create("DeviceTaintRule", "repair", api=DEVICE_TAINT_RULE.api_version, namespace="", spec=spec)
    played.set_condition(victim, "DisruptionTarget", True, "DeletionByDeviceTaintManager")
    played.delete_pod(victim)

    assert stopping_operations() == ["DeviceTaintRule repair was created"]


def test_shutdown_belongs_to_the_failure_of_the_node(played, stopping_operations):
    victim = running(played).pods[0]
    played.set_condition(played.node_of(victim), "Ready", False)
    played.stage_condition(victim, "DisruptionTarget", True, "TerminationByKubelet", NODE_SHUTDOWN_MESSAGE)
    played.end_pod(victim, 143, "Error")

    assert stopping_operations() == [f"node {victim['spec']['nodeName']} became NotReady"]


def test_eviction_by_a_kubelet_belongs_to_the_pressure(played, stopping_operations):
    job = running(played)
    for pod in job.pods.values():
        played.set_condition(played.node_of(pod), "DiskPressure", True)
    job.lose_member("evictedByKubelet")

    (summary,) = stopping_operations()
    assert "DiskPressure" in summary


def test_eviction_by_kueue_belongs_to_the_stop_of_the_jobs_own_queue(played, stopping_operations):
    create_queue(played)
    (queue,) = (each for each in played.dump()["items"] if each["kind"] == "ClusterQueue")
    job = running(played, QueuedJob)
    played.update(queue, spec={"stopPolicy": "HoldAndDrain"})
    job.stop_queue()

    (summary,) = stopping_operations()
    assert "ClusterQueue all" in summary


def test_stop_of_a_run_is_found_after_another_run_took_its_name(played, stopping_operations):
    job = running(played)
    job.lose_member("drained")
    job.delete()
    played.wait(600)
    BatchJob(played, "train")

    assert len(stopping_operations()) == 1


def test_only_the_time_of_the_stop_decides_whether_it_is_in_the_period(played, stopping_operations):
    job = running(played)
    for pod in job.pods.values():
        played.update(played.node_of(pod), spec={"unschedulable": True})
    played.wait(3 * HOUR)
    job.lose_member("evicted")

    assert len(stopping_operations(since=played.now - HOUR)) == 1
    assert stopping_operations(since=played.now - 30) == []


def test_slow_rollout_has_stopped_a_job_although_its_pods_were_replaced_since(played, stopping_operations):
    job = running(played)
    victim = job.pods[0]
    node = victim["spec"]["nodeName"]
    other = next(name for name in played.nodes if name != node)
    daemons = {}

    def replace_daemon(name, cpu, preempted=None):
        if name in daemons:
            played.delete_pod(daemons[name])
        owner = daemon_set_of("agent", cpu)
        fields = {"spec": owner["spec"]["template"]["spec"], "status": {"phase": "Pending"}}
        daemons[name] = played.create("Pod", f"agent-{played.random_suffix()}", owner=owner, **fields)
        if preempted:
            mark_as_victim(played, preempted, daemons[name])
            played.delete_pod(preempted)
        played.bind_pod(daemons[name], name)
        played.run_pod(daemons[name])
        played.wait(HOUR)

    replace_daemon(other, "1")
    replace_daemon(node, "1")
    replace_daemon(other, "6")
    replace_daemon(node, "6", preempted=victim)
    replace_daemon(node, "6")

    (summary,) = stopping_operations()
    assert "from 1 to 6" in summary


def test_rollout_has_stopped_a_job_although_its_pod_then_went_to_another_node(played, stopping_operations):
    victim = running(played).pods[0]
    node = victim["spec"]["nodeName"]
    other = next(name for name in played.nodes if name != node)
    present = []

    def roll_out(version, name, preempted=None):
        labels = {"pod-template-hash": version}
        owner = played.create("ReplicaSet", f"web-{version}", owner=service)
        spec = {"containers": [{"name": "main", "image": f"web:{version}"}]}
        made = played.create(
            "Pod", f"web-{version}-x", owner=owner, labels=labels, spec=spec, status={"phase": "Pending"}
        )
        if preempted:
            mark_as_victim(played, preempted, made)
            played.delete_pod(preempted)
        played.bind_pod(made, name)
        played.run_pod(made)
        if present:
            played.delete_pod(present.pop())
        present.append(made)
        played.wait(180)

    service = played.create("Deployment", "web")
    roll_out("one", other)
    roll_out("two", node)
    roll_out("three", other, preempted=victim)

    (summary,) = stopping_operations()
    assert "web:three instead of web:two" in summary
