"""Place a thousand Pods on five thousand or a hundred thousand used nodes."""

import random
from collections.abc import Sequence

import numpy as np

from benchmarks.harness import AS_FAST, THE_COST, Row, median_ratio, sized
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.filter import feasible_nodes
from ganger.domain.nodes.node_table import NodeTable
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.nodes.score import score_by_node_properties, score_by_usage

NODES = sized(5_000, tiny=100)
MANY_NODES = sized(100_000, tiny=200)
BOUND = 10
"""How many Pods each node has already, on average."""
BLOCK = 8_192
"""How many nodes are computed at once, so that the data stays in the cache."""
PODS = sized(1_000, tiny=20)
SHAPES = 50
HOST = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"


def shape(cpu: int, memory: int) -> PodShape:
    """A Pod of one container with `cpu` millicores and `memory` MiB."""
    requests = {"cpu": f"{cpu}m", "memory": f"{memory}Mi"}
    return shape_of({"containers": [{"name": "main", "image": "app", "resources": {"requests": requests}}]})


def used_nodes(count: int = NODES, *, zones: int = 0, peers: Sequence[Peer] = ()) -> NodeTable:
    """Nodes of nine sizes with ten Pods each on average. If there are `peers`, each Pod is one of them."""
    draw = random.Random(1)
    table = NodeTable()
    names = [f"node-{number:05}" for number in range(count)]
    for number, name in enumerate(names):
        cpu, memory = draw.choice((16, 32, 64)), draw.choice((64, 128, 256))
        labels = {HOST: name, ZONE: f"zone-{number % zones}"} if zones else {HOST: name}
        allocatable = {"cpu": cpu * 1000, "memory": memory * 2**30, "pods": 110}
        table.put(NodeFacts(name=name, labels=labels, allocatable=allocatable))
    shapes = [shape(cpu, memory) for cpu in (100, 500, 1000) for memory in (200, 1000, 3000)]
    for _ in range(BOUND * count):
        table.add_pods(draw.choice(names), draw.choice(shapes), *([draw.choice(peers)] if peers else []))
    return table


def recomputed(usage: NodeUsage, wanted: PodShape) -> int:
    """The row for one more Pod, after one pass over all nodes."""
    rows = np.flatnonzero(feasible_nodes(usage, wanted))
    points = score_by_node_properties(node_eligibility(usage, wanted), rows, usage.profile.weights)
    points += score_by_usage(usage, wanted, rows)
    row = int(rows[np.argmax(points)])
    usage.assume(row, wanted)
    return row


def measure() -> list[Row]:
    """The rows of this module."""
    table = used_nodes()
    return [*_identical(table), _on_many_nodes(), _in_turn(table)]


def _on_many_nodes() -> Row:
    """A hundred thousand nodes."""
    usage, wanted = used_nodes(count=MANY_NODES).usage_for_cycle(), shape(500, 1024)
    eligible = node_eligibility(usage, wanted).allowed

    def ours() -> list[int]:
        rows = place_pods(usage, wanted, PODS)
        for row in rows:
            usage.forget(row, wanted)
        return rows

    def one_pass() -> int:
        best = row = -1
        for start in range(0, len(usage), BLOCK):
            block = slice(start, start + BLOCK)
            points = score_by_usage(usage, wanted, block)
            fits = eligible[block] & (usage.count_fitting_pods(wanted, block, limit=1) > 0)
            first = int(np.argmax(np.where(fits, points, -1)))
            if points[first] > best:
                best, row = int(points[first]), start + first
        return row

    assert ours()[0] == one_pass()
    passes = 1 / median_ratio(ours, one_pass, runs=21)
    return Row(
        id="P12",
        what=f"place {PODS:,} identical Pods on {MANY_NODES:,} used nodes",
        reference=f"one filter-and-score pass in blocks of {BLOCK:,}",
        ratio=passes,
        unit=THE_COST,
    )


def _in_turn(table: NodeTable) -> Row:
    """Pods of fifty shapes in turn."""
    shapes = [shape(100 + 10 * number, 200 + 20 * number) for number in range(SHAPES)]
    turns = [shapes[number % SHAPES] for number in range(PODS)]

    def ours() -> list[int]:
        usage = table.usage_for_cycle()
        return [row for wanted in turns for row in place_pods(usage, wanted, 1)]

    def pod_by_pod() -> list[int]:
        usage = table.usage_for_cycle()
        return [recomputed(usage, wanted) for wanted in turns]

    assert ours() == pod_by_pod(), "the fast path must place Pods like the plain loop"
    faster = median_ratio(ours, pod_by_pod)
    return Row(
        id="P14",
        what=f"place {PODS:,} Pods of {SHAPES} shapes in turn on {NODES:,} used nodes",
        reference="numpy, all nodes recomputed for each Pod",
        ratio=faster,
        unit=AS_FAST,
    )


def _identical(table: NodeTable) -> list[Row]:
    """All Pods have the same shape."""
    wanted = shape(500, 1024)

    def ours() -> list[int]:
        return place_pods(table.usage_for_cycle(), wanted, PODS)

    def pod_by_pod() -> list[int]:
        usage = table.usage_for_cycle()
        return [recomputed(usage, wanted) for _ in range(PODS)]

    def one_pass() -> int:
        return recomputed(table.usage_for_cycle(), wanted)

    assert ours() == pod_by_pod(), "the fast path must place Pods like the plain loop"
    faster = median_ratio(ours, pod_by_pod)
    passes = 1 / median_ratio(ours, one_pass, runs=51)
    return [
        Row(
            id="P10",
            what=f"place {PODS:,} identical Pods on {NODES:,} used nodes",
            reference="numpy, all nodes recomputed for each Pod",
            ratio=faster,
            unit=AS_FAST,
        ),
        Row(
            id="P11",
            what="the same, time",
            reference="one filter-and-score pass over all nodes",
            ratio=passes,
            unit=THE_COST,
        ),
    ]
