"""Writes the configuration in force as a KubeSchedulerConfiguration, which `read.py` reads again."""

from typing import Any

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.profile import REQUESTED_TO_CAPACITY_RATIO, Profile
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.plugins.registry import FILTER_NAMES, SCORES
from ganger.interpreting.admission.configuration.policy import dump_policy

CONFIGURATION = Kind(
    name="KubeSchedulerConfiguration",
    group="kubescheduler.config.k8s.io",
    versions=("v1",),
    plural="kubeschedulerconfigurations",
    short=(),
    namespaced=False,
)
"""The pseudo-kind of a cluster's one configuration, which has no name."""

Manifest = dict[str, Any]


def dump_configuration(config: SchedulerConfigured) -> Manifest:
    """Return `config` as a manifest with all defaults. The key `ganger` has ganger's own settings."""
    return {
        "apiVersion": CONFIGURATION.api_version,
        "kind": CONFIGURATION.name,
        "percentageOfNodesToScore": 100,
        "podInitialBackoffSeconds": _to_seconds(config.initial_backoff_us),
        "podMaxBackoffSeconds": _to_seconds(config.max_backoff_us),
        "profiles": [_dump_profile(name, config.profile_of(name)) for name in config.scheduler_names],
        "ganger": {**dump_policy(config.gpu), "retry": config.retry, "siblings": config.siblings},
    }


def _to_seconds(us: int) -> int | float:
    return us / SECOND if us % SECOND else us // SECOND


def _dump_profile(scheduler: str, profile: Profile) -> Manifest:
    weights = {score.name: getattr(profile.weights, score.weight) for score in SCORES}
    weights |= {score.name: score.weight for score in profile.added_scores}
    return {
        "schedulerName": scheduler,
        "plugins": {
            "filter": _dump_plugin_set(
                [
                    {"name": name}
                    for name in (*FILTER_NAMES, *profile.added_filters)
                    if profile.has_filter(name)
                ],
                list(profile.disabled_filters),
            ),
            "score": _dump_plugin_set(
                [{"name": name, "weight": weight} for name, weight in weights.items() if weight],
                [name for name, weight in weights.items() if not weight],
            ),
            **_dump_placement_score(profile.weights.node_resources_fit),
        },
        "pluginConfig": [
            {"name": "NodeResourcesFit", "args": {"scoringStrategy": _dump_scoring_strategy(profile)}},
            {"name": "PodTopologySpread", "args": _dump_spread_args(profile)},
            {
                "name": "InterPodAffinity",
                "args": {"hardPodAffinityWeight": profile.hard_pod_affinity_weight},
            },
        ],
    }


def _dump_placement_score(weight: int) -> Manifest:
    """Return the section that gives NodeResourcesFit its weight for placements, unless that weight is 1."""
    if weight == 1:
        return {}
    if weight == 0:
        return {"placementScore": {"disabled": [{"name": "NodeResourcesFit"}]}}
    return {"placementScore": {"enabled": [{"name": "NodeResourcesFit", "weight": weight}]}}


def _dump_plugin_set(enabled: list[Manifest], disabled: list[str]) -> Manifest:
    given: Manifest = {"enabled": enabled, "disabled": [{"name": name} for name in disabled]}
    return {key: plugins for key, plugins in given.items() if plugins}


def _dump_scoring_strategy(profile: Profile) -> Manifest:
    strategy: Manifest = {
        "type": profile.strategy,
        "resources": [{"name": each.name, "weight": each.weight} for each in profile.resources],
    }
    if profile.strategy == REQUESTED_TO_CAPACITY_RATIO:
        points = [{"utilization": point.utilization, "score": point.score} for point in profile.curve]
        strategy["requestedToCapacityRatio"] = {"shape": points}
    return strategy


def _dump_spread_args(profile: Profile) -> Manifest:
    spreading: Manifest = {"defaultingType": profile.defaulting_type}
    if profile.default_constraints:
        spreading["defaultConstraints"] = [
            {
                "maxSkew": each.max_skew,
                "topologyKey": each.topology_key,
                "whenUnsatisfiable": each.when_unsatisfiable,
            }
            for each in profile.default_constraints
        ]
    return spreading
