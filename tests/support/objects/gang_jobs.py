"""Jobs that ask for a gang, in each way that their kinds allow. Each Pod needs a node with 8 GPUs."""

from copy import deepcopy
from typing import NamedTuple

from ganger.testing import manifests

RACK = "example.org/rack"
GANG = {"schedulingPolicy": {"gang": {}}}
IN_RACK = {**GANG, "schedulingConstraints": {"topology": [{"key": RACK}]}}
WORKLOAD_NAME = "scheduling.k8s.io/workload-name"
TEMPLATE_NAME = "scheduling.k8s.io/group-template-name"


def nodes_in_racks(*sizes, minor=None):
    """Nodes with 8 GPUs, in racks of these sizes."""
    nodes = [
        manifests.node(f"r{rack}-{index}", gpu=8, cpu="32", labels={RACK: f"r{rack}"})
        for rack, size in enumerate(sizes)
        for index in range(size)
    ]
    for node in nodes if minor else ():
        node["status"]["nodeInfo"] = {"kubeletVersion": f"v1.{minor}.1"}
    return nodes


def with_minimum(block, minimum):
    return {**block, "schedulingPolicy": {"gang": {"minCount": minimum}}}


def pod_template(container="main", restart="Never", **spec):
    resources = {"requests": {"cpu": "2"}, "limits": {"nvidia.com/gpu": "8"}}
    containers = [{"name": container, "image": "example.org/app:1", "resources": resources}]
    return {"spec": {"restartPolicy": restart, "containers": containers, **spec}}


def manifest(api_version, kind, spec, name="train", **metadata):
    metadata = {"name": name, "namespace": "default", **metadata}
    return deepcopy({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec})


def _job_spec(size, scheduling=None, **pod):
    spec = {"parallelism": size, "completions": size, "completionMode": "Indexed"}
    spec["template"] = pod_template(**pod)
    return spec if scheduling is None else {**spec, "scheduling": scheduling}


def job(size, scheduling, name="train", **pod):
    return manifest("batch/v1", "Job", _job_spec(size, scheduling, **pod), name)


def cron_job(size, scheduling, **pod):
    spec = {"schedule": "0 4 * * *", "jobTemplate": {"spec": _job_spec(size, scheduling, **pod)}}
    return manifest("batch/v1", "CronJob", spec)


def workload(block, minimum):
    templates = [{"name": "ranks", **with_minimum(block, minimum)}]
    return manifest("scheduling.k8s.io/v1beta1", "Workload", {"podGroupTemplates": templates}, "shapes")


def joining_job(size, annotations=None, **pod):
    annotations = annotations or {WORKLOAD_NAME: "shapes", TEMPLATE_NAME: "ranks"}
    return manifest("batch/v1", "Job", _job_spec(size, **pod), annotations=annotations)


def replicated(name, replicas, size, scheduling=None, **pod):
    return {"name": name, "replicas": replicas, "template": {"spec": _job_spec(size, scheduling, **pod)}}


def job_set(jobs, scheduling):
    spec = {"replicatedJobs": jobs} | ({} if scheduling is None else {"scheduling": scheduling})
    return manifest("jobset.x-k8s.io/v1alpha2", "JobSet", spec)


def leader_worker_set(replicas, size, scheduling, **pod):
    group = {"size": size, "workerTemplate": pod_template(restart="Always", **pod)}
    spec = {"replicas": replicas, "leaderWorkerTemplate": group, "scheduling": scheduling}
    return manifest("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", spec)


def runtime(scheduling, **pod):
    step = {"labels": {"trainer.kubeflow.org/trainjob-ancestor-step": "trainer"}}
    node = {"name": "node", "template": {"metadata": step, "spec": {"template": pod_template("node", **pod)}}}
    spec = {"mlPolicy": {"numNodes": 1}, "template": {"spec": {"replicatedJobs": [node]}}}
    made = manifest("trainer.kubeflow.org/v1alpha1", "ClusterTrainingRuntime", spec, "torch")
    del made["metadata"]["namespace"]
    made["spec"]["scheduling"] = scheduling
    return made


def train_job(size):
    spec = {"runtimeRef": {"name": "torch"}, "trainer": {"numNodes": size}}
    return manifest("trainer.kubeflow.org/v1alpha1", "TrainJob", spec)


def deployment(size, scheduling, kind="Deployment", **pod):
    labels = {"app": "train"}
    template = {"metadata": {"labels": labels}, **pod_template(restart="Always", **pod)}
    spec = {"replicas": size, "selector": {"matchLabels": labels}, "template": template}
    return manifest("apps/v1", kind, {**spec, "scheduling": scheduling})


def pytorch_job(size, minimum, **pod):
    workers = {"Worker": {"replicas": size, "template": pod_template("pytorch", **pod)}}
    spec = {"pytorchReplicaSpecs": workers, "runPolicy": {"schedulingPolicy": {"minAvailable": minimum}}}
    return manifest("kubeflow.org/v1", "PyTorchJob", spec)


def volcano_job(size, minimum, scheduler="volcano", **pod):
    tasks = [{"name": "rank", "replicas": size, "template": pod_template(**pod)}]
    spec = {"minAvailable": minimum, "schedulerName": scheduler, "tasks": tasks}
    return manifest("batch.volcano.sh/v1alpha1", "Job", spec)


def ray_cluster(size, metadata, **pod):
    template = pod_template(restart="Always", **pod)
    workers = {"groupName": "gpu", "replicas": size, "maxReplicas": size, "template": template}
    spec = {"headGroupSpec": {"template": template}, "workerGroupSpecs": [workers]}
    return manifest("ray.io/v1", "RayCluster", spec, **metadata)


def with_pod_metadata(made, metadata):
    made["spec"]["template"]["metadata"] = metadata
    return made


class GangJob(NamedTuple):
    """The objects to submit, and the size and minimum of each gang; None if ganger makes no such gang."""

    objects: list
    gangs: list[tuple[int, int]] | None


def gang_jobs(size, minimum, replicas, block, **pod):
    """Return a job for each way to ask for a gang, by its name. `block` has no minCount, and `size` > 1."""
    least = with_minimum(block, minimum)
    ranks, head = replicated("ranks", replicas, size, **pod), replicated("head", 1, 1, **pod)
    whole, each, each_least = (replicas * size,) * 2, [(size, size)] * replicas, [(size, minimum)] * replicas
    by_role = [{"targetReplicatedJobs": [name], **block} for name in ("head", "ranks")]
    by_job = [{"targetReplicatedJobs": ["ranks"], "job": least}]
    of_roles = {"replica": {"leader": GANG, "worker": block}}
    coscheduling = {"labels": {"scheduling.x-k8s.io/pod-group": "train"}}
    native_ray = {"annotations": {"ray.io/native-workload-scheduling": "true"}}
    return {
        "Job": GangJob([job(size, block, **pod)], [(size, size)]),
        "Job with minCount": GangJob([job(size, least, **pod)], [(size, minimum)]),
        "Job in a Workload": GangJob([workload(block, minimum), joining_job(size, **pod)], [(size, minimum)]),
        "CronJob": GangJob([cron_job(size, least, **pod)], [(size, minimum)]),
        "JobSet": GangJob([job_set([head, ranks], block)], [(replicas * size + 1,) * 2]),
        "JobSet by role": GangJob([job_set([head, ranks], {"replicatedJobs": by_role})], [(1, 1), whole]),
        "JobSet by Job": GangJob([job_set([ranks], {"replicatedJobs": by_job})], each_least),
        "Jobs of a JobSet": GangJob(
            [job_set([replicated("ranks", replicas, size, least, **pod)], None)], each_least
        ),
        "LeaderWorkerSet": GangJob([leader_worker_set(replicas, size, block, **pod)], [whole]),
        "LeaderWorkerSet by replica": GangJob(
            [leader_worker_set(replicas, size, {"replica": block}, **pod)], each
        ),
        "LeaderWorkerSet by role": GangJob(
            [leader_worker_set(replicas, size, of_roles, **pod)], [(1, 1), (size - 1, size - 1)] * replicas
        ),
        "TrainJob": GangJob([runtime(block, **pod), train_job(size)], [(size, size)]),
        "tree of a JobSet": GangJob([job_set([head, ranks], {**block, "replicatedJobs": by_role})], None),
        "tree of a LeaderWorkerSet": GangJob(
            [leader_worker_set(replicas, size, {**GANG, "replica": block}, **pod)], None
        ),
        "Deployment": GangJob([deployment(size, least, **pod)], None),
        "StatefulSet": GangJob([deployment(size, least, "StatefulSet", **pod)], None),
        "RayCluster": GangJob([ray_cluster(size, native_ray, **pod)], None),
        "PyTorchJob": GangJob([pytorch_job(size, size, **pod)], None),
        "Volcano Job": GangJob([volcano_job(size, minimum, **pod)], None),
        "Volcano Job for kube-scheduler": GangJob(
            [volcano_job(size, size, "default-scheduler", **pod)], None
        ),
        "Job for Coscheduling": GangJob([with_pod_metadata(job(size, None, **pod), coscheduling)], None),
    }


WAYS = list(gang_jobs(2, 1, 1, GANG))
