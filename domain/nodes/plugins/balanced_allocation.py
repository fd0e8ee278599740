"""NodeResourcesBalancedAllocation: a node is the better, the more evenly cpu and memory are used."""

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.profile import Profile
from ganger.domain.nodes.node_columns import Points, to_float_array
from ganger.domain.nodes.node_usage import RequestVector, ScoreInput, ScoreInputAt
from ganger.domain.nodes.plugins.score_plugin import UsageScore


class NodeResourcesBalancedAllocation(UsageScore):
    """Prefers nodes whose cpu and memory are used evenly, like this plugin of kube-scheduler 1.37."""

    name = "NodeResourcesBalancedAllocation"
    weight = "balanced_allocation"

    def points(self, load: ScoreInput, ask: RequestVector, profile: Profile) -> Points:
        """Score how much closer the Pod brings the utilisations of cpu and memory to each other.

        75 where they stay as far apart as they are, between 50 and 100; 0 for Pods that request neither.
        """
        if not ask.requested.any():
            return np.zeros(load.both.shape, dtype=np.int64)
        before, after = _balance_scores(load)
        points: Points = 50 + ((50 + after - before) >> 1)
        return points

    def score_single_node(self, load: ScoreInputAt, profile: Profile) -> int:
        if not (load.requested_cpu or load.requested_memory):
            return 0
        before = _balance_score_at(load, load.used_cpu, load.used_memory)
        after = _balance_score_at(
            load, load.used_cpu + load.requested_cpu, load.used_memory + load.requested_memory
        )
        return 50 + ((50 + after - before) >> 1)


def _balance_scores(load: ScoreInput) -> NDArray[np.int64]:
    """Score how evenly each node's cpu and memory are used, before and after adding the Pod: shape (2, n).

    A score is 100 minus half the gap between the two percentages; 100 if a node has no cpu or no memory. The
    floating-point operations are in Kubernetes' order, because truncation can turn a rounding error into a
    point.
    """
    cpu, memory = np.minimum(to_float_array(load.used) / to_float_array(load.divisor)[:, np.newaxis], 1)
    deviation: NDArray[np.float64] = np.abs((cpu - memory) / 2) * load.both
    return ((1 - deviation) * 100).astype(np.int64)


def _balance_score_at(load: ScoreInputAt, used_cpu: int, used_memory: int) -> int:
    if not (load.cpu and load.memory):
        return 100
    cpu, memory = min(float(used_cpu) / load.cpu, 1), min(float(used_memory) / load.memory, 1)
    return int((1 - abs((cpu - memory) / 2)) * 100)
