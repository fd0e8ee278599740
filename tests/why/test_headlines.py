"""What a headline says, and what is below it. `properties/test_saved_clusters.py` checks its form."""

import json

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Outlook, Stage
from ganger.store.log_reader import LogReader
from ganger.why.answer.headline import could_change_answer, headline_of, warnings_not_yet_shown
from ganger.why.question import why_job
from support.commands.cli_world import Ganger
from support.objects.build import node
from support.objects.gpu_cluster import GpuCluster, job, nodes
from support.questions.asking import STOPPED_JOBS, answer, in_log, preempted_job, report

TAINT = {"key": "dedicated", "effect": "NoSchedule"}


@pytest.fixture
def why(capsys, monkeypatch, tmp_path):
    def ask(objects, *words):
        dump = tmp_path / "dump.json"
        dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        return " ".join(Ganger(capsys, monkeypatch)("why", *words, "-f", str(dump)).out.split())

    return ask


@pytest.mark.parametrize(
    ("closing", "obstacle"),
    [({"unschedulable": True}, "cordoned"), ({"taints": [TAINT]}, "dedicated")],
    ids=["cordon", "taint"],
)
@pytest.mark.parametrize(("size", "decides"), [(3, True), (4, False)])
def test_summary_names_a_closed_node_only_if_the_job_would_fit_with_it(closing, obstacle, size, decides):
    objects = [*nodes(2), node("closed", gpu=8, **closing), *job("train", 8, size)]

    main = answer(objects, "PodGroup/default/train").findings[0]

    assert (main.shortage.needed, main.shortage.room) == (size, 2)
    (naming,) = (each for each in main.clauses if "closed" in each)
    assert obstacle in naming
    assert (naming == main.summary) is decides


@pytest.mark.parametrize("count", [0, 1, 2])
def test_overtaking_is_a_field_and_a_line_below_the_headline(count, sqlite_store):
    memory = GpuCluster(*nodes(1), policy="kube-scheduler").submit(job("first", 1), job("big", 8)).run(60)
    memory.submit(*(job(f"later-{number}", 1) for number in range(count))).run(60)

    told = why_job(in_log(memory, LogReader(sqlite_store, "log")), Ref("Pod", "default", "big"))

    main, headline = told.findings[0], headline_of(told)
    assert "later" not in headline.line
    assert not any("later job" in each for each in main.clauses)
    if count:
        assert main.overtaking.startswith(f"{count} later job")
        assert headline.clauses[-1] == main.overtaking
        assert main.text.endswith(f"; {main.overtaking}")
    else:
        assert main.overtaking is UNSET


@pytest.mark.parametrize(
    ("outlook", "status", "stage", "is_shown"),
    [
        pytest.param(Outlook.STUCK, Effect.BLOCKS, Stage.QUEUE, False, id="it cannot start"),
        pytest.param(Outlook.WAITING, Effect.BLOCKS, Stage.QUEUE, True, id="it is waiting"),
        pytest.param(Outlook.UNKNOWN, Effect.BLOCKS, Stage.QUEUE, True, id="the outlook is unknown"),
        pytest.param(Outlook.STUCK, Effect.WOULD_BLOCK, Stage.QUEUE, True, id="the cause is predicted"),
        pytest.param(Outlook.STUCK, Effect.BLOCKS, Stage.CONTROLLER, True, id="the cause may be a symptom"),
        pytest.param(Outlook.STUCK, Effect.BLOCKS, Stage.CREATION, True, id="the kinds are of its stage"),
    ],
)
def test_unread_kinds_are_left_out_only_if_the_job_surely_cannot_start(outlook, status, stage, is_shown):
    told = answer(report("no-service-account"), "Job/team-ff/tune")
    main, unread, other = told.findings
    assert (unread.is_about_unread, unread.stage) == (True, Stage.CREATION)
    main = replace(main, status=status, stage=stage)
    told = replace(told, outlook=outlook, findings=(main, unread, other))

    assert could_change_answer(unread, told) is is_shown
    assert could_change_answer(other, told)


def test_level_2_has_the_unread_kinds_that_the_short_answer_leaves_out(why):
    objects, words = preempted_job(), ("job/train", "-n", "nlp")
    for queue in (each for each in objects if each["kind"] == "LocalQueue"):
        queue["metadata"]["name"] = "renamed"

    assert "cannot start" in why(objects, *words)
    assert "ResourceQuotas were not read" not in why(objects, *words)
    assert "ResourceQuotas were not read" in why(objects, *words, "--level", "2")


def test_failed_condition_is_no_warning_beside_has_failed():
    told = answer(report("scale-down-fails-job", STOPPED_JOBS), "Job/ml/render-2")
    (failure,) = told.warnings
    assert (headline_of(told).state, failure.condition) == ("has failed", "FailureTarget=True")

    def shown(told, **how):
        return [each.condition for _, each in warnings_not_yet_shown(told, (), **how)]

    for condition in ("FailureTarget=True", "Failed=True"):
        failed = replace(told, warnings=(replace(failure, condition=condition),))
        other_cause = replace(failed, findings=(replace(told.findings[0], code=Code.CONTROLLER_PODS_FAILED),))
        assert shown(failed) == []
        assert shown(failed, is_whole=True) == shown(other_cause) == [condition]
    assert shown(replace(told, warnings=(replace(failure, condition="Healthy=False"),))) == ["Healthy=False"]
