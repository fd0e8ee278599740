"""A job that an AdmissionCheck of Kueue has refused does not wait for quota."""

import re

import pytest

from support.objects.queued_jobs import FIT, KUEUE_API, NOW, full_kueue_queue, true_condition
from support.questions.asking import answer
from support.questions.creating import thing

REASON = "no cost center is set"


def checked(state, *conditions, message=REASON, **spec):
    """Return a queue with free quota, whose AdmissionCheck has `state` for the only job."""
    objects = {(each["kind"], each["metadata"]["name"]): each for each in full_kueue_queue()}
    objects["ClusterQueue", "main"]["spec"]["admissionChecksStrategy"] = {
        "admissionChecks": [{"name": "budget"}]
    }
    workload = objects["Workload", "job-fit"]
    workload["spec"] |= spec
    check = {"name": "budget", "state": state, "message": message, "lastTransitionTime": NOW}
    workload["status"] = {"admissionChecks": [check], "conditions": list(conditions)}
    if any(each["type"] == "QuotaReserved" for each in conditions):
        workload["status"]["admission"] = objects["Workload", "job-holder"]["status"]["admission"]
    active = {"conditions": [true_condition("Active")]}
    budget = thing("AdmissionCheck", "budget", api=KUEUE_API, namespace="", status=active)
    return [budget, *(each for (_, name), each in objects.items() if "holder" not in name)]


def deactivated():
    evicted = true_condition("Evicted", "DeactivatedDueToAdmissionCheck", f"Rejected state ({REASON})")
    return checked("Pending", evicted, message="Reset to Pending after eviction.", active=False)


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param(deactivated(), id="deactivated"),
        pytest.param([each for each in deactivated() if "Queue" not in each["kind"]], id="no queue was read"),
        pytest.param(checked("Rejected", active=False), id="deactivated, and not yet evicted"),
        pytest.param(checked("Rejected"), id="not yet deactivated"),
        pytest.param(checked("Rejected", true_condition("QuotaReserved")), id="still with its quota"),
    ],
)
def test_a_rejected_job_needs_the_checks_objection_removed(objects):
    told = answer(objects, FIT, forks=20)
    main = told.findings[0]
    assert main.status == "blocks"
    assert "AdmissionCheck" in main.summary
    assert "rejected" in main.summary
    assert REASON in main.said.message
    assert not re.search("quota|capacity|free", main.text)
    assert told.outlook != "waiting"
    assert "what the AdmissionCheck reports" in told.would_help[0].change
    assert not any(each.proved for each in told.would_help)


@pytest.mark.parametrize("conditions", [(), (true_condition("QuotaReserved"),)], ids=["released", "reserved"])
def test_a_retry_is_quoted_and_no_remedy_is_tested(conditions):
    told = answer(checked("Retry", *conditions), FIT, forks=20)
    assert told.findings[0].code == "queue.admissionCheck"
    assert REASON in told.findings[0].said.message
    assert told.outlook == "waiting"
    assert not any(each.proved for each in told.would_help)
