"""Preemption by a gang of ten on a thousand full nodes."""

from collections.abc import Iterator
from typing import Any

from msgspec import Raw

from benchmarks.harness import AS_FAST, Row, median_ratio
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.log.envelope import canonical
from ganger.domain.log.events import Event, NodeAdded, Payload, PodAdded, PodGroupAdded
from ganger.domain.nodes.filter import fits
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place
from ganger.domain.scheduling.cycle import decide
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.victims import DisruptionUnit, units_below
from ganger.domain.state.reducer import fold
from ganger.domain.state.state import State

NODES = 1_000
GANG = 10
NODE_CPU = 4_000
BORN = "2026-01-01T00:00:00Z"
NOW = 1_767_225_600_000_000


def full_cluster(victims: int) -> State:
    """Nodes that are full with `victims` Pods of priority 0 each, and a gang with one member per node."""
    state = State()
    fold(state, [Event(at + 1, NOW, payload) for at, payload in enumerate(_payloads(victims))])
    return state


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
        decision = decide(state, NOW)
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


def _payloads(victims: int) -> Iterator[Payload]:
    for number in range(NODES):
        name = f"node-{number:04}"
        status = {"allocatable": {"cpu": f"{NODE_CPU}m", "memory": "32Gi", "pods": "110"}}
        yield NodeAdded(key=name, object=_manifest("Node", name, None, {}, status))
        for which in range(victims):
            yield _pod(f"low-{number:04}-{which}", NODE_CPU // victims, 0, node=name)
    rank = {"priority": 100, "preemptionPolicy": "PreemptLowerPriority", "disruptionMode": {"single": {}}}
    policy = {"schedulingPolicy": {"gang": {"minCount": GANG}}}
    yield PodGroupAdded(
        key="default/gang", object=_manifest("PodGroup", "gang", "default", policy | rank, {})
    )
    for member in range(GANG):
        yield _pod(f"gang-{member}", NODE_CPU, 100, group="gang")


def _pod(
    name: str, cpu: int, priority: int, *, node: str | None = None, group: str | None = None
) -> PodAdded:
    requests = {"requests": {"cpu": f"{cpu}m"}}
    spec: dict[str, Any] = {
        "containers": [{"name": "main", "image": "app", "resources": requests}],
        "preemptionPolicy": "PreemptLowerPriority",
        "priority": priority,
        "schedulerName": "default-scheduler",
        "terminationGracePeriodSeconds": 30,
    }
    status: dict[str, Any] = {}
    if node is not None:
        spec["nodeName"] = node
        status = {"phase": "Running", "startTime": BORN}
    if group is not None:
        spec["schedulingGroup"] = {"podGroupName": group}
    return PodAdded(
        key=f"default/{name}",
        group=None if group is None else f"default/{group}",
        node=node,
        object=_manifest("Pod", name, "default", spec, status),
    )


def _manifest(
    kind: str, name: str, namespace: str | None, spec: dict[str, Any], status: dict[str, Any]
) -> Raw:
    metadata: dict[str, Any] = {"name": name, "uid": f"uid-of-{name}", "creationTimestamp": BORN}
    if namespace is not None:
        metadata["namespace"] = namespace
    if kind == "Pod":
        metadata["generation"] = 1
    return Raw(canonical({"kind": kind, "metadata": metadata, "spec": spec, "status": status}))
