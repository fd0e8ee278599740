"""`ganger report` on a file, a store and a server."""

import csv
import gzip
import json
import re

import pytest
import yaml

from ganger.cli.text.report import render_report
from ganger.report.report import build_report
from ganger.report.rows import JobRow, Projection
from ganger.store.engine import store_version
from ganger.tables.csv_table import report_csv
from support.api_servers.scripted_api_server import ScriptedApiServer, small_cluster, write_kubeconfig
from support.commands.serving import serving
from support.paths import DATA, REPO

LENT = str(REPO / "examples" / "clusters" / "kueue-lent.json")


def test_report_from_a_dump_warns_that_deleted_jobs_are_missing(ganger):
    printed = ganger("report", "-f", LENT, "--by", "queue")
    assert [line.split()[:3] for line in printed.out.split("\n\n")[1].splitlines()[1:4]] == [
        ["team-b", "1", "0"],
        ["team-a", "1", "1"],
        ["total", "2", "1"],
    ]
    assert "Deleted jobs and Pods are not counted" in printed.err


@pytest.mark.slow
def test_the_state_of_a_job_is_that_of_its_last_period(ganger):
    printed = ganger("report", "-f", str(DATA / "changes" / "kueue-week.jsonl.zst"), "--by", "job").out
    states = dict(re.findall(r"Job/(\S+) .*?Z +([a-z]+(?: [a-z]+)?) ", printed))
    expected = {
        "audit": "suspended",
        "notebook": "suspended",
        "huge": "waiting",
        "eval-nhbkv": "waiting again",
        "steady": "started",
        "sweep": "ended",
        "wide": "never started",
    }
    assert {name: states[name] for name in expected} == expected


@pytest.mark.slow
def test_a_store_and_a_server_give_the_same_report(ganger, folder):
    ganger("log", "import", LENT)
    asked = "report", "--by", "job", "--until", "2099-01-01", "-o"
    found = json.loads(ganger(*asked, "json").out)
    rows = list(csv.DictReader(ganger(*asked, "csv").out.splitlines()))
    assert [(each["name"], each["gpus"], each["ended"]) for each in rows] == [
        ("old", "16", ""),
        ("train", "8", ""),
    ]
    assert [float(each["gpu_hours"]) for each in rows] == [each["gpuHours"] for each in found["groups"]]
    assert json.loads(ganger(*asked, "json", "-n", "other").out)["groups"] == []
    with serving(folder, "--read-only") as server:
        assert json.loads(ganger(*asked, "json", "--server", server.url).out) == found
        for source in ((), ("--server", server.url)):
            assert "must not be after until" in ganger.error("report", "--since=1h", "--until=2h", *source)
    assert "'team' must be one of namespace, queue" in ganger.error("report", "--by", "team")


def test_a_running_cluster_counts_all_namespaces_that_can_be_read(ganger, folder):
    with small_cluster(ScriptedApiServer()).running() as server:
        config = yaml.safe_load((file := write_kubeconfig(folder, server.url)).read_text())
        config["contexts"][0]["context"]["namespace"] = "research"
        file.write_text(yaml.safe_dump(config))
        whole = json.loads(ganger("report", "-o", "json", "--kubeconfig", str(file)).out)
        server.answer("/api/v1/pods", "refused/one-kind-403")
        server.answer("/api/v1/namespaces/research/pods", "list/pages-3")
        part = json.loads(ganger("report", "-o", "json", "--kubeconfig", str(file)).out)
    assert [each["name"] for each in whole["groups"]] == ["default"]
    assert [each for each in part["notes"] if each not in whole["notes"]] == [
        "The Pods of some namespaces were not read, so their jobs are not counted."
    ]
    assert (whole["knowsFreeGpus"], part["knowsFreeGpus"]) == (True, False)


def test_report_reads_an_old_store_without_upgrading_its_schema(ganger, folder):
    store = folder / "ganger.db"
    store.write_bytes(gzip.decompress((DATA / "releases/4db36eea/ganger.db.gz").read_bytes()))
    assert json.loads(ganger("report", "-o", "json").out)["total"]["jobs"] > 0
    assert store_version(str(store)).revision == "0009"


@pytest.mark.parametrize("name", ["=1+1", "+1", "-1", "@SUM(A1)", "\t=1", "\r=1", '=",\n\x1b[2J'])
def test_report_escapes_formulas_and_control_characters_in_names(name):
    report = build_report(Projection(0, 1, [JobRow("id", name, name, name, name, 1, 0)], []), by="job")
    (row,) = csv.DictReader(report_csv(report, "job").split("\n"))
    assert [row[each][0] for each in ("name", "namespace", "kind", "queue")] == ["'"] * 4
    assert not {"\r", "\n", "\x1b"} & set(
        "".join([*row.values(), *render_report(report, "job").plain.split("\n")])
    )


def test_a_report_by_model_has_the_allocatable_gpu_hours(ganger):
    header, first, *_ = ganger("report", "-f", LENT, "--by", "model").out.split("\n\n")[1].splitlines()
    assert (header.split()[:: len(header.split()) - 1], first.split()[0]) == (
        ["MODEL", "ALLOCATABLE"],
        "(unknown)",
    )
    assert (
        ganger("report", "-f", LENT, "--by", "model", "-o", "csv").out.split()[0].split(",")[12]
        == "allocatable_gpu_hours"
    )


def test_csv_escapes_a_formula_in_the_value_of_a_label():
    job = JobRow("1", "Job", "a", "x", "", 0, 0, labels={"team": "=1+1"})
    report = build_report(Projection(0, 1, [job], []), by="label=team")
    assert report_csv(report, "label=team").splitlines()[1].startswith("'=1+1,")
