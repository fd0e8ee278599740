"""Preemption on a thousand full nodes."""

import statistics
import time
from functools import partial
from typing import Any

from benchmarks.harness import AS_FAST, THE_COST, Row, median_ratio, sized
from ganger.domain.cycle import decide
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.filter import fits_on_node
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.victims import DisruptionUnit, units_below_priority
from ganger.domain.state.state import State
from ganger.testing import manifests
from ganger.testing.memory_cluster import MemoryCluster
from ganger.testing.memory_log import MemoryLog
from ganger.worker.clocks import VIRTUAL_START_US

NODES = sized(1_000, tiny=70)
GANG = 10
NODE_CPU = 4_000
HOST = "kubernetes.io/hostname"
APP = {"app": "train"}
_APART = [{"labelSelector": {"matchLabels": APP}, "topologyKey": HOST}]
RULES = {
    "labels": APP,
    "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": _APART}},
}


def full_cluster(victims: int, members: int = GANG, **spec: Any) -> State:
    """Nodes that are full with `victims` Pods of priority 0 each, and a gang with one member per node."""
    log = MemoryLog()
    for number in range(NODES):
        name = f"node-{number:04}"
        log.add(manifests.node(name, cpu=f"{NODE_CPU}m"))
        for which in range(victims):
            log.add(manifests.pod(f"low-{number:04}-{which}", cpu=NODE_CPU // victims, node=name))
    group = "gang" if members > 1 else None
    if group:
        log.add(manifests.group(group, members, priority=100))
    for member in range(members):
        log.add(manifests.pod(f"gang-{member}", cpu=NODE_CPU, group=group, priority=100, **spec))
    return log.state


def plain_search(state: State) -> set[str]:
    """The Pods to evict by a plain implementation of the rules.

    Every unit is removed separately. After each unit that is put back, all members are filtered again on
    their nodes.
    """
    group = state.groups["default/gang"]
    members = [
        (pod, pod.spec.shape) for pod in map(state.pods.__getitem__, state.members_of(group.key).pending)
    ]
    usage = usage_with_nominated(state, group.priority, [pod for pod, _ in members])
    row_of = usage.columns.row
    units = sorted(units_below_priority(state, group.priority), key=DisruptionUnit.importance_key)
    for pod in (pod for unit in units for pod in unit.pods):
        usage.forget(row_of[str(pod.node)], pod.spec.shape)
    placed = [(shape, place_pods(usage, shape, 1)[0]) for _, shape in members]
    for shape, row in placed:
        usage.forget(row, shape)
    gone: set[str] = set()
    for unit in units:
        back = [(row_of[str(pod.node)], pod.spec.shape) for pod in unit.pods]
        for row, shape in back:
            usage.assume(row, shape)
        if not _all_fit(usage, placed):
            gone.update(pod.key for pod in unit.pods)
            for row, shape in back:
                usage.forget(row, shape)
    return gone


def _all_fit(usage: NodeUsage, placed: list[tuple[PodShape, int]]) -> bool:
    seated = 0
    while seated < len(placed) and fits_on_node(usage, *placed[seated]):
        shape, row = placed[seated]
        usage.assume(row, shape)
        seated += 1
    for shape, row in placed[:seated]:
        usage.forget(row, shape)
    return seated == len(placed)


def measure() -> list[Row]:
    """The rows of this module."""
    return [
        *map(_row, (1, 4)),
        *map(_with_rules, (GANG, 1)),
        *map(_cheapest_victims, (1, 8, 1), (1, 1, 10), strict=False),
    ]


def full_gpu_cluster(policy: str, victims: int, together: int) -> State:
    """Nodes of 8 GPUs that are full with `victims` Pods each, and a gang that needs 64 of the nodes.

    The running Pods are alone, or in gangs of `together` that go whole.
    """
    cluster = MemoryCluster(*(manifests.node(f"node-{number:04}", gpu=8) for number in range(NODES)))
    cluster.configure(manifests.configuration(ganger={"policy": policy}))
    low = []
    for number in range(NODES * victims):
        gang = f"low-{number // together}" if together > 1 else None
        if gang and number % together == 0:
            low.append(manifests.group(gang, together, disruptionMode={"all": {}}))
        low.append(
            manifests.pod(f"low-{number}", gpu=8 // victims, group=gang, node=f"node-{number % NODES:04}")
        )
    members = (
        manifests.pod(f"gang-{number}", gpu=8, group="gang", priorityClassName="high") for number in range(64)
    )
    cluster.apply(
        [
            *low,
            manifests.priority_class("high", 100),
            manifests.group("gang", 64, priorityClassName="high"),
            *members,
        ]
    )
    return cluster.state


def _cheapest_victims(victims: int, together: int) -> Row:
    def cpu_seconds(state: State) -> float:
        start = time.process_time()
        decision = decide(state, VIRTUAL_START_US)
        assert decision is not None
        assert len(decision.victims) >= 64 * victims
        return time.process_time() - start

    ours, theirs = (
        full_gpu_cluster("gpu", victims, together),
        full_gpu_cluster("kube-scheduler", victims, together),
    )
    cost = statistics.median(cpu_seconds(ours) / cpu_seconds(theirs) for _ in range(sized(15, tiny=1)))
    running = f"gangs of {together}" if together > 1 else f"lone Pods, on each: {victims}"
    what = f"cpu: a gang of 64 × 8 GPUs preempts on {NODES:,} full nodes, policy gpu; {running}"
    return Row("P22", what, "the policy kube-scheduler", cost, THE_COST)


def _with_rules(members: int) -> Row:
    plain, apart = full_cluster(4, members), full_cluster(4, members, **RULES)
    cost = median_ratio(
        partial(decide, plain, VIRTUAL_START_US), partial(decide, apart, VIRTUAL_START_US), runs=15
    )
    who = f"a gang of {members}" if members > 1 else "a lone Pod"
    return Row("P22", f"decide for {who} with anti-affinity that preempts", "without it", cost, THE_COST)


def _row(victims: int) -> Row:
    state = full_cluster(victims)

    def ours() -> set[str]:
        decision = decide(state, VIRTUAL_START_US)
        assert decision is not None
        return set(decision.victims)

    def plain() -> set[str]:
        return plain_search(state)

    assert ours() == plain(), "the search must find the same victims as the plain loop"
    faster = median_ratio(ours, plain, runs=15)
    return Row(
        id="P22",
        what=f"decide for a gang of {GANG} that preempts on {NODES:,} full nodes, Pods on each: {victims}",
        reference="the search alone, unit by unit, all members filtered after each",
        ratio=faster,
        unit=AS_FAST,
    )
