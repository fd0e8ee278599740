"""Gangs that need one rack, with all racks evaluated, and trees of groups."""

import heapq
import random
import statistics
import time
from itertools import count
from typing import Final

from benchmarks.harness import AS_FAST, Row, median_ratio, sized
from benchmarks.kube import NODES, nodes, seconds_to_bind_all
from benchmarks.placement import shape
from benchmarks.workbench import gang, scratch_store
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.node_table import NodeTable
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.group_tree import try_tree
from ganger.store.engine import Store
from ganger.testing.manifests import Manifest, composite, group, pod, topology_constraint
from ganger.testing.memory_log import MemoryLog
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker

RACK: Final = "topology.kubernetes.io/rack"
RACKS: Final = sized(200, tiny=10)
IN_RACK: Final = 25
PODS: Final = 64
CPU, MEMORY = 4000, 8 * 2**30
"""The requests of each Pod of the gang."""

GANGS: Final = sized(300, tiny=3)
SMALL: Final = 4
IN_LARGE_RACK: Final = 50
RUNS: Final = sized(5, tiny=1)

TREES: Final = sized(1_500, tiny=3)
CHILDREN: Final = ("a", "b")
IN_CHILD: Final = 3

_Host = tuple[str, int, int, int, int]
"""Name, allocatable cpu and memory, and the used amounts."""


def measure() -> list[Row]:
    """The rows of this module."""
    with scratch_store() as store:
        return [_one_gang(), _many_gangs(store), *_many_trees(store)]


def _one_gang() -> Row:
    """A gang of 64 with 200 used racks."""
    table, racks = _used_racks()
    wanted = _wanted()

    def ours() -> list[str]:
        return [placed.node for placed in try_tree(wanted, table.usage_for_cycle()).placed]

    def heap_per_rack() -> list[str]:
        return _best_rack(racks)

    assert ours() == heap_per_rack(), "the fast path must choose the same rack as the plain loop"
    faster = median_ratio(ours, heap_per_rack, runs=21)
    return Row(
        "P15",
        f"gang of {PODS} in one of {RACKS} racks of {IN_RACK}, all evaluated",
        "Python heap per rack, pruned by capacity",
        faster,
        AS_FAST,
    )


def _wanted() -> GroupToTry:
    """The gang with its members, all of the same shape."""
    amounts = {"cpu": CPU, "memory": f"{MEMORY // 2**20}Mi"}
    pods = [pod(f"gang-{number:02}", group="gang", **amounts) for number in range(PODS)]
    state = MemoryLog(group("gang", PODS, **topology_constraint(RACK)), *pods).state
    members = tuple((each, each.spec.shape) for each in state.pods.values())
    return GroupToTry(state.groups["default/gang"], members=members)


def _used_racks() -> tuple[NodeTable, dict[str, list[_Host]]]:
    """Racks that are used to different degrees, and the same as plain numbers."""
    draw = random.Random(1)
    table, racks = NodeTable(), dict[str, list[_Host]]()
    small = shape(1000, 2048)
    for number in range(RACKS):
        rack, busy = f"rack-{number:03}", draw.random()
        for place in range(IN_RACK):
            name = f"node-{number:03}-{place:02}"
            cpu, memory = draw.choice((16, 32)) * 1000, 64 * 2**30
            allocatable = {"cpu": cpu, "memory": memory, "pods": 110}
            table.put(NodeFacts(name=name, labels={RACK: rack}, allocatable=allocatable))
            pods = sum(draw.random() < busy for _ in range(16))
            for _ in range(pods):
                table.add_pods(name, small)
            racks.setdefault(rack, []).append((name, cpu, memory, pods * 1000, pods * 2 * 2**30))
    return table, racks


def _best_rack(racks: dict[str, list[_Host]]) -> list[str]:
    """The nodes for the gang, if every rack with enough space is filled by a heap of scores."""
    best: tuple[int, list[str]] = (-1, [])
    for _, hosts in sorted(racks.items()):
        places = sum(min((c - uc) // CPU, (m - um) // MEMORY) for _, c, m, uc, um in hosts)
        if places < PODS:
            continue
        cpu, memory = sum(host[1] for host in hosts), sum(host[2] for host in hosts)
        used_cpu = sum(host[3] for host in hosts) + PODS * CPU
        used_memory = sum(host[4] for host in hosts) + PODS * MEMORY
        full = (used_cpu * 100 // cpu + used_memory * 100 // memory) // 2
        placed = _fill(hosts)
        if full > best[0]:
            best = (full, placed)
    return best[1]


def _fill(hosts: list[_Host]) -> list[str]:
    heap = [(-_score(host), host) for host in hosts if _fits(host)]
    heapq.heapify(heap)
    placed = []
    while len(placed) < PODS:
        _, (name, cpu, memory, used_cpu, used_memory) = heap[0]
        placed.append(name)
        host = (name, cpu, memory, used_cpu + CPU, used_memory + MEMORY)
        if _fits(host):
            heapq.heapreplace(heap, (-_score(host), host))
        else:
            heapq.heappop(heap)
    return placed


def _fits(host: _Host) -> bool:
    _, cpu, memory, used_cpu, used_memory = host
    return used_cpu + CPU <= cpu and used_memory + MEMORY <= memory


def _score(host: _Host) -> int:
    """LeastAllocated and NodeResourcesBalancedAllocation for one more Pod."""
    _, cpu, memory, used_cpu, used_memory = host
    after_cpu, after_memory = used_cpu + CPU, used_memory + MEMORY
    least = ((cpu - after_cpu) * 100 // cpu + (memory - after_memory) * 100 // memory) // 2
    before = _balance(cpu, memory, used_cpu, used_memory)
    return least + 50 + (50 + _balance(cpu, memory, after_cpu, after_memory) - before) // 2


def _balance(cpu: int, memory: int, used_cpu: int, used_memory: int) -> int:
    return int((1 - abs((used_cpu / cpu - used_memory / memory) / 2)) * 100)


_streams = count()


def _many_gangs(store: Store) -> Row:
    """Gangs of four, each in one of a hundred racks of fifty nodes, with durable commits."""
    taken = statistics.median(seconds_to_bind_all(_waiting_gangs(store)) for _ in range(RUNS))
    pods = GANGS * SMALL / taken
    what = f"{GANGS} gangs of {SMALL}, each in one rack of {IN_LARGE_RACK}, all racks evaluated"
    return Row("P23", what, "110", pods, " Pods/s")


def _waiting_gangs(store: Store) -> Cluster:
    cluster = Cluster.open(store, f"racks-{next(_streams)}", clock=SystemClock())
    hosts = nodes()
    for number, host in enumerate(hosts):
        host["metadata"]["labels"][RACK] = f"rack-{number // IN_LARGE_RACK:03}"
    cluster.apply(hosts)
    Worker(cluster).step()  # as a server's worker does when nodes have come
    cluster.apply(
        [
            each
            for number in range(GANGS)
            for each in gang(f"gang-{number:03}", SMALL, **topology_constraint(RACK))
        ]
    )
    return cluster


def _many_trees(store: Store) -> list[Row]:
    """Composites of two gangs of three, which all wait before the first one is tried."""
    took = [each for _ in range(RUNS) for each in _seconds_by_attempt(_waiting_trees(store))]
    mean, slow = 1_000 * statistics.mean(took), 1_000 * statistics.quantiles(took, n=100)[-1]
    what = f"{TREES:,} trees of {len(CHILDREN) * IN_CHILD} Pods on {NODES:,} nodes: mean attempt, durable"
    return [
        Row("P26", what, "-", mean, " ms"),
        Row("P26", "the same: 99th percentile", "-", slow, " ms"),
    ]


def _seconds_by_attempt(cluster: Cluster) -> list[float]:
    """The time of each attempt. A step commits a run of attempts, and its time is divided evenly.

    Steps in which nodes start Pods are left out.
    """
    took: list[float] = []
    attempts: list[float] = []
    worker = Worker(cluster, timed=lambda attempt, seconds: attempts.append(seconds))
    while cluster.state.queue.entities:
        start = time.perf_counter()
        worker.step()
        seconds = time.perf_counter() - start
        if attempts:
            took += [seconds / len(attempts)] * len(attempts)
            attempts.clear()
    return took


def _waiting_trees(store: Store) -> Cluster:
    cluster = Cluster.open(store, f"trees-{next(_streams)}", clock=SystemClock())
    cluster.apply(nodes())
    Worker(cluster).step()
    cluster.apply([manifest for number in range(TREES) for manifest in _tree(f"tree-{number:04}")])
    return cluster


def _tree(name: str) -> list[Manifest]:
    """A composite that needs all of its gangs, as manifests."""
    leaf = {"workloadName": "job", "templateName": "leaf"}
    made = [composite(name, len(CHILDREN))]
    for child in CHILDREN:
        made += gang(f"{name}-{child}", IN_CHILD, parentCompositePodGroupName=name, workloadRef=leaf)
    return made
