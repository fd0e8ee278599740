"""`ganger rejections`, mostly on recordings of real schedulers."""

import csv
import json

import msgspec
import pytest

from ganger import open as open_cluster
from support.objects.build import node, pod
from support.objects.saved import saved_cluster, saved_names
from support.paths import DATA, REPO
from support.running.advising import refused

RECORDINGS = DATA / "recordings"
SAVED_GANGS = DATA / "saved_clusters/gangs"
EXAMPLES = REPO / "examples/clusters"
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
        pytest.param(
            "clusters/foreign/kueue/not-admitted-quota",
            "-A",
            {"insufficient quota for nvidia.com/gpu": 1},
            id="not admitted by Kueue",
        ),
        pytest.param(
            "clusters/foreign/lws/lacks-gpus",
            "-A",
            {"resource in cluster is overused: nvidia.com/gpu": 1},
            id="not admitted by Volcano",
        ),
    ],
)
def test_counts_of_a_real_recording(ganger, recording, name, expected):
    result = ganger("rejections", name, "-f", f"{RECORDINGS}/{recording}.jsonl", "--by=reason", "-ojson")
    assert {each["name"]: each["rejections"] for each in json.loads(result.out)["items"]} == expected


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        pytest.param(EXAMPLES / "native.json", [(NO_GPU,)], id="kube-scheduler"),
        pytest.param(EXAMPLES / "scheduler-plugins.json", [(NO_GPU,)], id="coscheduling"),
        pytest.param(
            SAVED_GANGS / "kai-topology-missing.json.gz",
            [("Requested topology dc1 does not exist",)],
            id="KAI",
        ),
        pytest.param(
            SAVED_GANGS / "kai-dra-over-limit.json.gz",
            [("the Queue has reached its limit of GPUs",)],
            id="waits for KAI's quota",
        ),
    ],
)
def test_saved_cluster_has_only_the_last_rejection_of_a_gang(file, expected):
    with open_cluster(file) as cluster:
        page = cluster.rejections()
    assert [each.reasons for each in page.items] == expected
    assert "the time at which the cluster was read" in page.notes[0]


def test_saved_event_adds_no_rejection_of_a_single_pod(tmp_path):
    dump = json.loads((EXAMPLES / "native.json").read_text())
    dump["items"] = [each for each in dump["items"] if each["kind"] != "PodGroup"]
    for each in dump["items"]:
        if each["kind"] == "Pod":
            del each["spec"]["schedulingGroup"]
    file = tmp_path / "dump.json"
    file.write_text(json.dumps(dump))
    with open_cluster(file) as cluster:
        items = cluster.rejections().items
        assert [each.gang for each in items] == [f"Pod/default/llm-{index}" for index in range(3)]
        assert cluster.rejections(since=items[-1].position).items == items[-1:]


@pytest.mark.parametrize("name", ["pg/llm", "pod/llm-0"])
@pytest.mark.parametrize(
    "file", [RECORDINGS / "gang-lacks-gpus.jsonl", EXAMPLES / "native.json"], ids=["record", "dump"]
)
def test_history_gives_the_reason_that_only_another_member_has(ganger, file, name):
    rows = ganger("history", name, "-f", str(file)).out.splitlines()
    (own_row,) = (row for row in rows if "default-scheduler says: Unschedulable" in row)
    assert own_row.endswith(f"(Pod llm-2: {NO_GPU})")


def test_tables_of_rejections_and_of_counts(ganger, golden):
    words = ("rejections", "-f", f"{RECORDINGS}/mixed-reasons.jsonl")
    listed = ganger(*words)
    golden("rejections", listed.out + "".join(ganger(*words, "--by", by).out for by in ("reason", "cause")))
    assert "add -A" in listed.err


@pytest.mark.parametrize("by", [None, "gang", "job", "cause"])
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


def test_only_the_table_explains_by_default(ganger):
    words = ("rejections", "-A", "-f", str(REPO / "examples/incidents/ran-yesterday.jsonl"))
    cause = "it needs 4 nodes with pool=train, and there are only 3"
    assert f"3 of 4   stuck     {cause}" in ganger(*words).out
    assert "not examined" in ganger(*words, "--deadline", "0").out
    assert "CAUSE" not in ganger(*words, "--no-explain").out
    assert "cause" not in json.loads(ganger(*words, "-ojson").out)["items"][0]
    header = "position,time,namespace,gang,scheduler,outcome,reasons,message"
    assert ganger(*words, "-ocsv", "--stage=scheduling").out.splitlines()[0] == header
    assert ganger(*words, "-ocsv").out.splitlines()[0] == f"{header},stage,until"
    (row,) = csv.DictReader(ganger(*words, "-ocsv", "--explain").out.splitlines())
    assert (row["summary"], row["outlook"], row["examinedAt"]) == (cause, "stuck", row["position"])


def test_pods_of_one_job_count_as_one_job(ganger):
    pods = [refused(pod(f"fit-{index}", cpu="9")) for index in range(3)]
    for each in pods:
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "fit", "uid": "u", "controller": True}
        each["metadata"]["ownerReferences"] = [owner]
    dump = json.dumps({"apiVersion": "v1", "kind": "List", "items": [node("n1"), *pods]})
    printed = ganger("rejections", "-f", "-", "--by", "job", stdin=dump).out
    assert printed.endswith("3   Job/default/fit\nTotal: 3 rejections of 1 job.\n")


def test_empty_namespace_names_the_namespaces_with_rejections(ganger):
    result = ganger("rejections", "-f", str(REPO / "examples/incidents/too-few-gpus.jsonl"))
    assert "No rejections in namespace default." in result.err
    assert "Other namespaces have rejections: research." in result.err


def test_the_table_has_the_stage_and_the_cause_of_a_refused_scale_up(ganger, tmp_path):
    objects = saved_cluster(next(each for each in saved_names() if each.endswith(":kueue-elastic-scale-up")))
    file = tmp_path / "cluster.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    table = ganger("rejections", "-A", "-f", str(file)).out
    assert "queue kueue ongoing waiting Job grow: it needs 4 more nvidia.com/gpu" in " ".join(table.split())
