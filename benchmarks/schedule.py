"""`ganger schedule` and the real kube-scheduler bind the same Pods, on the same real API server.

A scheduler has read the cluster and bound one Pod. It is paused while the Pods are created. The time runs
from then until a watch has shown every binding. Only one scheduler runs at a time.
The reference for the cpu in that time is the program that the variable `BASELINE` names, such as the `ganger`
of the last release. Without it, the reference is kube-scheduler. ganger runs with its default policy, `gpu`,
and `BASELINE` is told to use that policy.

A start is the time from a new process to the binding of a Pod that waits. A takeover begins when the leader
has released its lease.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks import kube
from benchmarks.control_plane import LEASE, control_plane
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.workbench import cpu_s
from ganger.testing.manifests import Manifest, pod
from support.api_servers.real_api_server import HOW_TO_INSTALL, free_port, has_programs, wait_until
from support.commands.forking import pid_of
from support.commands.serving import GANGER
from support.real_cluster.cluster import RealCluster, gang_labels, node_of, paused

RUNS: Final = sized(7, tiny=1)
FEW_NODES: Final = 10
MANY_NODES: Final = 1_000
PODS_PER_NODE: Final = sized(10, tiny=1)
SHORTEST_START_S: Final = 1.0
"""A faster start of kube-scheduler counts as this."""


class _Cost(NamedTuple):
    seconds: float
    cpu_s: float


def measure(nodes: int = kube.NODES, gangs: int = kube.GANGS, runs: int = RUNS) -> list[Row]:
    """The rows of this module; none if the programs of a control plane are missing."""
    if not has_programs():
        print(f"`schedule` is not measured. {HOW_TO_INSTALL}", file=sys.stderr)
        return []
    return [*binding(nodes, gangs, runs), _start(runs), _takeover(min(nodes, MANY_NODES), runs)]


def binding(nodes: int = kube.NODES, gangs: int = kube.GANGS, runs: int = RUNS) -> list[Row]:
    """Measure the time and the cpu until all Pods are bound."""
    programs = {"ganger": GANGER}
    if "BASELINE" in os.environ:
        programs["BASELINE"] = Path(os.environ["BASELINE"])
    costs: dict[str, list[_Cost]] = {name: [] for name in ("kube-scheduler", *programs)}
    with tempfile.TemporaryDirectory() as folder, control_plane(Path(folder)) as cluster:
        _create(cluster, kube.nodes()[:nodes])
        for run in range(runs):
            with cluster.kube_scheduler() as process:
                costs["kube-scheduler"].append(_cost_to_bind(cluster, process, "default-scheduler", gangs))
            for name, program in programs.items():
                store = f"{folder}/{name}-{run}.db"
                options = ("--policy", "gpu") if name == "BASELINE" else ()
                with cluster.ganger(store, *options, program=program) as process:
                    costs[name].append(_cost_to_bind(cluster, process, "ganger", gangs))
                cluster.client.delete(LEASE).raise_for_status()  # or the next store has to wait for it
            for name, each in costs.items():
                print(f"{name}: {each[-1].seconds:.2f} s, {each[-1].cpu_s:.2f} s of cpu", file=sys.stderr)
    seconds = {name: statistics.median(cost.seconds for cost in each) for name, each in costs.items()}
    used_s = {name: statistics.median(cost.cpu_s for cost in each) for name, each in costs.items()}
    what = (
        f"{gangs * kube.SMALL} waiting Pods in gangs of {kube.SMALL} on {nodes:,} nodes, until all are bound"
    )
    reference = f"kube-scheduler, without gangs: {seconds['kube-scheduler']:.1f} s"
    rival = "BASELINE" if "BASELINE" in programs else "kube-scheduler"
    cpu_ratio = used_s["ganger"] / used_s[rival]
    return [
        Row("P70", what, reference, seconds["ganger"] / seconds["kube-scheduler"], THE_COST),
        Row(
            "P77", "the scheduler's own cpu for that", f"{rival}: {used_s[rival]:.1f} s", cpu_ratio, THE_COST
        ),
    ]


def _start(runs: int) -> Row:
    ours, theirs = [], []
    with tempfile.TemporaryDirectory() as folder, control_plane(Path(folder)) as cluster:
        _create(cluster, kube.nodes()[:FEW_NODES])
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
        _create(cluster, made := kube.nodes()[:nodes])
        names = [each["metadata"]["name"] for each in made] * PODS_PER_NODE
        _create(cluster, [pod(f"other-{number}", nodeName=name) for number, name in enumerate(names)])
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


def _cost_to_bind(cluster: RealCluster, process: subprocess.Popen[bytes], name: str, gangs: int) -> _Cost:
    cluster.create(pod("first", schedulerName=name))
    cluster.wait_for(lambda pods: pods["first"]["status"]["phase"] == "Running", f"{name} has started")
    members = {
        f"gang-{gang:03}-{number}": gang_labels(f"gang-{gang:03}", kube.SMALL)
        for gang in range(gangs)
        for number in range(kube.SMALL)
    }
    with paused(process):
        _create(
            cluster,
            [
                pod(each, cpu=100, memory="500Mi", labels=members[each], schedulerName=name)
                for each in members
            ],
        )
        cpu_before_s = cpu_s(pid_of(process))
    start, waiting = time.perf_counter(), set(members)
    bound = {"watch": "true", "fieldSelector": "spec.nodeName!="}
    while waiting:  # the server ends a watch that falls behind
        assert process.poll() is None, f"{name} has ended"
        with cluster.client.stream("GET", "/api/v1/namespaces/default/pods", params=bound) as watch:
            for line in watch.iter_lines():
                if node_of(seen := json.loads(line)["object"]):
                    waiting.discard(seen["metadata"]["name"])
                if not waiting:
                    break
    cost = _Cost(time.perf_counter() - start, cpu_s(pid_of(process)) - cpu_before_s)
    process.kill()
    cluster.clear(keep_nodes=True)
    return cost


def _create(cluster: RealCluster, manifests: list[Manifest]) -> None:
    with ThreadPoolExecutor(kube.CLIENTS) as pool:
        list(pool.map(cluster.create, manifests))
