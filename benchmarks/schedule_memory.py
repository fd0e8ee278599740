"""The memory of `ganger schedule` while Indexed Jobs come and go, and its metrics are scraped.

The API server is a stand-in, which also plays the Job controller and the kubelets. Each Job is a gang of
labels with a template of its own. Jobs come in waves that are larger than the cluster, so some have to wait.
There is one scrape in each wave. Memory is the resident set after a wave, from /proc, so this needs Linux.
"""

import json
import socket
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from http import HTTPStatus
from pathlib import Path
from typing import Final
from urllib.error import HTTPError
from urllib.request import urlopen

from benchmarks.harness import Row
from benchmarks.listed_pods import CREATED, DELETING, JOB, RUNNING, SUCCEEDED, listed_node, listed_pod
from ganger.domain.kube.kinds import NODE, POD, Kind
from ganger.live.reading.needed_kinds import BUILT_IN
from ganger.testing.manifests import Manifest
from real_cluster.cluster import gang_labels, node_of
from support.api_servers.binding_api_server import BindingApiServer
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.serving import GANGER

PODS: Final = 50_000
GANG: Final = 4
WAVE: Final = 200
NODES: Final = 5
ROOM: Final = NODES * 32
"""So many Pods fit at a time."""
PATIENCE_S: Final = 300

_JOBS: Final = next(kind for kind in BUILT_IN if kind.name == "Job")


def measure(pods: int = PODS) -> list[Row]:
    """The rows of this module. `pods` is a multiple of two waves."""
    resident: dict[int, float] = {}
    with tempfile.TemporaryDirectory() as folder, _JobsApiServer().running() as server:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        words = f"--store log.db schedule --policy gpu --metrics-port {port} --kubeconfig".split()
        with subprocess.Popen(
            [GANGER, *words, write_kubeconfig(Path(folder), server.url)], cwd=folder
        ) as ganger:
            try:
                for ended in range(WAVE, pods + 1, WAVE):
                    _run_wave(server, range(ended - WAVE, ended), port)
                    resident[ended] = _resident_mib(ganger.pid)
                    if ended % (5 * WAVE) == 0:
                        print(f"{ended:,} Pods have ended: {resident[ended]:.1f} MiB", file=sys.stderr)
            finally:
                ganger.kill()
    what = f"memory of `schedule` after {pods:,} Pods have come and gone ({resident[pods]:.0f} MiB)"
    reference = f"after {pods // 2:,} ({resident[pods // 2]:.0f} MiB)"
    return [Row("P76", what, reference, resident[pods] / resident[pods // 2], "× the memory")]


def _run_wave(server: "_JobsApiServer", numbers: range, port: int) -> None:
    waiting = {}
    with server.changed:
        for number in numbers:
            if number % GANG == 0:
                server.put(_JOBS, _job(number))
            server.put(POD, pod := _pod(number, CREATED))
            waiting[_key(pod)] = number
    while waiting:
        bound = {waiting.pop(key): pod for key, pod in server.bound(min(ROOM, len(waiting))).items()}
        for stage in (RUNNING, SUCCEEDED, DELETING):
            changed = [_pod(number, stage, node_of(pod)) for number, pod in bound.items()]
            with server.changed:
                for pod in changed:
                    server.put(POD, pod)
            if stage == RUNNING and waiting:
                _scrape(port)
        with server.changed:
            for number, pod in bound.items():
                server.delete(POD, _key(pod))
                if number % GANG == 0:
                    server.delete(_JOBS, f"default/{pod['metadata']['labels']['job-name']}")


def _scrape(port: int) -> None:
    """A scheduler that is too busy for a scrape answers 503, and is asked again."""
    while True:
        try:
            with urlopen(f"http://127.0.0.1:{port}/metrics") as scrape:
                scrape.read()
                return
        except HTTPError as error:
            if error.code != HTTPStatus.SERVICE_UNAVAILABLE:
                raise


def _pod(number: int, stage: int, node: str | None = None) -> Manifest:
    job, index = divmod(number, GANG)
    pod: Manifest = json.loads(listed_pod(job * JOB + index, NODES, stage))
    pod["metadata"]["namespace"] = "default"
    pod["metadata"]["labels"] |= gang_labels(f"train-{job}", GANG)
    pod["spec"] |= {"schedulerName": "ganger", "nodeName": node}
    return pod


def _job(number: int) -> Manifest:
    """The Job of a Pod."""
    pod = _pod(number, CREATED)
    (owner,) = pod["metadata"]["ownerReferences"]
    template = {"metadata": {"labels": pod["metadata"]["labels"]}, "spec": pod["spec"]}
    return {
        "metadata": {"namespace": "default", "name": owner["name"], "uid": owner["uid"]},
        "spec": {"parallelism": GANG, "completions": GANG, "completionMode": "Indexed", "template": template},
    }


def _key(manifest: Manifest) -> str:
    return f"default/{manifest['metadata']['name']}"


def _resident_mib(process: int) -> float:
    return int(Path(f"/proc/{process}/status").read_text().partition("VmRSS:")[2].split()[0]) / 1024


class _JobsApiServer(BindingApiServer):
    """Keeps the uids that it is given, and only the latest changes. It lists objects as they are now."""

    _KEPT: Final = 25 * WAVE

    def __init__(self) -> None:
        self._objects: defaultdict[Kind, dict[str, Manifest]] = defaultdict(dict)
        super().__init__()
        self.kinds.append(_JOBS)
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
        self._add(
            kind,
            key,
            "MODIFIED" if key in self._objects[kind] else "ADDED",
            manifest | {"metadata": metadata},
        )

    def _add(self, kind: Kind, key: str, change: str, manifest: Manifest) -> None:
        with self.changed:
            super()._add(kind, key, change, manifest)
            self._objects[kind][key] = self.history[-1].object
            if change == "DELETED":
                del self._objects[kind][key]
            if len(self.history) > self._KEPT:
                self.history[self.compacted] = self.history[0]
                self.compacted += 1
