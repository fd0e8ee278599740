"""The head of a `StrictFIFO` queue with 16 GPUs, before a job that needs 4 GPUs."""

import pytest

import ganger
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.outlook.later_copies import copy_after_running_jobs
from ganger.why.outlook.strict_order import blocking_workload
from support.paths import DATA
from support.questions.asking import case_of, named_case


@pytest.mark.parametrize(
    ("pods_of_8_gpus", "lacks_nodes", "blocks"),
    [
        pytest.param(2, False, False, id="it starts and ends"),
        pytest.param(3, False, True, id="it never gets quota"),
        pytest.param(2, True, True, id="it takes all quota and never runs"),
        pytest.param(1, True, False, id="it never runs but leaves enough quota"),
    ],
)
def test_head_blocks_only_if_the_job_never_gets_quota(pods_of_8_gpus, lacks_nodes, blocks):
    objects = named_case("strict-head-of-line")
    by_name = {each["metadata"]["name"]: each for each in objects}
    by_name["big"]["spec"].update(parallelism=pods_of_8_gpus, completions=pods_of_8_gpus)
    head = by_name["job-big-c1e38"]
    head["spec"]["podSets"][0]["count"] = pods_of_8_gpus
    del head["status"]["resourceRequests"]
    with case_of(objects, "Job/n07/train") as case:
        blocker = blocking_workload(
            queued_workload(case),
            copy_after_running_jobs(case),
            is_stuck=lambda other: lacks_nodes and other.ref.name == "big",
        )
    assert blocker == ("n07/job-big-c1e38" if blocks else None)


def test_a_job_that_is_only_behind_the_head_names_no_stalled_job_of_another_queue():
    with ganger.open(DATA / "changes/kueue-night.jsonl.zst") as cluster:
        answer = cluster.why("job/speech/tiny", at="2027-01-03T15:39:45Z")
    assert answer.findings[0].code == "queue.behindAnother"
    assert "badimg" not in repr(answer)


def test_the_story_of_a_job_behind_the_head_blames_no_user_of_resources_that_it_did_not_lack():
    with ganger.open(DATA / "changes/kueue-night.jsonl.zst") as cluster:
        behind, without_quota, *_ = cluster.story("job/speech/tiny").items
    assert "StrictFIFO" in repr(behind)
    assert "asr" not in repr(behind)
    assert "Job big used the needed resources" in repr(without_quota)
