"""How the nodes compared when one Pod was tried."""

from ganger.interpreting.describing.figures.base import ExplanationPart


class Ruling(ExplanationPart, frozen=True, kw_only=True):
    """Why a filter rules a node out."""

    filter: str
    """The name of the filter plugin, such as `NodeResourcesFit`."""
    reason: str
    """The filter's text, such as `Insufficient cpu`."""
    preemption_may_help: bool
    """Whether evicting Pods from the node may help."""


class FreeRange(ExplanationPart, frozen=True, kw_only=True):
    """The free amount of a resource on nodes: the smallest and the largest."""

    name: str
    """The name of the resource."""
    least: str
    """The smallest free amount on one of the nodes, as a Kubernetes quantity."""
    most: str
    """The largest free amount on one of the nodes, as a Kubernetes quantity."""


class AlikeNodes(ExplanationPart, frozen=True, kw_only=True):
    """Nodes with the same filter results."""

    nodes: tuple[str, ...]
    """The names of the nodes, with ranges of numbers, as in `n[0-9]`."""
    count: int
    """How many nodes these are."""
    verdict: tuple[Ruling, ...]
    """Why filters rule these nodes out. Empty if the Pod fits on them."""
    free: tuple[FreeRange, ...]
    """What is free on these nodes of each resource that the Pod requests."""


class ScoredNode(ExplanationPart, frozen=True, kw_only=True):
    """A node on which a Pod fits, with its scores."""

    node: str
    """The name of the node."""
    scores: dict[str, int]
    """The scores by plugin, without weights."""
    total: int
    """The weighted sum of the scores."""


class NodeVerdict(ExplanationPart, frozen=True, kw_only=True):
    """The filter results and scores of one node."""

    node: str
    """The name of the node."""
    verdict: tuple[Ruling, ...]
    """Why filters rule the node out. Empty if the Pod fits on it."""
    free: dict[str, str]
    """What is free of each resource that the Pod requests, as Kubernetes quantities."""
    scores: dict[str, int] | None = None
    """The scores by plugin, without weights. None if the node is ruled out."""
    total: int | None = None
    """The weighted sum of the scores. None if the node is ruled out."""


class NodeOverview(ExplanationPart, frozen=True, kw_only=True):
    """The nodes as they were when a Pod was tried, computed again."""

    pod: str
    """The name of the Pod."""
    requests: dict[str, str]
    """By resource, what the Pod requests, as a Kubernetes quantity."""
    where: str | None
    """The topology domain in which the Pod was tried, or None."""
    total_nodes: int
    """How many nodes were tried."""
    chosen: ScoredNode | None
    """The node that the Pod got or would have got. None if it got no node."""
    by: str | None
    """How the node was chosen: by its `score`, by the Pod's `nomination`, or by the `search` for a placement
    of the whole job. None without `chosen`."""
    second_best: ScoredNode | None
    """The node with the highest total among the other nodes on which the Pod fits, or None."""
    alike: tuple[AlikeNodes, ...]
    """The nodes grouped by filter results: first those on which the Pod fits, then the larger groups."""
    weights: dict[str, int]
    """The weight of each score plugin."""
    nodes: tuple[NodeVerdict, ...] = ()
    """At level 3, every node by itself."""
