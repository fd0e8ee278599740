"""Finds the nodes whose DRA driver has published no ResourceSlice, by comparing nodes of the same type."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence

from ganger.domain.devices.pools import Pools
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import CPU
from ganger.interpreting.findings.shortage import NodesWithTrait


def nodes_without_driver(
    pools: Pools,
    nodes: Sequence[NodeFacts],
    suspects: Iterable[NodeFacts],
    needed_drivers: Callable[[NodeFacts], Iterable[str]],
) -> Iterator[NodesWithTrait]:
    """Yield the `suspects` that lack a driver which one of `nodes` with the same hardware has.

    `needed_drivers` returns the drivers of those devices of a node that the Pod could use.
    """
    drivers = {node.name: {each.id[0] for each in pools.candidates_for_node(node.name)} for node in nodes}
    by_hardware = _group_by_hardware(nodes)
    for hardware, alike in _group_by_hardware(suspects).items():
        model = max(by_hardware[hardware], key=lambda node: len(drivers[node.name]))
        lacking = [node for node in alike if drivers[node.name] < drivers[model.name]]
        for driver in needed_drivers(model) if lacking else ():
            if names := sorted(node.name for node in lacking if driver not in drivers[node.name]):
                trait = f"no ResourceSlice of {driver}, unlike {model.name} (check the driver)"
                yield NodesWithTrait(tuple(names), "has", trait)


def _group_by_hardware(nodes: Iterable[NodeFacts]) -> dict[Hashable, list[NodeFacts]]:
    """Group nodes by instance type and cpus. The memory of equal machines differs slightly."""
    groups: dict[Hashable, list[NodeFacts]] = {}
    for node in nodes:
        hardware = node.labels.get("node.kubernetes.io/instance-type"), node.allocatable.get(CPU)
        groups.setdefault(hardware, []).append(node)
    return groups
