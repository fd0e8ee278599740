"""Indexed Jobs of one-GPU Pods for `ganger schedule`, and a stand-in for their API server.

Each Job is a gang of labels with a template of its own.
"""

import json
import time
from collections import defaultdict
from typing import Final

from benchmarks.harness import sized
from benchmarks.listed_pods import CREATED, JOB, listed_node, listed_pod
from ganger.domain.kube.kinds import NODE, POD, Kind
from ganger.interpreting.workloads.needed_kinds import BUILT_IN
from ganger.testing.manifests import Manifest
from support.api_servers.binding_api_server import BindingApiServer
from support.real_cluster.cluster import gang_labels, node_of

NODES: Final = sized(5, tiny=2)
GPUS_A_NODE: Final = 32
ROOM: Final = NODES * GPUS_A_NODE
"""So many Pods fit at a time."""
PATIENCE_S: Final = 300

JOBS: Final = next(kind for kind in BUILT_IN if kind.name == "Job")


def pod_of_job(number: int, gang: int, stage: int = CREATED, node: str | None = None) -> Manifest:
    """The Pod `number`, if all Jobs have `gang` Pods."""
    job, index = divmod(number, gang)
    pod: Manifest = json.loads(listed_pod(job * JOB + index, NODES, stage))
    pod["metadata"]["namespace"] = "default"
    pod["metadata"]["labels"] |= gang_labels(f"train-{job}", gang)
    pod["spec"] |= {"schedulerName": "ganger", "nodeName": node}
    return pod


def job_of_pod(pod: Manifest, gang: int) -> Manifest:
    (owner,) = pod["metadata"]["ownerReferences"]
    template = {"metadata": {"labels": pod["metadata"]["labels"]}, "spec": pod["spec"]}
    return {
        "metadata": {"namespace": "default", "name": owner["name"], "uid": owner["uid"]},
        "spec": {"parallelism": gang, "completions": gang, "completionMode": "Indexed", "template": template},
    }


def key_of(manifest: Manifest) -> str:
    return f"default/{manifest['metadata']['name']}"


class JobsApiServer(BindingApiServer):
    """Keeps the uids that it is given, and only the latest changes. It lists objects as they are now."""

    _KEPT: Final = 5_000

    def __init__(self) -> None:
        self._objects: defaultdict[Kind, dict[str, Manifest]] = defaultdict(dict)
        super().__init__()
        self.kinds.append(JOBS)
        for number in range(NODES):
            self.put(NODE, json.loads(listed_node(number)))

    def bound(self, count: int) -> dict[str, Manifest]:
        """Wait until `count` Pods have a node, and return them by key."""
        until = time.monotonic() + PATIENCE_S
        while time.monotonic() < until:
            found = {key: pod for key, pod in self._objects[POD].copy().items() if node_of(pod)}
            if len(found) >= count:
                return found
            time.sleep(0.05)
        raise RuntimeError(f"the scheduler has not bound {count} Pods in {PATIENCE_S} s")

    def objects(self, kind: Kind, version: int | None = None) -> dict[str, Manifest]:
        return self._objects[kind] if version is None else self._objects[kind].copy()

    def put(self, kind: Kind, manifest: Manifest) -> None:
        metadata = {"uid": manifest["metadata"]["name"], **manifest["metadata"]}
        key = kind.key_of(metadata.get("namespace"), metadata["name"])
        self._add_revision(
            kind,
            key,
            "MODIFIED" if key in self._objects[kind] else "ADDED",
            manifest | {"metadata": metadata},
        )

    def _add_revision(self, kind: Kind, key: str, change: str, manifest: Manifest) -> None:
        with self.changed:
            super()._add_revision(kind, key, change, manifest)
            self._objects[kind][key] = self.history[-1].object
            if change == "DELETED":
                del self._objects[kind][key]
            if len(self.history) > self._KEPT:
                self.history[self.compacted] = self.history[0]
                self.compacted += 1
