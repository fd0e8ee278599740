"""Preemption by a gang of ten on a thousand full nodes."""

from benchmarks.harness import AS_FAST, Row, median_ratio
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.filter import fits
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place
from ganger.domain.scheduling.cycle import decide
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.victims import DisruptionUnit, units_below
from ganger.domain.state.state import State
from ganger.testing import manifests
from ganger.testing.memory_log import MemoryLog
from ganger.worker.clocks import START

NODES = 1_000
GANG = 10
NODE_CPU = 4_000


def full_cluster(victims: int) -> State:
    """Nodes that are full with `victims` Pods of priority 0 each, and a gang with one member per node."""
    log = MemoryLog()
    for number in range(NODES):
        name = f"node-{number:04}"
        log.add(manifests.node(name, cpu=f"{NODE_CPU}m"))
        for which in range(victims):
            log.add(manifests.pod(f"low-{number:04}-{which}", cpu=NODE_CPU // victims, node=name))
    log.add(manifests.group("gang", GANG, priority=100))
    for member in range(GANG):
        log.add(manifests.pod(f"gang-{member}", cpu=NODE_CPU, group="gang", priority=100))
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
    units = sorted(units_below(state, group.priority), key=DisruptionUnit.importance)
    for pod in (pod for unit in units for pod in unit.pods):
        usage.forget(row_of[str(pod.node)], pod.spec.shape)
    placed = [(shape, place(usage, shape, 1)[0]) for _, shape in members]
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
    while seated < len(placed) and fits(usage, *placed[seated]):
        shape, row = placed[seated]
        usage.assume(row, shape)
        seated += 1
    for shape, row in placed[:seated]:
        usage.forget(row, shape)
    return seated == len(placed)


def measure() -> list[Row]:
    """The rows of this module."""
    return [_row(victims) for victims in (1, 4)]


def _row(victims: int) -> Row:
    state = full_cluster(victims)

    def ours() -> set[str]:
        decision = decide(state, START)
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
