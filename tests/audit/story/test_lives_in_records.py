"""Stories and reports of real records: sweeps, adoptions, gaps, and jobs whose past is missing."""

from contextlib import ExitStack, closing
from functools import cache

import pytest

import ganger
from ganger.domain.kube.times import parse_rfc3339
from ganger.exporting.retention import prune
from ganger.store.files.compression import open_archive
from ganger.store.files.importing import import_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.paths import DATA
from support.stores.empty_store import open_new_store

FOLDER = DATA / "lives"


@pytest.fixture(scope="module")
def log():
    with ExitStack() as stack:
        yield cache(lambda name: stack.enter_context(ganger.open(FOLDER / f"{name}.jsonl.zst")))


@pytest.mark.slow(one_in=6)
@pytest.mark.parametrize(
    ("name", "job", "words"),
    [
        ("full", "job/swdrain", "is waiting: its next Pod needs a node"),
        ("full", "sts/stsorph", "(including 4s after it was stopped)"),
        ("full", "cronjob/cronbad", "last created Job cronbad-29980397, which "),
        ("gap", "deployment/dcrash", "is running.\nIt waited 17s (including 11s after it was stopped)"),
        ("gap", "job/susp2", "is suspended.\nIt waited 19s in startup, and ran for 25s"),
        ("late", "job/loop", "The log does not cover its first"),
    ],
)
def test_the_summary_of_a_story(log, name, job, words):
    assert words in log(name).story(job).summary


@pytest.mark.parametrize(("job", "state"), [("job/susp2", "suspended"), ("job/fg", "deleted")])
def test_a_teardown_in_a_gap_of_the_record_is_no_wait(log, job, state):
    story = log("gap").story(job)
    activities = [each.activity for each in story.life.periods]
    assert (story.life.state, activities[:2], activities.count("waiting")) == (
        state,
        ["waiting", "running"],
        1,
    )
    assert sum("waited" in each.text for each in story.items) == 1


@pytest.mark.parametrize(
    ("name", "job", "has_started", "stops"),
    [
        pytest.param("full", "stsorph", True, {"evicted": 1}, id="adopted Pods"),
        pytest.param("late", "oom", None, {"containerFailed": 1}, id="failed before the record"),
        pytest.param("late", "victim", True, {"preemptedByScheduler": 1}, id="only an Event is left"),
        pytest.param("late-cordon", "train", True, {"drained": 1}, id="the cordon is seen late"),
        pytest.param("tree-node-lost", "job", True, {"nodeLost": 1}, id="a simulated node is deleted"),
    ],
)
def test_the_row_of_a_job(log, name, job, has_started, stops):
    (row,) = (each for each in log(name).report(by="job").groups if each.name == job)
    assert (row.has_started, row.stops_by_cause) == (has_started, stops)


def test_a_window_has_the_stop_of_an_older_job(log):
    report = log("older-job").report(since="2026-01-01T09:00:00Z")
    (stops,) = report.stops_in_window
    assert (report.total.stops, stops.cause, round(stops.gpu_hours_lost)) == (0, "preemptedByScheduler", 80)


def test_a_labelled_gang_keeps_the_stop_of_the_pod_whose_uid_it_has():
    with ganger.open(FOLDER / "scheduled.jsonl.zst", namespace="forgets") as cluster:
        assert [stop.cause for stop in cluster.story("job/fit").stops] == ["drained", "preemptedByScheduler"]


def test_a_pruned_run_does_not_become_a_wait(tmp_path):
    with (
        closing(open_new_store(tmp_path / "a.db")) as store,
        open_archive(FOLDER / "full.jsonl.zst", "r") as file,
    ):
        import_log(store, "default", file)
        cluster = Cluster.open(store, "default", clock=VirtualClock(0))
        prune(cluster, cluster.log.position_at(parse_rfc3339("2027-01-01T17:16:05Z")))
    with ganger.open(tmp_path / "a.db") as pruned:
        assert "never started" not in pruned.story("job/oom").summary
        assert "It waited 16s" in pruned.story("pod/orphan-0-xvgt9").summary
