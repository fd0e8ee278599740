"""`ganger rejections`, mostly on recordings of real schedulers."""

import csv
import json

import msgspec
import pytest

from ganger import open as open_cluster
from support.objects.build import node, pod
from support.paths import DATA
from support.running.advising import refused

RECORDINGS = DATA / "recordings"
NO_GPU = "Insufficient nvidia.com/gpu"


@pytest.mark.parametrize(
    ("recording", "name", "expected"),
    [
        pytest.param("gang-lacks-gpus", "pg/llm", {NO_GPU: 2}, id="seven verdicts of two attempts"),
        pytest.param("gang-lacks-gpus", "pod/llm-0", {NO_GPU: 2}, id="a member that names no cause"),
        pytest.param(
            "composite-rejected",
            "pg/left",
            {"Insufficient cpu": 1, "pod group is unschedulable": 1},
            id="a sibling has the cause",
        ),
        pytest.param("clusters/foreign/jobset/no-room-for-one", "jobset/train", {NO_GPU: 1}, id="a job"),
        pytest.param("scheduling-gate", "-A", {}, id="gated"),
        pytest.param("clusters/foreign/kueue/not-admitted-quota", "-A", {}, id="not admitted by Kueue"),
        pytest.param("clusters/foreign/lws/lacks-gpus", "-A", {}, id="not admitted by Volcano"),
    ],
)
def test_counts_of_a_real_recording(ganger, recording, name, expected):
    result = ganger("rejections", name, "-f", f"{RECORDINGS}/{recording}.jsonl", "--by=reason", "-ojson")
    assert {each["name"]: each["rejections"] for each in json.loads(result.out)["items"]} == expected


def test_tables_of_rejections_and_of_counts(ganger, golden):
    words = ("rejections", "-f", f"{RECORDINGS}/mixed-reasons.jsonl")
    listed = ganger(*words)
    golden("rejections", listed.out + ganger(*words, "--by", "reason").out)
    assert "add -A" in listed.err
    assert "why -A --at" in listed.err


@pytest.mark.parametrize("by", [None, "gang"])
def test_python_gives_the_answer_of_the_command(ganger, by):
    file = f"{RECORDINGS}/mixed-reasons.jsonl"
    grouping = ["--by", by] if by else []
    with open_cluster(file) as cluster:
        answer = cluster.rejections("pg/m", since=12, by=by)
        assert len(cluster.rejections(by=by).items) > len(answer.items) == 1
    printed = ganger("rejections", "pg/m", "--since=12", *grouping, "-f", file, "-ojson").out
    assert msgspec.json.decode(printed, type=type(answer)) == answer


@pytest.mark.parametrize(("words", "column"), [([], "reasons"), ([], "message"), (["--by=reason"], "reason")])
def test_text_stays_text_in_csv(ganger, words, column):
    formula = '=SUM(1,"2")'
    dump = {"apiVersion": "v1", "kind": "List", "items": [node("n1"), refused(pod("a"), formula)]}
    result = ganger("rejections", "-f", "-", "-o", "csv", *words, stdin=json.dumps(dump))
    (row,) = csv.DictReader(result.out.splitlines())
    assert row[column] == f"'{formula}"
