"""The base classes of filters. A filter is one class in one module, with all that is known of one rule.

A filter defines which nodes it refuses, which changes could lift that (its queueing hint), and how `ganger
why` explains it. Its name is its switch in the configuration. `registry.py` lists the filters in their order.
Other packages can have filters, too (docs/plugins.md): subclasses of NodeFilter.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from typing import ClassVar, Literal, NamedTuple

import numpy as np

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.topology_counts import TopologyCounts
from ganger.domain.nodes.verdict import FilterVerdict, unresolvable_verdict


class PodOnNode(NamedTuple):
    """A Pod with affinity or anti-affinity rules, and its node. `pod` is `namespace/name`."""

    pod: str
    node: str
    peer: Peer


class ClusterFacts(NamedTuple):
    """The input of `Filter.explain`: the sorted nodes, Pods with affinity rules, namespace labels."""

    nodes: Sequence[NodeFacts]
    pods_with_rules: Iterable[PodOnNode] = ()
    namespaces: Mapping[str, Mapping[str, str]] = {}


class NodeTrait(NamedTuple):
    """The property of a node that blocks a Pod, as text to follow the node's name: `is cordoned`."""

    verb: Literal["is", "has", "lacks", "does"]
    rest: str

    def __str__(self) -> str:
        return f"{self.verb} {self.rest}"


class Filter(ABC):
    """A rule that excludes nodes for a Pod."""

    name: ClassVar[str]
    """The name in the configuration, in findings and in Events."""

    node_is: ClassVar[str] = ""
    """The word of `why` for a refused node: `cordoned` gives "all 3 nodes are cordoned"."""

    cause: ClassVar[str] = "plugin"
    """The subject of a refusal, as `cause.kind` in the answer of `why`: a value of CauseKind."""

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        """Whether `node` cannot have a Pod of `shape`, even if no other Pod were there.

        This is the queueing hint: a refused Pod is not tried again for a change on such a node, but it is
        tried again when a node is no longer ruled out.
        """
        return False

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterable[str | Phrase]:
        """Return sentences about a refused Pod, the most important first; none if the reason is enough.

        Every tenant reads a plain string, so it must not name a Pod of another namespace.
        """
        return ()


class NodeFilter(Filter):
    """A filter that reads the Pod and the facts of one node, and nothing else.

    Preemption cannot make a node pass such a filter; only a change of the node can.
    """

    reason: ClassVar[str]
    """The text that is counted in the Pod's condition: `0/3 nodes are available: 3 <reason>.`"""

    conflict: ClassVar[str] = ""
    """The text where `prefilter_node_names` is empty."""

    reads_labels: ClassVar[bool] = False
    """Whether a filter of another package reads `shape.labels` or `shape.namespace`.

    Pods that differ in them only are then looked at one by one, which takes longer.
    """

    @abstractmethod
    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        """Whether `node` is refused for Pods of `shape`. Equal arguments must give equal answers."""

    def describe_blocking_trait(self, node: NodeFacts, shape: PodShape) -> NodeTrait | None:
        """Return the property of `node` that blocks the Pod; None if there is none."""
        return (
            NodeTrait("is", self.node_is or f"rejected by {self.name}")
            if self.rules_out(node, shape)
            else None
        )

    def refused_nodes(self, columns: NodeColumns, shape: PodShape) -> Mask:
        """Return a mask of the nodes that this filter rejects. Subclasses may override it for speed."""
        return np.array([self.rules_out(node, shape) for node in columns.facts], dtype=np.bool_)

    def prefilter_node_names(self, shape: PodShape) -> frozenset[str] | None:
        """Return the names of the only nodes to consider, as PreFilter does; None for all.

        Called only on built-in filters, not on third-party plugins.
        """
        return None

    def verdict(self, columns: NodeColumns, shape: PodShape) -> FilterVerdict:
        """Return the nodes that this filter rejects for the Pod, with the reason."""
        return unresolvable_verdict(self.name, self.reason, self.refused_nodes(columns, shape))


class UsageFilter(Filter):
    """A filter that also reads a node's usage. Placing a Pod changes the result for that node only."""

    @abstractmethod
    def verdict(self, usage: NodeUsage, shape: PodShape) -> FilterVerdict:
        """Return the nodes that this filter rejects for the Pod, with the reasons."""

    @abstractmethod
    def exclude_refused_nodes(self, nodes: Mask, usage: NodeUsage, shape: PodShape) -> None:
        """Remove the nodes that this filter rejects from the mask `nodes`, in place."""


class TopologyFilter(Filter):
    """A filter that reads the Pods in a node's whole topology domain.

    One placement can thus affect any node. If the plugin is disabled, `TopologyCounts` omits its rules, and
    all nodes pass.
    """

    @abstractmethod
    def verdict(self, counts: TopologyCounts, size: int) -> FilterVerdict:
        """Return the nodes that this filter rejects, with the reasons. `size` is the number of nodes."""

    @abstractmethod
    def exclude_refused_nodes(self, nodes: Mask, counts: TopologyCounts) -> None:
        """Remove the nodes that this filter rejects from the mask `nodes`, in place."""

    @abstractmethod
    def allows_node(self, row: int, counts: TopologyCounts) -> bool:
        """Return whether the node at index `row` passes this filter."""
