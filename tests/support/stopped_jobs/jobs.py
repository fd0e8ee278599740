"""Jobs whose controllers a script plays. Each keeps a diary of its stops."""

from dataclasses import dataclass
from functools import partial

from support.questions.creating import spec_of
from support.stopped_jobs.cluster import name_of, timestamp, uid_of
from support.stopped_jobs.disruptions import DISRUPTIONS

KUEUE = "kueue.x-k8s.io/v1beta2"
GPUS = {"nvidia.com/gpu": "8"}


@dataclass
class DiaryEntry:
    """One stop. Times are in seconds."""

    at: int
    cause: str
    first_pods: dict[str, str]
    """The nodes of the Pods that ended first, by Pod name."""
    ran_for: int
    waited: int = 0
    preemptor: str | None = None


class PlayedJob:
    """A job whose controller replaces each lost Pod. `pods` has the current ones, by index."""

    restart_policy = "Never"
    consequence = None
    """What follows the loss of a member. A dump that has no trace of that member gives it as the cause."""

    def __init__(self, cluster, name):
        self.cluster = cluster
        self.name = name
        self.size = cluster.random.randint(1, 3)
        self.template = {"spec": spec_of(GPUS, GPUS, restartPolicy=self.restart_policy)}
        self.created = cluster.now
        self.diary = []
        self.pods = {}
        self.all_pods = []
        self.manifest = self.create_objects()
        self.start()

    def actions(self):
        """Return all that can happen to the job while it runs."""
        return [partial(self.lose_member, cause) for cause in DISRUPTIONS]

    def start(self, delay=0):
        """Create the missing Pods, and start them after `delay`."""
        created = {index: self.create_member(index) for index in range(self.size) if index not in self.pods}
        self.pods |= created
        self.all_pods += created.values()
        self.cluster.wait(delay)
        for pod in created.values():
            self.cluster.start_pod(pod)

    def create_pod(self, name, owner, labels):
        pending = {"phase": "Pending"}
        labels = labels | self.template.get("metadata", {}).get("labels", {})
        spec = self.template["spec"]
        return self.cluster.create("Pod", name, owner=owner, labels=labels, status=pending, spec=spec)

    def note_stop(self, cause, first_pods):
        nodes = {name_of(each): each["spec"]["nodeName"] for each in first_pods}
        started = self.diary[-1].at + self.diary[-1].waited if self.diary else self.created
        entry = DiaryEntry(self.cluster.now, cause, nodes, ran_for=self.cluster.now - started)
        self.diary.append(entry)
        return entry

    def draw_wait(self):
        return 60 * self.cluster.random.randint(1, 9)

    def lose_member(self, cause):
        index, pod = self.cluster.random.choice(list(self.pods.items()))
        entry = self.note_stop(cause, [pod])
        if cause == "preemptedByScheduler":
            entry.preemptor = f"Pod/team/hot-{entry.at}"
        DISRUPTIONS[cause](self.cluster, pod)
        is_lost = pod["status"]["phase"] == "Failed" or "deletionTimestamp" in pod["metadata"]
        if is_lost:
            entry.waited = self.draw_wait()
            self.react_to_loss(self.pods.pop(index))
        self.start(delay=entry.at + entry.waited - self.cluster.now)

    def react_to_loss(self, pod):
        """Do what happens before a lost Pod is replaced."""

    def delete_pods(self):
        for pod in self.all_pods:
            self.cluster.delete_pod(pod)
        self.pods = {}

    def delete(self):
        self.cluster.remove(self.manifest)
        self.delete_pods()


class BatchJob(PlayedJob):
    def job_spec(self):
        counts = {"parallelism": self.size, "completions": self.size, "backoffLimit": 100}
        return counts | {"completionMode": "Indexed", "template": self.template}

    def create_objects(self):
        return self.create_job(self.name)

    def create_job(self, name, **metadata):
        spec = self.job_spec()
        status = {} if spec.get("suspend") else {"startTime": timestamp(self.cluster.now)}
        self.job = self.cluster.create("Job", name, api="batch/v1", spec=spec, status=status, **metadata)
        return self.job

    def create_member(self, index):
        name = f"{name_of(self.job)}-{index}-{self.cluster.random_suffix()}"
        labels = {
            "batch.kubernetes.io/job-name": name_of(self.job),
            "batch.kubernetes.io/job-completion-index": str(index),
        }
        pod = self.create_pod(name, self.job, labels)
        self.cluster.emit(self.job, "job-controller", "SuccessfulCreate", f"Created pod: {name}")
        return pod

    def react_to_loss(self, pod):
        self.count_failure()

    def count_failure(self):
        self.cluster.update(self.job, status={"failed": self.job["status"].get("failed", 0) + 1})

    def resume(self):
        self.cluster.update(self.job, spec={"suspend": False})
        self.cluster.set_condition(self.job, "Suspended", False, "JobResumed", "Job resumed")

    def finish(self):
        """Let the members succeed, one after the other."""
        for count, pod in enumerate(self.pods.values(), 1):
            self.cluster.wait(60)
            self.cluster.end_pod(pod, 0, "Completed")
            self.cluster.update(self.job, status={"succeeded": count})
        self.mark_complete()

    def mark_complete(self):
        self.cluster.set_condition(self.job, "Complete", True, "CompletionsReached")


class CoupledJob(BatchJob):
    """A Job whose members exit with an error soon after they lose a peer."""

    consequence = "containerFailed"

    def react_to_loss(self, pod):
        self.count_failure()
        while self.pods:
            self.cluster.wait(self.cluster.random.randint(1, 10))
            _, peer = self.pods.popitem()
            self.cluster.end_pod(peer, 1, "Error")
            self.count_failure()


class JobSet(BatchJob):
    """A JobSet that recreates its Job when a member fails."""

    consequence = "restartedByOperator"

    def job_spec(self):
        return super().job_spec() | {"backoffLimit": 0}

    def create_objects(self):
        workers = {"name": "w", "replicas": 1, "template": {"spec": self.job_spec()}}
        spec = {"replicatedJobs": [workers], "failurePolicy": {"maxRestarts": 100}}
        job_set = self.cluster.create("JobSet", self.name, api="jobset.x-k8s.io/v1alpha2", spec=spec)
        self._create_child(job_set)
        return job_set

    def _create_child(self, job_set):
        labels = {
            "jobset.sigs.k8s.io/jobset-name": self.name,
            "jobset.sigs.k8s.io/replicatedjob-name": "w",
            "jobset.sigs.k8s.io/restart-attempt": str(len(self.diary)),
        }
        self.create_job(f"{self.name}-w-0", owner=job_set, labels=labels)

    def actions(self):
        return [*super().actions(), self.exceed_deadline]

    def exceed_deadline(self):
        """Fail the Job although no member has failed."""
        entry = self.note_stop("restartedByOperator", self.pods.values())
        entry.waited = self.draw_wait()
        self._restart("DeadlineExceeded", "Job was active longer than specified deadline")
        self.start(delay=entry.waited)

    def react_to_loss(self, pod):
        self.count_failure()
        self.cluster.wait(2)
        self._restart("BackoffLimitExceeded", "Job has reached the specified backoff limit")

    def _restart(self, reason, message):
        self.delete_pods()
        self.cluster.set_condition(self.job, "Failed", True, reason, message)
        restarts = len(self.diary)
        self.cluster.update(self.manifest, status={"restarts": restarts, "restartsCountTowardsMax": restarts})
        action = f"applying RestartJobSet failure policy action (first failed job: {name_of(self.job)})"
        self.cluster.emit(
            self.manifest, "jobset", "RestartJobSetFailurePolicyAction", action, level="Warning"
        )
        self.cluster.remove(self.job)
        self._create_child(self.manifest)

    def mark_complete(self):
        super().mark_complete()
        self.cluster.set_condition(self.manifest, "Completed", True, "AllJobsCompleted")

    def delete(self):
        super().delete()
        self.cluster.remove(self.job)


def create_queue(cluster, gpus=800):
    """Create the queue of each QueuedJob."""
    flavor = {"name": "gpu", "resources": [{"name": "nvidia.com/gpu", "nominalQuota": str(gpus)}]}
    spec = {"namespaceSelector": {}, "resourceGroups": [{"coveredResources": [*GPUS], "flavors": [flavor]}]}
    cluster.create("ResourceFlavor", "gpu", api=KUEUE, namespace="")
    cluster.create("ClusterQueue", "all", api=KUEUE, namespace="", spec=spec)
    cluster.create("LocalQueue", "main", api=KUEUE, spec={"clusterQueue": "all"})


def preemption_message(workload, preemptor):
    return (
        f"Preempted to accommodate a workload (UID: {uid_of(workload)}, JobUID: {uid_of(preemptor)})"
        " due to prioritization in the ClusterQueue"
    )


class QueuedJob(BatchJob):
    """A Job that Kueue admits and evicts."""

    def create_objects(self):
        job = self._create_job_and_workload()
        self._admit()
        return job

    def _create_job_and_workload(self):
        job = self.create_job(self.name, labels={"kueue.x-k8s.io/queue-name": "main"})
        pod_set = {"name": "main", "count": self.size, "template": self.template}
        spec = {"active": True, "queueName": "main", "podSets": [pod_set]}
        name = f"job-{self.name}-{uid_of(job)[:5]}"
        self.workload = self.cluster.create("Workload", name, api=KUEUE, owner=job, spec=spec)
        self._evictions = {}
        return job

    def _admit(self):
        assignment = {
            "name": "main",
            "count": self.size,
            "flavors": {"nvidia.com/gpu": "gpu"},
            "resourceUsage": {"nvidia.com/gpu": str(8 * self.size)},
        }
        for name in ("QuotaReserved", "Admitted"):
            self.cluster.stage_condition(self.workload, name, True, name)
        admission = {"clusterQueue": "all", "podSetAssignments": [assignment]}
        self.cluster.update(self.workload, status={"admission": admission})

    def actions(self):
        return [*super().actions(), *[self.preempt, self.stop_queue] * 2]

    def preempt(self, queue="main", priority=0):
        entry = self.note_stop("preemptedByQueue", self.pods.values())
        spec = self.job_spec() | {"suspend": True}
        preemptor = self.cluster.create("Job", f"hot-{entry.at}", api="batch/v1", spec=spec)
        queued = self.workload["spec"] | {"queueName": queue, "priority": priority}
        workload = self.cluster.create(
            "Workload", f"job-hot-{entry.at}", api=KUEUE, owner=preemptor, spec=queued
        )
        entry.preemptor = f"Job/team/{name_of(preemptor)}"
        self._evict(entry, "Preempted", preemption_message(workload, preemptor))
        self.cluster.remove(preemptor)
        self.cluster.remove(workload)

    def stop_queue(self):
        entry = self.note_stop("evictedByQueue", self.pods.values())
        self._evict(entry, "ClusterQueueStopped", "The ClusterQueue is stopped")

    def _evict(self, entry, reason, message):
        """Take the quota back, and admit the job again after a wait."""
        self._take_quota(reason, message)
        entry.waited = self.draw_wait()
        self.cluster.wait(entry.waited)
        self.cluster.stage_condition(
            self.workload, "Evicted", False, "QuotaReserved", f"Previously: {message}"
        )
        self._admit()
        self.resume()
        self.start()

    def _take_quota(self, reason, message):
        cluster = self.cluster
        counter = self._evictions.setdefault(reason, {"reason": reason, "underlyingCause": "", "count": 0})
        counter["count"] += 1
        cluster.stage_condition(self.workload, "Evicted", True, reason, message)
        cluster.update(self.workload, status={"schedulingStats": {"evictions": [*self._evictions.values()]}})
        cluster.emit(self.workload, "kueue-workload-controller", f"EvictedDueTo{reason}", message)
        cluster.update(self.job, spec={"suspend": True})
        cluster.emit(self.job, "batch/job-kueue-controller", "Stopped", message)
        self.delete_pods()
        cluster.set_condition(self.job, "Suspended", True, "JobSuspended", "Job suspended")
        del self.workload["status"]["admission"]
        cluster.stage_condition(self.workload, "QuotaReserved", False, "Pending", message)
        cluster.set_condition(self.workload, "Admitted", False, "NoReservation")

    def mark_complete(self):
        super().mark_complete()
        self.cluster.set_condition(self.workload, "Finished", True, "Succeeded")

    def delete(self):
        super().delete()
        self.cluster.remove(self.workload)


class Service(PlayedJob):
    """A job that scales and rolls out, and whose containers restart in place."""

    restart_policy = "Always"

    def actions(self):
        return [*super().actions(), *[self.scale, self.roll_out] * 2]

    def scale(self):
        self.size = self.cluster.random.choice([size for size in (1, 2, 3) if size != self.size])
        self.write_replicas()
        for index in range(self.size, len(self.pods)):
            self.cluster.delete_pod(self.pods.pop(index), is_slow=True)
        self.start()

    def write_replicas(self):
        self.cluster.update(self.manifest, spec={"replicas": self.size})

    def roll_out(self):
        self.template["spec"]["containers"][0]["image"] = f"app:{self.cluster.now}"
        self.write_template()
        for index in range(self.size):
            self.cluster.delete_pod(self.pods.pop(index))
            self.start()
            self.cluster.wait(60)

    def write_template(self):
        self.cluster.update(self.manifest, spec={"template": self.template})

    def create_object(self, kind, name, **metadata):
        spec = {"replicas": self.size, "template": self.template}
        return self.cluster.create(kind, name, api="apps/v1", spec=spec, **metadata)


class StatefulSet(Service):
    def create_objects(self):
        return self.create_object("StatefulSet", self.name)

    def create_member(self, index):
        pod = self.create_pod(f"{self.name}-{index}", self.manifest, {})
        message = f"create Pod {name_of(pod)} in StatefulSet {self.name} successful"
        self.cluster.emit(self.manifest, "statefulset-controller", "SuccessfulCreate", message)
        return pod

    def react_to_loss(self, pod):
        self.cluster.delete_pod(pod)


class Deployment(Service):
    def create_objects(self):
        deployment = self.create_object("Deployment", self.name)
        self._replica_sets = []
        self._add_replica_set(deployment)
        return deployment

    def _add_replica_set(self, deployment):
        name = f"{self.name}-{self.cluster.random_suffix(10)}"
        self._replica_sets.append(self.create_object("ReplicaSet", name, owner=deployment))

    def create_member(self, index):
        owner = self._replica_sets[-1]
        labels = {"pod-template-hash": name_of(owner).rpartition("-")[2]}
        pod = self.create_pod(f"{name_of(owner)}-{self.cluster.random_suffix()}", owner, labels)
        self.cluster.emit(owner, "replicaset-controller", "SuccessfulCreate", f"Created pod: {name_of(pod)}")
        return pod

    def write_replicas(self):
        super().write_replicas()
        self.cluster.update(self._replica_sets[-1], spec={"replicas": self.size})

    def write_template(self):
        super().write_template()
        self.cluster.update(self._replica_sets[-1], spec={"replicas": 0})
        self._add_replica_set(self.manifest)

    def delete(self):
        super().delete()
        for each in self._replica_sets:
            self.cluster.remove(each)
