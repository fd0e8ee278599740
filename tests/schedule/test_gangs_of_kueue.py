"""Which Pods of a Workload are a gang. The Workloads and marks are those that Kueue 0.19.2 writes."""

from io import BytesIO

import pytest

from ganger.exporting.redact import redact_log
from tests.schedule.test_gang_terms import Gang
from tests.schedule.test_rules import manifest, node, pod, stored_cluster

KUEUE = "kueue.x-k8s.io"
QUEUED = {f"{KUEUE}/queue-name": "team"}
NO_GANG = {"ganger.dev/gang": "false"}
TEMPLATE = {"template": {"spec": pod("any")["spec"]}}
VERSIONS = {
    "AppWrapper": "workload.codeflare.dev/v1beta2",
    "Job": "batch/v1",
    "JobSet": "jobset.x-k8s.io/v1alpha2",
    "MPIJob": "kubeflow.org/v2beta1",
    "RayCluster": "ray.io/v1",
    "RayJob": "ray.io/v1",
    "SparkApplication": "sparkoperator.k8s.io/v1beta2",
    "StatefulSet": "apps/v1",
    "TrainJob": "trainer.kubeflow.org/v1alpha1",
}


def owned_by(owner):
    names = {key: owner["metadata"][key] for key in ("name", "uid")}
    reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True, **names}
    return {"ownerReferences": [reference]}


def job(kind, spec, owner=None, name="x", **metadata):
    metadata |= {"labels": QUEUED} if owner is None else owned_by(owner)
    return manifest(VERSIONS[kind], kind, name, spec, uid=f"{kind}-{name}", **metadata)


def workload(size, **metadata):
    admission = {"clusterQueue": "all", "podSetAssignments": [{"name": "main", "count": size}]}
    spec = {"queueName": "team", "podSets": [{"name": "main", "count": size, **TEMPLATE}]}
    status = {"admission": admission, "conditions": [{"type": "Admitted", "status": "True"}]}
    return manifest(f"{KUEUE}/v1beta2", "Workload", "w", spec, **metadata) | {"status": status}


def pods_of(owner, count, annotations=(), **more):
    annotations = {f"{KUEUE}/workload": "w", **dict(annotations)}
    name = owner["metadata"]["name"]
    return [pod(f"{name}-{n}", annotations=annotations, **owned_by(owner), **more) for n in range(count)]


def in_group(name, size, **more):
    labels = {f"{KUEUE}/managed": "true", f"{KUEUE}/pod-group-name": "w", **QUEUED}
    return pod(name, labels=labels, annotations={f"{KUEUE}/pod-group-total-count": str(size)}, **more)


def replicated_job(name, size, **more):
    return {"name": name, "template": {"spec": {"parallelism": size, **TEMPLATE}}, **more}


def depends_on(name, status="Ready"):
    return [{"name": name, "status": status}]


def owner_chain(*kinds_and_specs):
    """Jobs of which each owns the next."""
    line = []
    for kind, spec, *name in kinds_and_specs:
        line.append(job(kind, spec, line[-1] if line else None, *name))
    return line


FIRST = "Job", {"parallelism": 2, **TEMPLATE}, "x-a-0"
DEPENDS = (
    "JobSet",
    {"replicatedJobs": [replicated_job("a", 2), replicated_job("b", 3, dependsOn=depends_on("a"))]},
)
BOTH = {"replicatedJobs": [replicated_job("a", 2), replicated_job("b", 3)]}
RAY = {"headGroupSpec": TEMPLATE, "workerGroupSpecs": [{"groupName": "g", "replicas": 2, **TEMPLATE}]}
MPI = {"mpiReplicaSpecs": {"Launcher": TEMPLATE, "Worker": {"replicas": 2, **TEMPLATE}}}
SET = {"replicas": 3, **TEMPLATE}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("job_is_late", [False, True])
@pytest.mark.parametrize(
    ("line", "quota", "at_once"),
    [
        pytest.param([("StatefulSet", SET)], 3, 1, id="StatefulSet"),
        pytest.param([("StatefulSet", SET | {"podManagementPolicy": "Parallel"})], 3, 3, id="Parallel"),
        pytest.param([DEPENDS, FIRST], 5, 2, id="dependsOn"),
        pytest.param(
            [("JobSet", BOTH | {"startupPolicy": {"startupPolicyOrder": "InOrder"}}), FIRST],
            5,
            2,
            id="InOrder",
        ),
        pytest.param([("JobSet", BOTH), FIRST], 5, 5, id="JobSet"),
        pytest.param([("TrainJob", {}), DEPENDS, FIRST], 5, 2, id="TrainJob"),
        pytest.param([("MPIJob", MPI | {"launcherCreationPolicy": "WaitForWorkersReady"})], 3, 2, id="MPI"),
        pytest.param([("MPIJob", MPI)], 3, 3, id="launcher at once"),
        pytest.param([("RayJob", {"rayClusterSpec": RAY}), ("RayCluster", RAY)], 4, 3, id="RayJob"),
        pytest.param([("SparkApplication", {"driver": {}, "executor": {"instances": 3}})], 4, 1, id="Spark"),
        pytest.param([("AppWrapper", {}), ("StatefulSet", SET)], 3, 1, id="AppWrapper"),
    ],
)
def test_a_workload_is_a_gang_of_the_pods_that_are_made_at_once(line, quota, at_once, job_is_late):
    world, jobs = Gang(gpus=at_once - 1), owner_chain(*line)
    seen = [*jobs, workload(quota, **owned_by(jobs[0])), *pods_of(jobs[-1], at_once)]
    world.see(*(reversed(seen) if job_is_late else seen))
    assert world.nodes_after_a_run() == []
    world.see(node("n", at_once))
    assert world.nodes_after_a_run() == ["n"] * at_once


@pytest.mark.parametrize(("awaited", "phase"), [("Ready", "Running"), ("Complete", "Succeeded")])
def test_replicated_job_with_depends_on_starts_all_or_nothing(awaited, phase):
    parts = [replicated_job("a", 2), replicated_job("b", 3, dependsOn=depends_on("a", awaited))]
    world = Gang(gpus=4 if phase == "Running" else 2)
    top, first = owner_chain(("JobSet", {"replicatedJobs": parts}), FIRST)
    second = job("Job", {"parallelism": 3, **TEMPLATE}, top, "x-b-0")
    world.see(top, first, workload(5, **owned_by(top)), *pods_of(first, 2, on="n", phase=phase))
    world.see(second, *pods_of(second, 3))  # the status of the JobSet is late
    assert world.nodes_after_a_run() == []
    world.see(node("n", 5))
    assert world.nodes_after_a_run() == ["n"] * 3


def test_the_successor_in_a_pod_group_does_not_wait_for_a_member_that_has_succeeded():
    world = Gang(gpus=1)
    phases = {"a": "Succeeded", "b": "Failed", "c": "Failed"}
    world.see(workload(3), *(in_group(name, 3, on="n", phase=each) for name, each in phases.items()))
    world.see(in_group("d", 3), in_group("e", 3))
    assert world.nodes_after_a_run() == []
    world.see(node("n", 2))
    assert world.nodes_after_a_run() == ["n", "n"]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("job_is_late", [False, True])
@pytest.mark.parametrize("where", ["TrainJob", "JobSet", "Job", "Pod"])
def test_gang_false_annotation_lets_workload_pods_start_individually(where, job_is_late, sqlite_store):
    world, jobs = Gang(gpus=1), owner_chain(("TrainJob", {}), ("JobSet", BOTH), FIRST)
    for each in jobs:
        each["metadata"]["annotations"] = NO_GANG if each["kind"] == where else {}
    seen = [*jobs, workload(5, **owned_by(jobs[0])), *pods_of(jobs[-1], 2, NO_GANG if where == "Pod" else {})]
    world.see(*(reversed(seen) if job_is_late else seen))
    assert world.nodes_after_a_run() == ["n"]
    redacted = BytesIO()
    redact_log(stored_cluster(world, sqlite_store).log, redacted, codes={}, spool=BytesIO)
    assert b'"ganger.dev/gang":"false"' in redacted.getvalue()


def test_gang_false_annotation_does_not_affect_gang_declared_by_labels():
    world = Gang(gpus=3)
    world.see(*world.pods("p", annotations=NO_GANG))
    assert world.nodes_after_a_run() == []
