"""Which Pods count for the stops of a job, in dumps and in logs."""

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.history.stops import stops_of_job
from support.objects.build import node, pod
from support.objects.sample_jobs import SAMPLES
from support.running.advising import Advising
from support.running.observed import added, observed


def eviction_event(name, namespace, hour):
    time = f"2026-01-01T{hour:02}:00:00Z"
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": f"{name}.{hour}", "namespace": namespace, "uid": f"event-{hour}"},
        "involvedObject": {
            "apiVersion": "v1",
            "kind": "Pod",
            "namespace": namespace,
            "name": name,
            "uid": f"pod-{hour}",
        },
        "type": "Warning",
        "reason": "Evicted",
        "message": "The node was low on resource: memory.",
        "source": {"component": "kubelet"},
        "firstTimestamp": time,
        "lastTimestamp": time,
    }


@pytest.mark.parametrize(
    ("kind", "own", "foreign"),
    [
        ("Job.batch", "train-x7k2p", "train-2-x7k2p"),
        ("StatefulSet.apps", "train-1", "train-2-1"),
        ("LeaderWorkerSet.leaderworkerset.x-k8s.io", "train-0-1", "train-2-0-1"),
        ("PyTorchJob.kubeflow.org", "train-worker-0", "train-worker-worker-0"),
        ("RayCluster.ray.io", "train-head-x7k2p", "train-2-head-x7k2p"),
        ("SparkApplication.sparkoperator.k8s.io", "train-4c1e-exec-7", "train-2-4c1e-exec-7"),
    ],
)
def test_a_dump_lends_no_pod_of_an_earlier_or_similar_job(tmp_path, kind, own, foreign):
    job = SAMPLES[kind](2, 1).written[-1]
    job["metadata"]["creationTimestamp"] = "2026-01-01T02:00:00Z"
    namespace = job["metadata"]["namespace"]
    events = [eviction_event(name, namespace, hour) for hour, name in ((1, own), (3, own), (4, foreign))]
    with observed(tmp_path, added(job, *events), listed=True) as cluster:
        found = stops_of_job(cluster, cluster.state, Ref(job["kind"], namespace, "train"))
    assert [(stop.pod, stop.pod_uid) for stop in found.stops] == [(own, "pod-3")]
    assert not found.is_complete


@pytest.mark.parametrize(("statuses", "count"), [(["True"], 1), (["True", "False"], 0)])
def test_a_deletion_after_a_withdrawn_preemption_is_no_stop(sqlite_store, statuses, count):
    victim = pod("train-x7k2p", node="n1")
    victim["metadata"]["ownerReferences"] = [{"kind": "Job", "name": "train", "uid": "job"}]
    record = Advising(sqlite_store, node("n1"), victim)
    for status in statuses:
        condition = {"type": "DisruptionTarget", "status": status, "reason": "PreemptionByScheduler"}
        victim["status"] = {"conditions": [condition]}
        record.see(victim)
    record.write([{"type": "DELETED", "object": victim}])
    found = stops_of_job(record.cluster, record.cluster.state, Ref("Job", "default", "train"))
    assert len(found.stops) == count
