"""Traces: CSV files become manifests that admission takes, and a wrong field is named."""

import re
import unicodedata
from datetime import datetime
from pathlib import Path

import pytest

from ganger.domain.errors import GangerError
from ganger.simulate.traces import BadTrace, TraceJob, read_trace
from support.objects.memory_clusters import MemoryCluster
from support.paths import REPO

EXAMPLE = REPO / "examples" / "traces" / "acme-kalos-2023"
NODES = "name,cpu_milli,memory_mib,gpu,gpu_model,origin"
JOBS = "job,submit_s,duration_s,pods,min_count,cpu_milli,memory_mib,gpu,gpu_model,queue"


def write_trace(path: Path, nodes: str = NODES, jobs: str = JOBS, *, node: str = "", job: str = "") -> Path:
    (path / "nodes.csv").write_text("\n".join(filter(None, [nodes, node])) + "\n")
    (path / "jobs.csv").write_text("\n".join(filter(None, [jobs, job])) + "\n")
    return path


def test_example_trace_loads_all_nodes_and_jobs_in_submit_order() -> None:
    trace = read_trace(EXAMPLE)
    assert (trace.name, len(trace.nodes), len(trace.jobs)) == ("acme-kalos-2023", 302, 319)
    assert sum(job.is_gang for job in trace.jobs) == 230
    assert max(job.pods for job in trace.jobs) == 128
    assert [job.submit_s for job in trace.jobs] == sorted(job.submit_s for job in trace.jobs)


def test_every_kind_of_manifest_is_admitted() -> None:
    trace = read_trace(EXAMPLE)
    some = [manifest for job in trace.jobs[:5] for manifest in job.manifests()]
    outcomes = MemoryCluster().apply([*trace.nodes[:3], *some])
    assert {outcome.change for outcome in outcomes} == {"created"}
    assert {warning for outcome in outcomes for warning in outcome.warnings} == set()


def test_csv_row_becomes_node_with_its_labels_and_allocatable(tmp_path: Path) -> None:
    made = write_trace(
        tmp_path,
        nodes=f"{NODES},rack,queue",
        node="n1,2500,1024,8,A100,trace,r7,research\nn2,1000,512,0,,trace,,",
    )
    first, second = read_trace(made).nodes
    assert first["metadata"] == {
        "name": "n1",
        "labels": {
            "kubernetes.io/hostname": "n1",
            "ganger.dev/rack": "r7",
            "ganger.dev/queue": "research",
            "ganger.dev/gpu-model": "A100",
        },
    }
    assert first["status"]["allocatable"] == {
        "pods": "110",
        "cpu": "2500m",
        "memory": "1024Mi",
        "nvidia.com/gpu": "8",
    }
    assert second["metadata"]["labels"] == {"kubernetes.io/hostname": "n2"}
    assert second["status"]["allocatable"] == {"pods": "110", "cpu": "1000m", "memory": "512Mi"}


def test_a_job_of_several_pods_is_a_gang(tmp_path: Path) -> None:
    (job,) = read_trace(write_trace(tmp_path, job="train,60,3600,3,2,8000,1024,4,A100|H100,")).jobs
    made, *pods = job.manifests()
    assert made["kind"] == "PodGroup"
    assert made["spec"] == {"schedulingPolicy": {"gang": {"minCount": 2}}}
    assert [each["metadata"]["name"] for each in pods] == ["train-0", "train-1", "train-2"]
    (first, *_) = pods
    assert first["metadata"]["annotations"] == {"ganger.dev/run-seconds": "3600"}
    assert first["spec"]["schedulingGroup"] == {"podGroupName": "train"}
    (container,) = first["spec"]["containers"]
    assert container["resources"] == {
        "requests": {"cpu": "8000m", "memory": "1024Mi", "nvidia.com/gpu": "4"},
        "limits": {"nvidia.com/gpu": "4"},
    }
    terms = first["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    assert terms["nodeSelectorTerms"] == [
        {"matchExpressions": [{"key": "ganger.dev/gpu-model", "operator": "In", "values": ["A100", "H100"]}]}
    ]


def test_single_pod_job_becomes_a_pod_without_pod_group(tmp_path: Path) -> None:
    (job,) = read_trace(write_trace(tmp_path, job="one,0,,1,1,,,,,")).jobs
    assert job == TraceJob("one", 0, None, 1, 1, {}, (), None)
    (only,) = job.manifests()
    assert only["metadata"] == {"name": "one", "namespace": "default"}
    assert only["spec"] == {"containers": [{"name": "main", "image": "job", "resources": {"requests": {}}}]}


@pytest.mark.parametrize(
    ("nodes_have_queues", "selector"),
    [
        pytest.param(True, {"ganger.dev/queue": "vision"}, id="divided"),
        pytest.param(False, None, id="not divided"),
    ],
)
def test_job_queue_becomes_node_selector_only_if_nodes_have_queues(
    nodes_have_queues: bool, selector: dict | None, tmp_path: Path
) -> None:
    extra = ",queue" if nodes_have_queues else ""
    node = "n1,1000,1024,0,,trace" + (",vision" if nodes_have_queues else "")
    (job,) = read_trace(
        write_trace(tmp_path, nodes=NODES + extra, node=node, job="a,0,5,1,1,100,1,0,,vision")
    ).jobs
    assert job.manifests()[0]["spec"].get("nodeSelector") == selector


def test_jobs_come_in_the_order_of_submission_then_name(tmp_path: Path) -> None:
    made = write_trace(tmp_path, job="b,5,1,1,1,,,,,\nc,0,1,1,1,,,,,\na,5,1,1,1,,,,,")
    assert [job.name for job in read_trace(made).jobs] == ["c", "a", "b"]


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        pytest.param({"job": ",0,1,1,1,,,,,"}, "jobs.csv, line 2: job: must not be empty", id="no name"),
        pytest.param({"job": "a,,1,1,1,,,,,"}, "jobs.csv, line 2: submit_s: must not be empty", id="no time"),
        pytest.param(
            {"job": "ok,0,1,1,1,,,,,\na,-5,1,1,1,,,,,"},
            "jobs.csv, line 3: submit_s: '-5': must be seconds from 0 to 10000000000, or a date such as",
            id="before time",
        ),
        pytest.param(
            {"job": 'a,0,"1,500",1,1,,,,,'}, "duration_s: '1,500': could be thousands", id="thousands"
        ),
        pytest.param(
            {"job": "a,0,1,0,1,,,,,"}, "pods: '0': must be a whole number from 1 to 100000", id="no Pods"
        ),
        pytest.param({"job": "a,0,1,100001,1,,,,,"}, "pods: '100001': must be a", id="too many Pods"),
        pytest.param({"job": f"a,{'9' * 9999},1,1,1,,,,,"}, "submit_s: '99999999999999999999'", id="digits"),
        pytest.param({"job": "a" * 200_000}, "jobs.csv: field larger than field limit", id="a long field"),
        pytest.param({"job": ",a" * (1 << 19)}, "line 2: the line is longer than 1 MiB", id="a long line"),
        pytest.param(
            {"job": "a,0,1,1,0,,,,,"}, "min_count: '0': must be a whole number from 1", id="minimum 0"
        ),
        pytest.param(
            {"job": "a,0,1,1,1,lots,,,,"}, "cpu_milli: 'lots': must be a whole number", id="no number"
        ),
        pytest.param(
            {"jobs": f"{JOBS},Limit S", "job": "a,0,1,1,1,,,,,,0"},
            "line 2: limit_s: '0': must be a whole number from 1 to 2147483647",
            id="no time at all",
        ),
        pytest.param(
            {"jobs": f"{JOBS},namespace", "job": "a,0,1,1,1,,,,,,???"},
            "line 2: namespace: '???': must have a letter or a digit",
            id="no namespace",
        ),
        pytest.param({"job": "a,0"}, "line 2: has 2 fields, the header has 10", id="a short line"),
        pytest.param(
            {"jobs": "job,submit_s"}, "jobs.csv, line 1: missing column duration_s, gpu", id="columns"
        ),
        pytest.param({"nodes": "name"}, "nodes.csv, line 1: missing column gpu", id="node columns"),
        pytest.param(
            {"node": ",1,1,1,,"}, "nodes.csv, line 2: name: must not be empty", id="node without a name"
        ),
        pytest.param({"node": "n,1,1,1,,\nn,1,1,1,,"}, "line 3: name: 'n': is in line 2 already", id="twice"),
        pytest.param(
            {"job": "a,2026-03-01,1,,,,,,,\nb,5,1,,,,,,,"},
            "line 3: submit_s: '5': must be a date",
            id="mixed",
        ),
        pytest.param({"node": "n,1,x,1,,"}, "nodes.csv, line 2: memory_mib: 'x': must be", id="node amount"),
    ],
)
def test_invalid_csv_field_error_names_file_line_and_column(
    changes: dict[str, str], text: str, tmp_path: Path
) -> None:
    with pytest.raises(BadTrace) as caught:
        read_trace(write_trace(tmp_path, **changes))
    assert text in str(caught.value)
    assert str(tmp_path) in str(caught.value)


def test_missing_or_non_utf8_csv_file_raises_bad_trace(tmp_path: Path) -> None:
    with pytest.raises(BadTrace, match=r"nodes\.csv: No such file or directory"):
        read_trace(tmp_path)
    write_trace(tmp_path)
    (tmp_path / "jobs.csv").write_bytes(b"job,\xff\xfe\n")
    with pytest.raises(BadTrace, match=r"jobs\.csv: must be UTF-8 text"):
        read_trace(tmp_path)
    assert issubclass(BadTrace, GangerError)


@pytest.mark.parametrize(
    "saved",
    [
        pytest.param(lambda text: text.replace(",", ";").encode(), id="semicolons"),
        pytest.param(lambda text: text.replace(",", "\t").encode("utf-16"), id="tabs in UTF-16"),
        pytest.param(lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"), id="Excel"),
        pytest.param(lambda text: text.replace("\n", "\r").encode(), id="carriage returns"),
        pytest.param(lambda text: text.replace(",", " , ").encode(), id="spaces"),
        pytest.param(lambda text: f"sep=,\nOur cluster\n\n{text},,,\n".encode(), id="title and empty rows"),
        pytest.param(lambda text: text.replace(",8,", ",8.0,").encode(), id="8.0"),
        pytest.param(lambda text: text.replace("2500", "2.5E+03").encode(), id="exponent"),
        pytest.param(
            lambda text: re.sub("^.*", lambda head: head[0].replace("_", " ").title(), text).encode(),
            id="Cpu Milli",
        ),
    ],
)
def test_a_trace_is_read_as_spreadsheets_save_it(tmp_path: Path, saved) -> None:
    write_trace(tmp_path, f"{NODES},rack", node="n1,2500,1024,8,A100,trace,r7", job="j,0,5,2,2,100,64,8,,")
    clean = read_trace(tmp_path)
    for file in tmp_path.glob("*.csv"):
        file.write_bytes(saved(file.read_text()))
    assert read_trace(tmp_path) == clean


@pytest.mark.parametrize(
    ("nodes", "node", "complaint"),
    [
        (NODES, "n1,2.000,1024,8,,", "line 2: cpu_milli: '2.000': must be a whole number"),
        (NODES, "n1,2,500,1024,8,A100,trace", "line 2: has 7 fields, the header has 6"),
        (f"{NODES},GPU", "n1,2500,1024,8,,,4", "line 1: column gpu is there twice"),
    ],
)
def test_ambiguous_number_or_duplicate_column_is_rejected(
    tmp_path: Path, nodes: str, node: str, complaint: str
) -> None:
    with pytest.raises(BadTrace, match=complaint):
        read_trace(write_trace(tmp_path, nodes, node=node))


def test_composed_and_decomposed_accents_spell_the_same_name(tmp_path: Path) -> None:
    teams = [unicodedata.normalize(form, "Équipe médicale") for form in ("NFC", "NFD")]
    rows = (f"j{at},{at},1,1,1,,,,,,{team}" for at, team in enumerate(teams))
    trace = read_trace(write_trace(tmp_path, jobs=f"{JOBS},namespace", job="\n".join(rows)))
    assert [job.namespace for job in trace.jobs] == ["equipe-medicale"] * 2
    assert trace.notes == ()


def test_team_names_become_namespaces_and_a_note_names_those_that_merge(tmp_path: Path) -> None:
    rows = (f"j{at},{at},1,1,1,,,,,,{team}" for at, team in enumerate(("ML Speech", "ml_speech", "a--b")))
    trace = read_trace(write_trace(tmp_path, jobs=f"{JOBS},namespace", job="\n".join(rows)))
    assert [job.namespace for job in trace.jobs] == ["ml-speech", "ml-speech", "a--b"]
    assert trace.notes == (
        f"{tmp_path}/jobs.csv: 'ML Speech', 'ml_speech' count as one namespace, ml-speech",
    )


TEAMS = (
    "语音",
    "視覚",
    "Зрение",
    "ML 语音",
    "ML 視覚",
    "かき",
    "がき",
    "भाषा",
    "भाष",
    "🚀",
    "Я" * 99,
    "a" * 70 + "я",
)


@pytest.mark.parametrize(
    ("header", "row"),
    [
        pytest.param("job,submit_s,duration_s,gpu,namespace", "j{0},{0},1,1,{1}", id="table"),
        pytest.param(
            "JobID|Account|Submit|Start|Elapsed|AllocTRES",
            "{0}|{1}|2026-03-01T08:00:00|2026-03-01T08:00:00|00:01:00|cpu=1,gres/gpu=1,node=1",
            id="sacct",
        ),
    ],
)
def test_teams_in_any_script_get_namespaces_of_their_own(tmp_path: Path, header: str, row: str) -> None:
    rows = (row.format(*each) for each in enumerate(TEAMS, 10))
    (tmp_path / "jobs").write_text("\n".join((header, *rows)), encoding="utf-8")
    trace = read_trace(tmp_path / "jobs")
    assert len({job.namespace for job in trace.jobs}) == len(TEAMS)
    outcomes = MemoryCluster().apply([each for job in trace.jobs for each in job.manifests()])
    assert {outcome.change for outcome in outcomes} == {"created"}
    assert trace.notes == tuple(
        f"{tmp_path}/jobs: {team!r} becomes the namespace {job.namespace}"
        for team, job in zip(TEAMS, trace.jobs, strict=True)
    )


def test_queue_in_another_script_selects_its_nodes(tmp_path: Path) -> None:
    nodes = "n1,1000,1024,8,,,语音\nn2,1000,1024,8,,,視覚"
    trace = read_trace(write_trace(tmp_path, f"{NODES},queue", node=nodes, job="a,0,1,1,1,,,1,,視覚"))
    (pod,) = trace.jobs[0].manifests()
    assert {each.change for each in MemoryCluster().apply([*trace.nodes, pod])} == {"created"}
    selected = [
        pod["spec"]["nodeSelector"].items() <= each["metadata"]["labels"].items() for each in trace.nodes
    ]
    assert selected == [False, True]


def test_case_and_spaces_do_not_split_a_team_in_another_script(tmp_path: Path) -> None:
    rows = "a,0,1,1,1,,,,,,Зрение 2\nb,0,1,1,1,,,,,,ЗРЕНИЕ  2"
    first, second = read_trace(write_trace(tmp_path, jobs=f"{JOBS},namespace", job=rows)).jobs
    assert first.namespace == second.namespace


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("13.03.2026", "2026-03-13T00:00Z"),
        ("13/03/2026", "2026-03-13T00:00Z"),
        ("3/13/2026 8:05", "2026-03-13T08:05Z"),
        ("03/3/2026", "2026-03-03T00:00Z"),
        ("13.03.26", "2026-03-13T00:00Z"),
        ("01.03.26 08:05", "2026-03-01T08:05Z"),
        ("1.3.99 8:05", "1999-03-01T08:05Z"),
        ("01.03.2026 08:00", "2026-03-01T08:00Z"),
        ("1.3.2026 8:05:09", "2026-03-01T08:05:09Z"),
        ("1. 3. 2026 8:05", "2026-03-01T08:05Z"),
        ("1.3.2026 8.05", "2026-03-01T08:05Z"),
        ("01.03.2026, 08:05:09 UTC", "2026-03-01T08:05:09Z"),
        ("01.03.2026 08:00+01:00", "2026-03-01T07:00Z"),
        ("2026.03.01 08:00", "2026-03-01T08:00Z"),
        ("2026. 03. 01. 8:00", "2026-03-01T08:00Z"),
        ("2026/3/1 8:00", "2026-03-01T08:00Z"),
        ("2026-03-01T08:00:09.5-0100", "2026-03-01T09:00:09Z"),
    ],
)
def test_dates_are_read_as_spreadsheets_of_many_countries_write_them(tmp_path, written, meant) -> None:
    trace = read_trace(write_trace(tmp_path, job=f'a,"{written}",1,1,1,,,,,'))
    assert trace.start_s == datetime.fromisoformat(meant).timestamp()


@pytest.mark.parametrize("written", ["01/03/2026", "03.13.2026", "1.3.202", "1.3.2026 8:00 PM", "1.3.20260"])
def test_ambiguous_or_impossible_date_is_refused(tmp_path: Path, written: str) -> None:
    with pytest.raises(BadTrace, match=r"line 2: submit_s: .*a date such as"):
        read_trace(write_trace(tmp_path, job=f"a,{written},1,1,1,,,,,"))


def test_trace_with_cr_line_ends_may_be_longer_than_the_limit_of_a_line(tmp_path: Path) -> None:
    rows = (f"j{at},{at},1,1,{'x' * 100_000}" for at in range(12))
    (tmp_path / "jobs.csv").write_text("\r".join(("job,submit_s,duration_s,gpu,note", *rows)), newline="")
    assert len(read_trace(tmp_path).jobs) == 12


@pytest.mark.parametrize(
    ("columns", "row", "rows", "limit"),
    [
        pytest.param(4, "a,0,1,1", 1 << 20, "1,048,576 lines", id="lines", marks=pytest.mark.slow),
        pytest.param(4, "a" * 100_000 + ",0,1,1", 2700, "256 MiB", id="bytes", marks=pytest.mark.slow),
        pytest.param(16_385, "a,0,1,1", 1, "16,384 columns", id="columns"),
        pytest.param(16_384, "a,0,1,1", 6200, "100,000,000 fields", id="fields"),
    ],
)
def test_trace_beyond_a_limit_is_refused_before_its_rows_are_parsed(tmp_path, columns, row, rows, limit):
    with (tmp_path / "jobs.csv").open("w") as file:
        file.write("job,submit_s,duration_s,gpu" + "," * (columns - 4) + "\n")
        file.writelines([f"{row}\n"] * rows + ["a wrong row"])
    with pytest.raises(BadTrace, match=f"jobs.csv: has more than {limit}, the limit for a trace"):
        read_trace(tmp_path)
    (tmp_path / "jobs.csv").unlink()


def test_heterogeneous_job_has_a_limit_on_components(tmp_path: Path) -> None:
    rows = (f"1+{at}|2026-03-01|2026-03-01|00:01:00|cpu=1,node=1" for at in range(1002))
    (tmp_path / "log").write_text("\n".join(("JobID|Submit|Start|Elapsed|AllocTRES", *rows)))
    with pytest.raises(BadTrace, match="more than 1,000 sets of equal Pods, the limit"):
        read_trace(tmp_path / "log")
