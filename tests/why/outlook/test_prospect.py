"""Whether waiting helps a job that needs 6 of the 8 cpus of a node."""

import pytest
from msgspec.structs import replace

from ganger.interpreting.findings.finding import Outlook
from ganger.why.checks.runner import findings_of
from ganger.why.outlook.prospect import prospect_of
from support.objects.build import node
from support.objects.job_objects import batch_job
from support.objects.small_jobs import running_job, service, stalled_job, waiting_job
from support.questions.asking import case_of

TRAIN = "Job/team/train"


def stalled_job_with_time_limit():
    job, pod = stalled_job("other", 4)
    job["spec"]["activeDeadlineSeconds"] = 86400
    job["status"]["startTime"] = job["metadata"]["creationTimestamp"]
    return [job, pod]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("others", "outlook"),
    [
        pytest.param(running_job("other", 4), Outlook.WAITING, id="job"),
        pytest.param([*running_job("other", 4), *service("web", 2)], Outlook.WAITING, id="small service"),
        pytest.param([*running_job("other", 4), *service("web", 3)], Outlook.STUCK, id="large service"),
        pytest.param(stalled_job("other", 4), Outlook.STUCK, id="stalled job"),
        pytest.param(stalled_job_with_time_limit(), Outlook.UNKNOWN, id="stalled job with a time limit"),
    ],
)
def test_outlook_follows_from_what_stays_on_the_node(others, outlook):
    with case_of([node("n"), *others, *waiting_job("train", 6)], TRAIN) as case:
        prospect = prospect_of(case, findings_of(case))
    assert prospect.outlook is outlook
    assert prospect.is_tested
    assert prospect.needs_repair == (outlook is not Outlook.WAITING)


def test_suspended_job_is_idle():
    with case_of([node("n"), batch_job(suspend=True)], TRAIN) as case:
        assert prospect_of(case, findings_of(case)).outlook is Outlook.IDLE


@pytest.mark.parametrize("doubt", [{"agrees": False}, {"is_unmodelled": True}])
def test_job_is_not_called_stuck_for_a_doubtful_cause(doubt):
    with case_of([node("n"), *service("web", 4), *waiting_job("train", 6)], TRAIN) as case:
        cause = replace(findings_of(case)[0], **doubt)
        assert prospect_of(case, [cause]).outlook is Outlook.UNKNOWN
