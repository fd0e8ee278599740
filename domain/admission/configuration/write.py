"""The configuration in force as a KubeSchedulerConfiguration, as `domain.admission` reads it again."""

from typing import Any

from ganger.domain.admission.configuration.policy import written_policy
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.profile import REQUESTED_TO_CAPACITY_RATIO, Profile
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import SchedulerConfigured
from ganger.domain.nodes.plugins.registry import FILTERS, SCORES

CONFIGURATION = Kind(
    name="KubeSchedulerConfiguration",
    group="kubescheduler.config.k8s.io",
    versions=("v1",),
    plural="kubeschedulerconfigurations",
    short=(),
    namespaced=False,
)
"""No kind of object: a cluster has one configuration, which has no name."""

Manifest = dict[str, Any]


def configuration_of(config: SchedulerConfigured) -> Manifest:
    """`config` with everything spelt out. The key `ganger` has what kube-scheduler has no field for."""
    return {
        "apiVersion": CONFIGURATION.api_version,
        "kind": CONFIGURATION.name,
        "percentageOfNodesToScore": 100,
        "podInitialBackoffSeconds": _seconds(config.initial_backoff_us),
        "podMaxBackoffSeconds": _seconds(config.max_backoff_us),
        "profiles": [_profile(name, config.profile_of(name)) for name in config.scheduler_names],
        "ganger": {**written_policy(config.gpu), "retry": config.retry, "siblings": config.siblings},
    }


def _seconds(us: int) -> int | float:
    return us / SECOND if us % SECOND else us // SECOND


def _profile(scheduler: str, profile: Profile) -> Manifest:
    weights = {score.name: getattr(profile.weights, score.weight) for score in SCORES}
    weights |= {score.name: score.weight for score in profile.added_scores}
    return {
        "schedulerName": scheduler,
        "plugins": {
            "filter": _plugin_set(
                [{"name": name} for name in (*FILTERS, *profile.added_filters) if profile.filters_by(name)],
                list(profile.disabled_filters),
            ),
            "score": _plugin_set(
                [{"name": name, "weight": weight} for name, weight in weights.items() if weight],
                [name for name, weight in weights.items() if not weight],
            ),
        },
        "pluginConfig": [
            {"name": "NodeResourcesFit", "args": {"scoringStrategy": _strategy(profile)}},
            {"name": "PodTopologySpread", "args": _spreading(profile)},
            {
                "name": "InterPodAffinity",
                "args": {"hardPodAffinityWeight": profile.hard_pod_affinity_weight},
            },
        ],
    }


def _plugin_set(enabled: list[Manifest], disabled: list[str]) -> Manifest:
    given: Manifest = {"enabled": enabled, "disabled": [{"name": name} for name in disabled]}
    return {key: plugins for key, plugins in given.items() if plugins}


def _strategy(profile: Profile) -> Manifest:
    strategy: Manifest = {
        "type": profile.strategy,
        "resources": [{"name": each.name, "weight": each.weight} for each in profile.resources],
    }
    if profile.strategy == REQUESTED_TO_CAPACITY_RATIO:
        points = [{"utilization": point.utilization, "score": point.score} for point in profile.curve]
        strategy["requestedToCapacityRatio"] = {"shape": points}
    return strategy


def _spreading(profile: Profile) -> Manifest:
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
