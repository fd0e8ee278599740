"""The profile by which a scheduler filters and scores nodes.

Every name is that of kube-scheduler's configuration API, kubescheduler.config.k8s.io/v1. A field at
its default is left out of the bytes, so that the default profile is `{}`.
"""

import msgspec

from ganger.domain.kube.resources import CPU, MEMORY, PODS

DEFAULT_SCHEDULER = "default-scheduler"
"""The scheduler of Pods that name none."""

LEAST_ALLOCATED = "LeastAllocated"
MOST_ALLOCATED = "MostAllocated"
REQUESTED_TO_CAPACITY_RATIO = "RequestedToCapacityRatio"
STRATEGIES = (LEAST_ALLOCATED, MOST_ALLOCATED, REQUESTED_TO_CAPACITY_RATIO)


class Setting(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel", gc=False):
    """Base of all parts of a profile. Fields are sorted by their names on the wire."""


class Weights(Setting, frozen=True, kw_only=True):
    """The weight of each score; 0 if it is off. Source: kube-scheduler 1.37, default profile."""

    balanced_allocation: int = 1
    dynamic_resources: int = 2
    image_locality: int = 1
    inter_pod_affinity: int = 2
    node_affinity: int = 2
    node_resources_fit: int = 1
    pod_topology_spread: int = 2
    taint_toleration: int = 3
    volume_binding: int = 1


class ScoredResource(Setting, frozen=True):
    """A resource that NodeResourcesFit scores, and its weight."""

    name: str
    weight: int = 1


class CurvePoint(Setting, frozen=True, kw_only=True):
    """A point of the curve of RequestedToCapacityRatio: `score` 0 to 10, `utilization` in percent."""

    score: int
    utilization: int


class DefaultConstraint(Setting, frozen=True, kw_only=True):
    """A spread constraint for Pods without any that belong to a Service, a ReplicaSet or a StatefulSet."""

    max_skew: int
    topology_key: str
    when_unsatisfiable: str


class AddedScore(Setting, frozen=True):
    """A score of another package, and what a point of it counts in the total."""

    name: str
    weight: int = 1


CPU_AND_MEMORY = (ScoredResource(CPU), ScoredResource(MEMORY))


class Profile(Setting, frozen=True, kw_only=True):
    """How one scheduler chooses nodes.

    `added_filters` and `added_scores` are those of other packages, by name. `disabled_filters` are in the
    order of the default profile. `strategy` is how NodeResourcesFit scores `resources`, with `curve` for
    RequestedToCapacityRatio. `default_constraints` are only stored: there are no Services and ReplicaSets.

    `unranked` is never stored. The policy `gpu` adds its score to a profile, and keeps the `weights` there.
    """

    added_filters: tuple[str, ...] = ()
    added_scores: tuple[AddedScore, ...] = ()
    curve: tuple[CurvePoint, ...] = ()
    default_constraints: tuple[DefaultConstraint, ...] = ()
    defaulting_type: str = "System"
    disabled_filters: tuple[str, ...] = ()
    hard_pod_affinity_weight: int = 1
    resources: tuple[ScoredResource, ...] = CPU_AND_MEMORY
    strategy: str = LEAST_ALLOCATED
    unranked: Weights | None = None
    weights: Weights = Weights()

    @property
    def packs_gpus(self) -> bool:
        return self.unranked is not None

    @property
    def other_resources(self) -> list[str]:
        """The scored resources besides cpu and memory; the number of Pods never counts."""
        return [each.name for each in self.resources if each.name not in (CPU, MEMORY, PODS)]

    def filters_by(self, plugin: str) -> bool:
        return plugin not in self.disabled_filters

    # What the fast ways of placing ask, which put several rules together.

    @property
    def checks_resources(self) -> bool:
        """Whether a node must have enough free of what a Pod requests."""
        return "NodeResourcesFit" not in self.disabled_filters

    @property
    def checks_ports(self) -> bool:
        """Whether two Pods cannot have the same port of a node."""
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
