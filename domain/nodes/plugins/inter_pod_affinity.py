"""InterPodAffinity: the required affinity and anti-affinity of a Pod to other Pods.

As a score: the more preferred Pods and the fewer avoided ones near, the better.
"""

from collections.abc import Callable, Iterable, Iterator

import numpy as np

from ganger.domain.kube.node_selectors import selector_text
from ganger.domain.kube.phrase import Phrase, Private, Ref, RefList
from ganger.domain.kube.pod_affinity import Peer, PodTerm, term_selects_peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import Mask, Points, Rows
from ganger.domain.nodes.plugins.plugin import ClusterFacts, PodOnNode, TopologyFilter
from ganger.domain.nodes.plugins.score_plugin import TopologyScore, normalize_scores_with
from ganger.domain.nodes.topology_counts import DomainCounts, TopologyCounts
from ganger.domain.nodes.verdict import FilterVerdict

AFFINITY_UNMET = "node(s) didn't match pod affinity rules"
ANTI_AFFINITY_UNMET = "node(s) didn't match pod anti-affinity rules"
EXISTING_ANTI_AFFINITY = "node(s) didn't satisfy existing pods anti-affinity rules"
_MAX_LISTED = 3


class InterPodAffinity(TopologyFilter, TopologyScore):
    """Filters and scores nodes by Pod affinity and anti-affinity, as in kube-scheduler 1.37."""

    name = "InterPodAffinity"
    cause = "affinity"
    weight = "inter_pod_affinity"

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str | Phrase]:
        peer = shape.peer
        if peer is None:
            return
        if peer.terms is not None:
            yield from (
                f"it must run in the same {pod_term_text(term)}" for term in peer.terms.affinity[:_MAX_LISTED]
            )
            yield from (
                f"it must not run in the same {pod_term_text(term)}"
                for term in peer.terms.anti_affinity[:_MAX_LISTED]
            )
        if (found := _find_anti_affine_pod(peer, cluster)) is not None:
            pod, term = found
            other = Ref.parse(f"Pod/{pod.pod}")
            whom = Private(other, pod_term_text(term), f"{term.topology_key} as this Pod")
            yield (RefList((other,)), f" on {pod.node} must not run in the same ", whom)

    def verdict(self, counts: TopologyCounts, size: int) -> FilterVerdict:
        """Return the rejected nodes, each with the first rule that it fails.

        The order is: the Pod's required affinity, its required anti-affinity, the anti-affinity of running
        Pods.
        """
        far = ~_nodes_meeting_affinity(counts, size)
        avoided = _nodes_near_matching_pods(counts.avoided, size) & ~far
        repelled = _nodes_near_matching_pods(counts.repelled.values(), size) & ~far & ~avoided
        return FilterVerdict(
            self.name,
            {AFFINITY_UNMET: far, ANTI_AFFINITY_UNMET: avoided, EXISTING_ANTI_AFFINITY: repelled},
            far,
        )

    def exclude_refused_nodes(self, nodes: Mask, counts: TopologyCounts) -> None:
        """Clear in the mask `nodes` those that fail the Pod's affinity, or anybody's anti-affinity."""
        if counts.needed:
            nodes &= _nodes_meeting_affinity(counts, len(nodes))
        # A node's domain must have no Pod that this Pod avoids, and no Pod that avoids (repels) this Pod.
        for tally in (*counts.avoided, *counts.repelled.values()):
            nodes &= tally.by_node <= 0

    def allows_node(self, row: int, counts: TopologyCounts) -> bool:
        if any(tally.count_in_domain_of(row) > 0 for tally in (*counts.avoided, *counts.repelled.values())):
            return False
        begins = _is_first_self_affine_pod(counts)
        return all(
            tally.domains[row] >= 0 if begins else tally.count_in_domain_of(row) > 0
            for tally in counts.needed
        )

    def make_scorer(self, counts: TopologyCounts, rows: Rows) -> Callable[[], Points | None]:
        """Return a scorer that gives 0 to the least preferred of the nodes, and 100 to the most.

        Points are truncated as in Kubernetes, in floating point: 29 of 100 make 28, for 100 × (29 / 100)
        comes out just below 29.
        """

        def points() -> Points | None:
            if not counts.preferred_counts:
                return None
            liked = np.zeros(len(rows), dtype=np.int64)
            for tally in counts.preferred_counts.values():
                liked += tally.by_node.take(rows)
            return normalize_scores_with(liked, _normalize_scores)

        return points


def _normalize_scores(liked: Points, least: int, most: int) -> Points:
    if most == least:
        return np.zeros_like(liked)
    return (100 * ((liked - least) / (most - least))).astype(np.int64)


def _find_anti_affine_pod(peer: Peer, cluster: ClusterFacts) -> tuple[PodOnNode, PodTerm] | None:
    """Return the first placed Pod whose anti-affinity matches the given Pod, with the term; or None."""
    labels = {node.name: node.labels for node in cluster.nodes}
    for pod in cluster.pods_with_rules:
        for term in () if pod.peer.terms is None else pod.peer.terms.anti_affinity:
            if term.topology_key in labels.get(pod.node, ()) and term_selects_peer(
                term, peer, cluster.namespaces
            ):
                return pod, term
    return None


def pod_term_text(term: PodTerm) -> str:
    return f"{term.topology_key} as Pods with {selector_text(term.selector)}"


def _nodes_meeting_affinity(counts: TopologyCounts, size: int) -> Mask:
    """Return a mask of the nodes that satisfy the Pod's required affinity to other Pods."""
    fit = np.ones(size, dtype=np.bool_)
    is_first = _is_first_self_affine_pod(counts)
    for tally in counts.needed:
        if is_first:  # or Pods that need each other could never start
            fit &= tally.domains >= 0  # the node has the topology label
        else:
            fit &= tally.by_node > 0  # the node's domain has a matching Pod
    return fit


def _is_first_self_affine_pod(counts: TopologyCounts) -> bool:
    """Return whether the Pod matches its own required affinity, and no matching Pod is placed yet.

    Such a Pod may go to any node that has the topology labels.
    """
    return counts.first and not any(tally.by_domain.any() for tally in counts.needed)


def _nodes_near_matching_pods(tallies: Iterable[DomainCounts], size: int) -> Mask:
    some = np.zeros(size, dtype=np.bool_)
    for tally in tallies:
        some |= tally.by_node > 0
    return some
