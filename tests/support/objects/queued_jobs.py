"""Queues of 4 cpu in Kueue, Volcano and KAI. Job team/holder uses them all, and Job team/fit waits."""

from support.objects.build import Manifest
from support.objects.job_objects import NODE, batch_job, new_job, owned
from support.questions.creating import CREATED, spec_of, thing

FIT = "Job/team/fit"
NOW = "2026-01-01T01:00:00Z"
KUEUE_API = "kueue.x-k8s.io/v1beta2"
VOLCANO_API = "scheduling.volcano.sh/v1beta1"
CPU = {"cpu": "4"}


def _cluster() -> list[Manifest]:
    """Return a node, and Pods of several namespaces that were created at `NOW`."""
    spec = spec_of(nodeName="n", restartPolicy="Always")
    objects = [NODE]
    for namespace in ("kube-system", "monitoring", "team"):
        pod = thing("Pod", "agent", namespace=namespace, spec=spec, status={"phase": "Running"})
        pod["metadata"] |= {"uid": f"uid-{namespace}", "creationTimestamp": NOW}
        objects.append(pod)
    return objects


def _pod_of(job: Manifest, spec: Manifest, **annotations: str) -> Manifest:
    phase = "Running" if "nodeName" in spec else "Pending"
    pod = thing("Pod", f"{job['metadata']['name']}-0", spec=spec, status={"phase": phase})
    pod["metadata"]["annotations"] = annotations
    return owned(pod, job)


def true_condition(name: str, reason: str = "", message: str = "", at: str = CREATED) -> Manifest:
    return {"type": name, "status": "True", "reason": reason, "message": message, "lastTransitionTime": at}


def _workload_of(job: Manifest, status: Manifest) -> Manifest:
    pods = {"name": "main", "count": 1, "template": job["spec"]["template"]}
    spec = {"queueName": "main", "podSets": [pods]}
    name = f"job-{job['metadata']['name']}"
    return owned(thing("Workload", name, api=KUEUE_API, spec=spec, status=status), job)


def full_kueue_queue() -> list[Manifest]:
    flavor = {"name": "any", "resources": [{"name": "cpu", "nominalQuota": "4"}]}
    quota = {"namespaceSelector": {}, "resourceGroups": [{"coveredResources": ["cpu"], "flavors": [flavor]}]}
    labels = {"kueue.x-k8s.io/queue-name": "main"}
    holder = batch_job("holder", labels=labels, template={"spec": spec_of(CPU)})
    fit = batch_job("fit", labels=labels, template={"spec": spec_of(CPU)}, suspend=True)
    assigned = {"name": "main", "count": 1, "flavors": {"cpu": "any"}, "resourceUsage": CPU}
    admitted = {
        "admission": {"clusterQueue": "main", "podSetAssignments": [assigned]},
        "conditions": [true_condition("QuotaReserved"), true_condition("Admitted")],
    }
    return [
        *_cluster(),
        thing("ResourceFlavor", "any", api=KUEUE_API, namespace=""),
        thing("ClusterQueue", "main", api=KUEUE_API, namespace="", spec=quota),
        thing("LocalQueue", "main", api=KUEUE_API, spec={"clusterQueue": "main"}),
        holder,
        _workload_of(holder, admitted),
        _pod_of(holder, spec_of(CPU, nodeName="n")),
        fit,
        _workload_of(fit, {}),
    ]


def volcano_pod_group(name: str, phase: str, by: Manifest | None = None) -> Manifest:
    spec = {"minMember": 1, "queue": "default", "minResources": CPU}
    group = thing("PodGroup", name, api=VOLCANO_API, spec=spec, status={"phase": phase})
    return group if by is None else owned(group, by)


def full_volcano_queue() -> list[Manifest]:
    spec = spec_of(CPU, schedulerName="volcano")
    holder = batch_job("holder", template={"spec": spec})
    task = {"name": "w", "replicas": 1, "template": {"spec": spec}}
    status = {"state": {"phase": "Pending"}}
    fit = new_job("Job-volcano", "fit", status=status, minAvailable=1, schedulerName="volcano", tasks=[task])
    return [
        *_cluster(),
        thing("Queue", "default", api=VOLCANO_API, namespace="", spec={"capability": CPU}),
        holder,
        volcano_pod_group("pg-holder", "Running", holder),
        _pod_of(holder, spec | {"nodeName": "n"}, **{"scheduling.k8s.io/group-name": "pg-holder"}),
        fit,
        volcano_pod_group("pg-fit", "Pending", fit),
    ]


def full_kai_queue() -> list[Manifest]:
    unlimited = {"quota": -1, "limit": -1}
    resources = {"cpu": {"quota": 4000, "limit": 4000}, "memory": unlimited, "gpu": unlimited}
    queue = thing("Queue", "q", api="scheduling.run.ai/v2", namespace="", spec={"resources": resources})
    objects = [*_cluster(), queue]
    spec = spec_of(CPU, schedulerName="kai-scheduler")
    for name, place in (("holder", {"nodeName": "n"}), ("fit", {})):
        job = batch_job(name, template={"spec": spec})
        gang = {"minMember": 1, "queue": "q"}
        group = thing("PodGroup", f"pg-{name}", api="scheduling.run.ai/v2alpha2", spec=gang)
        objects += [job, owned(group, job), _pod_of(job, spec | place, **{"pod-group-name": f"pg-{name}"})]
    return objects
