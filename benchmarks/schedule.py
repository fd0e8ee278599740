"""`ganger schedule` and the real kube-scheduler bind the same Pods, on the same real API server.

A scheduler has read the cluster and bound one Pod. It is paused while the Pods are created. The time runs
from then until a watch has shown every binding. Only one scheduler runs at a time.
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from benchmarks import kube
from benchmarks.harness import THE_COST, Row
from ganger.testing.manifests import Manifest, pod
from real_api_server import HOW_TO_INSTALL, has_programs
from real_cluster.cluster import RealCluster, gang_labels, node_of, real_cluster, stopped

RUNS: Final = 3
_LEASE: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/ganger"


def measure(nodes: int = kube.NODES, gangs: int = kube.GANGS, runs: int = RUNS) -> list[Row]:
    """The row of this module; none if the programs of a control plane are missing."""
    if not has_programs():
        print(f"`schedule` is not measured. {HOW_TO_INSTALL}", file=sys.stderr)
        return []
    ours, theirs = [], []
    with tempfile.TemporaryDirectory() as folder, real_cluster(Path(folder)) as cluster:
        _create(cluster, kube.nodes()[:nodes])
        for run in range(runs):
            with cluster.kube_scheduler() as process:
                theirs.append(_seconds_to_bind(cluster, process, "default-scheduler", gangs))
            with cluster.ganger(f"{folder}/{run}.db") as process:
                ours.append(_seconds_to_bind(cluster, process, "ganger", gangs))
            cluster.client.delete(_LEASE).raise_for_status()  # or the next store has to wait for it
            print(f"kube-scheduler {theirs[-1]:.1f} s, ganger {ours[-1]:.1f} s", file=sys.stderr)
    reference = statistics.median(theirs)
    what = (
        f"{gangs * kube.SMALL} waiting Pods in gangs of {kube.SMALL} on {nodes:,} nodes, until all are bound"
    )
    ratio = statistics.median(ours) / reference
    return [Row("P70", what, f"kube-scheduler, without gangs: {reference:.1f} s", ratio, THE_COST)]


def _seconds_to_bind(cluster: RealCluster, process: subprocess.Popen[bytes], name: str, gangs: int) -> float:
    cluster.create(pod("first", schedulerName=name))
    cluster.wait_for(lambda pods: pods["first"]["status"]["phase"] == "Running", f"{name} has started")
    members = {
        f"gang-{gang:03}-{number}": gang_labels(f"gang-{gang:03}", kube.SMALL)
        for gang in range(gangs)
        for number in range(kube.SMALL)
    }
    with stopped(process):
        _create(
            cluster,
            [
                pod(each, cpu=100, memory="500Mi", labels=members[each], schedulerName=name)
                for each in members
            ],
        )
    start, waiting = time.perf_counter(), set(members)
    bound = {"watch": "true", "fieldSelector": "spec.nodeName!="}
    with cluster.client.stream("GET", "/api/v1/namespaces/default/pods", params=bound) as watch:
        for line in watch.iter_lines():
            if node_of(seen := json.loads(line)["object"]):
                waiting.discard(seen["metadata"]["name"])
            if not waiting:
                break
    seconds = time.perf_counter() - start
    assert not waiting, f"the watch has ended, and {len(waiting)} Pods are not bound"
    process.kill()
    cluster.clear(keep_nodes=True)
    return seconds


def _create(cluster: RealCluster, manifests: list[Manifest]) -> None:
    with ThreadPoolExecutor(kube.CLIENTS) as pool:
        list(pool.map(cluster.create, manifests))
