"""GPUPacking, the score of the policy `gpu`: fill the nodes that are in use, so that others stay whole.

A Pod with GPUs gets the most points on the node with the fewest free. A Pod without gets one point on nodes
that have none. Scores count in three ranks, each of which only breaks the ties of the one before:

1. the preferences of the Pod, and the scores that the profile sets
2. packing
3. what kube-scheduler scores by default: cpu, memory and images
"""

from typing import Final

import numpy as np
from msgspec.structs import asdict, replace

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import DEFAULT_PROFILE, Profile, Weights
from ganger.domain.nodes.node_columns import Points, Rows
from ganger.domain.nodes.node_usage import NodeUsage

NAME: Final = "GPUPacking"
WEIGHT: Final = 1_000
MAX_FIRST_RANK_WEIGHT: Final = 10_000
"""With a larger weight in the first rank, totals would not fit int64."""

_MAX_POINTS: Final = 9_999
_FIRST_RANK: Final = WEIGHT * (_MAX_POINTS + 1)
_DEFAULT_SCORES: Final = ("balanced_allocation", "image_locality", "node_resources_fit")


@bounded_cache(64, key_bytes=8192)
def with_gpu_packing(profile: Profile) -> Profile:
    """Return the profile with the GPU packing score added.

    Weights are scaled so that packing outranks the default scores, but not Pod preferences or configured
    scores.
    """
    weights, default = asdict(profile.weights), DEFAULT_PROFILE
    last = {name for name in _DEFAULT_SCORES if weights[name] == getattr(default.weights, name)}
    if (profile.strategy, profile.resources) != (default.strategy, default.resources):
        last.discard("node_resources_fit")
    ranked = {name: weight * (1 if name in last else _FIRST_RANK) for name, weight in weights.items()}
    return replace(
        profile,
        added_scores=tuple(replace(each, weight=each.weight * _FIRST_RANK) for each in profile.added_scores),
        unranked=profile.weights,
        weights=Weights(**ranked),
    )


def packing_scores(usage: NodeUsage, shape: PodShape, rows: Rows | slice, placed: Points | int = 0) -> Points:
    """Score nodes higher the fewer GPUs they have free, with `placed` equal Pods added first."""
    gpu_requests = usage.request_vector(shape).gpus
    if not gpu_requests:
        return (~usage.columns.has_gpus[rows]).astype(np.int64)
    has, used = usage.allocatable, usage.used
    free = sum(np.maximum(has[each][rows] - used[each][rows] - placed * n, 0) for each, n in gpu_requests)
    return _MAX_POINTS - np.asarray(np.minimum(free, _MAX_POINTS), dtype=np.int64)


def packing_score_of_node(usage: NodeUsage, shape: PodShape, row: int) -> int:
    gpu_requests = usage.request_vector(shape).gpus
    if not gpu_requests:
        return int(not usage.columns.has_gpus[row])
    free: int = sum(
        max(usage.allocatable.item(each, row) - usage.used.item(each, row), 0) for each, _ in gpu_requests
    )
    return _MAX_POINTS - min(free, _MAX_POINTS)
