"""Says which rule of a Pod excludes nodes: a selector, an affinity, a spread constraint or a host port."""

from collections.abc import Sequence

from ganger.domain.events import NodeReason, ShapeFinding
from ganger.domain.kube.node_selectors import selector_text
from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.pod_affinity import PodTerm, term_selects_peer
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.plugins import node_ports, pod_topology_spread
from ganger.domain.nodes.plugins.inter_pod_affinity import (
    AFFINITY_UNMET,
    ANTI_AFFINITY_UNMET,
    EXISTING_ANTI_AFFINITY,
    pod_term_text,
)
from ganger.domain.nodes.plugins.node_affinity import NodeAffinityPlugin
from ganger.domain.nodes.plugins.node_resources_fit import NodeResourcesFit
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.explaining.misfits.nearly_suitable import first_waiting_pod
from ganger.explaining.misfits.obstacles import explain_filter_refusal
from ganger.explaining.topology_domains import domain_noun

_HOSTNAME = "kubernetes.io/hostname"


def describe_broken_rule(
    state: State, shape: ShapeFinding, reason: NodeReason, where: str
) -> tuple[Phrase, ...]:
    """Return a sentence on the rule that excludes the nodes `where`, and then further facts."""
    pod = first_waiting_pod(state, shape)
    terms = pod.spec.peer.terms if pod else None
    if pod and terms and terms.affinity and reason.reason == AFFINITY_UNMET:
        return _describe_affinity(state, pod, terms.affinity)
    if pod and terms and terms.anti_affinity and reason.reason == ANTI_AFFINITY_UNMET:
        return _describe_anti_affinity(state, pod, terms.anti_affinity, where)
    if pod and reason.reason == node_ports.REASON:
        ports = [f"{port.protocol} {port.port}" for port in pod.spec.shape.host_ports]
        which = by_count(len(ports), "its host port {}", "one of its host ports ({})")
        return ((f"{which.format(first_few(ports))} is in use on {where}",),)
    rules = explain_filter_refusal(state, shape, reason.filter)
    if reason.reason == EXISTING_ANTI_AFFINITY:
        return (f"the anti-affinity of other Pods keeps it off {where}",), *rules[-1:]
    if reason.reason == pod_topology_spread.REASON:
        return (f"its topology spread constraint excludes {where}",), *rules[:1]
    if reason.filter == NodeResourcesFit.name:
        return ((f"the scheduler reports {reason.reason} on {where}",),)
    if reason.filter == NodeAffinityPlugin.name:
        return (f"its node selector or node affinity excludes {where}",), *rules[:1]
    return rules[:1] or ((f"the scheduler plugin {reason.filter} rejects {where}",), (reason.reason,))


def _describe_affinity(state: State, pod: Pod, terms: Sequence[PodTerm]) -> tuple[Phrase, ...]:
    """Lead with a term that no Pod matches. A Pod that matches its own term needs no other Pod."""
    peers = [pod, *state.bound_pods()]
    unmatched = [term for term in terms if not any(_selects(state, term, each) for each in peers)]
    first = (unmatched or terms)[0]
    lack = "no such Pod is on a node" if unmatched else f"it fits in no such {_place_noun(first)}"
    if not unmatched and first.topology_key == _HOSTNAME:
        lack = "it fits on no such node"
    others = ((f"it also requires {_describe_neighbours(term)}",) for term in terms if term != first)
    return (f"its Pod affinity requires {_describe_neighbours(first)}, and {lack}",), *others


def _describe_anti_affinity(
    state: State, pod: Pod, terms: Sequence[PodTerm], where: str
) -> tuple[Phrase, ...]:
    """Lead with the number of eligible domains if the Pods that avoid each other outnumber them."""
    rules = tuple((f"it must not run in the same {pod_term_text(term)}",) for term in terms)
    nodes = map(state.nodes.facts, state.nodes.names())
    eligible = [node for node in nodes if fits_if_empty(node, pod.spec.shape)]
    for term in (each for each in terms if _selects(state, each, pod)):
        domains = {node.labels.get(term.topology_key) for node in eligible}
        if not domains or None in domains:  # the rule does not limit a node without the label
            continue
        noun = _place_noun(term)
        rule = f"its anti-affinity allows one Pod per {noun}"
        if len(domains) < _count_selected_pods(state, term, pod):
            there = f"{count_noun(len(domains), noun)} {by_count(len(domains), 'is', 'are')}"
            return (f"{rule}, and only {there} eligible",), *rules
        return (f"{rule}, which excludes {where}",), *rules
    return (f"its anti-affinity to other Pods excludes {where}",), *rules


def _count_selected_pods(state: State, term: PodTerm, pod: Pod) -> int:
    """Count the Pods with the shape of `pod` that `term` selects: those on nodes, and those of its gang."""
    entity = state.entity_of(pod)
    waiting = [pod] if entity is None else state.pending_pods_of(entity)
    alike = (each for each in (*waiting, *state.bound_pods()) if each.spec.shape == pod.spec.shape)
    return sum(_selects(state, term, each) for each in alike)


def _selects(state: State, term: PodTerm, pod: Pod) -> bool:
    return term_selects_peer(term, pod.spec.peer, state.nodes.pods_on_nodes.namespaces)


def _describe_neighbours(term: PodTerm) -> str:
    return f"the same {_place_noun(term)} as Pods with {selector_text(term.selector)}"


def _place_noun(term: PodTerm) -> str:
    return "node" if term.topology_key == _HOSTNAME else domain_noun(term.topology_key)
