"""`why` for a CronJob without an active run, in a cluster of one node."""

from copy import deepcopy

import pytest
from msgspec import UNSET

from ganger.interpreting.findings.finding import Outlook
from ganger.why.answer.headline import secondary_findings
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.objects.job_objects import NODE, TEMPLATE, batch_job, condition, new_job, pod
from support.questions.asking import answer, case_of
from support.questions.creating import CREATED

ASKED = "CronJob/team/train"
LAST_RUNS = {
    "succeeded": (condition("Complete"), "Succeeded"),
    "failed": (condition("Failed"), "Failed"),
    "runs": ({}, "Running"),
}


def cron_job_after(last_run, *, suspend=False, **pod_spec):
    template = deepcopy(TEMPLATE)
    template["spec"] |= pod_spec
    status = {} if last_run == "none" else {"lastScheduleTime": CREATED}
    if last_run in ("succeeded", "succeeded, and is gone"):
        status["lastSuccessfulTime"] = CREATED
    spec = {"schedule": "0 0 1 1 *", "suspend": suspend, "jobTemplate": {"spec": {"template": template}}}
    cron_job = new_job("CronJob", status=status, **spec)
    if last_run not in LAST_RUNS:
        return [NODE, cron_job]
    job_status, phase = LAST_RUNS[last_run]
    job = batch_job("train-1", by=cron_job, status=job_status)
    return [NODE, cron_job, job, pod("a", job, phase)]


@pytest.mark.parametrize("last_run", ["succeeded", "succeeded, and is gone", "none"])
def test_a_next_run_that_cannot_start_leads_the_answer_with_a_tested_remedy(last_run):
    told = answer(cron_job_after(last_run, nodeSelector={"pool": "retired"}), ASKED, forks=50)
    assert (told.started, told.outlook, told.next_run_can_start) == (False, Outlook.STUCK, False)
    assert told.headline.startswith("CronJob team/train has no active run, and its next run cannot start: ")
    assert "pool=retired" in told.findings[0].text
    assert "2027-01-01T00:00:00Z" in told.findings[0].text
    assert any(each.proved for each in told.would_help)


def test_a_failed_last_run_leads_and_the_next_run_follows():
    told = answer(cron_job_after("failed", nodeSelector={"pool": "retired"}), ASKED, forks=50)
    assert (told.findings[0].code, told.next_run_can_start) == ("controller.childFailed", False)
    (next_run,) = (each for _, each in secondary_findings(told) if each.code == "controller.betweenRuns")
    assert next_run.text.startswith("its next run cannot start")
    assert "pool=retired" in next_run.text


def test_a_next_run_that_can_start_is_a_note_beside_what_was_not_read():
    told = answer(cron_job_after("succeeded"), ASKED)
    assert (told.started, told.next_run_can_start) == (True, True)
    assert told.headline == "CronJob team/train has no active run"
    (note, *unread) = secondary_findings(told)
    assert note[0] == "Note"
    assert note[1].summary.startswith("its next run can start")
    assert "ResourceQuotas were not read" in " ".join(each.summary for _, each in unread)


def test_a_doubt_is_named_and_leaves_the_job_started():
    told = answer(cron_job_after("succeeded", schedulerName="other"), ASKED)
    assert (told.started, told.next_run_can_start) == (True, None)
    assert told.headline.endswith("ganger cannot tell whether its next run can start")
    ((label, doubt),) = secondary_findings(told)
    assert label == "Not checked"
    assert "other" in doubt.text


def test_no_next_run_is_judged_during_a_run():
    told = answer(cron_job_after("runs", nodeSelector={"pool": "retired"}), ASKED)
    assert (told.headline, told.next_run_can_start) == ("CronJob team/train has started", UNSET)


@pytest.mark.parametrize(("selector", "is_enough"), [({}, True), ({"pool": "retired"}, False)])
def test_resuming_counts_as_tested_only_if_the_next_run_can_start(selector, is_enough):
    told = answer(cron_job_after("succeeded", suspend=True, nodeSelector=selector), ASKED, forks=50)
    assert (told.findings[0].code, told.next_run_can_start) == ("controller.suspended", is_enough)
    assert [each.proved for each in told.would_help if each.kind == "resume"] == [is_enough]


def test_the_list_of_all_jobs_says_that_it_tested_no_next_run():
    with case_of(cron_job_after("succeeded", nodeSelector={"pool": "retired"}), ASKED) as case:
        listed = unstarted_jobs_overview(case.cluster, None, None)
    assert listed.items == ()
    assert "did not test the next runs of CronJobs" in listed.not_looked_at


def test_a_cron_job_before_its_first_run_says_that_the_run_can_start():
    told = answer(cron_job_after("none"), ASKED)
    assert (told.started, told.outlook, told.next_run_can_start) == (False, Outlook.IDLE, True)
    assert any(each.startswith("its next run can start") for each in told.findings[0].clauses)
    assert "2027-01-01T00:00:00Z" in told.findings[0].text
