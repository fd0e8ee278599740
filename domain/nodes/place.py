"""Placing Pods of one shape, each on the node with the best score.

kube-scheduler does it in a loop: run the filters, score the nodes that are left, put the Pod on the best one,
start again with the next Pod. The result here is exactly that of the loop, with ties going to the first node
by name; a property test compares them. There are three ways to it, by what one placement can change:

- **Many Pods, no rules about other Pods.** A placement changes only its own node, so that one look at all
  nodes gives a whole run of placements (`greedy`). It ends early where a placement would change the scores of
  other nodes (`_valid`); the next run begins with new scores.
- **Few Pods, no rules about other Pods.** The scores of all nodes are kept for each shape, and updated for
  the nodes that have changed (`ranking`).
- **Rules about other Pods.** A placement can change every node. The loop runs, but it keeps what only a
  node's own Pods can change (`place_among_rules`).

A Pod with volumes or devices has a shape of its own, and takes one step of the plain loop.
"""

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.eligibility import Eligibility, eligibility
from ganger.domain.nodes.filter import feasible
from ganger.domain.nodes.greedy import Numbers, greedy_order
from ganger.domain.nodes.node_columns import Mask, Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place_among_rules import place_among_rules
from ganger.domain.nodes.plugins.registry import FACTS_SCORES
from ganger.domain.nodes.ranking import Ranking
from ganger.domain.nodes.score import by_claims, by_facts, by_resources, score
from ganger.domain.nodes.topology_counts import topology_counts

_SHORT = 16
"""Up to so many Pods are placed faster one by one than by sorting."""

_FEW = 4
"""Only for less than one node in so many does it pay to gather their columns before scoring."""


def place(usage: NodeUsage, shape: PodShape, count: int) -> list[int]:
    """Assume up to `count` Pods of `shape` in `usage` and return the row of each, in order.

    There are fewer rows if no more Pods fit.
    """
    if usage.claims is not None and shape.claimant is not None:
        return _place_one(usage, shape) if count else []
    if (counts := topology_counts(usage, shape)) is not None:
        return place_among_rules(usage, shape, counts, count)
    if count <= _SHORT and len(usage) and not shape.host_ports:
        return _place_in_turn(usage, shape, count)
    placed: list[int] = []
    while len(placed) < count:
        rows = _run(usage, shape, count - len(placed))
        if not rows:
            break
        usage.assume_all(rows, shape)
        placed += rows
    return placed


def _place_one(usage: NodeUsage, shape: PodShape) -> list[int]:
    rows = np.flatnonzero(feasible(usage, shape))
    if len(rows) == 0:
        return []
    plain = shape.without_claims
    if shape.host_ports or topology_counts(usage, plain) is not None:
        totals = score(usage, shape, rows).total
    else:  # the members of a gang differ only in their claims, so one ranking serves all
        totals = usage.cached(Ranking, plain).totals(rows) + by_claims(usage, shape, rows)
    row = int(rows[totals.argmax()])
    usage.assume(row, shape)
    return [row]


def _place_in_turn(usage: NodeUsage, shape: PodShape, count: int) -> list[int]:
    """`place` for a few Pods, one by one. The ranking stays for the next time that the shape is tried."""
    ranking = usage.cached(Ranking, shape)
    placed: list[int] = []
    while len(placed) < count and (row := ranking.best()) is not None:
        usage.assume(row, shape)
        ranking.catch_up(usage)
        placed.append(row)
    return placed


def _run(usage: NodeUsage, shape: PodShape, count: int) -> list[int]:
    """The rows of the next placements, as many as follow from one look at the nodes; none if none fits."""
    rows = np.flatnonzero(feasible(usage, shape))
    if len(rows) == 0 or (len(rows) == 1 and count == 1):
        return list(map(int, rows))
    eligible = eligibility(usage, shape)
    facts = by_facts(eligible, rows, usage.profile.weights)
    heads = facts + _resources_now(usage, shape, rows)
    if count == 1:
        return [int(rows[np.argmax(heads)])]

    def capacity(nodes: Numbers) -> Numbers:
        return usage.capacity(shape, rows[nodes], limit=count)

    def points(nodes: Numbers, steps: Numbers) -> Numbers:
        return facts[nodes] + by_resources(usage, shape, rows[nodes], placed=steps)

    nodes, steps = greedy_order(heads, capacity, points, count)
    if not eligible.indifferent:
        fills = steps + 1 == capacity(nodes)  # the last Pod that fits on its node
        nodes = nodes[: _valid(eligible, rows, nodes, fills)]
    return list(map(int, rows[nodes]))


def _resources_now(usage: NodeUsage, shape: PodShape, rows: Rows) -> Numbers:
    """`by_resources` for the next Pod on `rows`."""
    if len(rows) * _FEW < len(usage):
        return by_resources(usage, shape, rows)
    return by_resources(usage, shape)[rows]


def _valid(eligible: Eligibility, rows: Rows, nodes: Numbers, fills: Mask) -> int:
    """How many of the placements on `nodes` are made before the scores of other nodes change.

    Scores for taints and node affinity are relative to the highest raw score of all nodes on which the Pod
    fits. That changes when the last node with this raw score is full. `fills` says which placements fill
    their node.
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
