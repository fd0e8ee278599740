"""`why` quotes a scheduler that ganger does not model."""

import gzip
import json

import pytest

from support.questions.asking import STOPPED_JOBS, answer, report

JOB = "RayJob/ml/embed"
NO_QUOTA = "Request does not fit in queue root.ml"


def timed_out_gang(scheduler="yunikorn"):
    text = gzip.decompress((STOPPED_JOBS / "yunikorn-gang-timed-out" / "cluster.json.gz").read_bytes())
    return json.loads(text.decode().replace("yunikorn", scheduler))["items"]


def with_only_event(reason, message):
    """Replace the Events by one Normal Event of a waiting Pod."""
    objects = timed_out_gang()
    event = next(each for each in objects if each.get("reason") == "ApplicationFailed")
    pod = next(each for each in objects if each["kind"] == "Pod" and "head" in each["metadata"]["name"])
    event["involvedObject"] |= {field: pod["metadata"][field] for field in ("name", "uid")}
    event |= {"type": "Normal", "reason": reason, "message": message, "lastTimestamp": "2026-12-31T12:00:00Z"}
    return [*(each for each in objects if each["kind"] != "Event"), event]


@pytest.mark.parametrize("scheduler", ["yunikorn", "unheard-of"])
def test_the_warning_of_an_earlier_pod_is_quoted(scheduler):
    main = answer(timed_out_gang(scheduler), JOB).findings[0]
    assert (main.code, main.said.by) == ("scheduling.reported", scheduler)
    assert "ResourceReservationTimeout" in main.said.message


def test_the_warning_of_another_jobs_pod_is_not_quoted():
    objects = timed_out_gang()
    for about in (each["involvedObject"] for each in objects if each["kind"] == "Event"):
        about["name"] = about["name"].replace("embed-", "embed-2-")
    assert not any(finding.said for finding in answer(objects, JOB).findings)


@pytest.mark.parametrize(
    ("reason", "message", "code"),
    [
        ("Informational", NO_QUOTA, "scheduling.reported"),
        ("Scheduling", "ml/head is queued and waiting for allocation", "scheduling.notJudged"),
    ],
)
def test_a_normal_event_is_quoted_and_is_no_warning(reason, message, code):
    explanation = answer(with_only_event(reason, message), JOB)
    main = explanation.findings[0]
    assert (main.code, main.said.message) == (code, message)
    assert not explanation.warnings


def test_a_warning_does_not_replace_the_refusal_or_bring_advice_about_an_extenders_resources():
    explanation = answer(report("hami-two-of-one-card"), "Job/lab/finetune", forks=100)
    assert "node unregistered" in explanation.findings[0].said.message
    assert "add a node" not in str(explanation.would_help)
