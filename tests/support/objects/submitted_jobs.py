"""Jobs to submit with `whatif`, and small clusters for them."""

from datetime import UTC, datetime

from ganger.testing.manifests import GPU, node, pod

KUEUE, VOLCANO = "kueue.x-k8s.io/v1beta2", "scheduling.volcano.sh/v1beta1"
QUEUE = "kueue.x-k8s.io/queue-name"


def thing(api, kind, name, spec=None, namespace="default", **metadata):
    metadata = {"name": name, **({"namespace": namespace} if namespace else {}), **metadata}
    return {"apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec or {}}


def spec_of(gpus, **fields):
    container = {"name": "main", "image": "app", "resources": {"limits": {GPU: str(gpus)} if gpus else {}}}
    return {"restartPolicy": "Never", "containers": [container], **fields}


def job(pods, gpus, *, of_job=(), of_pods=(), own=(), **fields):
    template = {"metadata": dict(of_pods), "spec": spec_of(gpus, **fields)}
    spec = {"parallelism": pods, "completions": pods, "template": template, **dict(own)}
    return thing("batch/v1", "Job", "train", spec, **dict(of_job))


def cron_job_of(made, name, namespace="default", **spec):
    """Return a CronJob with the Job `made` as its template. Its next run is about half a year away."""
    month = (datetime.now(UTC).month + 5) % 12 + 1
    spec = {"schedule": f"0 0 1 {month} *", "jobTemplate": {"spec": made["spec"]}, **spec}
    return thing("batch/v1", "CronJob", name, spec, namespace)


def lone_pod(name, gpus, *, scheduler=None, **metadata):
    return thing("v1", "Pod", name, spec_of(gpus, schedulerName=scheduler), **metadata)


def ray_cluster(of_head=(), of_worker=(), *, scheduler=None, **metadata):
    spec = spec_of(1, **({"schedulerName": scheduler} if scheduler else {}))
    head, worker = ({"template": {"metadata": dict(each), "spec": spec}} for each in (of_head, of_worker))
    groups = {"headGroupSpec": head, "workerGroupSpecs": [{"groupName": "w", "replicas": 1, **worker}]}
    return thing("ray.io/v1", "RayCluster", "ray", groups, **metadata)


def cluster_of(*objects, gpus=8):
    """Two racks with one node each. A Pod of each scheduler shows that it runs."""
    nodes = [node(f"n{each}", cpu="64", gpu=gpus, labels={"rack": f"r{each}"}) for each in range(2)]
    names = ("default-scheduler", "volcano", "kai-scheduler", "plugins")
    probes = [pod(name, node="n0", namespace="default", schedulerName=name) for name in names]
    running = [each | {"status": {"phase": "Running"}} for each in probes]
    return [*nodes, thing("v1", "Namespace", "default", namespace=""), *running, *objects]


def kueue(gpus, local_queue="main"):
    flavor = {"name": "any", "resources": [{"name": GPU, "nominalQuota": gpus}]}
    spec = {"namespaceSelector": {}, "resourceGroups": [{"coveredResources": [GPU], "flavors": [flavor]}]}
    return [
        thing(KUEUE, "ResourceFlavor", "any", namespace=""),
        thing(KUEUE, "ClusterQueue", "birch", spec, namespace=""),
        thing(KUEUE, "LocalQueue", local_queue, {"clusterQueue": "birch"}),
    ]


def volcano_queues(gpus):
    specs = {"default": {}, "small": {"capability": {GPU: gpus}}}
    return [thing(VOLCANO, "Queue", name, spec, namespace="") for name, spec in specs.items()]


def kai_queue(name, *, limit=-1, quota=-1):
    free = {"quota": -1, "limit": -1, "overQuotaWeight": 1}
    resources = {"cpu": free, "memory": free, "gpu": free | {"quota": quota, "limit": limit}}
    return thing("scheduling.run.ai/v2", "Queue", name, {"resources": resources}, namespace="")


def verdict(submitted):
    (one,) = submitted
    return one.starts, next((each.code for each in one.findings if one.starts is False), None)


def deployment(replicas, gpus, **metadata):
    template = {"metadata": {"labels": {"app": "a"}}, "spec": spec_of(gpus, restartPolicy="Always")}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": "a"}}, "template": template}
    return thing("apps/v1", "Deployment", "a", spec, **metadata)


def claim_of(size):
    return {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}


def quota(name, hard, used="0"):
    return thing("v1", "ResourceQuota", "q", {"hard": {name: hard}}) | {"status": {"used": {name: used}}}


def limit_range(**bounds):
    item = {"type": "PersistentVolumeClaim", **{rule: {"storage": size} for rule, size in bounds.items()}}
    return thing("v1", "LimitRange", "l", {"limits": [item]})


OVER, OUTSIDE = "creation.quotaExceeded", "creation.limitRange"
POLICIES = [
    (quota("requests.storage", "10Gi"), None),
    (quota("requests.storage", "10Gi", "1Gi"), OVER),
    (quota("persistentvolumeclaims", "1"), OVER),
    (quota("count/persistentvolumeclaims", "1"), OVER),
    (quota("fast.storageclass.storage.k8s.io/requests.storage", "9Gi"), OVER),
    (quota("slow.storageclass.storage.k8s.io/requests.storage", "0"), None),
    (limit_range(min="5Gi", max="5Gi"), None),
    (limit_range(max="4Gi"), OUTSIDE),
    (limit_range(min="6Gi"), OUTSIDE),
]
"""Each policy, with the code of its finding for two claims of 5Gi."""
