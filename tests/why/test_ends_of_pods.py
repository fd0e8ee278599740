"""Ends of Pods whose exit code or condition is not their cause, in a dump and in a record."""

import json
from contextlib import closing
from functools import partial
from random import Random

import pytest

from support.commands.cli_world import Ganger
from support.stopped_jobs.cluster import START_S, PlayedCluster, timestamp
from support.stopped_jobs.disruptions import silence_node
from support.stopped_jobs.jobs import BatchJob
from support.stores.empty_store import open_new_store


class Pair(BatchJob):
    def create_objects(self):
        self.size = 2
        return super().create_objects()


@pytest.fixture
def cluster(tmp_path):
    with closing(open_new_store(tmp_path / "record.db")) as store:
        yield PlayedCluster(store, Random(0))


@pytest.fixture
def ask(cluster, tmp_path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)

    def run(*words, of_dump=False):
        cluster.set_condition(next(iter(cluster.nodes.values())), "Ready", True)  # dates the dump
        cluster.wait(0)
        if of_dump:
            (tmp_path / "dump.json").write_text(json.dumps(cluster.dump()))
            words = (*words, "-f", str(tmp_path / "dump.json"))
        else:
            words = ("--store", str(tmp_path / "record.db"), *words)
        return " ".join(ganger(*words, "-n", "team").out.split())

    return run


def answers(ask, job="job/train"):
    return ask("why", job), ask("why", job, of_dump=True)


def reported_stops(ask):
    return json.loads(ask("report", "--since", timestamp(START_S), "-o", "json"))["total"]["stopsByCause"]


def reboot(cluster, pod, end=PlayedCluster.end_pod):
    silence_node(cluster, pod)
    cluster.wait(120)
    cluster.update(cluster.node_of(pod), spec={"taints": []})
    cluster.set_condition(cluster.node_of(pod), "Ready", True)
    end(cluster, pod, 255, "Unknown")


def end_by_kubelet(reason, message, cluster, pod):
    cluster.emit(pod, "kubelet", reason, message, level="Warning" if reason == "Evicted" else "Normal")
    cluster.wait(30)
    pod["status"].update(reason=reason, message=message)
    cluster.end_pod(pod, 137, "Error")


def evict_by_volcano(action, cluster, pod):
    message = "volcano: preempting to accommodate a higher priority pod"
    cluster.set_condition(pod, "DisruptionTarget", True, "PreemptionByScheduler", message)
    cluster.emit(pod, "volcano", "Evict", f"Pod is evicted, because of {action}", level="Warning")
    cluster.delete_pod(pod)


def restart_all(cluster, pod):
    restarts = pod["status"]["containerStatuses"][0]["restartCount"] + 1
    reason = {"reason": "RestartingAllContainers"}
    past = {"name": "main", "restartCount": restarts, "lastState": {"terminated": reason | {"exitCode": 137}}}
    cluster.update(pod, status={"containerStatuses": [past | {"state": {"waiting": reason}}]})
    cluster.wait(90)
    running = {"running": {"startedAt": timestamp(cluster.now)}}
    cluster.update(pod, status={"containerStatuses": [past | {"state": running, "started": True}]})


DEADLINE = "Pod was active on the node longer than the specified deadline"
EMPTY_DIR = 'Usage of EmptyDir volume "scratch" exceeds the limit "2Gi". '
CONTAINER_LIMIT = 'Container main exceeded its local ephemeral storage limit "1Gi". '
POD_LIMIT = "Pod ephemeral local storage usage exceeds the total limit of containers 1Gi. "
FINAL_ENDS = [
    (reboot, "nodeLost", "(reboot)", "rebooted, and save checkpoints"),
    (
        partial(end_by_kubelet, "DeadlineExceeded", DEADLINE),
        "evictedByKubelet",
        "exceeded the activeDeadlineSeconds",
        "raise or remove activeDeadlineSeconds",
    ),
    (
        partial(end_by_kubelet, "Evicted", EMPTY_DIR),
        "evictedByKubelet",
        "exceeded the sizeLimit of emptyDir scratch",
        "raise the sizeLimit of emptyDir scratch",
    ),
]
ENDS = [
    *FINAL_ENDS,
    (
        partial(end_by_kubelet, "Evicted", CONTAINER_LIMIT),
        "evictedByKubelet",
        "exceeded the ephemeral-storage limit of container main",
        "raise the ephemeral-storage limit of container main",
    ),
    (
        partial(end_by_kubelet, "Evicted", POD_LIMIT),
        "evictedByKubelet",
        "exceeded the total ephemeral-storage limit",
        "raise the total ephemeral-storage limit",
    ),
    (partial(evict_by_volcano, "shuffle"), "evicted", "evicted by volcano (shuffle)", "action shuffle"),
    (partial(reboot, end=PlayedCluster.restart_container), "nodeLost", "(reboot)", "rebooted, and save"),
    (restart_all, "containerFailed", "rule RestartAllContainers", "restartPolicyRules"),
]


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(("end", "cause", "words", "cure"), ENDS)
def test_each_command_tells_a_repeated_end(cluster, ask, end, cause, words, cure):
    job = Pair(cluster, "train")
    for index in range(2):
        cluster.wait(1200)
        end(cluster, job.pods[index])
        if job.pods[index]["status"]["phase"] != "Running":
            del job.pods[index]
            job.start(delay=10)
    cluster.wait(60)
    for told in answers(ask):
        assert told.startswith("Job team/train has started")
        assert "twice, for the same cause" in told
        assert words in told
        assert cure in told
    assert ask("history", "job/train", "--story").count(words) >= 2
    assert reported_stops(ask) == {cause: 2}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(("end", "words", "cure"), [(end, words, cure) for end, _, words, cure in FINAL_ENDS])
def test_an_end_that_fails_the_job_leads_the_answer(cluster, ask, end, words, cure):
    job = Pair(cluster, "train")
    cluster.wait(120)
    end(cluster, job.pods[0])
    for told in (*answers(ask), ask("why", f"pod/{job.pods[0]['metadata']['name']}")):
        assert words in told
        assert "crashed" not in told
    cluster.delete_pod(job.pods[1])
    cluster.set_condition(job.job, "Failed", True, "BackoffLimitExceeded")
    for told in answers(ask):
        assert words in told.partition(" Stopped ")[0]
        assert cure in told.partition("Would help")[2]
