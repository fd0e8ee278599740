"""What Kueue, Volcano and KAI count, and what they leave out, on saved clusters."""

import gzip
import json

import pytest

from ganger.interpreting.workloads.trimming.declaration import ADMISSION_GATES, SLICE_LAYERS
from support.paths import DATA
from support.questions.asking import answer, codes

FIT, TRAIN = "Job/lab/fit", "Job/default/train"


def saved(name):
    cases = gzip.decompress((DATA / "saved_clusters" / "queues" / "cases.json.gz").read_bytes())
    return json.loads(cases)[name]["items"]


def one(objects, kind, name):
    return next(each for each in objects if each["kind"] == kind and name in each["metadata"]["name"])


def findings_text(told):
    return " ".join(each.text for each in told.findings)


CAUSES = {
    "jobset-depends-on-quota": ("JobSet/lab/tune", "it needs 16 nvidia.com/gpu", "from 8 to 16"),
    "kueue-admission-gated": (FIT, "admission-gated-by=example.com/budget", "has not removed it"),
    "kueue-gated-head": ("Job/lab/next", "used by Job old (8)", "wait for Job old"),
    "kueue-elastic-scale-up": ("Job/lab/grow", "it needs 4 more nvidia.com/gpu", "from 12 to 14"),
    "kueue-ray-sidecar": ("RayCluster/lab/serve", "it needs 2.5 cpu", "from 2 to 3 cpu"),
    "kueue-admitted-still-suspended": ("Job/lab/sweep", "Kueue has admitted it", "read the log"),
    "kai-mig-counts": (FIT, "used by Job old (3)", "from 4 to 5"),
    "kai-queue-in-other-shard": ("Deployment/serve/decode", "has no label", "node-pool=h-pool on its Pods"),
    "missing-queue": (TRAIN, "Queue reserch does not exist", "create Queue reserch"),
    "share-used": (
        TRAIN,
        "Queue ads uses 32 nvidia.com/gpu with a share of 16",
        "wait for running jobs",
    ),
    "stale-inqueue": (TRAIN, "is Inqueue, and its limit is 38", "delete PodGroup leftover1, if"),
    "stale-inqueue-queue": (TRAIN, "without Pods", "delete PodGroup leftover, if"),
    "min-above-replicas": (
        TRAIN,
        "is 4, but parallelism of Job train is 2",
        "lower minMember of PodGroup train from 4 to 2",
    ),
}


def test_a_volcano_job_that_exceeds_the_cluster_cannot_start():
    objects = saved("share-used")
    one(objects, "PodGroup", "train")["spec"] |= {"minMember": 5, "minTaskMember": None}
    spec = one(objects, "Job", "train")["spec"]
    spec["minAvailable"] = spec["tasks"][0]["replicas"] = spec["tasks"][0]["minAvailable"] = 5
    told = answer(objects, TRAIN)
    assert told.findings[0].summary == "it needs 5 nodes with pool=p, and there are only 4"
    assert told.outlook == "stuck"


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("name", CAUSES)
def test_saved_queue_cases_give_expected_cause_and_remedy(name):
    subject, cause, remedy = CAUSES[name]
    told = answer(saved(name), subject, forks=50)
    assert cause in findings_text(told)
    assert any(remedy in each.change and not each.remains for each in told.would_help), told.would_help
    assert "scheduling.noScheduler" not in dict(codes(told))


@pytest.mark.parametrize(
    "condition",
    [
        {"type": "QuotaReserved", "status": "False", "reason": "AdmissionGated"},
        {"type": "QuotaReserved", "status": "False", "reason": "OnHold"},
        {"type": "WaitingForReplacementPods", "status": "True", "reason": "PodsFailed"},
    ],
    ids=lambda condition: condition["reason"],
)
def test_workload_excluded_from_queue_does_not_block_later_jobs(condition):
    objects = saved("kueue-gated-head")
    workload = one(objects, "Workload", "job-fit")
    del workload["metadata"]["annotations"], one(objects, "Job", "fit")["metadata"]["annotations"]
    workload["status"]["conditions"] = [condition]
    assert codes(answer(objects, FIT))[0] == ("queue.keptOut", "blocks")
    assert "queue.behindAnother" not in dict(codes(answer(objects, "Job/lab/next")))


def test_admission_gate_is_reported_for_job_without_workload():
    objects = [each for each in saved("kueue-admission-gated") if each["kind"] != "Workload"]
    assert ADMISSION_GATES in findings_text(answer(objects, FIT))


def test_claims_that_kueue_has_not_counted_are_not_judged():
    told = answer(saved("kueue-dra-submitted"), FIT)
    assert "resourceClaims g, which ganger does not model" in findings_text(told)
    assert "queue.hasQuota" not in dict(codes(told))


def test_multi_layer_topology_slices_are_reported_as_not_modelled():
    objects, layers = saved("kueue-admission-gated"), [{"topology": "rack", "size": 1}]
    job, workload = one(objects, "Job", "fit"), one(objects, "Workload", "fit")
    del job["metadata"]["annotations"], workload["metadata"]["annotations"], workload["status"]
    workload["spec"]["podSets"][0]["topologyRequest"] = {"podsetSliceRequiredTopologyConstraints": layers}
    assert "Constraints rack, which ganger does not model" in findings_text(answer(objects, FIT))
    objects.remove(workload)
    job["spec"]["template"]["metadata"] = {"annotations": {SLICE_LAYERS: json.dumps(layers)}}
    assert SLICE_LAYERS in findings_text(answer(objects, FIT))


def test_admission_check_message_is_quoted_and_no_remedy_is_proved():
    told = answer(saved("kueue-provisioning-retry"), "Job/lab/distil", forks=50)
    assert "Max nodepool size reached" in told.findings[0].said.message
    assert not any(each.proved for each in told.would_help)


@pytest.mark.parametrize(
    ("gate", "counts"), [("example.com/data", False), ("scheduling.volcano.sh/queue-allocation-gate", True)]
)
def test_gated_pod_uses_volcano_quota_only_with_queue_allocation_gate(gate, counts):
    objects = saved("volcano-gated-holds-nothing")
    one(objects, "Pod", "old")["spec"]["schedulingGates"] = [{"name": gate}]
    assert ("used by Job old" in findings_text(answer(objects, FIT))) is counts


def test_no_remedy_deletes_pod_group_whose_pods_were_not_read():
    objects = saved("stale-inqueue-queue")
    one(objects, "PodGroup", "leftover")["metadata"]["namespace"] = "other"
    unrelated = {"name": "web", "namespace": "default", "uid": "web"}
    objects.append(
        {"apiVersion": "v1", "kind": "Pod", "metadata": unrelated, "spec": {"containers": [{"name": "c"}]}}
    )
    told = answer(objects, TRAIN)
    assert "leftover" in findings_text(told)
    assert not any("delete" in each.change for each in told.would_help)
