"""An AdmissionCheck or an autoscaler that has yet to answer is no refusal."""

import pytest

from ganger.testing.manifests import node
from support.objects.submitted_jobs import KUEUE, QUEUE, cluster_of, job, kueue, thing

PROVISIONING, MULTI_KUEUE = "kueue.x-k8s.io/provisioning-request", "kueue.x-k8s.io/multikueue"
BUDGET = "example.com/budget"
IN_QUEUE = {"labels": {QUEUE: "main"}}
SCALED = node("k", taints=[{"key": "DeletionCandidateOfClusterAutoscaler", "effect": "PreferNoSchedule"}])
LACKS = {
    "an empty pool": job(2, 1, of_job=IN_QUEUE, nodeSelector={"pool": "empty"}),
    "too few nodes": job(3, 8, of_job=IN_QUEUE),
}


def check(controller, active=None):
    made = thing(KUEUE, "AdmissionCheck", "first", {"controllerName": controller}, namespace="")
    return made | ({"status": {"conditions": [{"type": "Active", "status": active}]}} if active else {})


def checked_queues(gpus=64):
    flavor, queue, local = kueue(gpus)
    queue["spec"]["admissionChecksStrategy"] = {"admissionChecks": [{"name": "first"}]}
    return [flavor, queue, local]


@pytest.mark.parametrize("lack", LACKS)
@pytest.mark.parametrize(
    ("controller", "signs", "starts", "names_autoscaler"),
    [
        pytest.param(PROVISIONING, [SCALED], None, True, id="provisioning"),
        pytest.param(PROVISIONING, [], None, True, id="only the check shows the autoscaler"),
        pytest.param(BUDGET, [SCALED], None, True, id="another check, and an autoscaler"),
        pytest.param(BUDGET, [], False, False, id="nothing adds nodes"),
        pytest.param(MULTI_KUEUE, [], None, False, id="it runs in another cluster"),
    ],
)
def test_lack_of_nodes_is_a_refusal_only_if_no_open_step_can_end_it(
    submit, lack, controller, signs, starts, names_autoscaler
):
    (found,) = submit(cluster_of(*checked_queues(), check(controller, "True"), *signs), LACKS[lack])
    assert found.starts is starts
    assert ("AdmissionCheck first" in found.not_judged) == (starts is None)
    assert ("Cluster Autoscaler may add nodes" in found.not_judged) == names_autoscaler


def test_provisioning_does_not_help_a_job_over_its_quota(submit):
    (found,) = submit(cluster_of(*checked_queues(16), check(PROVISIONING, "True")), LACKS["too few nodes"])
    assert (found.starts, found.findings[0].code) == (False, "queue.quotaExceeded")


@pytest.mark.parametrize("controller", [PROVISIONING, BUDGET])
def test_new_check_is_awaited_although_it_has_no_status(submit, controller):
    (found,) = submit(cluster_of(), check(controller), *checked_queues(), job(1, 1, of_job=IN_QUEUE))
    assert found.starts is None
    assert found.not_judged == "it would get quota, and then wait for AdmissionCheck first"


@pytest.mark.parametrize("active", [None, "False"])
@pytest.mark.parametrize("again", [[], [check(BUDGET)]], ids=["untouched", "applied again"])
def test_existing_check_that_is_not_active_stops_the_queue(submit, active, again):
    cluster = cluster_of(*checked_queues(), check(BUDGET, active))
    (found,) = submit(cluster, *again, job(1, 1, of_job=IN_QUEUE))
    assert found.starts is False
    assert "AdmissionCheck first is not active" in found.cause
