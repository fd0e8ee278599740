"""One rack: a gang is placed in one domain of a node label, or in as few as can be."""

from collections import Counter
from collections.abc import Iterator
from itertools import islice
from typing import Final

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.pod_affinity import term_selects_peer
from ganger.domain.objects import Group, TopologyDomainRequest
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.state.state import State

_KUEUE_TOPOLOGY: Final = "Topology.kueue.x-k8s.io"
_KAI_TOPOLOGY: Final = "Topology.kai.scheduler"


class _Level(msgspec.Struct, rename="camel"):
    node_label: str
    alias: str = ""


class _TopologySpec(msgspec.Struct):
    levels: list[_Level]


class _Topology(msgspec.Struct):
    spec: _TopologySpec


def with_topology_constraints(state: State, branch: GroupToTry) -> GroupToTry:
    """Return the group with its required topology key and its preferred topology levels filled in.

    In an observed cluster, the group already has its required key, unless Kueue has chosen the domain.
    """
    group = branch.group
    racks = [pod.rack for pod, _ in branch.members if pod.rack is not None]
    required = next((rack.key for rack in racks if rack.is_required), None)
    if required and group.topology_key is None and state.observed is None:
        group = replace(group, topology_key=required)
    if group.topology_key is None and branch.is_leaf and (key := affinity_topology_key(state, group)):
        group = replace(group, topology_key=key)
    preference = group.preference or next((rack.preference for rack in racks if rack.preference), None)
    levels = None if preference is None else topology_labels_down_to(state, preference)
    return branch._replace(
        group=group, prefers=None if levels and levels[-1] == group.topology_key else levels
    )


def affinity_topology_key(state: State, group: Group) -> str | None:
    """Return the topology key by which required Pod affinity confines a whole gang to one domain, or None.

    That needs one affinity term that all members have, or all except the only member that it selects. But
    with a minimum of 1, that member can start alone, also on a node that is in no domain.
    """
    members = state.members_of(group.key)
    if group.policy != "gang" or group.followers or not members.pending:
        return None
    if all(state.pods[key].spec.peer.terms is None for key in islice(members.pending, 2)):
        return None
    peers = Counter(state.pods[key].spec.peer for key in (*members.pending, *members.bound))
    namespaces = state.nodes.pods_on_nodes.namespaces
    for term in dict.fromkeys(term for peer in peers if peer.terms for term in peer.terms.affinity):
        selected = sum(count for peer, count in peers.items() if term_selects_peer(term, peer, namespaces))
        without = [peer for peer in peers if not (peer.terms and term in peer.terms.affinity)]
        if selected and not without:
            return term.topology_key
        has_leader = selected == len(without) == 1 and term_selects_peer(term, without[0], namespaces)
        if has_leader and group.min_count > 1:
            return term.topology_key
    return None


def topology_labels_down_to(state: State, preference: TopologyDomainRequest) -> tuple[str, ...]:
    """Return the node labels of a topology's levels, from the widest down to the preferred level.

    If a Topology has the levels zone, rack and host, a preference for a rack gives the labels of zone and
    rack. The first Topology with that level counts. If none has it, the preferred label stands alone.
    """
    for levels in _levels_of_topologies(state, preference.topology):
        for depth, level in enumerate(levels, start=1):
            if preference.key in (level.node_label, level.alias):
                return tuple(each.node_label for each in levels[:depth])
    return (preference.key,)


def _levels_of_topologies(state: State, name: str) -> Iterator[list[_Level]]:
    """The levels of KAI's Topology `name`. Without a name, those of all Topologies, Kueue's first."""
    for kind in (_KAI_TOPOLOGY,) if name else (_KUEUE_TOPOLOGY, _KAI_TOPOLOGY):
        for key, found in sorted(state.read_objects.get(kind, {}).items()):
            if name in ("", key):
                try:
                    yield msgspec.json.decode(found.body, type=_Topology).spec.levels
                except msgspec.ValidationError:
                    continue  # an invalid Topology has no levels, and a preference must not stop a gang
