"""Rule 5 of the policy gpu: capacity is kept for a service's new Pods, but not for unwanted Pods."""

import pytest

from ganger.domain import events as ev
from ganger.domain.kube.messages import PREEMPTED
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.objects.services import observe, replica

KINDS = ["Deployment", "StatefulSet"]
JOB = {"batch.kubernetes.io/job-name": "web"}
DELETING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def serving(kind="Deployment", count=2):
    """Two Pods on n0 and n1."""
    cluster = observe(GpuCluster(*nodes(count), holdAfter="1s", holdFactor=0), kind, {size_field(kind): 2})
    if kind == "Job":
        return cluster.submit(job("web", 8, 2, labels=JOB))
    return cluster.submit(replica("web-0", kind), replica("web-1", kind))


def size_field(kind):
    return "parallelism" if kind == "Job" else "replicas"


def remove(cluster, name, grace=10):
    cluster.delete("Pod", f"default/{name}", grace=grace)
    return cluster.run(grace)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("is_early", [True, False], ids=["made before the old Pod ends", "made after"])
def test_replacement_replica_gets_freed_node_before_holding_gang(kind, is_early):
    cluster, new = serving(kind).submit(job("other", 8)), replica("new", kind, "v2")
    cluster.delete("Pod", "default/web-1", grace=10)
    if is_early:
        assert cluster.submit(new).run(5).held() == {"other": ("n1",)}
    cluster.run(60).submit(*([] if is_early else [new]))
    assert (cluster.node_of("new"), cluster.node_of("other"), cluster.state.gpu.lost_replicas) == (
        "n1",
        None,
        {},
    )


def test_one_new_replica_may_use_capacity_kept_for_several_old_ones():
    cluster = observe(GpuCluster(*nodes(1)), "Deployment", {"replicas": 2})
    cluster.submit(replica("a", gpu=4), replica("b", gpu=4)).submit(job("other", 1))
    remove(remove(cluster, "a"), "b")
    cluster.submit(
        replica("stuck", template="v2", nodeSelector={"no": "node"}), replica("new", template="v3")
    )
    assert cluster.node_of("new") == "n0"


def test_kept_capacity_is_released_after_timeout_or_to_higher_priority():
    cluster = remove(serving().submit(job("other", 8)), "web-1")
    assert (cluster.run(119).node_of("other"), cluster.run(1).node_of("other")) == (None, "n1")
    assert remove(serving(), "web-1").submit(job("vip", 8, **HIGH)).node_of("vip") == "n1"


def test_no_capacity_is_kept_for_replica_already_replaced_by_surge_pod():
    cluster = serving(count=3).submit(replica("new", template="v2"), job("other", 8))
    assert remove(cluster, "web-1").node_of("other") == "n1"


def test_no_capacity_is_kept_for_preempted_replica():
    cluster = serving().submit(job("vip", 4, **HIGH), job("other", 4)).run(60)
    assert (len(cluster.evicted()), cluster.state.gpu.lost_replicas) == (1, {})
    assert cluster.node_of("other") == cluster.node_of("vip") is not None


@pytest.mark.parametrize("kind", [*KINDS, "Job"])
@pytest.mark.parametrize("is_late", [False, True], ids=["marked before its deletion", "marked after it"])
def test_no_capacity_is_kept_for_pod_preempted_by_another_scheduler(kind, is_late):
    cluster = serving(kind).submit(job("other", 8))
    if is_late:
        cluster.delete("Pod", "default/web-1", grace=10)
    victim = cluster.state.pods["default/web-1"]
    mark = {"condition": "DisruptionTarget", "status": "True", "reason": PREEMPTED, "message": "", "since": 0}
    cluster.append(ev.VerdictObserved(subject=victim.subject, uid=victim.uid, scheduler="other", **mark))
    assert remove(cluster, "web-1", grace=0).node_of("other") == "n1"


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("pod_first", [True, False], ids=["the Pod is reported first", "its controller is"])
@pytest.mark.parametrize(
    ("kind", "change"),
    [
        *((kind, each) for kind in (*KINDS, "Job") for each in ("scaled", "deleting", "gone")),
        ("Job", "suspended"),
    ],
)
def test_no_capacity_is_kept_after_scale_down_deletion_or_suspension(kind, change, pod_first):
    cluster, size = serving(kind).submit(job("other", 8)), size_field(kind)
    spec = {"scaled": {size: 1}, "deleting": {size: 2}, "suspended": {size: 2, "suspend": True}}.get(change)
    if pod_first:
        assert remove(cluster, "web-1").node_of("other") is None
    observe(cluster, kind, spec, **(DELETING if change == "deleting" else {}))
    if not pod_first:
        remove(cluster, "web-1")
    assert (cluster.node_of("other"), cluster.state.gpu.lost_replicas) == ("n1", {})


def test_scaled_down_job_still_keeps_capacity_of_failed_member():
    cluster = observe(GpuCluster(*nodes(3)), "Job", {"parallelism": 3})
    cluster.submit(job("web", 8, 3, minimum=1, labels=JOB))
    remove(observe(cluster, "Job", {"parallelism": 2}), "web-2")
    assert cluster.end("web-1").held() == {"web": ("n1",)}


def test_no_capacity_is_kept_for_an_index_that_has_failed_for_good():
    spec = {"parallelism": 2, "completions": 2}
    cluster = observe(GpuCluster(*nodes(2)), "Job", spec).submit(job("web", 8, 2, labels=JOB))
    assert cluster.submit(job("other", 8)).end("web-1").node_of("other") is None
    assert observe(cluster, "Job", spec, {"failedIndexes": "1"}).node_of("other") == "n1"


def test_state_drops_records_of_replaced_pods_and_deleted_deployment():
    cluster = serving()
    for number in range(1, 6):
        remove(cluster, f"web-{number}").submit(replica(f"web-{number + 1}"))
    assert cluster.state.gpu.lost_replicas == {}
    observe(remove(remove(cluster, "web-0"), "web-6"), "Deployment", None)
    assert (cluster.state.gpu.lost_replicas, cluster.state.gpu.replicas) == ({}, {})
