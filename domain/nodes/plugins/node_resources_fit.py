"""NodeResourcesFit: a node must have room for everything a Pod requests.

As a score: how empty, how full, or how well filled a node is.
"""

from functools import lru_cache
from itertools import pairwise

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import (
    CPU_AND_MEMORY,
    LEAST_ALLOCATED,
    REQUESTED_TO_CAPACITY_RATIO,
    CurvePoint,
    Profile,
)
from ganger.domain.kube.resources import CPU, MEMORY, PODS, insufficient_text
from ganger.domain.nodes.node_columns import AmountArray, Mask
from ganger.domain.nodes.node_usage import NodeUsage, RequestVector, ScoreInput, ScoreInputAt
from ganger.domain.nodes.plugins.plugin import UsageFilter
from ganger.domain.nodes.plugins.score_plugin import UsageScore
from ganger.domain.nodes.verdict import FilterVerdict

_SCALE = 10
"""Points of the curve are scores from 0 to 10, scores of nodes are from 0 to 100."""


class NodeResourcesFit(UsageFilter, UsageScore):
    """Filters and scores nodes by their free resources, as in kube-scheduler 1.37."""

    name = "NodeResourcesFit"
    cause = "resources"
    weight = "node_resources_fit"

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        """Return whether `node` is too small for the Pod even when empty."""
        allocatable = node.allocatable
        if int(allocatable.get(PODS, 0)) < 1:
            return True
        for resource, amount in shape.requests:
            has = int(allocatable.get(resource, 0))
            if has == 0 and resource in shape.from_devices:
                continue  # on a node that does not advertise the resource, a DeviceClass may provide it
            if has < int(amount):
                return True
        return False

    def verdict(self, usage: NodeUsage, shape: PodShape) -> FilterVerdict:
        """Return the nodes that have too little free for the Pod, listed by insufficient resource.

        A node is marked unresolvable by preemption if the request exceeds its whole allocatable amount.
        """
        ask = usage.request_vector(shape)
        reasons: dict[str, Mask] = {insufficient_text(PODS): usage.free(usage.columns.column[PODS]) < 1}
        unresolvable = np.zeros(len(usage), dtype=np.bool_)
        for column, amount in ask.columns:
            reasons[insufficient_text(usage.columns.resources[column])] = usage.free(column) < amount
            unresolvable |= usage.allocatable[column] < amount
        for column, amount in ask.if_offered:
            short = _nodes_short_of_resource(usage, column, amount)
            reasons[insufficient_text(usage.columns.resources[column])] = short
            unresolvable |= short & (usage.allocatable[column] < amount)
        for resource in ask.unknown:
            reasons[insufficient_text(resource)] = unresolvable = np.ones(len(usage), dtype=np.bool_)
        return FilterVerdict(self.name, reasons, unresolvable)

    def exclude_refused_nodes(self, nodes: Mask, usage: NodeUsage, shape: PodShape) -> None:
        ask = usage.request_vector(shape)
        if ask.unknown:
            nodes[:] = False
            return
        nodes &= usage.free(usage.columns.column[PODS]) >= 1
        for column, amount in ask.columns:
            nodes &= usage.free(column) >= amount
        for column, amount in ask.if_offered:
            nodes &= ~_nodes_short_of_resource(usage, column, amount)

    def points(self, load: ScoreInput, ask: RequestVector, profile: Profile) -> AmountArray:
        """Score the utilization of nodes with the Pod, by the strategy of `profile`.

        A resource that a node has none of is left out. Source: kube-scheduler 1.37, LeastAllocated,
        MostAllocated and RequestedToCapacityRatio.
        """
        if _uses_default_strategy(profile):
            return _least_allocated_score(load)
        by_ratio = profile.strategy == REQUESTED_TO_CAPACITY_RATIO
        total, weights = np.zeros(load.scored.shape, dtype=np.int64)
        cpu, memory = zip(load.allocatable, load.scored, strict=True)
        amounts = {CPU: cpu, MEMORY: memory, **load.others}
        for resource in profile.resources:
            if resource.name in amounts:
                allocatable, asked = amounts[resource.name]
                points = _resource_score(allocatable, asked, profile)
                counts = (allocatable > 0) & (points > 0) if by_ratio else allocatable > 0
                total += np.where(counts, points * resource.weight, 0)
                weights += np.where(counts, resource.weight, 0)
        half = weights // 2 if by_ratio else 0  # the mean of ratios is rounded, the others are cut off
        mean: AmountArray = (total + half) // np.maximum(weights, 1)
        return mean

    def score_single_node(self, load: ScoreInputAt, profile: Profile) -> int | None:
        """Score one node by LeastAllocated on cpu and memory; None if the profile scores differently."""
        if not _uses_default_strategy(profile):
            return None
        cpu = max(load.cpu - load.scored_cpu, 0) * 100 // max(load.cpu, 1)
        memory = max(load.memory - load.scored_memory, 0) * 100 // max(load.memory, 1)
        return (cpu + memory) >> (load.cpu > 0 and load.memory > 0)


def _nodes_short_of_resource(usage: NodeUsage, column: int, amount: int) -> Mask:
    short: Mask = usage.nodes_enforcing_resource(column) & (usage.free(column) < amount)
    return short


def _uses_default_strategy(profile: Profile) -> bool:
    """Whether nodes are compared by what is left of cpu and memory, as in the default profile."""
    return profile.strategy == LEAST_ALLOCATED and profile.resources == CPU_AND_MEMORY


def _least_allocated_score(load: ScoreInput) -> AmountArray:
    """Return each node's LeastAllocated score: the mean percentage of cpu and memory left free."""
    cpu, memory = _percent_left(load.allocatable, load.scored, load.divisor)
    # The share of a resource that a node has none of is 0, so that the sum is the other one's.
    mean: AmountArray = (cpu + memory) >> load.both
    return mean


def _resource_score(allocatable: AmountArray, asked: AmountArray, profile: Profile) -> NDArray[np.int64]:
    """Score each node's utilization of one resource. Meaningless for nodes without that resource."""
    if profile.strategy == LEAST_ALLOCATED:
        return _percent_left(allocatable, asked, np.maximum(allocatable, 1)).astype(np.int64)
    percent = np.minimum(asked, allocatable) * 100 // np.maximum(allocatable, 1)
    utilization: NDArray[np.int64] = percent.astype(np.int64)
    if profile.strategy == REQUESTED_TO_CAPACITY_RATIO:
        return _scores_by_utilization(profile.curve).take(utilization)
    return utilization


def _percent_left(allocatable: AmountArray, asked: AmountArray, divisor: AmountArray) -> AmountArray:
    left: AmountArray = np.maximum(allocatable - asked, 0)
    return left * 100 // divisor


@lru_cache(maxsize=64)
def _scores_by_utilization(points: tuple[CurvePoint, ...]) -> NDArray[np.int64]:
    """Interpolate the RequestedToCapacityRatio curve into a table of scores for 0 to 100 percent."""
    scores = np.full(101, points[-1].score * _SCALE, dtype=np.int64)
    scores[: points[0].utilization + 1] = points[0].score * _SCALE
    for left, right in pairwise(points):
        rise, width = (right.score - left.score) * _SCALE, right.utilization - left.utilization
        for step in range(1, width + 1):
            cut_toward_zero = abs(rise) * step // width
            scores[left.utilization + step] = left.score * _SCALE + (
                cut_toward_zero if rise > 0 else -cut_toward_zero
            )
    return scores
