"""A saved cluster whose nodes and quota are full, and in which a sweep of Jobs waits in Kueue."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from ganger.domain.kube.times import SECOND, rfc3339
from ganger.testing.manifests import GPU, Manifest, node

TEAM: Final = "team"
_KUEUE: Final = "kueue.x-k8s.io/v1beta2"
_START_S: Final = 1_767_225_600


def write_sweep(file: Path, waiting: int, nodes: int, strategy: str = "BestEffortFIFO") -> None:
    """Each Job has one GPU. `wait-0` is the newest one."""
    items = [node(f"node-{number}", cpu=96, memory="1Ti", gpu=8) for number in range(nodes)]
    items += _queues(nodes * 8, strategy)
    for number in range(nodes * 8):
        items += _job(f"run-{number}", 10, f"node-{number // 8}")
    for number in range(waiting):
        items += _job(f"wait-{number}", 100 + waiting - number, None)
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


def _queues(quota: int, strategy: str) -> Iterator[Manifest]:
    flavor = {"name": "gpu", "resources": [{"name": GPU, "nominalQuota": quota}]}
    groups = [{"coveredResources": [GPU], "flavors": [flavor]}]
    spec = {
        "cohortName": "all",
        "namespaceSelector": {},
        "resourceGroups": groups,
        "queueingStrategy": strategy,
    }
    yield _object("v1", "Namespace", TEAM)
    yield _object(_KUEUE, "ResourceFlavor", "gpu") | {"spec": {}}
    yield _object(_KUEUE, "ClusterQueue", TEAM) | {"spec": spec}
    yield _object(_KUEUE, "LocalQueue", "main", namespace=TEAM) | {"spec": {"clusterQueue": TEAM}}


def plain_job(
    name: str, second: int, on: str | None, gpus: int = 1, **requests: str
) -> tuple[Manifest, Manifest]:
    """Return a Job and its only Pod, which runs `on` a node or is unschedulable."""
    amounts = {"requests": {GPU: str(gpus), **requests}, "limits": {GPU: str(gpus)}}
    spec = {
        "restartPolicy": "Never",
        "containers": [{"name": "main", "image": "train", "resources": amounts}],
    }
    job = _object("batch/v1", "Job", name, second, namespace=TEAM)
    job["spec"] = {"parallelism": 1, "completions": 1, "suspend": False, "template": {"spec": spec}}
    job["status"] = {"active": 1, "startTime": _time(second)}
    owner = {"apiVersion": "batch/v1", "kind": "Job", "controller": True, "name": name, "uid": f"Job-{name}"}
    pod = _object("v1", "Pod", f"{name}-x", second, namespace=TEAM, ownerReferences=[owner])
    if on is not None:
        return job, pod | {"spec": {**spec, "nodeName": on}, "status": {"phase": "Running"}}
    refusal = _condition("PodScheduled", second) | {"status": "False", "reason": "Unschedulable"}
    return job, pod | {"spec": spec, "status": {"phase": "Pending", "conditions": [refusal]}}


def _job(name: str, second: int, on: str | None) -> Iterator[Manifest]:
    """A Job, its Workload, and its Pod if that runs `on` a node."""
    job, pod = plain_job(name, second, on)
    job["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "main"}
    job["spec"]["suspend"] = not on
    spec, owners = job["spec"]["template"]["spec"], pod["metadata"]["ownerReferences"]
    workload = _object(_KUEUE, "Workload", f"job-{name}", second, namespace=TEAM, ownerReferences=owners)
    workload["spec"] = {
        "queueName": "main",
        "podSets": [{"name": "main", "count": 1, "template": {"spec": spec}}],
    }
    if on is None:
        lacks = f"insufficient unused quota for {GPU} in flavor gpu, 1 more needed"
        message = f"couldn't assign flavors to pod set main: {lacks}"
        refusal = _condition("QuotaReserved", second) | {
            "status": "False",
            "reason": "Pending",
            "message": message,
        }
        yield job | {"status": {"conditions": [_condition("Suspended", second)]}}
        yield workload | {"status": {"conditions": [refusal]}}
        return
    given = {"name": "main", "count": 1, "flavors": {GPU: "gpu"}, "resourceUsage": {GPU: "1"}}
    admission = {"clusterQueue": TEAM, "podSetAssignments": [given]}
    conditions = [_condition(each, second) for each in ("QuotaReserved", "Admitted")]
    yield job
    yield workload | {"status": {"admission": admission, "conditions": conditions}}
    yield pod


def _object(api: str, kind: str, name: str, second: int = 0, **more: Any) -> Manifest:
    metadata = {"name": name, "uid": f"{kind}-{name}", "creationTimestamp": _time(second), **more}
    return {"apiVersion": api, "kind": kind, "metadata": metadata}


def _condition(kind: str, second: int) -> dict[str, str]:
    return {"type": kind, "status": "True", "reason": kind, "lastTransitionTime": _time(second)}


def _time(second: int) -> str:
    return rfc3339((_START_S + second) * SECOND)
