"""The results of the quota model and their reasons, as data. Sentences are made elsewhere."""

from collections.abc import Mapping
from enum import IntEnum
from typing import Literal

import msgspec

from ganger.domain.kube.taints import Taint
from ganger.interpreting.quota.objects import FlavorResource, KueueWorkload, QuotaNode, QuotaObjects

VictimReason = Literal[
    "InClusterQueue", "InCohortReclamation", "InCohortReclaimWhileBorrowing", "InCohortFairSharing"
]
ProtectionRule = Literal[
    "withinClusterQueue",  # it is Never
    "reclaimWithinCohort",  # it is Never
    "priority",  # the policy is on, but their priority is not lower
    "mustBorrow",  # the waiting Workload would itself be above its nominalQuota
    "withinQuota",  # their queue, or a cohort above it, does not borrow
    "stopped",  # their queue is not active
    "fairShare",  # their share is not high enough
    "notEnough",  # they may be preempted, but that does not free enough
]
StopCause = Literal[
    "finished",
    "deactivated",  # spec.active is false
    "keptOut",  # `field` has `value`, so the Workload is in no queue
    "backoff",  # until the Workload's requeue_at_us
    "checkRefused",  # an AdmissionCheck reports `value`: Retry or Rejected
    "missing",  # the LocalQueue, ClusterQueue, ResourceFlavor or AdmissionCheck does not exist
    "held",  # the LocalQueue or ClusterQueue has the stopPolicy `value`
    "checkInactive",
    "namespaceNotSelected",
    # With those below, the outcome is "unknown".
    "unread",  # the object is not in the input, and may exist
    "cycle",  # `value` has the cohorts: "a > b > a"
    "unknownPolicy",  # `field` has `value`
    "notModelled",  # `field` has `value`, which makes the answer depend on what the objects do not show
    "cutOff",  # the cycles of the ClusterQueue's tree took too many steps, and were not played to their end
]


class QueueStop(msgspec.Struct, frozen=True):
    """A reason that stops a Workload whatever the quota, and the object at fault ("ns/name" or name)."""

    cause: StopCause
    kind: str
    name: str
    field: str = ""
    value: str = ""

    @property
    def cannot_tell(self) -> bool:
        return self.cause in ("unread", "cycle", "unknownPolicy", "notModelled", "cutOff")


class FitGrade(IntEnum):
    """How well a flavor serves a request; higher is better."""

    NO = 0
    NO_VICTIMS = 1
    PREEMPTS = 2
    RECLAIMS = 3
    FITS = 4


class BindingLimit(msgspec.Struct, frozen=True):
    """The quota field that limits a queue. For "nominalQuota", it is the total of the root cohort."""

    node: QuotaNode
    field: Literal["nominalQuota", "borrowingLimit"]
    amount: int


class QuotaVictim(msgspec.Struct, frozen=True):
    """A Workload, by its key, that is preempted."""

    workload: str
    cluster_queue: str
    reason: VictimReason


class ProtectedWorkloads(msgspec.Struct, frozen=True):
    """Workloads of one queue that use the needed quota, and the rule that prevents their preemption.

    The rule comes from the policies of the preemptor's queue. Setting `borrowWithinCohort` can lift
    "mustBorrow".
    """

    rule: ProtectionRule
    cluster_queue: str
    workloads: tuple[str, ...]


class ResourceGrade(msgspec.Struct, frozen=True, kw_only=True):
    """How well one resource request of a pod set fits the quota of one flavor.

    `request` includes the requests of earlier pod sets. `free` is available now, `most` if no quota were in
    use. `limit` is the quota field that blocks the request; None if it fits. `level` is 0 unless it borrows.
    `protected` lists the Workloads that cannot be preempted, for the grades NO and NO_VICTIMS.
    """

    pair: FlavorResource
    grade: FitGrade
    request: int
    free: int
    most: int
    level: int = 0
    limit: BindingLimit | None = None
    protected: tuple[ProtectedWorkloads, ...] = ()


class FlavorGrade(msgspec.Struct, frozen=True, kw_only=True):
    """How well one ResourceFlavor fits a pod set.

    `out` is why the flavor is excluded regardless of quota, if it is. "topology" means that only one of the
    pod set and the flavor has a topology.
    """

    pod_set: str
    flavor: str
    grade: FitGrade
    level: int = 0
    chosen: bool = False
    out: Literal["taint", "nodeSelector", "nodeAffinity", "topology"] | None = None
    taint: Taint | None = None
    resources: tuple[ResourceGrade, ...] = ()

    @property
    def fits_if_quota_is_unused(self) -> bool:
        return self.out is None and all(each.request <= each.most for each in self.resources)


class Admission(msgspec.Struct, frozen=True, kw_only=True):
    """Kueue's predicted decision on a Workload. "admitted" means it has quota; checks may be pending.

    `flavors` (by pod set, then resource), `counts` and `usage` are empty unless it is admitted or preempts.
    One that waits has `stops`; or `ahead`, a head of its queue that lets none pass; or `blocked_by`, waiting
    Workloads that block the quota or get it first; or `uncovered` resources; or `no_topology`. Else `grades`
    shows why. `grades` is for the full counts, and is filled also beside `ahead` and `blocked_by`.
    `protected` shows why there are no victims for the chosen flavors together.
    """

    outcome: Literal["admitted", "preempts", "waits", "unknown"]
    cluster_queue: str | None = None
    flavors: Mapping[str, Mapping[str, str]] = {}
    counts: Mapping[str, int] = {}
    usage: Mapping[FlavorResource, int] = {}
    level: int = 0
    victims: tuple[QuotaVictim, ...] = ()
    checks: tuple[str, ...] = ()
    stops: tuple[QueueStop, ...] = ()
    ahead: str | None = None
    blocked_by: tuple[str, ...] = ()
    uncovered: tuple[str, ...] = ()
    no_topology: bool = False
    grades: tuple[FlavorGrade, ...] = ()
    protected: tuple[ProtectedWorkloads, ...] = ()


class QuotaEviction(msgspec.Struct, frozen=True):
    """A Workload loses its quota. `by` is the preemptor's key, or None; `reason` is Kueue's word."""

    workload: str
    reason: str
    by: str | None = None


class Settlement(msgspec.Struct, frozen=True, kw_only=True):
    """The state in which Kueue's cycles end, if no job finishes and evicted Workloads release their quota.

    `admitted` lists in order the Workloads that gain and retain quota, with their victims; one of them may
    have been evicted earlier. `unknown` has the Workloads whose outcome cannot be predicted. `at_rest` is
    False if Workloads preempt each other endlessly.
    """

    objects: QuotaObjects
    admitted: Mapping[str, Admission] = {}
    evicted: tuple[QuotaEviction, ...] = ()
    unknown: Mapping[str, tuple[QueueStop, ...]] = {}
    at_rest: bool = True


class TopologyQuestion(msgspec.Struct, frozen=True, kw_only=True):
    """A query whether a Workload's Pods fit on the nodes of their flavors, in their topology domains.

    `flavors` has the flavor of each pod set that is placed by topology. `without` names Workloads whose Pods
    are ignored; `emptied` ignores those of all. `beside` are the Workloads that the simulation has admitted.
    """

    workload: KueueWorkload
    flavors: Mapping[str, str]
    counts: Mapping[str, int]
    without: frozenset[str] = frozenset()
    beside: tuple[KueueWorkload, ...] = ()
    emptied: bool = False
