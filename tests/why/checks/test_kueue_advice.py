"""An answer about a job in Kueue claims only what is known, and says it once."""

import copy
import re

import pytest

from ganger.why.case.warnings import current_warnings
from support.commands.cli_world import Ganger
from support.objects.queued_jobs import FIT, KUEUE_API, NOW, full_kueue_queue, true_condition
from support.paths import DATA
from support.questions.asking import answer, case_of, codes
from support.questions.creating import thing

NIGHT = str(DATA / "changes" / "kueue-night.jsonl.zst")
TIME_EXCEEDED = "MaximumExecutionTimeExceeded"


def free_queue():
    """Return the objects of a queue whose only job is Job fit, by kind."""
    objects = copy.deepcopy(full_kueue_queue())
    return {each["kind"]: each for each in objects if "holder" not in each["metadata"]["name"]}


def deactivated(reason, *conditions, **status):
    objects = free_queue()
    evicted = true_condition("Evicted", reason, "The workload is deactivated")
    objects["Workload"]["spec"] |= {"active": False, "maximumExecutionTimeSeconds": 40}
    objects["Workload"]["status"] = {"conditions": [evicted, *conditions], **status}
    return objects.values()


@pytest.mark.parametrize(
    ("conditions", "status", "can_be_activated"),
    [
        pytest.param([], {"accumulatedPastExecutionTimeSeconds": 40}, False, id="no time is left"),
        pytest.param([], {"accumulatedPastExexcutionTimeSeconds": 40}, False, id="v1beta1"),
        pytest.param([], {}, False, id="the last run is not counted yet"),
        pytest.param([], {"accumulatedPastExecutionTimeSeconds": 10}, True, id="time is left"),
        pytest.param(
            [true_condition("DeactivationTarget", TIME_EXCEEDED)],
            {"accumulatedPastExecutionTimeSeconds": 10},
            False,
            id="still marked for deactivation",
        ),
    ],
)
def test_a_job_beyond_its_time_limit_needs_a_higher_limit(conditions, status, can_be_activated):
    told = answer(deactivated(f"DeactivatedDueTo{TIME_EXCEEDED}", *conditions, **status), FIT, forks=20)
    assert "40 seconds" in told.findings[0].text
    assert any("kueue.x-k8s.io/max-exec-time-seconds" in each.change for each in told.would_help)
    assert ("spec.active" in repr(told.would_help)) == can_be_activated


@pytest.mark.parametrize(
    ("reason", "is_by_user"), [("Deactivated", True), ("DeactivatedDueToRequeuingLimitExceeded", False)]
)
def test_a_deactivation_by_a_user_is_named_and_room_is_not_blamed(reason, is_by_user):
    text = answer(deactivated(reason), FIT).findings[0].text
    assert ("a user" in text) == is_by_user
    assert not re.search("quota|capacity|free", text)


def test_a_story_calls_a_deactivation_by_a_user_no_eviction(capsys, monkeypatch):
    story = Ganger(capsys, monkeypatch)("history", "job/thesis", "-n", "students", "--story", "-f", NIGHT).out
    assert story.count("job-thesis-468ac evicted") == 1
    assert "job-thesis-468ac deactivated" in story


@pytest.mark.parametrize("is_full", [False, True])
@pytest.mark.parametrize("missing", ["LocalQueue", "ClusterQueue", "ResourceFlavor"])
def test_no_taint_is_blamed_while_the_flavor_is_unknown(missing, is_full):
    objects = free_queue()
    objects[missing]["metadata"]["name"] = "other"
    objects["Node"]["spec"] = {"taints": [{"key": "pool", "effect": "NoSchedule"}]}
    if is_full:
        cpu = objects["Node"]["status"]["allocatable"]["cpu"]
        objects["Pod"]["spec"]["containers"][0]["resources"] = {"requests": {"cpu": cpu}}
    told = answer(objects.values(), FIT)
    causes = [code for code, status in codes(told) if status in ("blocks", "wouldBlock")]
    assert causes == ["queue.objectMissing"]


def test_a_rack_that_is_too_small_and_its_label_are_said_once(capsys, monkeypatch):
    text = Ganger(capsys, monkeypatch)("why", "job/run-2", "-n", "frontier", "-f", NIGHT).out
    assert "Also" not in text
    assert "label node b200-2 rack=r1" in text
    assert "add the label" not in text


@pytest.mark.parametrize(("reason", "is_quoted"), [("Pending", False), ("Invented", True)])
def test_the_condition_of_a_workload_replaces_its_earlier_refusals(reason, is_quoted):
    objects = free_queue()
    workload = objects["Workload"]
    refusal = true_condition("QuotaReserved", "Pending", "4 more needed") | {"status": "False"}
    workload["status"] = {"conditions": [refusal]}
    event = thing("Event", "refused") | {
        "involvedObject": {"apiVersion": KUEUE_API, "kind": "Workload", **workload["metadata"]},
        "type": "Warning",
        "reason": reason,
        "message": "2 more needed",
        "lastTimestamp": NOW,
    }
    with case_of([*objects.values(), event], FIT) as case:
        assert ("2 more needed" in [each.said.message for each in current_warnings(case)]) == is_quoted


def test_a_gpu_job_in_a_queue_without_gpu_nodes_is_sent_to_another_queue(capsys, monkeypatch):
    text = Ganger(capsys, monkeypatch)("why", "job/wantgpu", "-n", "students", "-f", NIGHT).unwrapped
    assert "a LocalQueue that covers nvidia.com/gpu" in text
    assert "not enough" not in text
