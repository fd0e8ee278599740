"""Pods of Indexed Jobs as an API server sends them, with all that its controllers and kubelets add.

Each Pod has its own uid, index label, volume name, addresses and times. Each Job has its own image tag.
"""

import hashlib
import time
import uuid
from functools import cache
from typing import Any, Final

import msgspec

from ganger.domain.kube.times import SECOND, rfc3339

JOB: Final = 16
PODS_A_NODE: Final = 30
CREATED, BOUND, STARTING, RUNNING, SUCCEEDED, RELEASED, DELETING, DELETED = LIFE = range(8)
"""The watch events of a Pod. It is released when the Job controller has removed its finalizer."""

_CONDITIONS: Final = ("PodScheduled", "PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady")
_KUBELET_EVENTS: Final = (
    (STARTING, "Pulled", 'Container image "train:1" already present on machine'),
    (STARTING, "Created", "Created container: main"),
    (STARTING, "Started", "Started container main"),
    (DELETING, "Killing", "Stopping container main"),
)
_SCHEDULED: Final = (BOUND, "Scheduled", "Successfully assigned the Pod to its node")
_YUNIKORN_EVENTS: Final = (
    (CREATED, "Scheduling", "The Pod is queued and waiting for allocation"),
    (CREATED, "GangScheduling", "Pod belongs to the taskGroup main, it will be scheduled as a gang member"),
    _SCHEDULED,
    (BOUND, "PodBindSuccessful", "Pod is successfully bound to its node"),
    (SUCCEEDED, "TaskCompleted", "Task is completed"),
)


def name_of(number: int) -> tuple[str, str]:
    """Namespace and name of a Pod."""
    job, index = divmod(number, JOB)
    return f"team-{job % 20}", f"train-{job}-{index}-{_hex(number)[:5]}"


def listed_node(number: int) -> bytes:
    room = {"cpu": "192", "memory": "2048Gi", "nvidia.com/gpu": "32", "pods": "110"}
    name = f"node-{number}"
    metadata = {
        "name": name,
        "uid": _uid(name),
        "resourceVersion": "1",
        "labels": {"kubernetes.io/hostname": name},
    }
    return msgspec.json.encode({"metadata": metadata, "status": {"allocatable": room, "capacity": room}})


def listed_pod(number: int, nodes: int, stage: int = RUNNING, version: int = 1, scheduler: str = "") -> bytes:
    metadata, spec, status = _metadata(number, stage), _spec(number), _status(number, stage)
    metadata["managedFields"] = _managed_fields(stage)
    metadata["resourceVersion"] = str(version)
    if scheduler:
        spec["schedulerName"] = scheduler
    if stage >= BOUND:
        spec["nodeName"] = f"node-{number % nodes}"
    return msgspec.json.encode({"metadata": metadata, "spec": spec, "status": status})


def usual_events(number: int, stage: int, scheduler: str) -> list[dict[str, Any]]:
    """Return the Normal Events that a healthy Pod gets now, at a stage of its life."""
    namespace, name = name_of(number)
    about = {"apiVersion": "v1", "kind": "Pod", "name": name, "namespace": namespace, "uid": _uid(name)}
    now = rfc3339(int(time.time()) * SECOND)
    of_scheduler = _YUNIKORN_EVENTS if scheduler == "yunikorn" else (_SCHEDULED,)
    return [
        {
            "metadata": {
                "name": f"{name}.{reason}",
                "namespace": namespace,
                "uid": _uid(name + reason),
                "resourceVersion": str(number * len(LIFE) + stage),
            },
            "involvedObject": about,
            "type": "Normal",
            "reason": reason,
            "message": message,
            "reportingComponent": reporter,
            "firstTimestamp": now,
            "lastTimestamp": now,
        }
        for reporter, events in ((scheduler, of_scheduler), ("kubelet", _KUBELET_EVENTS))
        for its_stage, reason, message in events
        if its_stage == stage
    ]


def _metadata(number: int, stage: int) -> dict[str, Any]:
    namespace, name = name_of(number)
    job = f"train-{number // JOB}"
    index = {"batch.kubernetes.io/job-completion-index": str(number % JOB)}
    labels = {"controller-uid": _uid(job), "job-name": job}
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": job, "uid": _uid(job), "controller": True}
    metadata: dict[str, Any] = {
        "name": name,
        "namespace": namespace,
        "uid": _uid(name),
        "generation": 1,
        "creationTimestamp": _time(number),
        "labels": index | labels | {f"batch.kubernetes.io/{key}": value for key, value in labels.items()},
        "annotations": index | {"prometheus.io/scrape": "true"},
        "ownerReferences": [owner],
    }
    if stage < RELEASED:
        metadata["finalizers"] = ["batch.kubernetes.io/job-tracking"]
    if stage >= DELETING:
        metadata |= {
            "deletionTimestamp": _time(number + 9000),
            "deletionGracePeriodSeconds": 0,
            "generation": 2,
        }
    return metadata


def _spec(number: int) -> dict[str, Any]:
    token, job = f"kube-api-access-{_hex(number)[5:10]}", _hex(f"job {number // JOB}")
    amounts = {"cpu": "4", "memory": "32Gi", "nvidia.com/gpu": "1"}
    container = {
        "name": "trainer",
        "image": f"registry.example/ml/trainer:{job[:8]}",
        "command": ["torchrun", "--nnodes=16", "train.py", f"--run={job[:16]}"],
        "env": [{"name": f"SETTING_{each}", "value": job[each : each + 24]} for each in range(22)],
        "ports": [{"containerPort": 29500, "protocol": "TCP"}],
        "resources": {"limits": amounts, "requests": amounts},
        "volumeMounts": [{"name": token, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}],
        "terminationMessagePath": "/dev/termination-log",
        "imagePullPolicy": "IfNotPresent",
    }
    sources = [
        {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
    ]
    for_a_while = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}
    return {
        "volumes": [{"name": token, "projected": {"sources": sources, "defaultMode": 420}}],
        "containers": [container],
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 30,
        "dnsPolicy": "ClusterFirst",
        "serviceAccountName": "default",
        "schedulerName": "default-scheduler",
        "tolerations": [
            {"key": f"node.kubernetes.io/{each}", **for_a_while} for each in ("not-ready", "unreachable")
        ],
        "priority": 0,
        "preemptionPolicy": "PreemptLowerPriority",
    }


def _status(number: int, stage: int) -> dict[str, Any]:
    at = _time(number + JOB)
    status: dict[str, Any] = {
        "phase": "Pending" if stage < RUNNING else "Running" if stage == RUNNING else "Succeeded",
        "conditions": [
            {"type": each, "status": "True", "lastProbeTime": None, "lastTransitionTime": at}
            for each in (_CONDITIONS[:stage] if stage < STARTING else _CONDITIONS)
        ],
        "qosClass": "Guaranteed",
    }
    if stage >= STARTING:
        address = f"10.{number >> 16}.{number >> 8 & 255}.{number & 255}"
        container = {
            "name": "trainer",
            "state": {"running": {"startedAt": at}},
            "imageID": f"registry.example/ml/trainer@sha256:{_hex(number // JOB)}",
            "containerID": f"containerd://{_hex(number)}",
        }
        status |= {"podIP": address, "startTime": at, "containerStatuses": [container]}
    return status


@cache
def _managed_fields(stage: int) -> msgspec.Raw:
    owners = {
        "kube-controller-manager": {"metadata": _metadata(0, stage), "spec": _spec(0)},
        "kubelet": {"status": {"conditions": _status(0, stage)["conditions"]}},
    }
    entries = [
        {"manager": manager, "operation": "Update", "time": _time(0), "fieldsV1": _fields(owned)}
        for manager, owned in owners.items()
    ]
    return msgspec.Raw(msgspec.json.encode(entries))


def _fields(value: Any) -> dict[str, Any]:
    """The managed fields of `value`."""
    if isinstance(value, dict):
        return {f"f:{key}": _fields(each) for key, each in value.items()}
    items = value if isinstance(value, list) else ()
    return {
        f'k:{{"{key}":"{each[key]}"}}': {".": {}, **_fields(each)}
        for each in items
        for key in ("name", "type")
        if isinstance(each, dict) and key in each
    }


def _time(number: int) -> str:
    return rfc3339((1_767_225_600 + number // JOB) * SECOND)


def _hex(seed: object) -> str:
    return hashlib.sha256(str(seed).encode()).hexdigest()


def _uid(seed: str) -> str:
    return str(uuid.UUID(_hex(seed)[:32]))
