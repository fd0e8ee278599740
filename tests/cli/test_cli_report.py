"""`ganger report` on a file, a store and a server."""

import csv
import json

import pytest

from ganger.cli.text.report import report_csv, report_lines
from ganger.queries.report.report import report_of
from ganger.queries.report.rows import JobRow, Projection
from support.commands.serving import serving
from support.paths import REPO

LENT = str(REPO / "examples" / "clusters" / "kueue-lent.json")


def test_a_file_says_that_deleted_jobs_are_missing(ganger):
    printed = ganger("report", "-f", LENT, "--by", "queue")
    assert [line.split()[:3] for line in printed.out.splitlines()[1:4]] == [
        ["team-b", "1", "0"],
        ["team-a", "1", "1"],
        ["total", "2", "1"],
    ]
    assert "jobs that were deleted are missing" in printed.err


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
    assert "'team' is not one of 'namespace', 'queue'" in ganger.error("report", "--by", "team")


@pytest.mark.parametrize("name", ["=1+1", "+1", "-1", "@SUM(A1)", "\t=1", "\r=1", '=",\n\x1b[2J'])
def test_a_name_stays_text(name):
    report = report_of(Projection(0, 1, [JobRow("id", name, name, name, name, 1, 0)], []), by="job")
    (row,) = csv.DictReader(report_csv(report, "job").split("\n"))
    assert [row[each][0] for each in ("name", "namespace", "kind", "queue")] == ["'"] * 4
    assert not {"\r", "\n", "\x1b"} & set("".join([*row.values(), *report_lines(report, "job")]))
