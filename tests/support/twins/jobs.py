"""The Job controller, for one run of a Job with its gang."""

from ganger.domain.errors import Refused
from ganger.testing.manifests import group
from ganger.testing.memory_cluster import MemoryCluster
from support.objects.job_objects import owned
from support.stopped_jobs.cluster import name_of, timestamp, uid_of
from support.twins.changes import Change
from support.twins.cluster import Unplayable
from support.twins.pod_admission import create_pod
from support.twins.samples import copy_of, merged
from support.week.cluster import is_active

QUEUE_LABEL = "kueue.x-k8s.io/queue-name"


def validate_template(job):
    """Raise Unplayable if the API server would refuse the Job itself."""
    spec = job["spec"]["template"]["spec"] | {"priorityClassName": None}
    try:
        MemoryCluster({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod"}, "spec": spec})
    except Refused as refusal:
        raise Unplayable(refusal) from refusal


class Run:
    def __init__(self, cluster, manifest):
        spec = manifest["spec"]
        self.size = min(spec["parallelism"], spec["completions"])
        if not self.size:
            raise Unplayable("a job without Pods neither starts nor waits")
        self.cluster = cluster
        self.template = spec["template"]
        self.namespace = manifest["metadata"]["namespace"]
        self.queue = manifest["metadata"]["labels"].get(QUEUE_LABEL)
        self.gang = self._create_gang()
        self.job = cluster.apply(merged(manifest, {"spec": {"suspend": bool(self.queue)}}))
        self.submitted = self.job
        self.workload = None
        self.was_preempted = False
        self.refusal = None
        self._created_pods = 0
        if self.queue:
            self.suspend()
        else:
            cluster.update(self.job, status={"startTime": timestamp(cluster.now)})

    def _create_gang(self):
        spec = self.template["spec"]
        if "schedulingGroup" not in spec:
            return None
        name = spec["schedulingGroup"]["podGroupName"]
        if self.cluster.get("PodGroup", f"{self.namespace}/{name}"):
            raise Unplayable("two jobs share a gang")
        gang = group(name, self.size, namespace=self.namespace, priorityClassName=spec["priorityClassName"])
        self.cluster.make(Change(None, gang, "created"))
        return gang

    def owns(self, pod):
        return pod["metadata"]["ownerReferences"][0]["uid"] == uid_of(self.job)

    @property
    def pods(self):
        return list(filter(self.owns, self.cluster.find("Pod", self.namespace)))

    @property
    def live_pods(self):
        return [each for each in self.pods if is_active(each) and "deletionTimestamp" not in each["metadata"]]

    @property
    def running_pods(self):
        return [each for each in self.live_pods if each["status"]["phase"] == "Running"]

    @property
    def is_running(self):
        return len(self.running_pods) == self.size

    @property
    def makes_progress(self):
        """Without a gang, the Pods can run in turn."""
        return self.is_running if self.gang else bool(self.running_pods)

    def create_pods(self):
        try:
            while not self.job["spec"]["suspend"] and len(self.live_pods) < self.size:
                self._create_pod()
        except Refused as refusal:
            if str(refusal) != self.refusal:
                message = f"Error creating: {refusal}"
                self.cluster.emit(self.job, "job-controller", "FailedCreate", message, level="Warning")
            self.refusal = str(refusal)

    def _create_pod(self):
        name = f"{name_of(self.job)}-{uid_of(self.job)[:4]}{self._created_pods}"
        labels = {"batch.kubernetes.io/job-name": name_of(self.job)}
        metadata = {"name": name, "namespace": self.namespace, "labels": labels}
        pod = merged(self.job["spec"]["template"], {"apiVersion": "v1", "kind": "Pod", "metadata": metadata})
        create_pod(self.cluster, owned(pod, self.job))
        self._created_pods += 1
        self.cluster.emit(self.job, "job-controller", "SuccessfulCreate", f"Created pod: {name}")

    def suspend(self):
        self.cluster.update(self.job, spec={"suspend": True, "template": copy_of(self.template)})
        for pod in self.live_pods:
            self.cluster.delete(pod)
        self.cluster.set_condition(self.job, "Suspended", True, "JobSuspended", "Job suspended")

    def resume(self, node_selector):
        template = merged(self.template, {"spec": {"nodeSelector": node_selector}})
        self.cluster.update(self.job, spec={"suspend": False, "template": template})
        self.job["status"]["startTime"] = timestamp(self.cluster.now)
        self.cluster.set_condition(self.job, "Suspended", False, "JobResumed", "Job resumed")

    def finish(self):
        for pod in self.live_pods:
            self.cluster.complete_pod(pod)
        message = "Reached expected number of succeeded pods"
        self.job["status"] |= {"succeeded": self.size, "completionTime": timestamp(self.cluster.now)}
        self.cluster.set_condition(self.job, "Complete", True, "CompletionsReached", message)
        if self.workload:
            self.cluster.set_condition(self.workload, "Finished", True, "Succeeded", message)

    def delete(self):
        for each in filter(None, (self.job, self.workload, *self.pods, self.gang)):
            self.cluster.delete(each)
