"""The profile by which a scheduler filters and scores nodes.

Every name is that of kube-scheduler's configuration API, kubescheduler.config.k8s.io/v1. A field at
its default is left out of the bytes, so that the default profile is `{}`.
"""

import msgspec

from ganger.domain.kube.resources import CPU, MEMORY, PODS

DEFAULT_SCHEDULER = "default-scheduler"
"""The scheduler of Pods that name none."""

GANGER_SCHEDULER = "ganger"
"""The name under which `ganger schedule` runs by default."""

LEAST_ALLOCATED = "LeastAllocated"
MOST_ALLOCATED = "MostAllocated"
REQUESTED_TO_CAPACITY_RATIO = "RequestedToCapacityRatio"
STRATEGIES = (LEAST_ALLOCATED, MOST_ALLOCATED, REQUESTED_TO_CAPACITY_RATIO)


class Setting(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel", gc=False):
    """Base of all parts of a profile. Fields are sorted by their names on the wire."""


class Weights(Setting, frozen=True, kw_only=True):
    """The weight of each score; 0 if it is off. Source: kube-scheduler 1.37, default profile."""

    balanced_allocation: int = 1
    """The weight of NodeResourcesBalancedAllocation."""
    dynamic_resources: int = 2
    """The weight of DynamicResources."""
    image_locality: int = 1
    """The weight of ImageLocality."""
    inter_pod_affinity: int = 2
    """The weight of InterPodAffinity."""
    node_affinity: int = 2
    """The weight of NodeAffinity."""
    node_resources_fit: int = 1
    """The weight of NodeResourcesFit."""
    pod_topology_spread: int = 2
    """The weight of PodTopologySpread."""
    taint_toleration: int = 3
    """The weight of TaintToleration."""
    volume_binding: int = 1
    """The weight of VolumeBinding."""


class ScoredResource(Setting, frozen=True):
    """A resource that NodeResourcesFit scores, and its weight."""

    name: str
    """The name of the resource, such as `cpu`."""
    weight: int = 1
    """The weight of the resource in the score."""


class CurvePoint(Setting, frozen=True, kw_only=True):
    """A point of the curve of RequestedToCapacityRatio."""

    score: int
    """The score at this utilization, from 0 to 10."""
    utilization: int
    """The requested share of a resource, in percent."""


class DefaultConstraint(Setting, frozen=True, kw_only=True):
    """A spread constraint for Pods without any that belong to a Service, a ReplicaSet or a StatefulSet."""

    max_skew: int
    """By how many Pods the domains may differ."""
    topology_key: str
    """The node label whose values are the domains."""
    when_unsatisfiable: str
    """`DoNotSchedule` or `ScheduleAnyway`."""


class AddedScore(Setting, frozen=True):
    """A score of another package, and what a point of it counts in the total."""

    name: str
    """The name of the score plugin."""
    weight: int = 1
    """What a point of this score counts in the total."""


CPU_AND_MEMORY = (ScoredResource(CPU), ScoredResource(MEMORY))


class Profile(Setting, frozen=True, kw_only=True):
    """How one scheduler chooses nodes."""

    added_filters: tuple[str, ...] = ()
    """The names of the filters of other packages."""
    added_scores: tuple[AddedScore, ...] = ()
    """The scores of other packages."""
    curve: tuple[CurvePoint, ...] = ()
    """The curve by which the strategy RequestedToCapacityRatio scores."""
    default_constraints: tuple[DefaultConstraint, ...] = ()
    """The default constraints of PodTopologySpread. They are only stored, and are not applied."""
    defaulting_type: str = "System"
    """The `defaultingType` of PodTopologySpread: `System` or `List`."""
    disabled_filters: tuple[str, ...] = ()
    """The names of the filters that are off, in the order of the default profile."""
    hard_pod_affinity_weight: int = 1
    """What the required affinity of a running Pod counts in InterPodAffinity's score."""
    resources: tuple[ScoredResource, ...] = CPU_AND_MEMORY
    """The resources that NodeResourcesFit scores."""
    strategy: str = LEAST_ALLOCATED
    """How NodeResourcesFit scores: `LeastAllocated`, `MostAllocated` or `RequestedToCapacityRatio`."""
    unranked: Weights | None = None
    """Never stored. The policy `gpu` adds its score to a profile, and keeps the former `weights` here."""
    weights: Weights = Weights()
    """The weight of each score plugin."""

    @property
    def packs_gpus(self) -> bool:
        return self.unranked is not None

    @property
    def extra_scored_resources(self) -> list[str]:
        """The scored resources besides cpu and memory; the number of Pods never counts."""
        return [each.name for each in self.resources if each.name not in (CPU, MEMORY, PODS)]

    def has_filter(self, plugin: str) -> bool:
        return plugin not in self.disabled_filters

    # What the fast ways of placing ask, which put several rules together.

    @property
    def checks_resources(self) -> bool:
        """Whether the filter NodeResourcesFit is enabled."""
        return "NodeResourcesFit" not in self.disabled_filters

    @property
    def checks_ports(self) -> bool:
        """Whether the filter NodePorts, which prevents host port conflicts, is enabled."""
        return "NodePorts" not in self.disabled_filters

    @property
    def checks_spreading(self) -> bool:
        """Whether topology spread constraints rule nodes out."""
        return "PodTopologySpread" not in self.disabled_filters

    @property
    def checks_pod_affinity(self) -> bool:
        """Whether required affinity and anti-affinity between Pods rule nodes out."""
        return "InterPodAffinity" not in self.disabled_filters


DEFAULT_PROFILE = Profile()
