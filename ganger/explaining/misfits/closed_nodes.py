"""Finds the topology domains that fail for their closed nodes: those with a taint or a cordon."""

from collections.abc import Container, Iterable, Sequence
from typing import NamedTuple

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.taints import Toleration
from ganger.domain.nodes.plugins.plugin import NodeTrait
from ganger.domain.nodes.plugins.taint_toleration import describe_untolerated_taints
from ganger.domain.nodes.pods_that_fit import NodeRoom
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.state.state import State
from ganger.explaining.misfits.nearly_suitable import (
    NearNode,
    describe_nearly_suitable,
    suitability_for_pod,
)
from ganger.explaining.topology_domains import domain_noun
from ganger.interpreting.describing.figures.causes import CauseKind


class DomainWithClosedNodes(NamedTuple):
    """A topology domain that lacks room for `missing` Pods, with its tainted or cordoned nodes."""

    name: str
    missing: int
    nodes: Sequence[NodeRoom]

    @property
    def fits_if_opened(self) -> bool:
        return sum(each.now for each in self.nodes) >= self.missing

    def fewest_nodes_to_open(self, allowed: Container[str]) -> list[NodeFacts]:
        """Return the fewest nodes to untaint or uncordon for the missing Pods; empty if too few exist."""
        nodes, room = [], 0
        for each in self.nodes:
            if room < self.missing and each.node.name in allowed:
                nodes.append(each.node)
                room += each.now
        return nodes if room >= self.missing else []


def closed_domains_for_group(state: State, group: Group, pod: Pod, now: int) -> list[DomainWithClosedNodes]:
    """Return the topology domains in which the gang would fit only with tainted or cordoned nodes."""
    if group.topology_key is None or (nodes := suitability_for_pod(state, pod, now)) is None:
        return []
    leaves = [state.members_of(leaf) for leaf in state.leaf_group_keys(group.kind, group.key)]
    needed = sum(state.pods[key].spec.shape == pod.spec.shape for each in leaves for key in each.pending)
    if group.kind == POD_GROUP:
        needed = min(needed, state.count_missing_pods(group))
    return domains_needing_closed_nodes(nodes.room_around_closed_nodes(group.topology_key), needed)


def domains_needing_closed_nodes(nodes: Iterable[NodeRoom], needed: int) -> list[DomainWithClosedNodes]:
    """Return the domains where `needed` Pods fit only with tainted or cordoned nodes, the nearest first.

    Such a domain would have enough room now with these nodes, or is too small without them even when empty.
    A busy domain without any open node is left out: it is most likely another team's pool.
    """
    by_domain: dict[str, list[NodeRoom]] = {}
    for each in nodes:
        by_domain.setdefault(each.domain, []).append(each)
    domains = []
    for name, every in by_domain.items():
        usable = [each for each in every if not each.is_closed]
        closed = [each for each in every if each.is_closed and each.if_empty]
        closed.sort(key=lambda each: (-each.now, each.node.name))
        domain = DomainWithClosedNodes(name, max(needed - sum(each.now for each in usable), 1), closed)
        size, whole_size = (sum(each.if_empty for each in some) for some in (usable, every))
        if domain.fits_if_opened or 0 < size < needed <= whole_size:
            domains.append(domain)
    return sorted(domains, key=lambda each: (not each.fits_if_opened, each.missing, each.name))


def describe_closed_nodes(
    domain: DomainWithClosedNodes, key: str | None, tolerations: Sequence[Toleration]
) -> list[Phrase]:
    """Return clauses like `in rack r1, n3 has the taint …`. Without `key`, all nodes are one domain."""
    first, *more = describe_nearly_suitable(
        (_closed_node_obstacle(each.node, tolerations) for each in domain.nodes), most=2
    )
    return [(f"in {domain_noun(key)} {domain.name}, ", *first) if key else first, *more]


def _closed_node_obstacle(node: NodeFacts, tolerations: Sequence[Toleration]) -> NearNode:
    """Return why a node takes no Pods: an untolerated taint, a cordon, or (for Kueue) being unready."""
    if trait := describe_untolerated_taints(node, tolerations):
        return NearNode(node.name, CauseKind.TAINTS, trait)
    if node.unschedulable:
        return NearNode(node.name, CauseKind.CORDONS, NodeTrait("is", "cordoned"))
    return NearNode(node.name, CauseKind.TAINTS, NodeTrait("is", "not ready"))
