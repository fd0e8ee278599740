"""What a report shows of a job that spans a cut, with the cache of the prune and with a new cache."""

import csv
import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from support.commands.serving import serving
from support.paths import DATA


@pytest.fixture(autouse=True)
def pruned_store(ganger):
    """A Job starts at 00:01, loses a Pod to a preemption at 10:01, and runs again at 10:31."""
    assert ganger("log", "import", str(DATA / "pruning/restarted-job.jsonl")).code == 0
    assert ganger("log", "prune", "--before", "2026-01-01T10:12:00Z").code == 0


def test_a_prune_keeps_the_first_start_and_the_stops(ganger):
    (job,) = json.loads(ganger("report", "--by", "job", "-o", "json").out)["groups"]
    assert (job["started"], job["stops"], job["atLeast"]) == ("2026-01-01T00:01:00Z", 1, False)


@pytest.mark.slow
def test_each_format_marks_the_figures_of_a_new_cache(ganger):
    with closing(sqlite3.connect("ganger.db")) as database, database:
        database.execute("DELETE FROM report_checkpoints")
    report = json.loads(ganger("report", "--by", "job", "-o", "json").out)
    (job,) = report["groups"]
    assert (job["started"], job["notStarted"], job["atLeast"]) == (None, 0, True)
    assert (report["gpuHours"]["allocatedBeforeStart"], report["allocatedBeforeStartAtLeast"]) == (0, True)
    (row,) = csv.DictReader(ganger("report", "--by", "job", "-o", "csv").out.splitlines())
    assert (row["started"], row["at_least"]) == ("", "1")
    text = ganger("report", "--by", "job")
    assert text.out.split("\n\n")[1].splitlines()[1].split()[5:9] == ["ended", ">=0", "35.1", ">=0s"]
    assert "lower bounds" in text.err
    with serving(Path.cwd(), "--read-only") as server:
        page = server.client.get("/ui/report").raise_for_status().text
    assert "&gt;=0s</td>" in page
    assert "The longest waits" not in page
