"""The order in which a greedy loop places Pods of one shape, found by sorting.

The loop puts each Pod on the node with the best score, and of equal ones on the first node. That takes a look
at all nodes for each Pod. But a node's score depends only on how many Pods of the shape it already got. So
each node has a fixed sequence of scores, for its first Pod, its second, and so on, and the loop always takes
the best head of all sequences.

When the loop takes a node at score m, no other node has more than m. If the next score of that node is m or
higher, the loop takes it at once. So a step ranks by the *lowest* score before it in its sequence, itself
included, and the order of the loop is the sort by

    (lowest score so far, highest first; node; step)

whether scores fall or rise along a sequence. For example:

    node  scores  lowest so far
    a     9 5 7   9 5 5
    b     6 6     6 6            order: a b b a a

Only steps that can be among the first `count` are needed. The lowest score so far never rises along a
sequence, so the rest of it is left out as soon as it is below the `count` best steps found.
"""

from collections.abc import Callable

import numpy as np
from numpy.typing import NDArray

Numbers = NDArray[np.int64]

_GROWTH = 4
"""Sequences are computed to this depth, then to so many times the depth, where that is not enough."""


def greedy_order(
    heads: Numbers,
    capacity: Callable[[Numbers], Numbers],
    score: Callable[[Numbers, Numbers], Numbers],
    count: int,
) -> tuple[Numbers, Numbers]:
    """Place up to `count` identical Pods, each on the best-scoring node at its turn.

    Returns two arrays: each Pod's node, and its zero-based index among the Pods placed there. They are
    shorter than `count` if no more Pods fit.

    `heads` has each node's score for a first Pod. `capacity(nodes)` returns how many Pods fit on each, at
    least 1. `score(nodes, steps)` returns each node's score for Pod number `steps`.
    """
    total = len(heads)
    nodes = _top_nodes_by_first_score(heads, count)
    limits = np.minimum(capacity(nodes), count)
    lowest = heads[nodes]
    # The steps found so far, one a column: rank, node, step.
    best = np.stack([_rank_key(lowest, nodes, total), nodes, np.zeros_like(nodes)])
    depth = 1
    while True:
        # Retain the `count` best steps. The worst of them is what a deeper step must reach.
        ranks = best[0]
        cut = max(len(ranks) - count, 0)
        threshold = np.partition(ranks, cut)[cut]
        best = best[:, ranks >= threshold]
        deeper = (limits > depth) & (_rank_key(lowest, nodes, total) >= threshold)
        if not deeper.any():
            return _sort_steps_by_rank(best, count)
        # Go on with the nodes of which the last known step reaches it: no other can have a better one.
        nodes, limits, lowest = nodes[deeper], limits[deeper], lowest[deeper]
        steps = np.arange(depth, depth * _GROWTH)
        exists = steps < limits[:, None]
        which, step = np.nonzero(exists)
        scores = np.zeros(exists.shape, dtype=np.int64)
        scores[exists] = score(nodes[which], steps[step])
        lowest_so_far = np.minimum.accumulate(np.column_stack([lowest, scores]), axis=1)[:, 1:]
        lowest = lowest_so_far[:, -1]
        new = np.stack([_rank_key(lowest_so_far[exists], nodes[which], total), nodes[which], steps[step]])
        best = np.concatenate([best, new], axis=1)
        depth *= _GROWTH


def _rank_key(scores: Numbers, nodes: Numbers, total: int) -> Numbers:
    """Score and node as one number to sort by: larger for a better score, then for a smaller node."""
    return scores * total + (total - 1 - nodes)


def _top_nodes_by_first_score(heads: Numbers, count: int) -> Numbers:
    """Return the `count` nodes that score best for a first Pod, unordered. Only these can get a Pod."""
    nodes = np.arange(len(heads))
    if count >= len(heads):
        return nodes
    return np.argpartition(_rank_key(heads, nodes, len(heads)), -count)[-count:]


def _sort_steps_by_rank(ranked: Numbers, count: int) -> tuple[Numbers, Numbers]:
    """Sort placements best first, stably, and return the top `count` as (nodes, Pod index on the node)."""
    order = np.argsort(-ranked[0], kind="stable")[:count]
    return ranked[1, order], ranked[2, order]
