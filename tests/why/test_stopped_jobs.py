"""What `why` says about a job that was preempted, evicted or restarted."""

import json

import pytest

from ganger.cli.agents.views import why_result_fields
from ganger.interpreting.findings.stops import Stop, StopCause
from ganger.why.answer.headline import headline_of
from ganger.why.checks.common.stop_cures import cure_for, find_suspect_node
from support.commands.cli_world import Ganger
from support.questions.asking import STOPPED_JOBS, answer, case_of, preempted_job, report

TRAIN = "Job/nlp/train"


@pytest.fixture
def ask(tmp_path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)

    def run(objects, *args):
        dump = tmp_path / "cluster.json"
        dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        code, out, _ = ganger("why", *args, "-f", str(dump))
        return code, " ".join(out.split())

    return run


def test_headline_of_a_waiting_job_names_its_preemptor_and_no_warning_repeats_that(ask):
    code, out = ask(preempted_job(), "job/train", "-n", "nlp")
    assert code == 1
    assert out.startswith("Job nlp/train was preempted by Job hot, and is waiting: it needs 16")
    assert "Stopped at least once" in out
    assert out.lower().count("preempted") == 1
    assert "To prevent" not in out


def test_json_and_agent_have_the_stop(ask):
    _, out = ask(preempted_job(), "job/train", "-n", "nlp", "-o", "json")
    told = json.loads(out)
    assert [(each["cause"], each["preemptor"]) for each in told["stops"]] == [
        ("preemptedByQueue", "Job/nlp/hot")
    ]
    assert (told["stopSummary"]["count"], told["stopSummary"]["atLeast"]) == (1, True)
    assert "was preempted by Job hot" in why_result_fields(answer(preempted_job(), TRAIN))["stops"][1]


def test_preemptor_of_equal_priority_did_not_overtake():
    objects = preempted_job()
    for each in objects:
        if each["kind"] in ("Workload", "Pod"):
            each["spec"]["priority"] = 0
    told = answer(objects, TRAIN)
    assert headline_of(told).state == "was preempted by Job hot, and is waiting"
    assert not told.findings[0].overtaking


def test_job_that_runs_again_exits_with_0_and_gets_the_cure_of_a_repeated_cause(ask):
    objects = report("group-recreate-loop", STOPPED_JOBS)
    pods = {each["metadata"]["name"]: each for each in objects if each["kind"] == "Pod"}
    pods["chat-0-2"]["status"] = pods["chat-0-1"]["status"]
    code, out = ask(objects, "lws/chat", "-n", "ml")
    assert code == 0
    assert out.startswith("LeaderWorkerSet ml/chat has started")
    assert "Stopped at least 6 times" in out
    assert "To prevent find out why Pod chat-0-1 fails" in out


def test_level_2_lists_each_stop_of_a_failed_job(ask):
    _, out = ask(
        report("spark-executors-evicted", STOPPED_JOBS),
        "sparkapplication/shuffle",
        "-n",
        "ml",
        "--level",
        "2",
    )
    assert out.startswith("SparkApplication ml/shuffle has failed: ")
    assert all(f"(Pod shuffle-4c1e-exec-{number}" in out for number in range(1, 6))


def test_each_cause_has_a_cure_whose_commands_only_read():
    with case_of(report("startup-probe-kills", STOPPED_JOBS), "Deployment/ml/llm") as case:
        uid = case.job.pods[0].uid
        cures = [cure_for(case, Stop(at=1, cause=cause, pod_uid=uid)) for cause in StopCause]
    assert {command.verb for cure in cures for command in cure.commands} == {"get", "logs"}


@pytest.mark.parametrize(
    ("pods", "nodes", "fields", "suspect"),
    [
        pytest.param("ab", "xx", {}, "x", id="two Pods on one node"),
        pytest.param("abc", "xyx", {}, "x", id="most failures on one node"),
        pytest.param("aa", "xx", {}, None, id="one Pod twice"),
        pytest.param("abcd", "xxyy", {}, None, id="it fails everywhere"),
        pytest.param("ab", "xx", {"had_peers_elsewhere": False}, None, id="no peers elsewhere"),
        pytest.param("ab", "xx", {"cause": StopCause.DRAINED}, None, id="drains"),
        pytest.param("ab", "xx", {"cause": StopCause.PREEMPTED_BY_SCHEDULER}, None, id="preemptions"),
        pytest.param("ab", "xx", {"detail": "OOMKilled"}, None, id="its own memory limit"),
    ],
)
def test_suspect_node(pods, nodes, fields, suspect):
    fields = {"at": 1, "cause": StopCause.CONTAINER_FAILED, "had_peers_elsewhere": True, **fields}
    stops = [Stop(member=pod, node=node, **fields) for pod, node in zip(pods, nodes, strict=True)]
    assert find_suspect_node(stops) == suspect


def test_list_of_all_jobs_has_the_eviction_that_made_a_job_fail(ask):
    _, out = ask(report("scale-down-fails-job", STOPPED_JOBS), "-A", "-o", "json")
    assert "evicted by cluster-autoscaler" in out
