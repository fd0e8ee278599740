"""The controllers of Jobs, Deployments and disruption budgets, and the programs in the Pods.

A job makes progress while its minimum of Pods work, and keeps that progress when it is interrupted. Then all
its Pods succeed, and the Job is deleted. Failed Pods are replaced after the backoff of Kubernetes 1.34
(`pkg/controller/job/backoff_utils.go`). Only a Pod that succeeds would reset that backoff.
"""

from dataclasses import dataclass, field

from ganger.domain.kube.job_indexes import JOB_UID
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.domain.state.wanted_pods import JOB_NAME
from ganger.testing.manifests import budget, pod
from support.failing_cluster.kubelets import Kubelets
from support.failing_cluster.objects import MINUTE, SERVICE_NAME, Objects, Pod

_FIRST_BACKOFF = 10 * SECOND
_LONGEST_BACKOFF = 10 * MINUTE
_INDEX = "batch.kubernetes.io/job-completion-index"
_TEMPLATE_HASH = "5d8f7c9b64"


def backoff_after(failures: int) -> int:
    return failures and min(_FIRST_BACKOFF << (failures - 1), _LONGEST_BACKOFF)


@dataclass
class Job:
    """`minimum` is None for a Job that is no gang. `work` is the run time that the job still needs.

    With `replaces_terminating`, a Pod is replaced as soon as it is deleted, else only once it has ended.
    The members of a gang that is below its minimum wait for `patience`, and then fail.
    """

    namespace: str
    name: str
    size: int
    gpus: int
    minimum: int | None
    priority: int
    work: int
    grace_s: int = 30
    replaces_terminating: bool = True
    patience: int = 30 * MINUTE
    backs_off: bool = True
    """False stands for a controller that replaces a failed Pod in a second, as that of a ReplicaSet does."""
    is_service: bool = False
    """True makes it a Deployment, which is deleted when its `work` is done."""
    has_budget: bool = False
    """Whether a PodDisruptionBudget lets only one Pod be unavailable."""
    crashes_after: int | None = None
    """After so long, each run fails, and loses its progress."""

    pods: dict[int, str] = field(default_factory=dict)
    """By index: the key of the Pod that has not failed."""
    created_pods: int = 0
    failures: int = 0
    backoff_end: int = 0
    is_suspended: bool = False
    runs_since: int | None = None
    short_since: int | None = None
    crashes_at: int | None = None

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}"

    @property
    def kind(self) -> str:
        return "Deployment" if self.is_service else "Job"


class JobController:
    def __init__(self, objects: Objects, kubelets: Kubelets) -> None:
        self._objects, self._server, self._kubelets = objects, objects.server, kubelets
        self.jobs: dict[str, Job] = {}
        self.completed = 0

    def submit(self, job: Job) -> None:
        self.jobs[job.key] = job
        now = rfc3339(self._objects.now)
        template = _template(job)
        spec = {
            "parallelism": job.size,
            "completions": job.size,
            "backoffLimit": 2**31 - 1,
            "completionMode": "Indexed",
            "podReplacementPolicy": "TerminatingOrFailed" if job.replaces_terminating else "Failed",
            "template": {"metadata": {"labels": template["metadata"]["labels"]}, "spec": template["spec"]},
        }
        metadata = {"name": job.name, "namespace": job.namespace, "uid": job.name, "creationTimestamp": now}
        made = {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}
        made["status"] = {"startTime": now}
        selector = {"matchLabels": template["metadata"]["labels"]}
        if job.is_service:
            spec = {"replicas": job.size, "selector": selector, "template": spec["template"]}
            made |= {"apiVersion": "apps/v1", "kind": job.kind, "spec": spec, "status": {}}
        self._server.put(made)
        if job.has_budget:
            made = budget(job.name, namespace=job.namespace, labels=selector["matchLabels"], maxUnavailable=1)
            self._server.put(made | {"metadata": metadata, "status": {"disruptionsAllowed": 0}})

    def delete(self, job: Job) -> None:
        del self.jobs[job.key]
        self._server.remove(job.kind, job.key)
        if job.has_budget:
            self._server.remove("PodDisruptionBudget", job.key)
        for each in self._objects.by_job().get(job.key, ()):
            self._server.delete_pod(each.key)

    def suspend(self, job: Job) -> None:
        """Suspend `job`. The controller deletes its Pods, and does not count them as failed."""
        self._set_suspended(job, "True", "JobSuspended", "Job suspended")
        job.pods.clear()
        for each in self._objects.by_job().get(job.key, ()):
            if each.is_active:
                self._server.delete_pod(each.key)

    def resume(self, job: Job) -> None:
        self._set_suspended(job, "False", "JobResumed", "Job resumed")
        self._server.edit("Job", job.key, "status", startTime=rfc3339(self._objects.now))

    def _set_suspended(self, job: Job, status: str, reason: str, message: str) -> None:
        job.is_suspended = status == "True"
        condition = {"type": "Suspended", "status": status, "reason": reason, "message": message}
        condition["lastTransitionTime"] = rfc3339(self._objects.now)
        self._server.edit("Job", job.key, "spec", suspend=job.is_suspended)
        self._server.edit("Job", job.key, "status", conditions=[condition])

    def working(self, job: Job) -> list[Pod]:
        return [each for each in self._objects.by_job().get(job.key, ()) if self._kubelets.works(each)]

    def fail(self, pods: list[Pod]) -> None:
        for each in pods:
            self._server.edit("Pod", each.key, "status", phase="Failed")

    def act(self) -> None:
        by_job = self._objects.by_job()
        for job in list(self.jobs.values()):
            pods = by_job.get(job.key, [])
            self._replace_pods(job, pods)
            working = [each for each in pods if self._kubelets.works(each)]
            if job.has_budget:
                allowed = int(len(working) >= job.size)
                self._server.edit("PodDisruptionBudget", job.key, "status", disruptionsAllowed=allowed)
            self._run(job, working)

    def times(self) -> list[int]:
        times = []
        for job in self.jobs.values():
            if len(job.pods) < job.size and job.backoff_end > self._objects.now:
                times.append(job.backoff_end)
            if job.runs_since is not None:
                times.append(job.crashes_at or job.runs_since + job.work)
            if job.short_since is not None:
                times.append(job.short_since + job.patience)
        return times

    def _run(self, job: Job, working: list[Pod]) -> None:
        now = self._objects.now
        if job.runs_since is not None and job.crashes_after is None:
            job.work -= now - job.runs_since
        runs = len(working) >= (job.minimum or 1)
        job.runs_since = now if runs else None
        job.short_since = None if runs or not working else job.short_since or now
        if job.crashes_after is not None:
            job.crashes_at = (job.crashes_at or now + job.crashes_after) if runs else None
        if job.work <= 0:
            for each in () if job.is_service else working:
                self._server.edit("Pod", each.key, "status", phase="Succeeded")
            self.delete(job)
            self.completed += 1
        elif now == job.crashes_at or (job.short_since is not None and now >= job.short_since + job.patience):
            self.fail(working)

    def _replace_pods(self, job: Job, pods: list[Pod]) -> None:
        now = self._objects.now
        counted = {
            each.key for each in pods if (each.is_active if job.replaces_terminating else not each.has_ended)
        }
        if lost := [index for index, key in job.pods.items() if key not in counted]:
            job.failures += len(lost)
            finished = max(self._finish_time(job.pods[index]) for index in lost)
            job.backoff_end = finished + backoff_after(job.failures)
            if job.is_service or not job.backs_off:
                job.backoff_end = now + SECOND
            if not job.is_service:
                self._server.edit("Job", job.key, "status", failed=job.failures)
            for index in lost:
                del job.pods[index]
        if len(job.pods) < job.size and now >= job.backoff_end and not job.is_suspended:
            # After a suspension, the Pods in `counted` can still be terminating.
            for index in [each for each in range(job.size) if each not in job.pods][
                : job.size - len(counted)
            ]:
                self._create_pod(job, index)
            # The garbage collector keeps only the newest failed Pods.
            for each in [each for each in pods if each.has_ended][: -job.size]:
                self._server.remove("Pod", each.key)

    def _finish_time(self, key: str) -> int:
        """Return when a Pod has failed. A rejected Pod has run no container, so its creation counts."""
        body = self._server.objects.get(("Pod", key))
        is_rejected = body is not None and "reason" in body["status"]
        return parse_rfc3339(body["metadata"]["creationTimestamp"]) if is_rejected else self._objects.now

    def _create_pod(self, job: Job, index: int) -> None:
        job.created_pods += 1
        made, name = _template(job), f"{job.name}-{index}-{job.created_pods}"
        owner = {
            "apiVersion": "batch/v1",
            "kind": "Job",
            "name": job.name,
            "uid": job.name,
            "controller": True,
        }
        if job.is_service:
            owner |= {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{job.name}-{_TEMPLATE_HASH}"}
            made["metadata"]["labels"]["pod-template-hash"] = _TEMPLATE_HASH
        else:
            made["metadata"]["labels"][_INDEX] = str(index)
            made["metadata"]["annotations"] = {_INDEX: str(index)}
        made["metadata"] |= {
            "name": name,
            "uid": name,
            "creationTimestamp": rfc3339(self._objects.now),
            "generation": 1,
            "ownerReferences": [owner],
        }
        self._server.put(made | {"status": {"phase": "Pending"}})
        job.pods[index] = f"{job.namespace}/{name}"


def _template(job: Job) -> dict:
    labels = {SERVICE_NAME: job.name} if job.is_service else {JOB_NAME: job.name, JOB_UID: job.name}
    if job.minimum is not None:
        labels |= {GANG_NAME: job.name, GANG_MINIMUM: str(job.minimum)}
    return pod(
        job.name,
        gpu=job.gpus,
        namespace=job.namespace,
        labels=labels,
        schedulerName="ganger",
        restartPolicy="Always" if job.is_service else "Never",
        priority=job.priority,
        terminationGracePeriodSeconds=job.grace_s,
    )
