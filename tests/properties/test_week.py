"""Each command tells the true life of the jobs of a simulated week. See "A simulated week" in the README."""

import json
from contextlib import closing
from random import Random

import pytest

from ganger.domain.kube.times import LATEST
from ganger.store.engine import open_store
from support.commands.cli_world import Ganger
from support.stopped_jobs import disruptions
from support.stopped_jobs.cluster import timestamp
from support.stores.caching import copy_without_caches
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds
from support.week.answers import Answers
from support.week.cluster import NODE_COUNT
from support.week.jobs import Job, LabelledGang, QueuedJob
from support.week.judge import COMMANDS
from support.week.run import ALL_COMMANDS, judge_store, judge_week, prune_at
from support.week.scheduling import settle
from support.week.script import Week
from support.week.truth import Truth

SEEDS = range(1, 1 + rounds(3, full=30))
"""In the first three, the job that outgrows the cluster is a PodGroup, a labelled gang and a plain Job."""


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("seed", SEEDS)
def test_each_command_agrees_with_the_week(tmp_path, seed):
    found = judge_week(seed, tmp_path, ALL_COMMANDS if seed <= rounds(1, full=30) else COMMANDS)
    assert not found, "\n".join(map(str, found))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3, 3 + rounds(1, full=21)))
def test_changes_names_the_planted_operations_with_their_victims(tmp_path, seed):
    found = judge_week(seed, tmp_path, of_operations=True)
    assert not found, "\n".join(map(str, found))


def test_whatif_starts_the_rest_of_a_queued_job_whose_member_has_succeeded(tmp_path):
    with closing(open_new_store(tmp_path / "week.db")) as store:
        cluster = Week(store, Random(0)).cluster
        job = QueuedJob(cluster, "train", 2)
        job.admit()
        job.start()
        node = next(iter(cluster.nodes))
        cluster.bind_pod(job.pods[0], node)
        cluster.run_pod(job.pods[0])
        cluster.wait(60)
        job.finish_member(0)
        settle(cluster, [Job(cluster, "filler", NODE_COUNT)])
        cluster.record_until_now()
    truth = Truth(0, cluster.now, jobs=[job.truth], spare_node=node)
    assert job.pending_pods
    assert judge_store("", tmp_path / "week.db", truth, ["whatif"], since=0) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rule", "fault", "command", "fact"),
    [
        pytest.param(
            "ganger.interpreting.workloads.lives.counts._end_of",
            lambda pod, _stop_times: pod.ended if pod.has_succeeded else LATEST,
            "blame",
            "sizes of the last run and this run",
            id="a last run that counts deleted Pods",
        ),
        pytest.param(
            "ganger.history.stops.has_lost_pods",
            lambda _gap: False,
            "why",
            "at least",
            id="stops that ignore gaps",
        ),
    ],
)
def test_the_week_catches_a_planted_fault(tmp_path, monkeypatch, rule, fault, command, fact):
    monkeypatch.setattr(rule, fault)
    assert fact in {each.fact for each in judge_week(3, tmp_path, [command])}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(1, full=10)))
def test_plan_runs_the_load_of_a_week(tmp_path, capsys, monkeypatch, seed):
    with closing(open_new_store(tmp_path / "week.db")) as store:
        *_, truth = Week(store, Random(seed)).play()
    result = Ganger(capsys, monkeypatch)("--store", str(tmp_path / "week.db"), "plan", "-o", "json")
    assert result.code == 0, result.err
    assert min(run["jobs"] for run in json.loads(result.out)["runs"]) >= sum(
        not each.is_too_large for each in truth.jobs
    )


def test_a_report_counts_no_wait_in_place_of_a_pod_that_was_pruned(tmp_path):
    with closing(open_new_store(tmp_path / "week.db")) as store:
        cluster = Week(store, Random(0)).cluster
        job = Job(cluster, "train", 1)
        settle(cluster, [job], pull_times=[2])
        for cause in ("evictedByKubelet", "evicted", "evicted"):  # only the first leaves its Pod's object
            cluster.wait(3600)
            job.note_stop(cause, job.bound_pods)
            disruptions.DISRUPTIONS[cause](cluster, job.bound_pods[0])
            job.recover()
            settle(cluster, [job], pull_times=[2])
        cluster.wait(3600)
        cluster.record_until_now()
        prune_at(store, job.truth.stops[-1].at - 60, cluster.now)
        copy_without_caches(store, tmp_path / "pruned.db")
    with (
        closing(open_store(tmp_path / "pruned.db", create=False)) as store,
        closing(Answers(store, cluster.now)) as answers,
    ):
        (row,) = (each for each in answers.get("report", by="job")["groups"] if each["name"] == "train")
    assert row["atLeast"]
    since, until = job.truth.spans_of("waiting")[-1]
    assert round(row["waitAfterStopsHours"] * 3600) == until - since > 0


def test_a_group_of_a_job_is_no_job_of_its_own_if_the_list_begins_in_its_life(tmp_path):
    with closing(open_new_store(tmp_path / "week.db")) as store:
        cluster = Week(store, Random(0)).cluster
        job = LabelledGang(cluster, "train", 2)
        settle(cluster, [job])
        cluster.wait(900)
        since = timestamp(cluster.now - 60)
        job.suspend()
        cluster.wait(900)
        job.resume()
        settle(cluster, [job])
        cluster.wait(900)
        cluster.record_until_now()
        with closing(Answers(store, cluster.now)) as answers:
            items = answers.get("periods", since=since, namespace="team")["items"]
    assert {each["job"] for each in items} == {"Job/team/train", "DaemonSet/team/meter"}
