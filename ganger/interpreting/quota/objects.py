"""Kueue's objects, reduced to the fields that it decides on, the same for each API version.

Amounts are integers in base units (millicores, bytes, counts) and times are microseconds. A policy is the
text that v1beta2 has for it; one that the model does not know leads to "cannot tell", not to an error.
"""

from collections.abc import Iterable, Mapping
from fractions import Fraction
from typing import NamedTuple

import msgspec

from ganger.domain.kube.node_selectors import LabelSelector, SelectorTerm
from ganger.domain.kube.taints import Taint, Toleration


class FlavorResource(NamedTuple):
    """A (flavor, resource) pair, by which Kueue counts all quota and usage."""

    flavor: str
    resource: str


class QuotaNode(NamedTuple):
    """A ClusterQueue or a Cohort as a node of the quota tree. The two kinds can have the same name."""

    kind: str
    name: str


class PairQuota(msgspec.Struct, frozen=True):
    """The quota of one resource in one flavor. None is a limit that is not set."""

    nominal: int = 0
    borrowing_limit: int | None = None
    lending_limit: int | None = None


class ResourceGroup(msgspec.Struct, frozen=True):
    """Resources that get one flavor together, and the flavors in the order in which they are tried."""

    resources: tuple[str, ...]
    flavors: tuple[str, ...]


class ResourceFlavor(msgspec.Struct, frozen=True, kw_only=True):
    """A kind of node. `topology` is `spec.topologyName`."""

    name: str
    node_labels: Mapping[str, str] = {}
    node_taints: tuple[Taint, ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    topology: str | None = None


class Cohort(msgspec.Struct, frozen=True, kw_only=True):
    """A Kueue Cohort: queues and cohorts that share quota. Implicit cohorts need no such object."""

    name: str
    parent: str | None = None
    quotas: Mapping[FlavorResource, PairQuota] = {}
    weight: Fraction = Fraction(1)

    @property
    def node(self) -> QuotaNode:
        return QuotaNode("Cohort", self.name)


class ClusterQueue(msgspec.Struct, frozen=True, kw_only=True):
    """A Kueue ClusterQueue with its quota and policies. As in Kueue, the default selects no namespace.

    `checks` maps each AdmissionCheck to the flavors that it applies to; none means all.
    """

    name: str
    cohort: str | None = None
    groups: tuple[ResourceGroup, ...] = ()
    quotas: Mapping[FlavorResource, PairQuota] = {}
    namespace_selector: LabelSelector = None
    queueing_strategy: str = "BestEffortFIFO"
    stop_policy: str = "None"
    when_can_borrow: str = "MayStopSearch"
    when_can_preempt: str = "TryNextFlavor"
    preference: str = "BorrowingOverPreemption"
    within_cluster_queue: str = "Never"
    reclaim_within_cohort: str = "Never"
    borrow_within_cohort: str = "Never"
    max_priority_threshold: int | None = None
    admission_mode: str = "NoAdmissionFairSharing"
    weight: Fraction = Fraction(1)
    checks: Mapping[str, tuple[str, ...]] = {}

    @property
    def node(self) -> QuotaNode:
        return QuotaNode("ClusterQueue", self.name)


class LocalQueue(msgspec.Struct, frozen=True, kw_only=True):
    """Kueue's LocalQueue: it leads from a namespace to a ClusterQueue."""

    namespace: str
    name: str
    cluster_queue: str
    stop_policy: str = "None"


class KueuePodSet(msgspec.Struct, frozen=True, kw_only=True):
    """A pod set of a Kueue Workload: a number of Pods with the same template.

    `requests` is for one Pod, as Kueue counts it (overhead, defaults and exclusions applied), without `pods`.
    `count` is without reclaimable Pods. `affinity` has the terms of the required node affinity.
    `required_topology` is a node label; `wants_topology` is set by any of the topology annotations.
    """

    name: str
    count: int
    requests: Mapping[str, int]
    min_count: int | None = None
    node_selector: Mapping[str, str] = {}
    affinity: tuple[SelectorTerm, ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    required_topology: str | None = None
    wants_topology: bool = False


class QuotaReservation(msgspec.Struct, frozen=True, kw_only=True):
    """The quota that Kueue has reserved for a Workload: its `status.admission`.

    `usage` is without reclaimable Pods. `flavors` is by pod set, then by resource.
    """

    cluster_queue: str
    usage: Mapping[FlavorResource, int]
    since_us: int = 0
    flavors: Mapping[str, Mapping[str, str]] = {}
    counts: Mapping[str, int] = {}


def total_request(pod_sets: Iterable[KueuePodSet], resource: str) -> int:
    return sum(each.count * each.requests.get(resource, 0) for each in pod_sets)


class KueueWorkload(msgspec.Struct, frozen=True, kw_only=True):
    """A job as Kueue sees it. `queue` is the name of its LocalQueue.

    `requeued_us` is the time of an eviction by a readiness timeout or a check, which then counts as its age.
    `requeue_at_us` is `status.requeueState.requeueAt`. `checks` has the state of each AdmissionCheck.
    `evicted` is the condition: with a reservation, the Workload is about to give its quota back.
    `kept_out` is the field that bars it from its queue, and its value. `replaces` is the key of the slice
    of an elastic job whose quota it takes over. Its pod sets then have only the Pods that it adds.
    """

    namespace: str
    name: str
    queue: str
    pod_sets: tuple[KueuePodSet, ...] = ()
    uid: str = ""
    priority: int = 0
    created_us: int = 0
    requeued_us: int | None = None
    requeue_at_us: int | None = None
    active: bool = True
    finished: bool = False
    evicted: bool = False
    checks: Mapping[str, str] = {}
    reservation: QuotaReservation | None = None
    kept_out: tuple[str, str] | None = None
    replaces: str | None = None

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}"

    @property
    def queue_order_time_us(self) -> int:
        return self.created_us if self.requeued_us is None else self.requeued_us


class QuotaObjects(msgspec.Struct, frozen=True, kw_only=True):
    """All objects that Kueue's decisions depend on, keyed by name, or by "namespace/name".

    `namespaces` has the labels of each Namespace that was read. `checks` has for each AdmissionCheck whether
    it is active. `unread` names the kinds, such as "ResourceFlavor", of which the input may lack objects:
    a missing object of such a kind gives "cannot tell"; any other is taken not to exist.
    `now_us` decides whether a backoff is over. `overdue_evictions` has the keys of the evicted Workloads
    that should have given their quota back long ago, and so are not expected to.
    """

    flavors: Mapping[str, ResourceFlavor] = {}
    cluster_queues: Mapping[str, ClusterQueue] = {}
    cohorts: Mapping[str, Cohort] = {}
    local_queues: Mapping[str, LocalQueue] = {}
    namespaces: Mapping[str, Mapping[str, str]] = {}
    checks: Mapping[str, bool] = {}
    workloads: Mapping[str, KueueWorkload] = {}
    fair_sharing: bool = False
    unread: frozenset[str] = frozenset()
    now_us: int = 0
    overdue_evictions: frozenset[str] = frozenset()
