"""NodeResourcesBalancedAllocation: a node is the better, the more evenly cpu and memory are used."""

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.profile import Profile
from ganger.domain.nodes.node_columns import Points, floating
from ganger.domain.nodes.node_usage import Ask, Load, LoadAt
from ganger.domain.nodes.plugins.score_plugin import UsageScore


class NodeResourcesBalancedAllocation(UsageScore):
    """Source: kube-scheduler 1.37, NodeResourcesBalancedAllocation."""

    name = "NodeResourcesBalancedAllocation"
    weight = "balanced_allocation"

    def points(self, load: Load, ask: Ask, profile: Profile) -> Points:
        """How much nearer to each other the Pod brings the utilisations of cpu and memory.

        75 where they stay as far apart as they are, between 50 and 100; 0 for Pods that request neither.
        """
        if not ask.requested.any():
            return np.zeros(load.both.shape, dtype=np.int64)
        before, after = _balance(load)
        points: Points = 50 + ((50 + after - before) >> 1)
        return points

    def points_at(self, load: LoadAt, profile: Profile) -> int:
        """The same of one node."""
        if not (load.requested_cpu or load.requested_memory):
            return 0
        before = _balance_at(load, load.used_cpu, load.used_memory)
        after = _balance_at(
            load, load.used_cpu + load.requested_cpu, load.used_memory + load.requested_memory
        )
        return 50 + ((50 + after - before) >> 1)


def _balance(load: Load) -> NDArray[np.int64]:
    """100 less half of what lies between the utilisations in percent, before and after, shape (2, n); 100
    where a node lacks cpu or memory.

    The operations are those of Kubernetes in floating point, in its order, since their result is cut: what
    comes out just below a whole number loses a point.
    """
    cpu, memory = np.minimum(floating(load.used) / floating(load.divisor)[:, np.newaxis], 1)
    deviation: NDArray[np.float64] = np.abs((cpu - memory) / 2) * load.both
    return ((1 - deviation) * 100).astype(np.int64)


def _balance_at(load: LoadAt, used_cpu: int, used_memory: int) -> int:
    if not (load.cpu and load.memory):
        return 100
    cpu, memory = min(float(used_cpu) / load.cpu, 1), min(float(used_memory) / load.memory, 1)
    return int((1 - abs((cpu - memory) / 2)) * 100)
