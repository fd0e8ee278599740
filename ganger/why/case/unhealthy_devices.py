"""The devices that are in a node's `capacity`, but not in its `allocatable`."""

from collections.abc import Iterable, Sequence

from ganger.domain.kube.resources import parse_amounts
from ganger.domain.objects import NodeRecord
from ganger.why.case.case import Case

_CapacityCache = dict[str, tuple[NodeRecord, dict[str, int]]]
"""By node: a record of it in the log, and its capacity then. All jobs and all forks ask for the same.

It belongs to the current State of the cluster, which is replaced if the store goes back."""


def count_unhealthy_devices(case: Case, resource: str, nodes: Iterable[str]) -> dict[str, int]:
    """Return the number of unhealthy devices for each of `nodes` that has some.

    Only an extended resource has devices: the kubelet reserves a part of cpu and memory for the system.
    """
    if "/" not in resource:
        return {}
    facts = case.state.nodes.facts
    listing = [node for node in nodes if resource in facts(node).allocatable]
    capacities = _capacity_by_node(case, listing, resource)
    lost = {node: capacities[node] - int(facts(node).allocatable[resource]) for node in listing}
    return {node: number for node, number in lost.items() if number > 0}


def _capacity_by_node(case: Case, nodes: Sequence[str], resource: str) -> dict[str, int]:
    cache = case.cluster.original.state.cached(_capacity_by_node, None, _CapacityCache)
    copied_at = case.cluster.copied_at
    capacities: dict[str, int] = {}
    unread: dict[int, NodeRecord] = {}
    for node in nodes:
        record, (then, capacity) = case.state.node_records[node], cache.get(node, (None, {}))
        if then == record and record.manifest <= copied_at:
            capacities[node] = capacity.get(resource, 0)
        else:
            unread[record.manifest] = record
    for position, manifest in case.manifests_at(list(unread)).items():
        record, capacity = (
            unread[position],
            parse_amounts((manifest.get("status") or {}).get("capacity") or {}),
        )
        capacities[record.key] = capacity.get(resource, 0)
        if position <= copied_at:
            cache[record.key] = record, capacity
    return capacities
