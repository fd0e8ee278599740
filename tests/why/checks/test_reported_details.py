"""Explanations include the names and values that a job's controller, queue or kubelet reported."""

import pytest

from support.objects.job_objects import (
    NODE,
    TEMPLATE,
    batch_job,
    condition,
    new_job,
    pod,
    replicated,
    subject,
)
from support.questions.asking import answer, named_case
from support.questions.creating import CREATED, thing

MULTI_KUEUE = {"managedBy": "kueue.x-k8s.io/multikueue"}
PROBE = "Startup probe failed: connection refused"


def warning(name, reason, message, uid="gone"):
    about = {"apiVersion": "v1", "kind": "Pod", "namespace": "team", "name": name, "uid": uid}
    fields = {"type": "Warning", "reason": reason, "message": message, "lastTimestamp": CREATED}
    return thing("Event", f"{name}.{reason.lower()}", involvedObject=about, **fields)


def main_finding(job, *objects):
    return answer([NODE, job, *objects], subject(job)).findings[0]


@pytest.mark.parametrize(("status", "started"), [("PENDING", False), ("RUNNING", True)])
def test_ray_job_counts_as_started_only_when_job_status_is_running(status, started):
    job = new_job(
        "RayJob",
        rayClusterSpec={"headGroupSpec": {"template": TEMPLATE}},
        status={"jobDeploymentStatus": "Running", "jobStatus": status},
    )
    told = answer([NODE, job, pod("head", job, labels={"ray.io/node-type": "head"})], subject(job))
    assert (told.started, any("PENDING" in each.text for each in told.findings)) == (started, not started)


@pytest.mark.parametrize("ready", [1, 2])
def test_multikueue_job_counts_as_started_from_its_status_alone(ready):
    steps = {"replicatedJobsStatus": [{"name": "a", "ready": ready}]}
    workers = {"pytorchReplicaSpecs": {"Worker": {"template": TEMPLATE}}}
    for job in (
        batch_job(parallelism=2, status={"active": 2, "ready": ready}, **MULTI_KUEUE),
        new_job("JobSet", replicatedJobs=[replicated("a", 2)], status=steps, **MULTI_KUEUE),
        new_job(
            "PyTorchJob",
            runPolicy=MULTI_KUEUE,
            status=condition(("Created", "Running")[ready - 1]),
            **workers,
        ),
    ):
        assert bool(answer([NODE, job], subject(job)).started) == (ready == 2), job["kind"]


@pytest.mark.parametrize(("name", "is_own"), [("train-x7k2p", True), ("train-b-x7k2p", False)])
def test_the_events_of_a_deleted_pod_explain_the_backoff_limit(name, is_own):
    job = batch_job(status=condition("Failed", "BackoffLimitExceeded"))
    found = main_finding(job, warning(name, "BackOff", "Back-off"), warning(name, "Unhealthy", PROBE))
    assert (name in found.text, found.said is not None and found.said.message == PROBE) == (is_own, is_own)


@pytest.mark.parametrize(("code", "text"), [(0, "its startup probe failed"), (1, "code 1")])
def test_crashing_sidecar_finding_names_failed_probe_or_exit_code(code, text):
    member = pod("a", job := batch_job(), uid="a")
    member["spec"]["initContainers"] = [{"name": "proxy", "image": "proxy", "restartPolicy": "Always"}]
    states = {
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": code}},
    }
    member["status"] = {"phase": "Pending", "initContainerStatuses": [{"name": "proxy", **states}]}
    found = main_finding(job, member, warning("a", "Unhealthy", PROBE, uid="a"))
    assert ("sidecar proxy" in found.text, text in found.text) == (True, True), found.text


def test_kubelet_rejection_finding_names_pod_and_node():
    member = pod("train-x7k2p", job := batch_job(), "Failed")
    member["status"]["reason"] = "TopologyAffinityError"
    assert "Pod train-x7k2p was on node n" in main_finding(job, member).text


@pytest.mark.parametrize(("name", "is_named"), [("kuberay-operator-1", True), ("spark-operator-1", False)])
def test_an_operator_that_does_not_run_is_named(name, is_named):
    job = new_job("RayCluster", headGroupSpec={"template": TEMPLATE})
    assert (name in main_finding(job, pod(name, batch_job("other"), "Pending")).text) == is_named


def kueue_case(name):
    """The objects of a case, the spec of its ClusterQueues, and the Workload that waits."""
    objects = named_case(name)
    queues = [each["spec"] for each in objects if each["kind"] == "ClusterQueue"]
    waits = next(each for each in objects if each["kind"] == "Workload" and "admission" not in each["status"])
    owner = waits["metadata"]["ownerReferences"][0]["name"]
    return objects, queues, f"Job/{waits['metadata']['namespace']}/{owner}"


def test_namespace_selector_mismatch_names_label_and_proves_remedy():
    objects, queues, job = kueue_case("namespace-selector-missing")
    for spec in queues:
        spec["namespaceSelector"] = {"matchLabels": {"team": "vision"}}
    told = answer(objects, job, forks=5)
    assert "team=vision" in told.findings[0].text
    assert [each.proved for each in told.would_help if "team=vision" in "".join(each.commands)] == [True]


def test_max_priority_threshold_is_named_as_cause_with_proved_remedy():
    objects, queues, job = kueue_case("borrower-may-not-preempt")
    for spec in queues:
        borrowing = {"policy": "LowerPriority", "maxPriorityThreshold": -1}
        spec["preemption"] = {"reclaimWithinCohort": "Any", "borrowWithinCohort": borrowing}
    told = answer(objects, job, forks=20)
    assert "maxPriorityThreshold -1" in told.findings[0].text
    assert [each.proved for each in told.would_help if "maxPriorityThreshold" in each.change] == [True]
