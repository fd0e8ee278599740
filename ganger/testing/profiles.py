"""Hypothesis strategies for profiles and configurations of the scheduler."""

from hypothesis import strategies as st

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.policy import ORDERS, GpuPolicy
from ganger.domain.kube.profile import (
    CPU_AND_MEMORY,
    STRATEGIES,
    CurvePoint,
    Profile,
    ScoredResource,
    Weights,
)
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.plugins.registry import FILTER_NAMES
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.testing.manifests import Manifest

_WEIGHT = st.integers(0, 100)


def score_curves() -> st.SearchStrategy[tuple[CurvePoint, ...]]:
    """Curves for RequestedToCapacityRatio: at least one point, with increasing utilization."""
    points = st.dictionaries(st.integers(0, 100), st.integers(0, 10), min_size=1, max_size=5)
    return points.map(
        lambda scores: tuple(
            CurvePoint(utilization=utilization, score=scores[utilization]) for utilization in sorted(scores)
        )
    )


def profiles() -> st.SearchStrategy[Profile]:
    """Profiles with any filters disabled, and any weights, including 0."""
    names = st.sampled_from(
        ["cpu", "memory", "pods", "ephemeral-storage", "nvidia.com/gpu", "example.com/none"]
    )
    resources = st.lists(st.builds(ScoredResource, names, st.integers(1, 100)), min_size=1, max_size=4)
    return st.builds(
        Profile,
        curve=score_curves(),
        disabled_filters=st.sets(st.sampled_from(FILTER_NAMES)).map(
            lambda off: tuple(filter(off.__contains__, FILTER_NAMES))
        ),
        hard_pod_affinity_weight=_WEIGHT,
        resources=st.just(CPU_AND_MEMORY) | resources.map(tuple),
        strategy=st.sampled_from(STRATEGIES),
        weights=st.builds(Weights, **dict.fromkeys(Weights.__struct_fields__, _WEIGHT)),
    )


def gpu_policies() -> st.SearchStrategy[GpuPolicy]:
    """Return a strategy for settings of the policy `gpu`, with each timeout off or under a minute."""
    lengths = st.sampled_from([0, 2 * SECOND, 30 * SECOND, None])
    return st.builds(
        GpuPolicy,
        gpu_resources=st.sampled_from([(), ("example.com/fpga",)]),
        hold_after_us=lengths,
        hold_factor_millionths=st.sampled_from([0, 100_000, 1_500_000, 4_000_000]),
        hold_for_lost_member_us=lengths,
        order=st.sampled_from(ORDERS),
        release_short_gang_after_us=lengths,
        stuck_after_us=lengths,
    )


def configurations() -> st.SearchStrategy[Manifest]:
    """Return a strategy for KubeSchedulerConfigurations of `default-scheduler`.

    None of them retries unschedulable groups periodically, so a test cluster comes to rest.
    """
    seconds = st.integers(1, 20)
    made = st.builds(
        SchedulerConfigured,
        gpu=st.none() | gpu_policies(),
        initial_backoff_us=seconds.map(lambda wait: wait * SECOND),
        max_backoff_us=seconds.map(lambda wait: (20 + wait) * SECOND),
        profiles=st.tuples(profiles()),
        siblings=st.sampled_from(["greedy", "lean"]),
    )
    return made.map(dump_configuration)
