"""Ends of Pods whose exit code or condition is not their cause, in a dump and in a record."""

import json
from contextlib import closing
from functools import partial
from random import Random

import pytest

from support.commands.cli_world import Ganger
from support.stopped_jobs.cluster import START_S, PlayedCluster, name_of, timestamp
from support.stopped_jobs.disruptions import crash, silence_node
from support.stopped_jobs.jobs import BatchJob, PlayedJob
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
        "the activeDeadlineSeconds",
        "raise or remove activeDeadlineSeconds",
    ),
    (
        partial(end_by_kubelet, "Evicted", EMPTY_DIR),
        "evictedByKubelet",
        "the sizeLimit of emptyDir scratch",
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
    (restart_all, "containerFailed", "RestartAllContainers rule", "restartPolicyRules"),
]


@pytest.mark.slow(one_in=8)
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


@pytest.mark.parametrize(("end", "words", "cure"), [(end, words, cure) for end, _, words, cure in FINAL_ENDS])
def test_an_end_that_fails_the_job_leads_the_answer(cluster, ask, end, words, cure):
    job = Pair(cluster, "train")
    cluster.wait(120)
    end(cluster, job.pods[0])
    for told in answers(ask, f"pod/{name_of(job.pods[0])}"):
        assert cure in told.partition("Would help")[2]
    for told in answers(ask):
        assert words in told.partition("Would help")[0]
        assert "exited with code" not in told
    cluster.delete_pod(job.pods[1])
    cluster.set_condition(job.job, "Failed", True, "BackoffLimitExceeded")
    for told in answers(ask):
        assert words in told.partition(" wanted, ")[0]
        assert cure in told.partition("Would help")[2]


def test_an_exit_and_the_restart_of_all_containers_are_one_stop(cluster, ask):
    job = Pair(cluster, "train")
    pod = job.pods[0]
    for _ in range(3):
        cluster.wait(1200)
        (container,) = pod["status"]["containerStatuses"]
        times = container["state"]["running"] | {"finishedAt": timestamp(cluster.now)}
        container["state"] = {"terminated": {"exitCode": 42, "reason": "Error", **times}}
        cluster.update(pod)
        cluster.wait(5)
        restart_all(cluster, pod)
    recorded, dumped = answers(ask)
    assert "Stopped 3 times" in recorded
    assert "Stopped at least 3 times" in dumped
    assert "137" not in dumped
    assert reported_stops(ask) == {"containerFailed": 3}


class VolcanoJob(PlayedJob):
    def __init__(self, cluster, **policy):
        self.policy = policy
        super().__init__(cluster, "train")
        self.enter("Running")
        cluster.wait(1200)

    def create_objects(self):
        tasks = [{"name": "w", "replicas": self.size, "template": self.template}]
        spec = {"maxRetry": 2, "policies": [self.policy], "tasks": tasks}
        return self.cluster.create("Job", self.name, api="batch.volcano.sh/v1alpha1", spec=spec, status={})

    def create_member(self, index):
        labels = {"volcano.sh/job-name": self.name, "volcano.sh/task-spec": "w"}
        return self.create_pod(f"train-w-{index}", self.manifest, labels)

    def enter(self, phase):
        status = self.manifest["status"]
        status.setdefault("conditions", []).append({"status": phase})
        status["retryCount"] = status.get("retryCount", 0) + (phase == "Restarting")
        status["state"] = {"phase": phase, "lastTransitionTime": timestamp(self.cluster.now)}
        self.cluster.update(self.manifest)

    def execute(self, action, phase):
        message = f"Start to execute action {action} "
        self.cluster.emit(self.manifest, "vc-controller-manager", "ExecuteAction", message)
        for pod in self.pods.values():
            if phase == "Restarting" or pod["status"]["phase"] == "Running":
                self.cluster.delete_pod(pod)
        self.pods = {}
        self.enter(phase)

    def run_again(self):
        self.start(delay=10)
        self.enter("Running")
        self.cluster.wait(1200)


preempt = partial(evict_by_volcano, "preempt")


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("end", "trigger", "action", "phase", "words"),
    [
        (
            preempt,
            {"event": "PodFailed"},
            "TerminateJob",
            "Terminated",
            "RestartJob in place of TerminateJob for PodFailed",
        ),
        (
            preempt,
            {"events": ["PodEvicted"]},
            "AbortJob",
            "Aborted",
            "RestartJob in place of AbortJob for PodEvicted",
        ),
        (crash, {"event": "*"}, "TerminateJob", "Terminated", "its policy is TerminateJob for any event"),
        (crash, {"exitCode": 99}, "AbortJob", "Aborted", "either a command stopped it, or its policy"),
    ],
)
def test_the_policy_that_ended_a_volcano_job_is_named(cluster, ask, end, trigger, action, phase, words):
    job = VolcanoJob(cluster, action=action, **trigger)
    end(cluster, job.pods[0])
    job.execute(action, phase)
    for told in answers(ask, "vcjob/train"):
        assert words in told
        assert ("RestartJob" in told) == (end is preempt)


@pytest.mark.parametrize(("end", "cause"), [(preempt, "preemptedByScheduler"), (crash, "containerFailed")])
def test_a_volcano_job_fails_at_its_max_retry(cluster, ask, end, cause):
    job = VolcanoJob(cluster, event="PodFailed", action="RestartJob")
    end(cluster, job.pods[0])
    job.execute("RestartJob", "Restarting")
    job.run_again()
    end(cluster, job.pods[0])
    job.execute("RestartJob", "Restarting")
    job.enter("Failed")
    for told in answers(ask, "vcjob/train"):
        assert "used up the retries" in told.partition(" Pods ")[0]
        assert "a higher spec.maxRetry" in told
        assert "twice" in told.partition(" Stopped ")[2]
    assert "maxRetry" in ask("history", "vcjob/train", "--story")
    assert reported_stops(ask) == {cause: 2}


def test_the_resumption_of_a_volcano_job_is_no_stop(cluster, ask):
    job = VolcanoJob(cluster, event="PodFailed", action="RestartJob")
    job.execute("AbortJob", "Aborted")
    job.execute("ResumeJob", "Restarting")
    job.run_again()
    for told in answers(ask, "vcjob/train"):
        assert "has started" in told
        assert "Stopped" not in told


def test_a_failed_job_points_to_its_evicted_pod_and_not_to_a_peer(cluster, ask):
    job = Pair(cluster, "train")
    evicted, peer = job.pods[0], job.pods[1]
    cluster.wait(1200)
    end_by_kubelet("Evicted", EMPTY_DIR, cluster, evicted)
    cluster.wait(5)
    cluster.end_pod(peer, 1, "Error")
    cluster.set_condition(job.job, "Failed", True, "FailedIndexes")
    for text in answers(ask):
        assert f"kubectl describe pod {name_of(evicted)}" in text
        assert name_of(peer) not in text


def test_a_late_event_gives_the_cause_of_the_stop_that_has_ended_a_job(cluster, ask):
    job = Pair(cluster, "train")
    cluster.wait(600)
    first, second = job.pods.values()
    killed_at = cluster.now
    cluster.end_pod(first, 137, "Error")
    cluster.delete_pod(second)
    cluster.set_condition(job.job, "Failed", True, "BackoffLimitExceeded")
    cluster.wait(3)
    cluster.now = killed_at
    message = "Container main failed liveness probe"
    cluster.emit(first, "kubelet", "Killing", message, fieldPath="spec.containers{main}")
    cluster.now += 3
    cluster.wait(600)
    assert reported_stops(ask) == {"probeFailed": 1}


def test_a_window_does_not_hide_stops_without_a_time(cluster, ask):
    pod = Pair(cluster, "train").pods[0]
    for _ in range(3):
        cluster.wait(3600)
        cluster.restart_container(pod, 1, "Error")
    text = ask("report", "--since", timestamp(START_S), "--until", timestamp(cluster.now - 60), of_dump=True)
    assert "2 stops without a known time may have been in that period." in text
