"""Scores each feasible node for one more Pod of a shape.

Scores are whole numbers. Where Kubernetes cuts them from floating point, so does this, with the same
operations in the same order: the quotient that should be 29 can come out just below it, and then counts 28.
Only sums, differences, products and quotients occur there, of which IEEE 754 defines every bit, so that
the result is the same on every machine.
"""

from operator import attrgetter

import msgspec
import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import Profile, Weights
from ganger.domain.nodes.eligibility import Eligibility, node_eligibility
from ganger.domain.nodes.node_columns import Points, Rows
from ganger.domain.nodes.node_usage import NodeUsage, ScoreInputAt
from ganger.domain.nodes.plugins import gpu_packing
from ganger.domain.nodes.plugins.registry import (
    CLAIM_SCORES,
    FACTS_SCORES,
    SCORES,
    TOPOLOGY_SCORES,
    USAGE_SCORES,
)
from ganger.domain.nodes.plugins.score_plugin import Score
from ganger.domain.nodes.topology_counts import relevant_topology_counts


class Scores(msgspec.Struct, frozen=True):
    """The scores of n feasible nodes, 0 to 100 for each plugin, and their weighted total.

    `rows` are the node indexes, ascending. `points` (by plugin name) and `total` follow that order.
    """

    rows: Rows
    points: dict[str, Points]
    total: Points


_POINTS_AT = tuple((plugin.score_single_node, attrgetter(plugin.weight)) for plugin in USAGE_SCORES)
"""Each usage score's `score_single_node` and weight getter, bound once: they run for every placed Pod."""


def plugin_weight(plugin: Score, weights: Weights) -> int:
    weight: int = getattr(weights, plugin.weight)
    return weight


def score_nodes(usage: NodeUsage, shape: PodShape, rows: Rows) -> Scores:
    """Score nodes with every plugin. Pass all feasible nodes, since some scores are normalized."""
    by_plugin = _claim_points_by_plugin(usage, shape, rows)
    shape = shape.without_claims
    eligible, around = node_eligibility(usage, shape), relevant_topology_counts(usage, shape)
    load, ask = usage.score_input(shape, rows), usage.request_vector(shape)
    for facts, raw in zip(FACTS_SCORES, eligible.raw, strict=True):
        by_plugin[facts.name] = facts.points(raw[rows])
    for use in USAGE_SCORES:
        by_plugin[use.name] = use.points(load, ask, usage.profile).astype(np.int64)
    for topology in TOPOLOGY_SCORES:
        near = None if around is None else topology.make_scorer(around, rows)()
        by_plugin[topology.name] = np.zeros(len(rows), dtype=np.int64) if near is None else near
    total = np.zeros(len(rows), dtype=np.int64)
    scoring = [plugin for plugin in SCORES if plugin.name in by_plugin]
    for plugin in scoring:
        total += by_plugin[plugin.name] * plugin_weight(plugin, usage.profile.weights)
    in_order = {plugin.name: by_plugin[plugin.name] for plugin in scoring}
    for other, points in eligible.added:
        in_order[other.name] = points[rows]
        total += in_order[other.name] * other.weight
    if usage.profile.packs_gpus:
        in_order[gpu_packing.NAME] = gpu_packing.packing_scores(usage, shape, rows)
        total += in_order[gpu_packing.NAME] * gpu_packing.WEIGHT
    return Scores(rows, in_order, total)


def _claim_points_by_plugin(usage: NodeUsage, shape: PodShape, rows: Rows) -> dict[str, Points]:
    """Return the node scores of each volume or device plugin that applies to the Pod, by plugin name."""
    if usage.claims is None or shape.claimant is None or not len(rows):
        return {}
    raw = usage.claims.scores(shape.claimant, rows)
    return {plugin.name: plugin.points(raw[plugin.name]) for plugin in CLAIM_SCORES if plugin.name in raw}


def score_by_claims(usage: NodeUsage, shape: PodShape, rows: Rows) -> Points:
    """Return each feasible node's weighted sum of the volume and device scores."""
    found, weights = _claim_points_by_plugin(usage, shape, rows), usage.profile.weights
    weighted = (
        found[each.name] * plugin_weight(each, weights) for each in CLAIM_SCORES if each.name in found
    )
    return sum(weighted, np.zeros(len(rows), dtype=np.int64))


def score_by_usage(
    usage: NodeUsage, shape: PodShape, rows: Rows | slice = slice(None), placed: Points | int = 0
) -> Points:
    """Return each node's weighted resource score for a Pod, with `placed` equal Pods added first."""
    load, ask, profile = usage.score_input(shape, rows, placed), usage.request_vector(shape), usage.profile
    first, *others = USAGE_SCORES
    points = first.points(load, ask, profile) * plugin_weight(first, profile.weights)
    for plugin in others:
        points = points + plugin.points(load, ask, profile) * plugin_weight(plugin, profile.weights)
    if profile.packs_gpus:
        points = points + gpu_packing.packing_scores(usage, shape, rows, placed) * gpu_packing.WEIGHT
    return points.astype(np.int64, copy=False)


def score_by_usage_at(usage: NodeUsage, shape: PodShape, row: int) -> int:
    """Return one node's weighted resource score, using plain integers, ten times faster than numpy."""
    points = (
        None if usage.uses_big_ints else _sum_usage_scores_at(usage.score_input_at(shape, row), usage.profile)
    )
    if points is None:
        return int(score_by_usage(usage, shape, np.array([row]))[0])
    if usage.profile.packs_gpus:
        points += gpu_packing.packing_score_of_node(usage, shape, row) * gpu_packing.WEIGHT
    return points


def _sum_usage_scores_at(load: ScoreInputAt, profile: Profile) -> int | None:
    """Sum the weighted resource scores of one node; None if a score of this profile needs arrays."""
    total, weights = 0, profile.weights
    for points_at, weight in _POINTS_AT:
        points = points_at(load, profile)
        if points is None:
            return None
        total += points * weight(weights)
    return total


def score_by_node_properties(eligible: Eligibility, rows: Rows, weights: Weights) -> Points:
    """Return the part of the total score from taints, node affinity, images and added plugins.

    It stays the same as long as the same nodes are feasible.
    """
    if eligible.indifferent:
        alike = sum(plugin.if_alike * plugin_weight(plugin, weights) for plugin in FACTS_SCORES)
        return np.full(len(rows), alike, dtype=np.int64)
    total = np.zeros(len(rows), dtype=np.int64)
    for plugin, raw in zip(FACTS_SCORES, eligible.raw, strict=True):
        total += plugin.points(raw[rows]) * plugin_weight(plugin, weights)
    for other, points in eligible.added:
        total += points[rows] * other.weight
    return total
