"""The dump of a full GPU cluster, in which four plain changes would start the gang `research/wanted`.

It needs 12 nodes, and 8 are free. 4 more are cordoned, and 4 have a notebook. Larger gangs wait, too.
Its Pods are of the Job `train`.
"""

import json
from collections.abc import Iterator
from itertools import count, cycle
from pathlib import Path
from typing import Any
from uuid import UUID

import yaml

GPU = "nvidia.com/gpu"
CORDONED, WITH_NOTEBOOK = range(8, 12), range(12, 16)

Manifest = dict[str, Any]


def write_dump(path: Path, nodes: int, *, daemons: int = 10, settings: int = 25) -> None:
    """Write a list as YAML or JSON, by the name of `path`.

    Each node has `daemons` Pods of DaemonSets, and each Pod has `settings` variables.
    """
    objects = with_identity(_objects(nodes, daemons, settings))
    with path.open("w") as file:
        if path.suffix == ".yaml":
            file.write("apiVersion: v1\nitems:\n")
            for each in objects:  # through JSON, so that there are no aliases
                file.write(yaml.dump([json.loads(json.dumps(each))], Dumper=yaml.CSafeDumper))
            file.write("kind: List\n")
            return
        file.write('{"apiVersion": "v1", "items": [')
        for number, each in enumerate(objects):
            text = json.dumps(each)
            file.write(f",\n{text}" if number else text)
        file.write('], "kind": "List"}\n')


def with_identity(objects: Iterator[Manifest]) -> Iterator[Manifest]:
    for number, each in enumerate(objects, 1):
        each["metadata"] |= {
            "creationTimestamp": "2026-01-05T08:00:00Z",
            "resourceVersion": str(number),
            "uid": str(UUID(int=(0xA << 124) + number)),
        }
        yield each


def _objects(nodes: int, daemons: int, settings: int) -> Iterator[Manifest]:
    names = [f"gpu-{number:05}" for number in range(nodes)]
    for number, name in enumerate(names):
        yield gpu_node(name, number)
        for app in (f"agent-{each}" for each in range(daemons)):
            pod = gpu_pod("kube-system", app, number, name, 0, settings)
            owner = {
                "apiVersion": "apps/v1",
                "controller": True,
                "kind": "DaemonSet",
                "name": app,
                "uid": app,
            }
            pod["metadata"]["ownerReferences"] = [owner]
            yield pod
        if number in WITH_NOTEBOOK:
            yield gpu_pod("notebooks", "notebook", number, name, 1, settings)
    start, sizes, teams = WITH_NOTEBOOK.stop, cycle((1, 2, 2, 4, 8, 16, 32)), count()
    while busy := names[start : start + next(sizes)]:
        yield from gpu_gang(f"team-{next(teams) % 20}", f"run-{start}", busy, settings)
        start += len(busy)
    for number, size in zip(range(nodes // 10), cycle((20, 24, 32))):
        yield from gpu_gang(f"team-{number % 20}", f"queued-{number}", [""] * size, settings)
    group, *pods = gpu_gang("research", "wanted", [""] * 12, settings)
    owner = {"apiVersion": "batch/v1", "controller": True, "kind": "Job", "name": "train", "uid": "train"}
    for pod in pods:
        pod["metadata"]["ownerReferences"] = [owner]
    yield from (group, *pods)


def gpu_node(name: str, number: int) -> Manifest:
    room = {"cpu": "96", "memory": "1024Gi", GPU: "8", "pods": "110"}
    keys = [GPU, "node.kubernetes.io/unschedulable"] if number in CORDONED else [GPU]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"labels": {"kubernetes.io/hostname": name, "rack": f"r{number // 16}"}, "name": name},
        "spec": {
            "taints": [{"effect": "NoSchedule", "key": key} for key in keys],
            "unschedulable": number in CORDONED,
        },
        "status": {
            "allocatable": room,
            "capacity": room,
            "conditions": [{"status": "True", "type": "Ready"}],
        },
    }


def gpu_gang(namespace: str, name: str, nodes: list[str], settings: int) -> Iterator[Manifest]:
    yield {
        "apiVersion": "scheduling.k8s.io/v1beta1",
        "kind": "PodGroup",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"priority": 0, "schedulingPolicy": {"gang": {"minCount": len(nodes)}}},
    }
    for number, node in enumerate(nodes):
        pod = gpu_pod(namespace, name, number, node, 8, settings)
        pod["spec"]["schedulingGroup"] = {"podGroupName": name}
        yield pod


def gpu_pod(namespace: str, app: str, number: int, node: str, gpus: int, settings: int) -> Manifest:
    of_gpus = {"cpu": str(10 * gpus), "memory": f"{100 * gpus}Gi", GPU: str(gpus)}
    amounts = of_gpus if gpus else {"cpu": "100m", "memory": "128Mi"}
    container = {
        "env": [{"name": f"OPTION_{each}", "value": f"option-{each}-of-{app}"} for each in range(settings)],
        "image": f"example.com/{app}:1",
        "name": "main",
        "resources": {"limits": amounts, "requests": amounts},
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"labels": {"app": app}, "name": f"{app}-{number}", "namespace": namespace},
        "spec": {
            "containers": [container],
            **({"nodeName": node} if node else {}),
            "priority": 0,
            "schedulerName": "default-scheduler",
            "tolerations": [{"key": GPU, "operator": "Exists"}],
        },
        "status": {"phase": "Running" if node else "Pending"},
    }
