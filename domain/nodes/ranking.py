"""The best node for the next Pod of a shape, kept up to date while Pods are placed.

Members of a group can differ in shape, and are tried in turn: a, b, a, b. Then each shape has one Pod to
place at a time, and there is nothing to sort (`greedy`). A Ranking keeps the total score of every node for
one shape. When this shape comes up again, only nodes that got Pods since are scored again, and the best node
is one argmax away.

This is right as long as no rules about other Pods apply: then a Pod changes what fits, and what cpu and
memory score, on its own node only. One thing remains. Scores for taints and for node affinity are relative to
the best of all nodes on which the Pod fits. So they are computed again when that set changes (`_score_all`).
"""

from typing import Final

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.node_columns import Points, Rows
from ganger.domain.nodes.node_usage import NodeCache, NodeUsage
from ganger.domain.nodes.score import by_facts, by_resources, by_resources_at

_DOES_NOT_FIT: Final = -1
"""Less than any score."""

_FEW: Final = 16
"""Up to so many nodes, plain Python is faster than numpy."""


class Ranking(NodeCache):
    """The scores of the nodes of `usage`, at least one, for Pods of `shape`, which has no host ports.

    Rules about other Pods are never looked at, even if some apply now: a ranking can be handed on to a
    NodeUsage in which none do.
    """

    def __init__(self, usage: NodeUsage, shape: PodShape) -> None:
        super().__init__(usage)
        self._shape, self._weights = shape, usage.profile.weights
        self._eligible = eligibility(usage, shape)
        outer = usage.unchanged_outer()
        if outer is None:
            self._fits = self._eligible.allowed & (usage.capacity(shape, slice(None), limit=1) > 0)
            self._points = by_resources(usage, shape)
        else:
            outer_usage, rows = outer
            whole = outer_usage.cached(Ranking, shape)
            self._fits, self._points = whole._fits[rows], whole._points[rows]
            self._seen = 0  # what was touched here is not in `whole`
        self._score_all()

    def best(self) -> int | None:
        """The row of the best node, of equal ones the first; None if the Pod fits on none."""
        row = int(self._total.argmax())
        return row if self._total[row] > _DOES_NOT_FIT else None

    def totals(self, rows: Rows) -> Points:
        """The scores of `rows`, if other filters leave only these of the nodes on which the Pod fits."""
        return self._points[rows] + by_facts(self._eligible, rows, self._weights)

    def _score_all(self) -> None:
        """Compute the total scores of all nodes: for resources, and for facts such as taints."""
        rows = np.flatnonzero(self._fits)
        total = self._points
        if not self._eligible.indifferent:
            self._facts: Points = np.zeros_like(self._points)
            self._facts[rows] = by_facts(self._eligible, rows, self._weights)
            total = self._points + self._facts
        self._total: Points = np.where(self._fits, total, _DOES_NOT_FIT)

    def _own_arrays(self) -> None:
        self._fits, self._points, self._total = self._fits.copy(), self._points.copy(), self._total.copy()

    def _update(self, usage: NodeUsage, touched: list[int]) -> None:
        if len(touched) <= _FEW:
            self._update_each(usage, touched)
            return
        rows, shape = np.array(touched), self._shape
        fits = self._eligible.allowed[rows] & (usage.capacity(shape, rows, limit=1) > 0)
        indifferent = self._eligible.indifferent
        same_set = indifferent or np.array_equal(fits, self._fits[rows])
        self._fits[rows] = fits
        self._points[rows] = total = by_resources(usage, shape, rows)
        if not indifferent:
            if not same_set:
                self._score_all()
                return
            total = total + self._facts[rows]
        self._total[rows] = np.where(fits, total, _DOES_NOT_FIT)

    def _update_each(self, usage: NodeUsage, rows: list[int]) -> None:
        """The same, node by node."""
        shape, indifferent = self._shape, self._eligible.indifferent
        same_set = True
        for row in rows:
            fits = bool(self._eligible.allowed[row]) and usage.capacity_at(shape, row, limit=1) > 0
            same_set = same_set and (indifferent or fits == self._fits[row])
            self._fits[row] = fits
            self._points[row] = total = by_resources_at(usage, shape, row)
            if not indifferent:
                total += int(self._facts[row])
            self._total[row] = total if fits else _DOES_NOT_FIT
        if not same_set:
            self._score_all()
