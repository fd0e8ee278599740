"""A short week on a real control plane. The script plays the users and the kubelets.

A change happens somewhere between the beginning of its step and the time at which the log has it. So the
longest step is the `lag` of all jobs, and a slow machine cannot fail the week.
"""

import time
from contextlib import contextmanager
from copy import deepcopy

from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import wait_until
from support.real_cluster.cluster import gang_labels, has_ended, is_unschedulable, node_of
from support.real_cluster.programs import run_kubectl
from support.stopped_jobs.cluster import name_of
from support.week.truth import NEVER, TrueJob, TruePod, TrueStop, Truth

POOLS = {"n1": "main", "n2": "main", "n3": "other"}
URGENT = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "urgent"},
    "value": 100,
}
STEP_S = 1
"""The pause after a step. Kubernetes writes whole seconds, and these must keep the order of the steps."""


class RealWeek:
    """`logged` is the cluster in the store. It only shows when the log has caught up."""

    def __init__(self, real, logged, scheduler):
        self.real = real
        self.logged = logged
        self.scheduler = scheduler
        self.truth = Truth(time.time(), time.time(), spare_node="n1")
        self._pods = {}
        self._longest_step = 0

    def play(self):
        """Yield the truth while a job waits after a drain, and at the end."""
        nodes = [node(name, gpu=8, labels={"pool": pool}) for name, pool in POOLS.items()]
        self.real.create(URGENT, *nodes, pod("probe", schedulerName=self.scheduler))
        self.real.wait_for(lambda pods: node_of(pods["probe"]) and self._is_logged(pods), "all programs work")
        self.real.delete("Pod", "probe", gracePeriodSeconds=0)
        with self._step(running=3):
            train = self._submit("train", 2, "main")
            side = self._submit("side", 1, "other")
        with self._step(running=3, waiting=3):
            late = self._submit("late", 2, "main")
            urgent = self._preempt(side)
        with self._step(running=3):
            self._delete(late)
            self._finish_member(urgent)
        with self._step(running=2, waiting=1):
            drained = node_of(self._note_stop(train, "drained"))
            run_kubectl(self.real, f"kubectl drain {drained} --grace-period=0")
        self.truth.spare_node = "n2" if drained == "n1" else "n1"
        yield self._truth_now()
        with self._step(running=2):
            self.real.patch("Node", drained, {"spec": {"unschedulable": False}})
            self._suspend(side)
        with self._step(running=2):
            self._finish_member(train)
            self.real.patch("Job", side.name, {"spec": {"suspend": False}})
            side.resumptions.append(self.truth.now)
        with self._step(running=1):
            self._finish_member(train)
        with self._step(running=1):
            self._delete(train)
        placed = 0 if self._is_gang(3) else 2
        with self._step(running=1 + placed, waiting=3 - placed):
            self._submit("train", 3, "main").is_too_large = True
        yield self._truth_now()

    def _truth_now(self):
        truth = deepcopy(self.truth)
        truth.now = time.time()
        for job in truth.jobs:
            job.lag = self._longest_step
        return truth

    @contextmanager
    def _step(self, *, running, waiting=0):
        """Afterwards, start Pods until so many run and wait, and the log has them."""

        def is_settled(pods):
            self._note_pods(pods)
            active = [each for each in pods.values() if not has_ended(each)]
            if len(active) != running + waiting or any(
                self._pods[name_of(each)].down < NEVER for each in active
            ):
                return False
            started = sum(each["status"]["phase"] == "Running" for each in active)
            return (started, sum(map(is_unschedulable, active))) == (running, waiting) and self._is_logged(
                pods
            )

        self.truth.now = time.time()
        yield
        self.real.wait_for(is_settled, f"{running} Pods run, and {waiting} wait")
        time.sleep(STEP_S)
        self._longest_step = max(self._longest_step, time.time() - self.truth.now)

    def _is_logged(self, pods):
        self.logged.refresh()
        phases = {key.partition("/")[2]: each.phase for key, each in self.logged.state.pods.items()}
        return phases == {name: each["status"]["phase"] for name, each in pods.items()}

    def _note_pods(self, pods):
        """Note the new Pods, and those that the kubelets have just started."""
        now = time.time()
        jobs = {each.name: each for each in self.truth.jobs}
        for name, each in pods.items():
            if name not in self._pods:
                labels = each["metadata"]["labels"]
                job = jobs[labels["job-name"]]
                member = int(labels["batch.kubernetes.io/job-completion-index"])
                self._pods[name] = TruePod(name, member, now, job.name if self._is_gang(job.size) else None)
                job.pods.append(self._pods[name])
            if node_of(each) and self._pods[name].bound == NEVER:
                self._pods[name].bound = self._pods[name].running = now

    def _is_gang(self, size):
        return self.scheduler == "ganger" and size > 1

    def _submit(self, name, size, pool, **fields):
        fields |= {"restartPolicy": "Never", "schedulerName": self.scheduler, "nodeSelector": {"pool": pool}}
        labels = gang_labels(name, size) if self._is_gang(size) else {}
        template = {"metadata": {"labels": labels}, "spec": pod(name, gpu=8, **fields)["spec"]}
        spec = {"parallelism": size, "completions": size, "completionMode": "Indexed", "template": template}
        now = self.truth.now
        job = TrueJob("Job", "default", name, now, size, 8, {now: size}, admitted=now, rejections=None)
        self.truth.jobs.append(job)
        self.real.create({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec})
        return job

    def _note_end_of_pod(self, job):
        true_pod = next(each for each in job.pods if each.down == NEVER)
        true_pod.down = true_pod.released = self.truth.now
        return true_pod

    def _choose_victim(self, job):
        """Without its finalizer, the Job controller replaces a Pod without a backoff."""
        victim = self._note_end_of_pod(job)
        self.real.patch("Pod", victim.name, {"metadata": {"finalizers": None}})
        return victim

    def _note_stop(self, job, cause, preemptor=None):
        victim = self._choose_victim(job)
        job.stops.append(TrueStop(self.truth.now, cause, [victim], preemptor))
        return self.real.objects("Pod")[victim.name]

    def _preempt(self, job):
        victim = self._note_stop(job, "preemptedByScheduler", "Job/default/urgent")
        return self._submit("urgent", 1, POOLS[node_of(victim)], priorityClassName="urgent")

    def _suspend(self, job):
        self._choose_victim(job)
        job.suspensions.append(self.truth.now)
        self.real.patch("Job", job.name, {"spec": {"suspend": True}})

    def _finish_member(self, job):
        true_pod = self._note_end_of_pod(job)
        true_pod.has_succeeded = True
        self.real.finish([self.real.objects("Pod")[true_pod.name]])
        if sum(each.has_succeeded for each in job.pods) == job.size:
            job.has_succeeded = True
            job.ended = self.truth.now
            wait_until(
                lambda: "completionTime" in self.real.objects("Job")[job.name]["status"],
                "the Job is complete",
            )

    def _delete(self, job):
        """Delete a Job, and then its Pods, as the garbage collector would."""
        job.deleted = self.truth.now
        job.ended = min(job.ended, job.deleted)
        self.real.delete("Job", job.name, propagationPolicy="Background")
        for each in job.pods:
            each.down = each.released = min(each.down, job.deleted)
        self.real.wait_for(lambda pods: not self._delete_pods_of(job, pods), "the Job's Pods are gone")

    def _delete_pods_of(self, job, pods):
        names = [name for name, each in pods.items() if each["metadata"]["labels"]["job-name"] == job.name]
        for name in names:
            self.real.delete("Pod", name, gracePeriodSeconds=0)
        return names
