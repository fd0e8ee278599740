"""InterPodAffinity: the Pods that a Pod insists on having near, or not having near.

As a score: the more liked Pods and the fewer disliked ones near, the better.
"""

from collections.abc import Callable, Iterable, Iterator

import numpy as np

from ganger.domain.findings.phrase import Listed, Phrase, Private, Ref
from ganger.domain.kube.node_selectors import selector_text
from ganger.domain.kube.pod_affinity import Peer, PodTerm, near
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import Mask, Points, Rows
from ganger.domain.nodes.plugins.plugin import ClusterFacts, PodOnNode, TopologyFilter
from ganger.domain.nodes.plugins.score_plugin import TopologyScore, mapped
from ganger.domain.nodes.topology_counts import DomainCounts, TopologyCounts
from ganger.domain.nodes.verdict import Verdict

FAR = "node(s) didn't match pod affinity rules"
AVOIDED = "node(s) didn't match pod anti-affinity rules"
REPELLED = "node(s) didn't satisfy existing pods anti-affinity rules"
_MOST = 3


class InterPodAffinity(TopologyFilter, TopologyScore):
    """Source: kube-scheduler 1.37, InterPodAffinity."""

    name = "InterPodAffinity"
    cause = "affinity"
    weight = "inter_pod_affinity"

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str | Phrase]:
        """Its own rules about other Pods, and last a Pod on a node that has one against it."""
        peer = shape.peer
        if peer is None:
            return
        if peer.terms is not None:
            yield from (f"it must run in the same {_others(term)}" for term in peer.terms.affinity[:_MOST])
            yield from (
                f"it must not run in the same {_others(term)}" for term in peer.terms.anti_affinity[:_MOST]
            )
        if (found := _repelling(peer, cluster)) is not None:
            pod, term = found
            other = Ref.of(f"Pod/{pod.pod}")
            whom = Private(other, _others(term), f"{term.topology_key} as this Pod")
            yield (Listed((other,)), f" on {pod.node} must not run in the same ", whom)

    def verdict(self, counts: TopologyCounts, size: int) -> Verdict:
        """The nodes that are ruled out by the affinity and anti-affinity that are required, in that order,
        and then by the anti-affinity of Pods that run."""
        far = ~_near_enough(counts, size)
        avoided = _some(counts.avoided, size) & ~far
        repelled = _some(counts.repelled.values(), size) & ~far & ~avoided
        return Verdict(self.name, {FAR: far, AVOIDED: avoided, REPELLED: repelled}, far)

    def narrow(self, nodes: Mask, counts: TopologyCounts) -> None:
        """Take them out of `nodes`."""
        if counts.needed:
            nodes &= _near_enough(counts, len(nodes))
        for tally in (*counts.avoided, *counts.repelled.values()):
            nodes &= tally.around <= 0

    def allows(self, row: int, counts: TopologyCounts) -> bool:
        """Whether the node in `row` is none of them."""
        if any(tally.at(row) > 0 for tally in (*counts.avoided, *counts.repelled.values())):
            return False
        begins = _begins(counts)
        return all(tally.domains[row] >= 0 if begins else tally.at(row) > 0 for tally in counts.needed)

    def among(self, counts: TopologyCounts, rows: Rows) -> Callable[[], Points | None]:
        """0 for the least liked of the nodes, 100 for the most.

        They are cut as in Kubernetes, in floating point: 29 of 100 make 28, for 100 × (29 / 100) comes out
        just below 29.
        """

        def points() -> Points | None:
            if not counts.preferred_counts:
                return None
            liked = np.zeros(len(rows), dtype=np.int64)
            for tally in counts.preferred_counts.values():
                liked += tally.around.take(rows)
            return mapped(liked, _score)

        return points


def _score(liked: Points, least: int, most: int) -> Points:
    if most == least:
        return np.zeros_like(liked)
    return (100 * ((liked - least) / (most - least))).astype(np.int64)


def _repelling(peer: Peer, cluster: ClusterFacts) -> tuple[PodOnNode, PodTerm] | None:
    """The first Pod on a node that has an anti-affinity to `peer`, with that term."""
    labels = {node.name: node.labels for node in cluster.nodes}
    for pod in cluster.pods_with_rules:
        for term in () if pod.peer.terms is None else pod.peer.terms.anti_affinity:
            if term.topology_key in labels.get(pod.node, ()) and near(term, peer, cluster.namespaces):
                return pod, term
    return None


def _others(term: PodTerm) -> str:
    return f"{term.topology_key} as Pods with {selector_text(term.selector)}"


def _near_enough(counts: TopologyCounts, size: int) -> Mask:
    """The nodes that are near what is required, or where a series may begin."""
    fit = np.ones(size, dtype=np.bool_)
    begins = _begins(counts)
    for tally in counts.needed:
        fit &= (tally.domains >= 0) if begins else (tally.around > 0)
    return fit


def _begins(counts: TopologyCounts) -> bool:
    """Whether the Pod is the first of a series: while no Pod that it requires is in any domain, one that
    would be near itself may go wherever there are the labels."""
    return counts.first and not any(tally.by_domain.any() for tally in counts.needed)


def _some(tallies: Iterable[DomainCounts], size: int) -> Mask:
    """The nodes around which there is some of one of `tallies`."""
    some = np.zeros(size, dtype=np.bool_)
    for tally in tallies:
        some |= tally.around > 0
    return some
