"""The list of all jobs does not let a CronJob look well without a test."""

import pytest

from ganger.cli.text.overview import render_unstarted_jobs
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.objects.job_objects import NODE, TEMPLATE, batch_job, new_job, pod
from support.questions.asking import case_of
from support.questions.creating import CREATED, spec_of

SUCCEEDED = {"lastScheduleTime": CREATED, "lastSuccessfulTime": CREATED}


def cron_job(status=None):
    spec = {"schedule": "0 0 1 1 *", "jobTemplate": {"spec": {"template": TEMPLATE}}}
    return new_job("CronJob", "yearly", status=status, **spec)


def list_beside_stuck_job(*objects):
    too_large = {"spec": spec_of({"cpu": "100"})}
    job = batch_job(template=too_large)
    with case_of([NODE, job, pod("a", job, "Pending") | too_large, *objects], "Job/team/train") as case:
        return render_unstarted_jobs(unstarted_jobs_overview(case.cluster, None, None)).plain


@pytest.mark.parametrize("status", [None, SUCCEEDED], ids=["before its first run", "between runs"])
def test_a_list_with_jobs_says_that_it_tested_no_next_run(status):
    last_line = list_beside_stuck_job(cron_job(status)).splitlines()[-1]
    assert "did not test the next runs of CronJobs" in last_line
    assert "`ganger why cronjob/NAME`" in last_line


def test_a_list_without_cron_jobs_has_no_such_note():
    assert "CronJob" not in list_beside_stuck_job()


def test_idle_jobs_come_last():
    text = list_beside_stuck_job(cron_job())
    assert text.index("job/team/train") < text.index("cronjob/team/yearly")
