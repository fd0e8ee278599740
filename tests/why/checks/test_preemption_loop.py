"""Kueue preempts jobs for a waiting job, and admits them again. The objects are those of Kueue 0.13.4."""

import pytest

from support.objects.build import node
from support.objects.job_objects import batch_job, owned
from support.objects.queued_jobs import true_condition
from support.questions.asking import answer, codes
from support.questions.creating import spec_of, thing

API, TRAIN = "kueue.x-k8s.io/v1beta2", "Job/team/train"
FIRST, WAITS_SINCE, NOW = "2026-01-01T00:00:00Z", "2026-01-01T00:10:00Z", "2026-01-01T02:00:00Z"
LOOP = ("queue.preemptionLoop", "blocks")
PENDING = (
    "couldn't assign flavors to pod set main: insufficient unused quota for cpu in flavor any, 4 more needed."
    " Pending the preemption of 1 workload(s)"
)


def queue(name, nominal, borrowing):
    cpu = {"name": "cpu", "nominalQuota": str(nominal), "borrowingLimit": str(borrowing)}
    spec = {
        "cohortName": "all",
        "namespaceSelector": {},
        "preemption": {"reclaimWithinCohort": "Any"},
        "resourceGroups": [{"coveredResources": ["cpu"], "flavors": [{"name": "any", "resources": [cpu]}]}],
    }
    return [
        thing("ClusterQueue", name, api=API, namespace="", spec=spec),
        thing("LocalQueue", name, api=API, spec={"clusterQueue": name}),
    ]


def queued(name, queue, cpu, status, created=FIRST):
    template = {"spec": spec_of({"cpu": str(cpu)})}
    labels = {"kueue.x-k8s.io/queue-name": queue}
    job = batch_job(name, labels=labels, template=template, suspend="admission" not in status)
    spec = {"queueName": queue, "podSets": [{"name": "main", "count": 1, "template": template}]}
    workload = thing("Workload", f"job-{name}", api=API, spec=spec, status=status)
    workload["metadata"]["creationTimestamp"] = created
    return [job, owned(workload, job)]


def false_condition(name, reason, message, at):
    return true_condition(name, reason, message, at) | {"status": "False"}


def cluster(*, ahead=5, times=40, preemptor="train", is_back=True, last=NOW, was_evicted=False, evicted=NOW):
    """Return a cohort with 4 cpu, which Job guest borrows and Job train owns. An older job needs `ahead`."""
    why = f"Preempted to accommodate a workload (UID: uid-job-{preemptor}, JobUID: x) due to reclamation"
    steps = ("Evicted", "Preempted")
    stops = [true_condition(each, "Preempted", why, evicted) for each in steps]
    if is_back:
        stops = [false_condition(each, "QuotaReserved", f"Previously: {why}", last) for each in steps]
    assigned = {"name": "main", "count": 1, "flavors": {"cpu": "any"}, "resourceUsage": {"cpu": "4"}}
    admitted = {
        "admission": {"clusterQueue": "guests", "podSetAssignments": [assigned]},
        "conditions": [true_condition("QuotaReserved", at=last), true_condition("Admitted", at=last), *stops],
    }
    waits = [false_condition("QuotaReserved", "Pending", PENDING, NOW if was_evicted else WAITS_SINCE)]
    if was_evicted:
        waits.append(true_condition("Evicted", "PodsReadyTimeout", "Exceeded the PodsReady timeout", NOW))
    event = thing(
        "Event",
        "preempted",
        involvedObject={"apiVersion": API, "kind": "Workload", "name": "job-guest", "namespace": "team"},
        type="Normal",
        reason="EvictedDueToPreempted",
        message=why,
        source={"component": "kueue-admission"},
        firstTimestamp=WAITS_SINCE,
        lastTimestamp=last,
        count=times,
    )
    event["involvedObject"]["uid"] = "uid-job-guest"
    clock = thing("Namespace", "later", namespace="")
    clock["metadata"]["creationTimestamp"] = NOW
    return [
        node("n"),
        clock,
        thing("ResourceFlavor", "any", api=API, namespace=""),
        *queue("owners", 4, 0),
        *queue("guests", 0, 4),
        *queued("guest", "guests", 4, admitted),
        *(queued("huge", "owners", ahead, {}) if ahead else ()),
        *queued("train", "owners", 4, {"conditions": waits}, WAITS_SINCE),
        *([event] if times else ()),
    ]


@pytest.mark.parametrize(
    "moment", [{}, {"times": 0}, {"is_back": False}], ids=["readmitted", "without Events", "being evicted"]
)
def test_the_loop_is_the_cause_and_the_first_remedy_removes_the_job_that_takes_the_turn(moment):
    told = answer(cluster(**moment), TRAIN, forks=50)

    assert [each for each in codes(told) if each[0].startswith("queue.")] == [LOOP]
    assert "Job guest" in told.findings[0].summary
    assert "Job huge" in told.findings[0].text
    assert ("40 times" in told.findings[0].text) is ("times" not in moment)
    assert told.would_help[0].subjects == ("Job/team/huge",)
    assert "raiseQuota" not in {each.kind for each in told.would_help}
    assert not any(each.proved for each in told.would_help)


def test_without_a_job_ahead_the_remedy_keeps_the_victims_out():
    told = answer(cluster(ahead=0), TRAIN, forks=50)

    assert codes(told)[0] == LOOP
    assert (told.would_help[0].subjects, told.would_help[0].proved) == (("LocalQueue/team/guests",), False)
    assert "upgrade" not in " ".join(each.change for each in told.would_help)


@pytest.mark.parametrize(
    "near_miss",
    [
        pytest.param({"preemptor": "other"}, id="preempted for another job"),
        pytest.param({"times": 1, "is_back": False}, id="the first preemption"),
        pytest.param({"is_back": False, "last": "2026-01-01T00:11:00Z"}, id="the repeats ended long ago"),
        pytest.param({"is_back": False, "evicted": WAITS_SINCE}, id="Events repeat for one preemption"),
        pytest.param({"was_evicted": True}, id="the job had quota in between"),
    ],
)
def test_other_preemptions_are_no_loop(near_miss):
    told = answer(cluster(**near_miss), TRAIN)

    assert LOOP not in codes(told)
    assert "queue.preempts" in dict(codes(told))
