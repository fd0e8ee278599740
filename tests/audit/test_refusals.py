"""The rejections by queues and by the API server, in recordings of real systems and in special cases."""

from collections import defaultdict
from random import Random

import pytest

from ganger.audit.rejections import RejectionFilter, list_rejections
from ganger.domain.events import VerdictObserved
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.attempts import attempts_of
from ganger.interpreting.observing.read_redactor import ReadRedactor
from ganger.interpreting.redaction.pseudonyms import Pseudonyms
from ganger.interpreting.workloads.creation.missing_pods import pending_creation_of
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.queues.refusals import queue_refusal_reasons
from ganger.why.question import why_job
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.questions.creating import spec_of
from support.running.observed import FOREIGN, added, observed, read_changes, recorded
from support.stopped_jobs.cluster import START_S, name_of, seconds_of, timestamp
from support.week.jobs import Job, QueuedJob
from support.week.refused_jobs import API_SERVER_MESSAGES
from support.week.script import Week

FLAVORS = "couldn't assign flavors to pod set main: "
NO_QUOTA = FLAVORS + "insufficient unused quota for cpu in flavor std, 2 more needed"
OVER_LIMIT = (
    "research quota has reached the allowable limit of GPUs. Limit is 8 GPUs, currently 0 GPUs allocated and "
    "workload requested 16 GPUs"
)


def items_of(cluster, **wanted):
    return list_rejections(cluster, RejectionFilter(**wanted)).items


@pytest.fixture
def played(sqlite_store):
    return Week(sqlite_store, Random(0)).cluster


@pytest.fixture
def spans(sqlite_store, played):
    """Return a function that lists the beginning, the end and the reasons of each rejection so far."""

    def seconds(time):
        return seconds_of(time) - START_S if time else None

    def list_spans(**wanted):
        played.record_until_now()
        cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(played.now * SECOND))
        return [
            (seconds(each.time), seconds(each.until), *each.reasons) for each in items_of(cluster, **wanted)
        ]

    played.wait(START_S + 1000 - played.now)
    return list_spans


def refuse_pod(played, manifest, figure=0, reason="FailedCreate"):
    message = API_SERVER_MESSAGES["exceeded a ResourceQuota"].format(figure=figure)
    played.emit(manifest, "job-controller", reason, message, level="Warning")


@pytest.mark.parametrize("file", sorted(FOREIGN.glob("kueue/*")), ids=lambda file: file.name)
def test_exactly_the_workloads_that_kueue_refused_have_a_rejection(tmp_path, file):
    changes = read_changes(file)
    refused = set()
    for workload in (each["object"] for each in changes if each["object"]["kind"] == "Workload"):
        conditions = {each["type"]: each for each in workload.get("status", {}).get("conditions", ())}
        quota = conditions.get("QuotaReserved", {})
        if quota.get("status") == "False" and quota["message"] != conditions.get("Evicted", {}).get(
            "message"
        ):
            refused.add(f"PodGroup/default/{name_of(workload)}")
    with observed(tmp_path, changes) as cluster:
        assert sorted(each.gang for each in items_of(cluster, stage="queue")) == sorted(refused)


def test_a_refusal_of_kueue_is_no_failed_attempt(tmp_path):
    job = Ref("Job", "default", "train")
    with observed(tmp_path, recorded("kueue/no-such-queue")) as cluster:
        (item,) = items_of(cluster, object=job)
        assert (item.stage, item.scheduler, item.outcome, item.until) == ("queue", "kueue", "refused", None)
        assert attempts_of(cluster, job) == []


@pytest.mark.parametrize(
    ("name", "says_why", "reasons"),
    [
        ("gang-lacks-gpus", True, ["resource in cluster is overused: nvidia.com/gpu"]),
        ("gang-lacks-gpus", False, ["the queue has not admitted the group"]),
        ("gang-fits", True, []),
        ("gang-fragmented", True, []),
    ],
)
def test_volcano_rejects_a_group_that_it_does_not_enqueue(tmp_path, name, says_why, reasons):
    changes = [each for each in recorded(f"volcano/{name}") if says_why or "overused" not in str(each)]
    with observed(tmp_path, changes) as cluster:
        assert [reason for each in items_of(cluster, stage="queue") for reason in each.reasons] == reasons


@pytest.mark.parametrize(
    ("reason", "message", "reasons"),
    [
        ("WaitingForQuota", NO_QUOTA, ["insufficient unused quota for cpu"]),
        (
            "Pending",
            FLAVORS + "flavor l4 doesn't match node affinity",
            ["a flavor doesn't match node affinity"],
        ),
        (
            "Pending",
            FLAVORS + 'topology "hall" allows to fit only 2 out of 3 pod(s)',
            ["the Pods do not fit in the topology"],
        ),
        (
            "Unschedulable",
            "queue resource quota insufficient: insufficient cpu, insufficient memory",
            ["queue resource quota insufficient: cpu", "queue resource quota insufficient: memory"],
        ),
        ("SomethingNew", "team has used 7 of 5 credits", ["not admitted for another reason"]),
        ("AdmissionChecks", "waiting for admission checks: budget: Pending", []),
        ("Pending", "Exceeded the PodsReady timeout default/job-train-16720", []),
        ("PendingEvaluation", "the message of any eviction", []),
    ],
)
def test_reasons_have_no_names_or_figures(reason, message, reasons):
    verdict = VerdictObserved(
        condition="Admitted", reason=reason, message=message, scheduler="", since=0, subject="", uid=""
    )
    assert list(queue_refusal_reasons(verdict)) == reasons
    redactor = ReadRedactor(Pseudonyms(defaultdict(lambda: "x")), {})
    redactor.resources.add("nvidia.com/gpu")
    assert list(queue_refusal_reasons(redactor.redact_payload(verdict))) == reasons


def test_a_lost_race_does_not_divide_a_wait_for_quota(played, spans):
    job = QueuedJob(played, "train", 1)
    for message in (NO_QUOTA, "Workload no longer fits after processing another workload", NO_QUOTA):
        played.set_condition(job.workload, "QuotaReserved", False, "Pending", message)
        played.wait(100)
    job.admit()
    assert spans() == [(1000, 1300, "insufficient unused quota for cpu")]


def test_a_failed_check_stands_while_it_keeps_the_workload_inactive(played, spans):
    job = QueuedJob(played, "train", 1)
    played.update(job.workload, status={"admissionChecks": [{"name": "budget", "state": "Rejected"}]})
    played.wait(1)
    played.update(job.workload, spec={"active": False})
    played.wait(100)
    assert spans(since=timestamp(played.now - 9)) == [(1000, None, "an admission check has failed")]


def test_a_pod_has_the_refusal_of_its_gang_by_a_queue_of_kai(played, spans):
    group = played.create("PodGroup", "pg", api="scheduling.run.ai/v2alpha2", spec={"minMember": 1})
    spec = spec_of({"cpu": "1"}, schedulerName="kai-scheduler")
    played.create("Pod", "p", metadata={"annotations": {"pod-group-name": "pg"}}, spec=spec)
    reasons = [{"reason": "OverLimit", "message": OVER_LIMIT}]
    condition = {"type": "UnschedulableOnNodePool", "status": "True", "reasons": reasons}
    played.update(group, status={"schedulingConditions": [condition]})
    played.wait(100)
    played.update(group, status={"schedulingConditions": []})
    expected = [(1000, 1100, "the Queue has reached its limit of GPUs")]
    assert spans(object=Ref("Pod", "team", "p")) == spans(since=timestamp(START_S + 1050)) == expected


def test_a_job_that_gets_its_pods_one_by_one_has_one_rejection(played, spans):
    job = Job(played, "sweep", 3)
    for member in range(3):
        refuse_pod(played, job.job, member)
        played.wait(90)
        played.create("Pod", f"sweep-{member}", owner=job.job, spec=job.template["spec"])
        played.wait(10)
    assert spans() == [(1000, 1290, "exceeded a ResourceQuota")]


def test_an_event_that_follows_the_last_pod_does_not_stand(played, spans):
    job = Job(played, "train", 1)
    job.start()
    refuse_pod(played, job.job)
    assert spans() == [(1000, 1000, "exceeded a ResourceQuota")]


def test_a_dump_has_no_refusal_that_is_over(tmp_path, played):
    jobs = [Job(played, name, 1) for name in ("started", "deleted", "refused")]
    for job in jobs:
        refuse_pod(played, job.job)
    played.wait(10)
    jobs[0].start()
    jobs[1].delete()
    with observed(tmp_path, added(*played.dump()["items"]), listed=True) as cluster:
        assert [each.gang for each in items_of(cluster)] == ["Job/team/refused"]


def test_errors_about_other_objects_are_no_rejections(played, spans):
    job = Job(played, "train", 1)
    job.start()
    refuse_pod(played, job.pods[0], reason="FailedCreatePodSandBox")
    bucket = {
        "apiVersion": "example.com/v1",
        "kind": "Bucket",
        "metadata": job.job["metadata"] | {"uid": "b"},
    }
    played.emit(bucket, "buckets", "CreateFailed", "the name is taken", level="Warning")
    assert spans() == []


def test_a_group_has_the_refusals_of_its_pods(played, spans):
    job = QueuedJob(played, "train", 1)
    job.admit()
    refuse_pod(played, job.job)
    group = Ref("PodGroup", "team", name_of(job.workload))
    assert spans(object=group) == [(1000, None, "exceeded a ResourceQuota")]


def test_the_refusal_of_a_cron_job_ends_with_its_next_run_also_for_why(sqlite_store, played, spans):
    run = {"suspend": True, "template": {"spec": spec_of({"cpu": "1"})}}
    spec = {"schedule": "* * * * *", "jobTemplate": {"spec": run}}
    cron_job = played.create("CronJob", "nightly", api="batch/v1", spec=spec)
    refuse_pod(played, cron_job)
    played.wait(100)
    played.create("Job", "nightly-1", api="batch/v1", owner=cron_job, spec=run)
    assert spans() == [(1000, 1100, "exceeded a ResourceQuota")]
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(played.now * SECOND))
    job = view_of(cluster.state, cluster.manifests_at, Ref("CronJob", "team", "nightly"))
    assert pending_creation_of(cluster.state, job).refusals == ()


def test_a_run_with_an_invalid_age_hides_no_refusal(tmp_path, played):
    run = {"suspend": True, "template": {"spec": spec_of({"cpu": "1"})}}
    spec = {"schedule": "* * * * *", "jobTemplate": {"spec": run}}
    cron_job = played.create("CronJob", "nightly", api="batch/v1", spec=spec)
    played.create("Job", "nightly-1", api="batch/v1", owner=cron_job, spec=run)
    refuse_pod(played, cron_job)
    objects = played.dump()["items"]
    next(each for each in objects if each["kind"] == "Job")["metadata"]["creationTimestamp"] = "yesterday"
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        assert [each.gang for each in items_of(cluster)] == ["CronJob/team/nightly"]


def test_a_cron_job_whose_run_was_just_refused_has_missed_it(sqlite_store, played):
    run = {"template": {"spec": spec_of({"cpu": "1"})}}
    spec = {"schedule": "@every 100s", "jobTemplate": {"spec": run}}
    cron_job = played.create("CronJob", "nightly", api="batch/v1", spec=spec)
    played.wait(101)
    refuse_pod(played, cron_job)
    played.record_until_now()
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(played.now * SECOND))
    answer = why_job(cluster, Ref("CronJob", "team", "nightly"))
    assert "controller.missedRuns" in [each.code for each in answer.findings]
