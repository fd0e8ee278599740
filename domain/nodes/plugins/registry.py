"""The filters and scores that ganger has, in the order of kube-scheduler's default profile.

Those of other packages are in `installed`.
"""

from collections.abc import Iterable
from typing import Any

from ganger.domain.errors import PluginError
from ganger.domain.kube.profile import Profile
from ganger.domain.nodes.plugins.balanced_allocation import NodeResourcesBalancedAllocation
from ganger.domain.nodes.plugins.claims.claim_plugin import ClaimPlugin, ClaimScore
from ganger.domain.nodes.plugins.claims.dynamic_resources import DynamicResources, FirstAvailableScore
from ganger.domain.nodes.plugins.claims.node_volume_limits import NodeVolumeLimits
from ganger.domain.nodes.plugins.claims.volume_binding import VolumeBinding
from ganger.domain.nodes.plugins.claims.volume_restrictions import VolumeRestrictions
from ganger.domain.nodes.plugins.claims.volume_zone import VolumeZone
from ganger.domain.nodes.plugins.image_locality import ImageLocality
from ganger.domain.nodes.plugins.installed import Plugin, installed
from ganger.domain.nodes.plugins.inter_pod_affinity import InterPodAffinity
from ganger.domain.nodes.plugins.node_affinity import NodeAffinityPlugin
from ganger.domain.nodes.plugins.node_declared_features import NodeDeclaredFeatures
from ganger.domain.nodes.plugins.node_name import NodeName
from ganger.domain.nodes.plugins.node_ports import NodePorts
from ganger.domain.nodes.plugins.node_resources_fit import NodeResourcesFit
from ganger.domain.nodes.plugins.node_unschedulable import NodeUnschedulable
from ganger.domain.nodes.plugins.plugin import Filter, NodeFilter, TopologyFilter, UsageFilter
from ganger.domain.nodes.plugins.pod_topology_spread import PodTopologySpread
from ganger.domain.nodes.plugins.score_plugin import FactsScore, Score, TopologyScore, UsageScore
from ganger.domain.nodes.plugins.taint_toleration import TaintToleration

DEFAULT_FILTERS: tuple[Filter, ...] = (
    NodeUnschedulable(),
    NodeName(),
    TaintToleration(),
    NodeAffinityPlugin(),
    NodePorts(),
    NodeResourcesFit(),
    VolumeRestrictions(),
    NodeVolumeLimits(),
    VolumeBinding(),
    VolumeZone(),
    PodTopologySpread(),
    InterPodAffinity(),
    DynamicResources(),
    NodeDeclaredFeatures(),
)

FILTER_NAMES = tuple(each.name for each in DEFAULT_FILTERS)
"""The names by which a configuration enables and disables filters."""

NODE_FILTERS = tuple(each for each in DEFAULT_FILTERS if isinstance(each, NodeFilter))
"""The filters that depend only on the Pod and the node itself."""

USAGE_FILTERS = tuple(each for each in DEFAULT_FILTERS if isinstance(each, UsageFilter))
"""The filters that also depend on what is in use on the node."""

TOPOLOGY_FILTERS = tuple(each for each in DEFAULT_FILTERS if isinstance(each, TopologyFilter))
"""The filters that also depend on the Pods of other nodes."""

CLAIM_PLUGINS = tuple(each for each in DEFAULT_FILTERS if isinstance(each, ClaimPlugin))
"""The filters that read the volumes and devices of a Pod."""

SCORES: tuple[Score, ...] = (
    TaintToleration(),
    NodeAffinityPlugin(),
    NodeResourcesFit(),
    VolumeBinding(),
    PodTopologySpread(),
    InterPodAffinity(),
    FirstAvailableScore(),
    NodeResourcesBalancedAllocation(),
    ImageLocality(),
)

FACTS_SCORES = tuple(each for each in SCORES if isinstance(each, FactsScore))
USAGE_SCORES = tuple(each for each in SCORES if isinstance(each, UsageScore))
TOPOLOGY_SCORES = tuple(each for each in SCORES if isinstance(each, TopologyScore))
CLAIM_SCORES = tuple(each for each in SCORES if isinstance(each, ClaimScore))

QUEUEING_HINTS = tuple(
    (each.name, each.rules_out) for each in DEFAULT_FILTERS if type(each).rules_out is not Filter.rules_out
)
"""The name and the queueing hint of each filter that has one."""

_BY_NAME: dict[str, Filter] = {each.name: each for each in DEFAULT_FILTERS}


def enabled_claim_plugins(profile: Profile) -> list[ClaimPlugin[Any]]:
    return [plugin for plugin in CLAIM_PLUGINS if profile.has_filter(plugin.name)]


def any_plugin_reads_pod_labels(added: Iterable[str]) -> bool:
    return any((found := _try_load_plugin(name)) is not None and found.reads_labels for name in added)


def filter_named(name: str) -> Filter | None:
    """Return the built-in or third-party filter of this name; None if it is missing or fails to load."""
    plugin = _BY_NAME.get(name) or _try_load_plugin(name)
    return plugin if isinstance(plugin, Filter) else None


def _try_load_plugin(name: str) -> Plugin | None:
    """Load a third-party plugin; None on failure, so that an event log stays readable without it."""
    try:
        return installed(name)
    except PluginError:
        return None
