"""The Pods on each node, counted by what affinity and spread rules of other Pods see of them.

Pods of one template are the same Peer, so that a rule is compared with few Peers, not with all Pods.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.nodes.node_columns import NodeColumns, Rows


class PodCountsByRow(NamedTuple):
    """Parallel arrays of node indexes and the number of Pods on each of these nodes."""

    rows: Rows
    counts: NDArray[np.int64]


class PodsOnNodes:
    """Pod counts per node and namespace labels, for affinity and spread rules. Owned by one NodeTable.

    Pods are also counted on nodes that do not exist.
    """

    def __init__(self) -> None:
        self.namespaces: dict[str, dict[str, str]] = {}
        """The labels of each namespace, without that of its name; namespaces without others are left out."""
        self._nodes: dict[Peer, dict[str, int] | str] = {}
        """Counts by node, or the node of the only Pod: each Pod of an Indexed Job is a Peer of its own."""
        self._with_terms: dict[Peer, None] = {}
        self._places: dict[Peer, tuple[NodeColumns, PodCountsByRow]] = {}

    @property
    def has_affinity_terms(self) -> bool:
        return bool(self._with_terms)

    def has_affinity_terms_on(self, node: str) -> bool:
        return any(node in self._counts_by_node(peer) for peer in self._with_terms)

    def add_pods(self, node: str, peer: Peer, count: int = 1) -> None:
        nodes = self._nodes.get(peer)
        if nodes is None:
            self._nodes[peer] = node if count == 1 else {node: count}
            if peer.terms is not None:
                self._with_terms[peer] = None
            return
        if isinstance(nodes, str):
            nodes = self._nodes[peer] = {nodes: 1}
        nodes[node] = nodes.get(node, 0) + count
        self._places.pop(peer, None)

    def remove_pod(self, node: str, peer: Peer) -> None:
        # If only one such Pod is placed, this is a temporary dict. The stored entry is then deleted below.
        nodes = self._counts_by_node(peer)
        nodes[node] -= 1
        if not nodes[node]:
            del nodes[node]
            if not nodes:
                del self._nodes[peer]
                self._with_terms.pop(peer, None)
        self._places.pop(peer, None)

    def distinct_pod_peers(self, *, with_terms: bool = False) -> Iterator[Peer]:
        """Yield each distinct Peer of the placed Pods; with `with_terms`, only those with affinity terms."""
        return iter(self._with_terms if with_terms else self._nodes)

    def counts_by_row(self, peer: Peer, columns: NodeColumns) -> PodCountsByRow:
        """Return the indexes of the nodes that run Pods like `peer`, with the Pod counts. Cached."""
        known = self._places.get(peer)
        if known is None or known[0] is not columns:
            known = self._places[peer] = (columns, _to_counts_by_row(self._counts_by_node(peer), columns))
        return known[1]

    def copy(self) -> PodsOnNodes:
        copy = PodsOnNodes()
        copy.namespaces = self.namespaces.copy()
        copy._nodes = self._nodes.copy()
        copy._nodes.update((peer, on.copy()) for peer, on in self._nodes.items() if not isinstance(on, str))
        copy._with_terms = self._with_terms.copy()
        return copy

    def _counts_by_node(self, peer: Peer) -> dict[str, int]:
        nodes = self._nodes[peer]
        return {nodes: 1} if isinstance(nodes, str) else nodes


def _to_counts_by_row(nodes: Mapping[str, int], columns: NodeColumns) -> PodCountsByRow:
    row = columns.row
    found = [(row[node], count) for node, count in nodes.items() if node in row]
    return PodCountsByRow(
        np.array([row for row, _ in found], dtype=np.intp),
        np.array([count for _, count in found], dtype=np.int64),
    )
