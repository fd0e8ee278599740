"""Placing Pods of one shape, each on the node with the best score.

kube-scheduler does it in a loop: run the filters, score the nodes that are left, put the Pod on the best one,
start again with the next Pod. The result here is exactly that of the loop, with ties going to the first node
by name; a property test compares them. There are three ways to it, by what one placement can change:

- **Many Pods, no rules about other Pods.** A placement changes only its own node, so that one look at all
  nodes gives a whole run of placements (`greedy_order`). It ends early where a placement would change the
  scores of other nodes (`_count_placements_before_rescore`); the next run begins with new scores.
- **Few Pods, no rules about other Pods.** The scores of all nodes are cached for each shape, and updated for
  the nodes that have changed (`NodeRanking`).
- **Rules about other Pods.** A placement can change every node. The loop runs, but it caches what only a
  node's own Pods can change (`_place_with_inter_pod_rules`).

A Pod with volumes or devices has a shape of its own, and takes one step of the plain loop.
"""

from typing import Final

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import Weights
from ganger.domain.nodes.eligibility import Eligibility, node_eligibility
from ganger.domain.nodes.filter import feasible_nodes, nodes_passing_pod_rules
from ganger.domain.nodes.greedy import Numbers, greedy_order
from ganger.domain.nodes.node_columns import Mask, Points, Rows
from ganger.domain.nodes.node_usage import NodeCache, NodeUsage
from ganger.domain.nodes.plugins.registry import FACTS_SCORES, TOPOLOGY_SCORES
from ganger.domain.nodes.score import (
    plugin_weight,
    score_by_claims,
    score_by_node_properties,
    score_by_usage,
    score_by_usage_at,
    score_nodes,
)
from ganger.domain.nodes.topology_counts import TopologyCounts, relevant_topology_counts

_MAX_PLACED_SINGLY = 16
"""Up to so many Pods are placed faster one by one than by sorting."""

_GATHER_RATIO = 4
"""Only for less than one node in so many does it pay to gather their columns before scoring."""

_LOOKAHEAD_PODS = 8
"""Scores are computed for all nodes together up to so many Pods on each."""
_LOOKAHEAD_GROWTH = 4
"""Beyond that they are computed for one node at a time, up to so many times the Pods that it has."""

_DOES_NOT_FIT: Final = -1
"""Less than any score."""

_FEW_NODES: Final = 16
"""Up to so many nodes, plain Python is faster than numpy."""


def place_pods(usage: NodeUsage, shape: PodShape, count: int) -> list[int]:
    """Assume up to `count` equal Pods, each on the best node, and return the node indexes in order.

    The list is shorter than `count` if not all Pods fit.
    """
    if usage.claims is not None and shape.claimant is not None:
        return _place_pod_with_claims(usage, shape) if count else []
    if (counts := relevant_topology_counts(usage, shape)) is not None:
        return _place_with_inter_pod_rules(usage, shape, counts, count)
    if count <= _MAX_PLACED_SINGLY and len(usage) and not shape.host_ports:
        return _place_pods_one_by_one(usage, shape, count)
    placed: list[int] = []
    while len(placed) < count:
        rows = _rows_for_next_pods(usage, shape, count - len(placed))
        if not rows:
            break
        usage.assume_all(rows, shape)
        placed += rows
    return placed


def _place_pod_with_claims(usage: NodeUsage, shape: PodShape) -> list[int]:
    rows = np.flatnonzero(feasible_nodes(usage, shape))
    if len(rows) == 0:
        return []
    plain = shape.without_claims
    if shape.host_ports or relevant_topology_counts(usage, plain) is not None:
        totals = score_nodes(usage, shape, rows).total
    else:  # the members of a gang differ only in their claims, so one ranking serves all
        totals = usage.cached(NodeRanking, plain).total_scores(rows) + score_by_claims(usage, shape, rows)
    row = int(rows[totals.argmax()])
    usage.assume(row, shape)
    return [row]


def _place_pods_one_by_one(usage: NodeUsage, shape: PodShape, count: int) -> list[int]:
    """Assume a few Pods in turn, each on the currently best node, and return the node indexes.

    The node ranking stays cached for later Pods of the same shape.
    """
    ranking = usage.cached(NodeRanking, shape)
    placed: list[int] = []
    while len(placed) < count and (row := ranking.best_row()) is not None:
        usage.assume(row, shape)
        ranking.catch_up(usage)
        placed.append(row)
    return placed


def _rows_for_next_pods(usage: NodeUsage, shape: PodShape, count: int) -> list[int]:
    """Return node indexes for as many Pods as one scoring pass can place; empty if no Pod fits."""
    rows = np.flatnonzero(feasible_nodes(usage, shape))
    if len(rows) == 0 or (len(rows) == 1 and count == 1):
        return list(map(int, rows))
    eligible = node_eligibility(usage, shape)
    facts = score_by_node_properties(eligible, rows, usage.profile.weights)
    heads = facts + _resource_scores(usage, shape, rows)
    if count == 1:
        return [int(rows[np.argmax(heads)])]

    def count_fitting_pods(nodes: Numbers) -> Numbers:
        return usage.count_fitting_pods(shape, rows[nodes], limit=count)

    def score_of_nth_pod(nodes: Numbers, steps: Numbers) -> Numbers:
        return facts[nodes] + score_by_usage(usage, shape, rows[nodes], placed=steps)

    nodes, steps = greedy_order(heads, count_fitting_pods, score_of_nth_pod, count)
    if not eligible.indifferent:
        fills = steps + 1 == count_fitting_pods(nodes)  # the last Pod that fits on its node
        nodes = nodes[: _count_placements_before_rescore(eligible, rows, nodes, fills)]
    return list(map(int, rows[nodes]))


def _resource_scores(usage: NodeUsage, shape: PodShape, rows: Rows) -> Numbers:
    if len(rows) * _GATHER_RATIO < len(usage):
        return score_by_usage(usage, shape, rows)
    return score_by_usage(usage, shape)[rows]


def _count_placements_before_rescore(eligible: Eligibility, rows: Rows, nodes: Numbers, fills: Mask) -> int:
    """Count how many of the planned placements are valid before all nodes must be scored again.

    Taint and node affinity scores are normalized by the highest raw score of all feasible nodes, so they
    change once the last node with that score is full. `fills` marks the placements that fill their node.
    """
    valid = len(nodes)
    for plugin, numbers in zip(FACTS_SCORES, eligible.raw, strict=True):
        raw = numbers[rows]
        at_most = raw == raw.max()
        if not plugin.relative or at_most.all():
            continue
        gone = np.flatnonzero(fills & at_most[nodes])
        if len(gone) == np.count_nonzero(at_most):
            valid = min(valid, int(gone[-1]) + 1)
    return valid


# Placing Pods of one shape to which rules about other Pods apply: affinity, anti-affinity, spreading.
#
# A placement can change every node: it may rule out a whole zone, or make it better. So the plain loop runs,
# one step a Pod: filter, score, take the best node. A step is fast since it computes only what the last
# placement can have changed:
#
# - What a node's own Pods decide (whether one more fits, and what cpu and memory score) changes only on the
#   node that got the Pod. `_LookAhead` computes it for the next Pods of all nodes in one go.
# - What depends on the set of feasible nodes, such as the weight of each domain, is cached until that set
#   changes (`_FeasibleNodes`).
# - The topology counts are updated for the one Pod, not counted again.


def _place_with_inter_pod_rules(
    usage: NodeUsage, shape: PodShape, counts: TopologyCounts, count: int
) -> list[int]:
    """Assume up to `count` Pods that are subject to affinity or spread rules; return their node indexes.

    The Pod counts per topology domain are updated after each Pod, the node usage once at the end.
    """
    assert shape.peer is not None
    eligible, weights = node_eligibility(usage, shape), usage.profile.weights
    ahead = _LookAhead(usage, shape, eligible.allowed, count)
    feasible = _FeasibleNodes(eligible, counts, np.zeros(len(usage), dtype=np.bool_), weights)
    placed: list[int] = []
    while len(placed) < count:
        mask = ahead.open & nodes_passing_pod_rules(counts, usage)
        if not np.array_equal(mask, feasible.mask):
            feasible = _FeasibleNodes(eligible, counts, mask, weights)
        if len(feasible.rows) == 0:
            break
        row = feasible.best_row(ahead.points)
        counts.count_placed_pod(shape.peer, row, 1)
        placed.append(row)
        ahead.record_placement(row)
    usage.assume_all(placed, shape, informed=counts)
    return placed


class _FeasibleNodes:
    """The nodes on which the next Pod fits, with scoring data that is cached until that set changes."""

    def __init__(self, eligible: Eligibility, counts: TopologyCounts, mask: Mask, weights: Weights) -> None:
        self.mask = mask
        self.rows = np.flatnonzero(mask)
        self._facts = None if eligible.indifferent else score_by_node_properties(eligible, self.rows, weights)
        self._topology = [
            (plugin.make_scorer(counts, self.rows), weight)
            for plugin in TOPOLOGY_SCORES
            if (weight := plugin_weight(plugin, weights))
        ]

    def best_row(self, points: Numbers) -> int:
        """Return the index of the best-scoring feasible node, given the resource scores of all nodes."""
        if len(self.rows) == 1:
            return int(self.rows[0])
        total = points.take(self.rows)
        if self._facts is not None:
            total += self._facts
        for points_now, weight in self._topology:
            if (found := points_now()) is not None:
                total += found * weight
        return int(self.rows[total.argmax()])


class _LookAhead:
    """Precomputed resource fit and scores of each node, for the next Pods of a shape.

    `open` marks the allowed nodes on which one more Pod fits. `points` has each node's score for that Pod.
    """

    def __init__(self, usage: NodeUsage, shape: PodShape, allowed: Mask, count: int) -> None:
        self._usage, self._shape = usage, shape
        self._every = np.arange(len(usage))
        self._left = np.where(allowed, usage.count_fitting_pods(shape, self._every, limit=count), 0)
        self.open: Mask = self._left > 0
        self.points = score_by_usage(usage, shape)
        self._placed: dict[int, int] = {}
        self._levels: list[Numbers] = [self.points.copy()]
        """The scores of Pod number 0, 1, … on every node."""
        self._deeper: dict[int, Numbers] = {}
        """By row, the scores of the Pods from number `_LOOKAHEAD_PODS` on, as far as they are known."""

    def record_placement(self, row: int) -> None:
        """Count one more Pod on a node. Close the node if it is full, else set its score for the next Pod."""
        self._left[row] -= 1
        if self._left[row] == 0:
            self.open[row] = False
            return
        placed = self._placed[row] = self._placed.get(row, 0) + 1
        # The scores for a node's first Pods are computed for all nodes at once.
        if placed < _LOOKAHEAD_PODS:
            if placed == len(self._levels):  # it is the first node with so many
                self._levels.append(
                    self._resource_scores_for_nth_pod(self._every, np.full_like(self._every, placed))
                )
            self.points[row] = self._levels[placed][row]
            return
        # Those for later Pods are computed for this node alone, many Pods ahead.
        deeper = self._deeper.get(row, self.points[:0])  # at first an empty array of the scores' type
        if placed - _LOOKAHEAD_PODS == len(deeper):  # the known scores are used up
            steps = np.arange(placed, _LOOKAHEAD_GROWTH * placed)
            deeper = self._deeper[row] = np.concatenate(
                [deeper, self._resource_scores_for_nth_pod(np.full_like(steps, row), steps)]
            )
        self.points[row] = deeper[placed - _LOOKAHEAD_PODS]

    def _resource_scores_for_nth_pod(self, rows: Rows, steps: Numbers) -> Numbers:
        """Return each given node's resource score for a Pod, with `steps` equal Pods added before it."""
        return score_by_usage(self._usage, self._shape, rows, placed=steps)


# The best node for the next Pod of a shape, kept up to date while Pods are placed.
#
# Members of a group can differ in shape, and are tried in turn: a, b, a, b. Then each shape has one Pod to
# place at a time, and there is nothing to sort (`greedy_order`). A Ranking caches the total score of every
# node for one shape. When this shape comes up again, only nodes that got Pods since are scored again, and the
# best node is one argmax away.
#
# This is right as long as no rules about other Pods apply: then a Pod changes what fits, and what cpu and
# memory score, on its own node only. One thing remains. Scores for taints and for node affinity are relative
# to the best of all nodes on which the Pod fits. So they are computed again when that set changes
# (`_score_all`).


class NodeRanking(NodeCache):
    """The cached scores of all nodes for one Pod shape. Needs at least one node, and no host ports.

    It always ignores inter-Pod affinity and spread rules, so that a copy of the NodeUsage without such rules
    can reuse it.
    """

    def __init__(self, usage: NodeUsage, shape: PodShape) -> None:
        super().__init__(usage)
        self._shape, self._weights = shape, usage.profile.weights
        self._eligible = node_eligibility(usage, shape)
        outer = usage.outer_usage_if_unchanged()
        if outer is None:
            self._fits = self._eligible.allowed & (usage.count_fitting_pods(shape, slice(None), limit=1) > 0)
            self._points = score_by_usage(usage, shape)
        else:
            outer_usage, rows = outer
            whole = outer_usage.cached(NodeRanking, shape)
            self._fits, self._points = whole._fits[rows], whole._points[rows]
            self._seen = 0  # what was touched here is not in `whole`
        self._score_all()

    def best_row(self) -> int | None:
        """Return the index of the best-scoring node, the first on a tie; None if the Pod fits nowhere."""
        row = int(self._total.argmax())
        return row if self._total[row] > _DOES_NOT_FIT else None

    def total_scores(self, rows: Rows) -> Points:
        """Return the total scores of the given nodes, normalized as if only they were feasible."""
        return self._points[rows] + score_by_node_properties(self._eligible, rows, self._weights)

    def _score_all(self) -> None:
        rows = np.flatnonzero(self._fits)
        total = self._points
        if not self._eligible.indifferent:
            self._facts: Points = np.zeros_like(self._points)
            self._facts[rows] = score_by_node_properties(self._eligible, rows, self._weights)
            total = self._points + self._facts
        self._total: Points = np.where(self._fits, total, _DOES_NOT_FIT)

    def _unshare_arrays(self) -> None:
        self._fits, self._points, self._total = self._fits.copy(), self._points.copy(), self._total.copy()

    def _recompute_rows(self, usage: NodeUsage, touched: list[int]) -> None:
        if len(touched) <= _FEW_NODES:
            self._update_node_by_node(usage, touched)
            return
        rows, shape = np.array(touched), self._shape
        fits = self._eligible.allowed[rows] & (usage.count_fitting_pods(shape, rows, limit=1) > 0)
        indifferent = self._eligible.indifferent
        same_set = indifferent or np.array_equal(fits, self._fits[rows])
        self._fits[rows] = fits
        self._points[rows] = total = score_by_usage(usage, shape, rows)
        if not indifferent:
            if not same_set:
                self._score_all()
                return
            total = total + self._facts[rows]
        self._total[rows] = np.where(fits, total, _DOES_NOT_FIT)

    def _update_node_by_node(self, usage: NodeUsage, rows: list[int]) -> None:
        shape, indifferent = self._shape, self._eligible.indifferent
        same_set = True
        for row in rows:
            fits = bool(self._eligible.allowed[row]) and usage.count_fitting_pods_at(shape, row, limit=1) > 0
            same_set = same_set and (indifferent or fits == self._fits[row])
            self._fits[row] = fits
            self._points[row] = total = score_by_usage_at(usage, shape, row)
            if not indifferent:
                total += int(self._facts[row])
            self._total[row] = total if fits else _DOES_NOT_FIT
        if not same_set:
            self._score_all()
