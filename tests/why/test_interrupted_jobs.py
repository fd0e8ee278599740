"""The headline of a job that ran for 40 minutes, and then lost Pods."""

import json
from random import Random

import pytest

from support.commands.cli_world import Ganger
from support.stopped_jobs.cluster import PlayedCluster, timestamp
from support.stopped_jobs.jobs import BatchJob
from support.stores.empty_store import open_new_store


@pytest.fixture
def job(tmp_path):
    store = open_new_store(tmp_path / "record.db")
    played = BatchJob(PlayedCluster(store, Random(1)), "train")
    played.cluster.wait(2400)
    yield played
    store.close()


@pytest.fixture
def ganger(capsys, monkeypatch):
    return Ganger(capsys, monkeypatch)


@pytest.fixture
def ask_record(job, tmp_path, ganger):
    def run(*words):
        job.cluster.wait(5)
        words = words or ("why", "job/train", "--at", timestamp(job.cluster.now))
        _, out, _ = ganger("--store", str(tmp_path / "record.db"), *words, "-n", "team")
        return " ".join(out.split())

    return run


def suspend(job):
    job.cluster.update(job.job, spec={"suspend": True})
    job.delete_pods()


def test_suspended_job_does_not_run(job, ask_record, ganger, tmp_path):
    suspend(job)
    dump = tmp_path / "dump.json"
    dump.write_text(json.dumps(job.cluster.dump()))
    _, from_dump, _ = ganger("why", "job/train", "-n", "team", "-f", str(dump))
    for out in (ask_record(), from_dump):
        assert out.startswith("Job team/train is not running: it is suspended")
        assert "Stopped" not in out


def test_job_whose_pods_were_deleted_was_stopped(job, ask_record):
    job.delete_pods()
    assert ask_record().startswith("Job team/train was stopped by the deletion of a Pod after 40m, and is")


def test_wait_does_not_follow_a_stop_after_which_the_job_ran_again(job, ask_record):
    job.lose_member("preemptedByScheduler")
    job.cluster.wait(2400)
    suspend(job)
    job.cluster.wait(60)
    job.resume()
    out = ask_record()
    assert out.startswith("Job team/train is not running")
    assert "Stopped once" in out


@pytest.mark.parametrize(
    ("key", "words", "cause"),
    [
        ("example.com/upgrade", "(NoExecute taint example.com/upgrade) after 40m", "evicted"),
        ("node.kubernetes.io/not-ready", "lost node", "nodeLost"),
    ],
)
def test_only_the_taint_of_a_failed_node_means_a_lost_node(job, ask_record, key, words, cause):
    cluster = job.cluster
    pod = job.pods[0]
    cluster.update(cluster.node_of(pod), spec={"taints": [{"key": key, "effect": "NoExecute"}]})
    cluster.set_condition(pod, "DisruptionTarget", True, "DeletionByTaintManager")
    cluster.delete_pod(pod)
    assert words in ask_record()
    cluster.add_node()  # a report ends at the last event
    total = json.loads(ask_record("report", "--since", "2026-01-01", "-o", "json"))["total"]
    assert total["stopsByCause"] == {cause: 1}
