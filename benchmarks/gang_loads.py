"""The loads of gangs that two schedulers are compared on. Each gang is an Indexed Job with its Pods.

No controller runs, so that only the API server shares the cores with the scheduler. The Pods are created as
the Job controller and the admission of service accounts would leave them, except for the Job's finalizer.
"""

from typing import Final, NamedTuple

from benchmarks import kube
from benchmarks.harness import sized
from ganger.testing.manifests import Manifest, group, node, pod, topology_constraint
from support.api_servers.real_api_server import Gates, has_pod_groups
from support.real_cluster.cluster import RealCluster, gang_labels

_RACK: Final = "topology.kubernetes.io/rack"
_GPU_NODES: Final = sized(1_000, tiny=10)
_GPUS_PER_NODE: Final = 8
_INDEX: Final = "batch.kubernetes.io/job-completion-index"
_ENV: Final = {"MASTER_PORT": "29500", "NCCL_DEBUG": "WARN", "OMP_NUM_THREADS": "8", "DATA": "/data/train"}
_ANNOTATIONS: Final = {"prometheus.io/scrape": "true", "prometheus.io/port": "9090"}
_ACCOUNT_MOUNT: Final = {
    "name": "kube-api-access",
    "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount",
    "readOnly": True,
}
_ACCOUNT_SOURCES: Final = (
    {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
    {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
    {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}]}},
)


class Load(NamedTuple):
    """Equal gangs on empty nodes, which have GPUs if the Pods need them."""

    gangs: int
    size: int
    nodes: int
    gpus: int | None = None
    """Of each Pod."""
    in_racks: bool = False
    """Each gang needs one rack. Only a native PodGroup can say so to both schedulers."""
    one_by_one: bool = False
    """Each gang comes alone to a running scheduler. Otherwise all wait for a paused one."""

    @property
    def gates(self) -> Gates:
        return Gates.ALPHA if self.in_racks else Gates.BETA


LOADS: Final = {
    "small": Load(kube.GANGS, kube.SMALL, kube.NODES),
    "training": Load(sized(14, tiny=2), sized(64, tiny=2), _GPU_NODES, gpus=8),
    "racks": Load(sized(40, tiny=2), sized(16, tiny=2), _GPU_NODES, gpus=8, in_racks=True),
    "large": Load(1, kube.LARGE, kube.NODES),
    "one": Load(sized(15, tiny=1), 8, _GPU_NODES, gpus=1, one_by_one=True),
}


def nodes_of(load: Load) -> list[Manifest]:
    plain = kube.nodes(load.nodes)
    if load.gpus is None:
        return plain
    return [
        node(each["name"], cpu="96", memory="1Ti", gpu=_GPUS_PER_NODE, labels=each["labels"])
        for each in (made["metadata"] for made in plain)
    ]


def create_job(cluster: RealCluster, load: Load, name: str, scheduler_name: str) -> list[Manifest]:
    """Create one Job. Return its PodGroup, if the control plane has those, and then its Pods."""
    member = pod(
        name,
        cpu="100m",
        memory="500Mi",
        gpu=load.gpus,
        annotations=_ANNOTATIONS,
        restartPolicy="Never",
        schedulerName=scheduler_name,
    )
    metadata, spec = {"annotations": member["metadata"]["annotations"]}, member["spec"]
    spec["containers"][0]["env"] = [{"name": key, "value": value} for key, value in _ENV.items()]
    groups = []
    if has_pod_groups():
        constraints = topology_constraint(_RACK) if load.in_racks else {}
        groups.append(group(name, load.size, **constraints))
        spec["schedulingGroup"] = {"podGroupName": name}
    else:
        metadata["labels"] = gang_labels(name, load.size)
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {
            "completionMode": "Indexed",
            "completions": load.size,
            "parallelism": load.size,
            "template": {"metadata": metadata, "spec": spec},
        },
    }
    stored = cluster.client.post(cluster.paths["Job"], json=job).raise_for_status().json()
    return [*groups, *(_pod_of(stored, index) for index in range(load.size))]


def _pod_of(job: Manifest, index: int) -> Manifest:
    """The API server has put the labels with the Job's name and uid into the template."""
    name, uid, template = job["metadata"]["name"], job["metadata"]["uid"], job["spec"]["template"]
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": uid}
    metadata = {
        "name": f"{name}-{index}-{uid[:5]}",
        "generateName": f"{name}-{index}-",
        "labels": template["metadata"]["labels"] | {_INDEX: str(index)},
        "annotations": template["metadata"]["annotations"] | {_INDEX: str(index)},
        "ownerReferences": [owner | {"controller": True, "blockOwnerDeletion": True}],
    }
    (container,) = template["spec"]["containers"]
    own_index = {"fieldRef": {"fieldPath": f"metadata.labels['{_INDEX}']"}}
    env = [*container["env"], {"name": "JOB_COMPLETION_INDEX", "valueFrom": own_index}]
    spec = template["spec"] | {
        "containers": [container | {"env": env, "volumeMounts": [_ACCOUNT_MOUNT]}],
        "hostname": f"{name}-{index}",
        "serviceAccountName": "default",
        "volumes": [{"name": _ACCOUNT_MOUNT["name"], "projected": {"sources": _ACCOUNT_SOURCES}}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
