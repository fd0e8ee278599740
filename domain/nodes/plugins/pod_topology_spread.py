"""PodTopologySpread: Pods must not lie too unevenly over racks, zones or hosts.

As a score: the fewer Pods of a kind a node's domains have, the better.
"""

from collections.abc import Callable, Iterator
from decimal import Context, Decimal
from functools import lru_cache

import numpy as np

from ganger.domain.kube.node_selectors import selector_text
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import Mask, Points, Rows
from ganger.domain.nodes.plugins.node_affinity import NodeAffinityPlugin
from ganger.domain.nodes.plugins.plugin import ClusterFacts, TopologyFilter
from ganger.domain.nodes.plugins.score_plugin import TopologyScore, normalize_scores_with
from ganger.domain.nodes.topology_counts import HOSTNAME, SpreadCounts, TopologyCounts
from ganger.domain.nodes.verdict import FilterVerdict

REASON = "node(s) didn't match pod topology spread constraints"
UNLABELLED = f"{REASON} (missing required label)"


_DECIMAL_CONTEXT = Context(prec=40)


class PodTopologySpread(TopologyFilter, TopologyScore):
    """Filters and scores by spread constraints, as in kube-scheduler 1.37 (KEP-895, 3022, 3094)."""

    name = "PodTopologySpread"
    cause = "topology"
    weight = "pod_topology_spread"

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str]:
        affinity = NodeAffinityPlugin()
        selected = [node for node in cluster.nodes if not affinity.rules_out(node, shape)]
        for constraint in shape.spread:
            if not constraint.hard:
                continue
            key = constraint.topology_key
            if selected and not any(key in node.labels for node in selected):
                yield f"its spread constraint needs the label {key}, and no node that it selects has it"
            else:
                yield (
                    f"the number of Pods with {selector_text(constraint.selector)} may differ by at most "
                    f"{constraint.max_skew} between the values of {key}"
                )

    def verdict(self, counts: TopologyCounts, size: int) -> FilterVerdict:
        """The nodes where a hard constraint would be broken, and those that lack its label.

        The first constraint that a node fails gives the reason.
        """
        uneven, unlabelled = np.zeros((2, size), dtype=np.bool_)
        for spread in counts.hard:
            left = ~(uneven | unlabelled)
            lacking = spread.tally.domains < 0
            unlabelled |= left & lacking
            uneven |= left & ~lacking & _nodes_over_max_skew(spread)
        return FilterVerdict(self.name, {REASON: uneven, UNLABELLED: unlabelled}, unlabelled)

    def exclude_refused_nodes(self, nodes: Mask, counts: TopologyCounts) -> None:
        for spread in counts.hard:
            nodes &= ~_nodes_over_max_skew(spread)

    def allows_node(self, row: int, counts: TopologyCounts) -> bool:
        return not any(_domains_over_max_skew(spread)[spread.tally.domains[row]] for spread in counts.hard)

    def make_scorer(self, counts: TopologyCounts, rows: Rows) -> Callable[[], Points | None]:
        """Return a scorer that prefers the nodes whose domains have the fewest matching Pods.

        A domain's Pods weigh ln(number of domains + 2). Nodes that lack a label of some constraint score 0
        and are not compared with.
        """
        if not counts.soft:
            return _no_scores
        keyed = counts.soft[0].keyed[rows]
        compared = rows[keyed]
        weights = [_topology_weight(_count_domains(spread, compared)) for spread in counts.soft]
        if keyed.all():
            return lambda: _spread_scores(counts, compared, weights)

        def points() -> Points:
            some = np.zeros(len(rows), dtype=np.int64)
            some[keyed] = _spread_scores(counts, compared, weights)
            return some

        return points


def _no_scores() -> None:
    """Return None: without a soft constraint, all nodes score the same."""


def _nodes_over_max_skew(spread: SpreadCounts) -> Mask:
    """Return the nodes on which the Pod would exceed `maxSkew`, or that are in no domain."""
    return _domains_over_max_skew(spread).take(spread.tally.domains)


def _domains_over_max_skew(spread: SpreadCounts) -> Mask:
    """Return a mask of the domains where the Pod would exceed `maxSkew`, plus True for unlabelled nodes.

    The constraint must hold both without and with the nominated Pods.
    """
    counts, max_skew = spread.tally.by_domain, spread.constraint.max_skew
    crowded = np.ones(len(counts) + 1, dtype=np.bool_)
    np.greater(counts + (spread.own - spread.fewest(counts)), max_skew, out=crowded[:-1])
    if spread.nominated is not None:
        counts = counts + spread.nominated.by_domain
        crowded[:-1] |= counts + (spread.own - spread.fewest(counts)) > max_skew
    return crowded


def _spread_scores(counts: TopologyCounts, compared: Rows, weights: list[float]) -> Points:
    """Score the given nodes from 0 to 100: the fewer matching Pods in their domains, the higher."""
    crowding = np.zeros(len(compared))
    for spread, weight in zip(counts.soft, weights, strict=True):
        crowding += spread.tally.by_node.take(compared) * weight + (spread.constraint.max_skew - 1)
    return normalize_scores_with(np.floor(crowding + 0.5).astype(np.int64), _normalize_scores)


def _normalize_scores(crowding: Points, least: int, most: int) -> Points:
    return 100 * (most + least - crowding) // most if most else np.full_like(crowding, 100)


def _count_domains(spread: SpreadCounts, rows: Rows) -> int:
    """Count the domains of the nodes in `rows`. For the hostname label, every node is one."""
    if spread.constraint.topology_key == HOSTNAME:
        return len(rows)
    found: Mask = np.zeros(spread.tally.size, dtype=np.bool_)
    found[spread.tally.domains[rows]] = True
    return int(np.count_nonzero(found))


@lru_cache(maxsize=1024)
def _topology_weight(domains: int) -> float:
    """Return ln(domains + 2), computed with Decimal since `math.log` may differ between machines."""
    return float(Decimal(domains + 2).ln(_DECIMAL_CONTEXT))
