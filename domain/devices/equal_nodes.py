"""Which nodes are equal for the allocator, so that one search answers for all of them.

Nodes of one type have the same devices, but for strings such as `uuid`, which claims rarely read. A search
sees nothing of a node but its pools, their use and the DeviceTaintRules for them. Names of nodes and pools
appear only in its texts and in its picks.
"""

from collections.abc import Hashable, Iterable

from ganger.domain.devices.cel.errors import SelectorCompileError
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.device_usage import DeviceUsage
from ganger.domain.devices.pools import AttributeNames
from ganger.domain.devices.resource_claims import ClaimedDevices
from ganger.domain.kube.node_facts import NodeFacts


def attributes_read(specs: Iterable[ClaimedDevices], objects: DeviceObjects) -> AttributeNames:
    """What the selectors and constraints of `specs` may read, each with and without its domain."""
    names: set[str] = set()
    for spec in specs:
        names.update(constraint.attribute for constraint in spec.constraints)
        for request in (one for alternatives in spec.requests for one in alternatives):
            for expression in (*objects.classes[request.device_class].selectors, *request.selectors):
                if (read := _read_by(expression)) is None:
                    return None
                names |= read
    return frozenset(names | {name.rpartition("/")[2] for name in names})


def _read_by(expression: str) -> AttributeNames:
    try:
        return compile_selector(expression).attributes
    except SelectorCompileError:  # the search reports it, on any device
        return frozenset()


def node_key(node: NodeFacts, read: AttributeNames, objects: DeviceObjects, usage: DeviceUsage) -> Hashable:
    """Nodes with equal keys give the same outcome to claims which `read` only these attributes."""
    key: list[Hashable] = []
    for pool in (one.seen_from(node) for one in objects.pools.near(node.name)):
        if any(reached := pool.reached(node)):
            rules = [name for name, rule in objects.taint_rules.items() if rule.applies_to(pool.id)]
            key.append((pool.digest(read), reached, usage.of_pool(pool.id).pattern, *rules))
    return tuple(key)
