"""`ganger schedule` beside the real kube-scheduler: the gangs of `schedule_gangs.py`, a start and a takeover.

A start is the time from a new process to the binding of a Pod that waits. A takeover begins when the leader
has released its lease.
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import AbstractContextManager, closing
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Final

from benchmarks import kube
from benchmarks.control_plane import LEASE, control_plane, create_all
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.schedule_gangs import gang_rows
from ganger.testing.manifests import pod
from support.api_servers.real_api_server import HOW_TO_INSTALL, free_port, has_programs, wait_until
from support.real_cluster.cluster import RealCluster, node_of, paused

RUNS: Final = sized(7, tiny=1)
FEW_NODES: Final = 10
MANY_NODES: Final = sized(1_000, tiny=20)
PODS_PER_NODE: Final = sized(10, tiny=1)
SHORTEST_START_S: Final = 1.0
"""A faster start of kube-scheduler counts as this."""


def measure() -> list[Row]:
    """The rows of this module; none if the programs of a control plane are missing."""
    if not has_programs():
        print(f"`schedule` is not measured. {HOW_TO_INSTALL}", file=sys.stderr)
        return []
    return [*gang_rows(), _start(RUNS), _takeover(MANY_NODES, RUNS)]


def _start(runs: int) -> Row:
    ours, theirs = [], []
    with tempfile.TemporaryDirectory() as folder, control_plane(Path(folder)) as cluster:
        create_all(cluster, kube.nodes(FEW_NODES))
        for run in range(runs):
            theirs.append(_seconds_to_start(cluster, cluster.kube_scheduler(), "default-scheduler"))
            ours.append(_seconds_to_start(cluster, cluster.ganger(f"{folder}/{run}.db"), "ganger"))
            print(f"kube-scheduler {theirs[-1]:.1f} s, ganger {ours[-1]:.1f} s", file=sys.stderr)
    reference = max(statistics.median(theirs), SHORTEST_START_S)
    what = f"from the start to the first binding, on {FEW_NODES} nodes with a new store"
    ratio = statistics.median(ours) / reference
    return Row("P74", what, f"kube-scheduler, at least 1 s: {reference:.1f} s", ratio, THE_COST)


def _takeover(nodes: int, runs: int) -> Row:
    warm, cold = [], []
    with tempfile.TemporaryDirectory() as folder, control_plane(Path(folder)) as cluster:
        create_all(cluster, made := kube.nodes(nodes))
        names = [each["metadata"]["name"] for each in made] * PODS_PER_NODE
        create_all(cluster, [pod(f"other-{number}", nodeName=name) for number, name in enumerate(names)])
        for run in range(runs):
            store = f"{folder}/{run}.db"
            cold.append(_seconds_to_start(cluster, cluster.ganger(store), "ganger"))
            warm.append(_seconds_to_take_over(cluster, store))
            print(f"cold start {cold[-1]:.1f} s, takeover {warm[-1]:.1f} s", file=sys.stderr)
    reference = statistics.median(cold)
    what = f"a standby takes over and binds, on {nodes:,} nodes with {len(names):,} Pods"
    ratio = statistics.median(warm) / reference
    return Row("P75", what, f"a start with a new store: {reference:.1f} s", ratio, THE_COST)


def _seconds_to_start(
    cluster: RealCluster, scheduler: AbstractContextManager[subprocess.Popen[bytes]], name: str
) -> float:
    cluster.client.delete(LEASE)  # if there is one, a new store has to wait for it
    cluster.create(pod("first", schedulerName=name))
    start = time.perf_counter()
    with scheduler as process:
        seconds = _bound_at(cluster, "first") - start
        process.terminate()
        process.wait()
    return seconds


def _seconds_to_take_over(cluster: RealCluster, store: str) -> float:
    with cluster.ganger(store) as leader:
        cluster.create(pod("first", schedulerName="ganger"))
        _bound_at(cluster, "first")
        port = free_port()
        with cluster.ganger(store, "--metrics-port", str(port)) as standby:
            wait_until(lambda: _is_ready(port), "the standby is ready")
            with paused(standby):
                leader.terminate()
                leader.wait()
                cluster.create(pod("second", schedulerName="ganger"))
            start = time.perf_counter()
            return _bound_at(cluster, "second") - start


def _is_ready(port: int) -> bool:
    with closing(HTTPConnection("127.0.0.1", port)) as connection:
        try:
            connection.request("GET", "/readyz")
        except ConnectionRefusedError:
            return False
        return connection.getresponse().status == HTTPStatus.OK


def _bound_at(cluster: RealCluster, name: str) -> float:
    """When a watch has shown the binding of this Pod. It is deleted then."""
    bound = {
        "watch": "true",
        "resourceVersion": "0",
        "fieldSelector": f"spec.nodeName!=,metadata.name={name}",
    }
    with cluster.client.stream("GET", "/api/v1/namespaces/default/pods", params=bound) as watch:
        assert node_of(json.loads(next(watch.iter_lines()))["object"])
    at = time.perf_counter()
    cluster.delete("Pod", name, gracePeriodSeconds=0)
    return at
