"""What the audit's answers leave out, and what they keep at 100 columns."""

import json

from ganger.changes.items import HurtJob, JobHarm, ListedOperation
from ganger.changes.wording import fold_label_edits
from ganger.interpreting.describing.figures.references import LogMoment
from support.paths import REPO

LOG = ("-f", str(REPO / "examples/incidents/too-few-gpus.jsonl"))
GANG = ("podgroup/llama-pretrain", "-n", "research", *LOG)
TIME = "2026-03-02T10:12:00Z"


def test_creation_of_a_bare_pod_is_a_change_only_in_json(ganger):
    blamed = json.loads(ganger("why", *GANG, "-o", "json").out)["changes"]
    listed = ganger("changes", *LOG).out

    assert [each["isNewJob"] for each in blamed] == [True, True]
    assert "Changed" not in ganger("why", *GANG).out
    assert "changed at" not in ganger("history", *GANG, "--story").out
    assert "research/llama-pretrain" in listed
    assert "notebook" not in listed


def test_rejections_keep_the_time_and_the_whole_cause_at_100_columns(ganger, monkeypatch):
    first = json.loads(ganger("rejections", *GANG, "--explain", "-o", "json").out)["items"][0]
    monkeypatch.setenv("COLUMNS", "100")

    _, row, cause, *_ = ganger("rejections", *GANG).out.splitlines()

    assert TIME in row
    assert cause.strip() == first["cause"]["summary"]


def test_only_an_empty_list_of_rejections_points_to_waiting_jobs(ganger):
    assert "why -A" not in ganger("rejections", *GANG).err
    assert "why -A" in ganger("rejections", *GANG, "--stage", "queue").err


def _edit(position: int, *labels: str, writer: str = "argo", hurt: tuple[HurtJob, ...] = ()):
    return ListedOperation(
        position=position, since=TIME, until=TIME, writer=writer, summary="", labels=labels, hurt=hurt
    )


def test_harmless_edits_of_the_same_labels_by_one_author_are_folded():
    victim = HurtJob(job="Job/a/b", harm=JobHarm.STOPPED, at=LogMoment(position=9, time=TIME), cause="")
    edits = [
        _edit(1, "chart"),
        _edit(2),
        _edit(3),
        _edit(4, "chart", hurt=(victim,)),
        _edit(5, "chart", writer="mei"),
        _edit(6, "pool"),
        _edit(7, "chart"),
    ]

    assert [each.position for each in fold_label_edits(edits)] == [2, 3, 4, 5, 6, 7]
