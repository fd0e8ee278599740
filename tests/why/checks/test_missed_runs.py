"""A CronJob that misses its runs has not started."""

import pytest

from ganger.domain.kube.times import SECOND
from ganger.why.question import why_job
from ganger.why.waiting.overview import unstarted_jobs
from support.objects.job_objects import NODE, TEMPLATE, batch_job, condition, new_job, pod
from support.questions.asking import answer, case_of, codes
from support.questions.creating import CREATED, thing

ASKED = "CronJob/team/train"


def after_a_run(now, *, goes_on=False, **spec):
    """A CronJob whose last Job is of midnight, in a cluster that is listed at `now`."""
    status = {"active": [{"name": "train-1"}]} if goes_on else {"lastSuccessfulTime": CREATED}
    spec = {"schedule": "0 * * * *", "concurrencyPolicy": "Allow", **spec}
    status["lastScheduleTime"] = CREATED
    cron = new_job("CronJob", status=status, jobTemplate={"spec": {"template": TEMPLATE}}, **spec)
    job = batch_job("train-1", by=cron, status={} if goes_on else condition("Complete"))
    node = NODE | {"metadata": NODE["metadata"] | {"creationTimestamp": f"2026-01-01T{now}Z"}}
    return [cron, node, job, pod("a", job, "Running" if goes_on else "Succeeded")]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("now", "spec", "code", "words"),
    [
        ("00:30:00", {"startingDeadlineSeconds": 0}, "missedRuns", "every run"),
        ("01:30:00", {"startingDeadlineSeconds": 0}, "missedRuns", "startingDeadlineSeconds is 0"),
        ("01:30:00", {"startingDeadlineSeconds": 20}, "missedRuns", "startingDeadlineSeconds is 20"),
        ("01:30:00", {"concurrencyPolicy": "Forbid", "goes_on": True}, "missedRuns", "Job train-1"),
        ("02:30:00", {}, "missedRuns", "its runs since 2026-01-01T01:00:00Z"),
        ("01:30:00", {"concurrencyPolicy": None}, "missedRuns", "were not read"),
        ("01:30:00", {"schedule": "0 9,10 * * *", "timeZone": "Asia/Tokyo"}, "missedRuns", "T01:00:00Z"),
        ("01:30:00", {"suspend": True}, "suspended", "spec.suspend"),
        ("01:30:00", {"suspend": True, "goes_on": True}, "suspended", "spec.suspend"),
        ("01:30:00", {"schedule": "0 0 30 2 *"}, "neverDue", "matches no date"),
        ("01:30:00", {"timeZone": "Mars/Olympus"}, "scheduleUnknown", "spec.timeZone"),
    ],
)
def test_cron_job_that_misses_runs_is_listed_as_unstarted_with_its_cause(now, spec, code, words):
    with case_of(after_a_run(now, **spec), ASKED) as case:
        told = why_job(case.cluster, case.ref, now=case.now)
        listed = unstarted_jobs(case.cluster, case.state, case.now, None)
    assert told.started is (None if code == "scheduleUnknown" else False)
    assert [each.code for each in listed] == [told.findings[0].code] == [f"controller.{code}"]
    assert words in told.findings[0].text
    assert told.would_help


@pytest.mark.parametrize(
    ("now", "spec"),
    [
        pytest.param("00:59:00", {"startingDeadlineSeconds": 1}, id="between runs"),
        pytest.param("01:00:20", {}, id="just due"),
        pytest.param("00:30:00", {"concurrencyPolicy": "Forbid", "goes_on": True}, id="its Job runs"),
        pytest.param("23:00:00", {"schedule": "0 9 * * *"}, id="the controller is not in UTC"),
    ],
)
def test_a_cron_job_on_time_has_started(now, spec):
    assert answer(after_a_run(now, **spec), ASKED).started


def test_no_run_is_missed_after_the_log_ends():
    with case_of(after_a_run("00:30:00"), ASKED) as case:
        assert why_job(case.cluster, case.ref, now=case.now + 86_400 * SECOND).started


@pytest.mark.parametrize(("at", "is_cause"), [("01:00:00", True), ("00:00:00", False)])
def test_failed_create_event_is_quoted_only_if_it_is_for_the_missed_run(at, is_cause):
    objects = after_a_run("01:30:00")
    event = thing(
        "Event",
        "refused",
        type="Warning",
        reason="FailedCreate",
        message='Error creating job: jobs.batch "train-2" is forbidden: exceeded quota: q, requested: '
        "count/jobs.batch=1, used: count/jobs.batch=0, limited: count/jobs.batch=0",
        involvedObject={"kind": "CronJob", "apiVersion": "batch/v1", **objects[0]["metadata"]},
        lastTimestamp=f"2026-01-01T{at}Z",
    )
    told = answer([*objects, event], ASKED)
    assert ("controller.missedRuns", "blocks") in codes(told)
    assert (told.findings[0].said is not None) is is_cause


def test_cron_job_blocked_by_its_pending_job_gets_no_generic_overlap_advice():
    *objects, job, _ = after_a_run("01:30:00", concurrencyPolicy="Forbid", goes_on=True)
    waiting = pod("a", job, "Pending")
    waiting["spec"] = waiting["spec"] | {"nodeSelector": {"pool": "none"}}
    told = answer([*objects, job, waiting], ASKED, forks=20)
    assert told.would_help
    assert not overlap_advice(told)


def test_check_controller_remedy_comes_before_change_schedule_remedy():
    told = answer(after_a_run("02:30:00", startingDeadlineSeconds=600), ASKED, forks=5)
    assert [each.kind for each in told.would_help] == ["checkController", "changeSchedule"]


def overlap_advice(told):
    return [each for each in told.would_help if each.kind == "checkJob" or "overlap" in each.change]


def test_cron_job_whose_run_cannot_create_its_pod_gets_no_overlap_advice():
    *objects, job, _ = after_a_run("01:30:00", concurrencyPolicy="Forbid", goes_on=True)
    template = {"spec": TEMPLATE["spec"] | {"serviceAccountName": "runner"}}
    job["spec"]["template"] = template
    objects[0]["spec"]["jobTemplate"]["spec"]["template"] = template
    told = answer([*objects, job, thing("ServiceAccount", "default")], ASKED, forks=20)
    assert any("ServiceAccount runner" in each.change for each in told.would_help)
    assert not overlap_advice(told)


@pytest.mark.parametrize(
    ("phase", "reason"), [("Pending", "ImagePullBackOff"), ("Running", "CrashLoopBackOff")]
)
def test_cron_job_whose_run_fails_on_its_node_gets_no_overlap_advice(phase, reason):
    *objects, bound = after_a_run("01:30:00", concurrencyPolicy="Forbid", goes_on=True)
    container = {"name": bound["spec"]["containers"][0]["name"], "state": {"waiting": {"reason": reason}}}
    bound["status"] = {"phase": phase, "containerStatuses": [container]}
    told = answer([*objects, bound], ASKED, forks=20)
    assert told.would_help
    assert not overlap_advice(told)


@pytest.mark.parametrize("unread", [(), ("Pod",), ("Job", "Pod")])
def test_cron_job_whose_run_may_only_be_slow_gets_overlap_advice(unread):
    objects = after_a_run("01:30:00", concurrencyPolicy="Forbid", goes_on=True)
    read = [each for each in objects if each["kind"] not in unread]
    assert len(overlap_advice(answer(read, ASKED, forks=20))) == 2
