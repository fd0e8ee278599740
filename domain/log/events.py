"""The types of event that a log can have, and no others.

Names and fields are in users' logs for ever: a change is a new schema version with an upcaster (`upcasters`).
Fields are in the alphabetical order of their names on the wire, so that encoding a payload gives canonical
bytes. `object` is always the whole manifest as admitted, in canonical JSON; the reducer reads what scheduling
needs of it.
"""

from functools import lru_cache
from typing import Literal, TypeAlias, get_args

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.kube.policy import GPU, KUBE_SCHEDULER, GpuPolicy
from ganger.domain.kube.profile import DEFAULT_PROFILE, DEFAULT_SCHEDULER, Profile
from ganger.domain.kube.resources import Amount
from ganger.domain.kube.versions.rules import ClusterVersion, Evidence


class Fact(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel", gc=False):
    """Base of all payloads. A field at its default is left out of the bytes."""


class Deletion(Fact, frozen=True, kw_only=True):
    """A deletion that was requested at `at` (microseconds); `grace` is in seconds."""

    at: int
    grace: int


class Wait(Fact, frozen=True, kw_only=True):
    """A pending Pod of a real cluster has waited `since` a time (microseconds), by what the cluster tells.

    `ungated` says that it had gates until then, or may have had. If Kueue has admitted it, `since` is the
    creation of its Workload, and `admitted` is since when the Pod itself could be tried.
    """

    admitted: int | None = None
    since: int
    ungated: bool = False


class Added(Fact, frozen=True, kw_only=True):
    """An object was created. `key` is `namespace/name`, or `name` for a cluster-wide kind."""

    key: str
    object: msgspec.Raw


class Updated(Fact, frozen=True, kw_only=True):
    """An object was replaced by `object`, or only marked for deletion."""

    deletion: Deletion | None = None
    key: str
    object: msgspec.Raw | UnsetType = UNSET


class Deleted(Fact, frozen=True, kw_only=True):
    """An object was deleted."""

    key: str
    uid: str


class NodeAdded(Added, frozen=True):
    """A node joined the cluster."""


class NodeUpdated(Updated, frozen=True):
    """A node's spec, labels or status changed."""


class NodeDeleted(Deleted, frozen=True):
    """A node was deleted; its Pods stay until something deletes them."""


class PodAdded(Fact, frozen=True, kw_only=True):
    """A Pod was created, pending or already bound to `node`."""

    group: str | None = None
    key: str
    node: str | None = None
    object: msgspec.Raw
    wait: Wait | None = None


class PodUpdated(Fact, frozen=True, kw_only=True):
    """A Pod changed: its whole `object`, or its `status` alone, or a deletion began.

    `spared` says that its eviction was called off before a real cluster had deleted it. A `wait` comes alone.
    """

    deletion: Deletion | None = None
    group: str | None = None
    key: str
    node: str | None = None
    object: msgspec.Raw | UnsetType = UNSET
    spared: bool = False
    status: msgspec.Raw | UnsetType = UNSET
    wait: Wait | None = None


class PodDeleted(Fact, frozen=True, kw_only=True):
    """A Pod was deleted."""

    group: str | None = None
    key: str
    node: str | None = None
    uid: str


class PodGroupAdded(Added, frozen=True):
    """A PodGroup was created; Pods that name it may be older."""


class PodGroupUpdated(Updated, frozen=True):
    """A PodGroup's minCount changed, or its deletion waits for its Pods (protection finalizer)."""


class PodGroupDeleted(Deleted, frozen=True):
    """A PodGroup was deleted; its pending members wait for a new one with its name."""


class CompositePodGroupAdded(Added, frozen=True):
    """A CompositePodGroup was created."""


class CompositePodGroupUpdated(Updated, frozen=True):
    """A CompositePodGroup changed, or its deletion waits for its children."""


class CompositePodGroupDeleted(Deleted, frozen=True):
    """A CompositePodGroup was deleted."""


class WorkloadAdded(Added, frozen=True):
    """A Workload was created."""


class WorkloadUpdated(Updated, frozen=True):
    """A Workload changed."""


class WorkloadDeleted(Deleted, frozen=True):
    """A Workload was deleted."""


class PriorityClassAdded(Added, frozen=True):
    """A PriorityClass was created."""


class PriorityClassUpdated(Updated, frozen=True):
    """A PriorityClass changed."""


class PriorityClassDeleted(Deleted, frozen=True):
    """A PriorityClass was deleted; objects keep the priority that it gave them."""


class PodDisruptionBudgetAdded(Added, frozen=True):
    """A PodDisruptionBudget was created."""


class PodDisruptionBudgetUpdated(Updated, frozen=True):
    """A PodDisruptionBudget changed."""


class PodDisruptionBudgetDeleted(Deleted, frozen=True):
    """A PodDisruptionBudget was deleted."""


class NamespaceAdded(Added, frozen=True):
    """A Namespace was created."""


class NamespaceUpdated(Updated, frozen=True):
    """A Namespace changed."""


class NamespaceDeleted(Deleted, frozen=True):
    """A Namespace was deleted."""


class PersistentVolumeAdded(Added, frozen=True):
    """A PersistentVolume was created."""


class PersistentVolumeUpdated(Updated, frozen=True):
    """A PersistentVolume changed."""


class PersistentVolumeDeleted(Deleted, frozen=True):
    """A PersistentVolume was deleted."""


class PersistentVolumeClaimAdded(Added, frozen=True):
    """A PersistentVolumeClaim was created."""


class PersistentVolumeClaimUpdated(Updated, frozen=True):
    """A PersistentVolumeClaim changed."""


class PersistentVolumeClaimDeleted(Deleted, frozen=True):
    """A PersistentVolumeClaim was deleted."""


class StorageClassAdded(Added, frozen=True):
    """A StorageClass was created."""


class StorageClassUpdated(Updated, frozen=True):
    """A StorageClass changed."""


class StorageClassDeleted(Deleted, frozen=True):
    """A StorageClass was deleted."""


class CSINodeAdded(Added, frozen=True):
    """A CSINode was created."""


class CSINodeUpdated(Updated, frozen=True):
    """A CSINode changed."""


class CSINodeDeleted(Deleted, frozen=True):
    """A CSINode was deleted."""


class VolumeAttachmentAdded(Added, frozen=True):
    """A VolumeAttachment was created."""


class VolumeAttachmentUpdated(Updated, frozen=True):
    """A VolumeAttachment changed."""


class VolumeAttachmentDeleted(Deleted, frozen=True):
    """A VolumeAttachment was deleted."""


class CSIDriverAdded(Added, frozen=True):
    """A CSIDriver was created."""


class CSIDriverUpdated(Updated, frozen=True):
    """A CSIDriver changed."""


class CSIDriverDeleted(Deleted, frozen=True):
    """A CSIDriver was deleted."""


class CSIStorageCapacityAdded(Added, frozen=True):
    """A CSIStorageCapacity was created."""


class CSIStorageCapacityUpdated(Updated, frozen=True):
    """A CSIStorageCapacity changed."""


class CSIStorageCapacityDeleted(Deleted, frozen=True):
    """A CSIStorageCapacity was deleted."""


class DeviceClassAdded(Added, frozen=True):
    """A DeviceClass was created."""


class DeviceClassUpdated(Updated, frozen=True):
    """A DeviceClass changed."""


class DeviceClassDeleted(Deleted, frozen=True):
    """A DeviceClass was deleted."""


class ResourceSliceAdded(Added, frozen=True):
    """A ResourceSlice was created."""


class ResourceSliceUpdated(Updated, frozen=True):
    """A ResourceSlice changed."""


class ResourceSliceDeleted(Deleted, frozen=True):
    """A ResourceSlice was deleted."""


class ResourceClaimAdded(Added, frozen=True):
    """A ResourceClaim was created."""


class ResourceClaimUpdated(Updated, frozen=True):
    """A ResourceClaim changed."""


class ResourceClaimDeleted(Deleted, frozen=True):
    """A ResourceClaim was deleted."""


class ResourceClaimTemplateAdded(Added, frozen=True):
    """A ResourceClaimTemplate was created."""


class ResourceClaimTemplateUpdated(Updated, frozen=True):
    """A ResourceClaimTemplate changed."""


class ResourceClaimTemplateDeleted(Deleted, frozen=True):
    """A ResourceClaimTemplate was deleted."""


class DeviceTaintRuleAdded(Added, frozen=True):
    """A DeviceTaintRule was created."""


class DeviceTaintRuleUpdated(Updated, frozen=True):
    """A DeviceTaintRule changed."""


class DeviceTaintRuleDeleted(Deleted, frozen=True):
    """A DeviceTaintRule was deleted."""


class SchedulerConfigured(Fact, frozen=True, kw_only=True):
    """The scheduler's settings from here on.

    `retry` is `onChange` (a refused entity is retried after a change that could help it) or `byClock` (after
    each backoff, as kube-scheduler 1.37 does). `profiles` are those of `scheduler_names`, in the same order;
    if there are fewer, the other names have the default profile. `siblings` is `greedy` (each group of a
    composite gets all that fits, as in kube-scheduler) or `lean` (each gets its minimum first). `gpu` has
    the settings of that policy; without them, the policy is `kube-scheduler`.
    """

    gpu: GpuPolicy | None = None
    initial_backoff_us: int = 1_000_000
    max_backoff_us: int = 10_000_000
    profiles: tuple[Profile, ...] = ()
    retry: str = "onChange"
    scheduler_names: tuple[str, ...] = (DEFAULT_SCHEDULER,)
    siblings: str = "greedy"

    @property
    def policy(self) -> str:
        return KUBE_SCHEDULER if self.gpu is None else GPU

    def profile(self, scheduler: str) -> Profile:
        """The profile of `scheduler`, the default one for a name that is not configured."""
        configured = dict(zip(self.scheduler_names, self.profiles, strict=False))
        return configured.get(scheduler, DEFAULT_PROFILE)

    def for_scheduler(self, name: str) -> "SchedulerConfigured":
        """The same if it has a profile for `name`; else with its first profile alone, under that name."""
        if name in self.scheduler_names:
            return self
        return msgspec.structs.replace(self, scheduler_names=(name,), profiles=self.profiles[:1])

    @property
    def disabled_somewhere(self) -> frozenset[str]:
        """The filters that are off in one of the profiles."""
        return frozenset(name for profile in self.profiles for name in profile.disabled_filters)

    @property
    def added_plugins(self) -> frozenset[str]:
        """The filters and scores of other packages that one of the profiles has."""
        return frozenset(
            name
            for profile in self.profiles
            for name in (*profile.added_filters, *(score.name for score in profile.added_scores))
        )


class BindingFailed(Fact, frozen=True, kw_only=True):
    """A Pod is pending again: a live cluster refused to bind it, or its volumes or devices did not come."""

    group: str | None = None
    message: str
    node: str
    pod: str
    uid: str


class NodeReason(Fact, frozen=True, kw_only=True):
    """`count` nodes were ruled out by `filter` for `reason`; `examples` are the first by name."""

    count: int
    examples: tuple[str, ...]
    filter: str
    preemption_may_help: bool
    reason: str


class ResourceFinding(Fact, frozen=True, kw_only=True):
    """How much of a resource was requested, and how much was free then (base units)."""

    asked: Amount
    free_in_cluster: Amount
    free_on_best_node: Amount
    name: str


class ShapeFinding(Fact, frozen=True, kw_only=True):
    """Why Pods of one shape fit on no node: `message` is Kubernetes' text for them.

    `pods` are those that did not fit; `total` is the number of nodes. The numbers are those of the moment
    when the first of them was tried, with the Pods that the cycle had placed by then.
    """

    message: str
    nodes: tuple[NodeReason, ...]
    pods: tuple[str, ...]
    requests: tuple[tuple[str, Amount], ...]
    resources: tuple[ResourceFinding, ...]
    total: int


class PlacementFinding(Fact, frozen=True, kw_only=True):
    """Why a group with a topology constraint does not fit in `domain`, which has `nodes` nodes.

    `scheduled` is how many of its members (of a composite: children) fit there, with those that run already.
    `reason` is what most nodes say about the first member that does not fit (in a composite: of the PodGroup
    that decided), or the text of the group. If that is a resource, `asked` is the request of as many members
    as the group needs, and `free` is what is free on all nodes of the domain (base units).
    """

    asked: Amount = 0
    domain: str
    free: Amount = 0
    nodes: int
    reason: str
    resource: str = ""
    scheduled: int = 0


class GroupFinding(Fact, frozen=True, kw_only=True):
    """What an attempt found for one group of the tree; `parent` is the subject of the one above.

    - `status` is `Success`, `Unschedulable` or `Error`. `message` is the text of its condition. `text` is the
      same without that of preemption; members that were not tried have it in their condition.
    - `fitted` are members that fitted although the group was refused, `untried` those that were not tried.
      `placed` counts all that fitted.
    - `scheduled` and `remaining` are the numbers of the last quorum check (KEP-4671), `created` is the number
      of all members. Of a composite, they count its child groups (KEP-6012).
    - `domain` is the value of the label `topology_key` on the chosen nodes. If the group fits in no domain,
      it is the one that `message` is about, and `placements` has all that were tried (KEP-5732).
    - `refused_with` is the subject of the group above from which it has its status; None if that is its own.
    """

    created: int
    domain: str | None = None
    fitted: tuple[str, ...] = ()
    group: str
    message: str = ""
    minimum: int
    parent: str | None = None
    placed: int = 0
    placements: tuple[PlacementFinding, ...] = ()
    policy: str
    refused_with: str | None = None
    remaining: int = 0
    scheduled: int = 0
    status: str
    text: str = ""
    topology_key: str | None = None
    untried: tuple[str, ...] = ()


class PreemptionFinding(Fact, frozen=True, kw_only=True):
    """What preemption found for a refused entity; `message` is Kubernetes' text for it.

    `answer` is `victims` (it evicts Pods), `ongoing` (it waits for Pods that were evicted before), `none` (no
    eviction would help) or `never` (its preemption policy is Never).
    """

    answer: str
    message: str


FILTER_FAILED = "filter"


class GroupAttempted(Fact, frozen=True, kw_only=True):
    """One run of the scheduling cycle for one entity, and what it found; the first event of its batch.

    - `entity` is the subject of a single Pod, or of the root of a group tree.
    - `snapshot` is the position of the State that it decided on, `at` the time (microseconds). These two are
      enough to make the decision again.
    - `outcome` is `scheduled`, `unschedulable`, `error` or `waitingOnPreemption`: refused, but it fits once
      `victims` (Pods, the most important first) have ended.
    - `same_as` is the position of an earlier attempt with exactly the same findings, which then are only
      there.
    - `skipped` are members that are being deleted.
    - `lean` is whether each PodGroup of the tree got its minimum before any got more.
    - `preemption` is missing if preemption was not tried, for example if there is no node.
    - `fault` is the rule that the tree breaks if the outcome is `error`: `levels`, `groupPriority`,
      `groupPreemptionPolicy`, `schedulerName`, `priority`, `preemptionPolicy`, `noDomain` or
      `severalDomains`. It is `filter` if a filter failed, for example on a selector of devices.
    """

    at: int
    entity: str
    fault: str | None = None
    groups: tuple[GroupFinding, ...] = ()
    lean: bool = False
    number: int
    outcome: str
    preemption: PreemptionFinding | None = None
    same_as: int | None = None
    scheduler: str
    shapes: tuple[ShapeFinding, ...] = ()
    skipped: tuple[str, ...] = ()
    snapshot: int
    victims: tuple[str, ...] = ()


class PodBound(Fact, frozen=True, kw_only=True):
    """A Pod was bound to `node`. Comes after the GroupAttempted of its batch."""

    group: str | None = None
    node: str
    pod: str
    uid: str


class PodAssumed(Fact, frozen=True, kw_only=True):
    """A Pod has its resources on `node`, and waits for its volumes or devices before it is bound.

    Comes after the GroupAttempted of its batch. BindingCompleted or BindingFailed follows in a later batch.
    """

    group: str | None = None
    node: str
    pod: str
    uid: str


class BindingCompleted(PodBound, frozen=True):
    """An assumed Pod was bound: its volumes and devices are ready."""


class VolumeChosen(Fact, frozen=True, kw_only=True):
    """The PersistentVolumeClaim `claim` gets the existing `volume`. Without that, one is made for `node`."""

    claim: str
    node: str
    volume: str | None = None


class DevicesAllocated(Fact, frozen=True, kw_only=True):
    """The ResourceClaim `claim` has devices. `allocation` is its `status.allocation`, in canonical JSON."""

    allocation: msgspec.Raw
    claim: str


class ClaimReserved(Fact, frozen=True, kw_only=True):
    """The ResourceClaim `claim` is in use by `consumer`, the subject of a Pod or a PodGroup with `uid`."""

    claim: str
    consumer: str
    uid: str


class DevicesDeallocated(Fact, frozen=True, kw_only=True):
    """The scheduler took the devices from the unused ResourceClaim `claim`, so that it can get others."""

    claim: str


ClaimChange: TypeAlias = VolumeChosen | DevicesAllocated | ClaimReserved | DevicesDeallocated
ClaimPayload: TypeAlias = ClaimChange | ResourceClaimAdded
"""What a decision does to claims. It creates those for extended resources."""


class PodNominated(Fact, frozen=True, kw_only=True):
    """A Pod was nominated to `node`, or to none any more.

    Comes after the GroupAttempted of its batch, unless it was observed in a real cluster.
    """

    group: str | None = None
    node: str | None = None
    pod: str
    uid: str


class PodEvicted(Fact, frozen=True, kw_only=True):
    """A Pod was evicted for the entity `preemptor`; it ends at most `grace` seconds after `at`.

    `message` is that of its condition DisruptionTarget. It was `released` if the reason is not its priority,
    but that its gang has stayed below its minimum.
    """

    at: int
    grace: int
    group: str | None = None
    message: str
    node: str
    pod: str
    preemptor: str
    released: bool = False
    uid: str


class HeldRoom(Fact, frozen=True, kw_only=True):
    """Room on `node` for so many `pods` like the pending `pod`, or like the `followers` that it leads."""

    followers: bool = False
    node: str
    pod: str
    pods: int


class NodesHeld(Fact, frozen=True, kw_only=True):
    """The refused `entity` holds `room`, in place of what it held before. Without any, its hold has ended.

    `expected_end` is when the room was then expected to be free (microseconds). Comes after the
    GroupAttempted of its batch.
    """

    entity: str
    expected_end: int | None = None
    room: tuple[HeldRoom, ...] = ()


Keep: TypeAlias = Literal["scheduling", "all"]
"""What a log keeps of observed objects: the fields that scheduling reads, or all that their authors wrote."""


class ClusterObserved(Fact, frozen=True, kw_only=True):
    """The log follows a real cluster: the first event of such a log.

    The objects after it were observed there, and taken as it was. `cluster` is the uid of its namespace
    kube-system, empty where that is not known. `source` says what was read: `objects`, `watch`, `audit` or
    `api`. `lacks` has sentences about what the source leaves out. `minor` and `minor_from` are its
    `version`. ganger decides for the Pods whose `schedulerName` is in `schedules`, and with `evicts_others`
    it may preempt other Pods, too. The event is repeated when one of these four changes.
    """

    cluster: str = ""
    evicts_others: bool = False
    keep: Keep = "scheduling"
    lacks: tuple[str, ...] = ()
    minor: int = 0
    minor_from: Evidence = "notRecorded"
    schedules: tuple[str, ...] = ()
    source: str

    @property
    def version(self) -> ClusterVersion:
        return ClusterVersion(self.minor, self.minor_from)

    def changed_to(self, version: ClusterVersion) -> "list[ClusterObserved]":
        """The event which says that the cluster has `version` now; none if that is no news."""
        changed = msgspec.structs.replace(self, minor=version.minor, minor_from=version.evidence)
        return [changed] if version.minor and changed != self else []

    def handed_to(
        self, schedules: tuple[str, ...], *, evicts_others: bool = False
    ) -> "list[ClusterObserved]":
        """The event which says that ganger decides for `schedules` now; none if that is no news."""
        changed = msgspec.structs.replace(self, schedules=schedules, evicts_others=evicts_others)
        return [changed] if changed != self else []

    def can_follow(self, before: "ClusterObserved") -> bool:
        """Whether this is news about the same record as `before`."""
        same = (self.cluster, self.keep, self.lacks, self.source)
        return self != before and same == (before.cluster, before.keep, before.lacks, before.source)


class PodPlaced(Fact, frozen=True, kw_only=True):
    """Another scheduler has bound a Pod to `node`, which need not be known."""

    group: str | None = None
    node: str
    pod: str
    uid: str


class VerdictObserved(Fact, frozen=True, kw_only=True):
    """What another scheduler says of `subject`, a Pod or a group, since a time in microseconds.

    `condition` is the type of the condition that it wrote, or `Event` where it wrote a Kubernetes Event
    alone; `status`, `reason` and `message` are those of the condition. `attempts` is how often it has said
    so, 0 where that is not known, and `last` when it did last, if an Event tells. `group` is the PodGroup of
    a Pod.
    """

    attempts: int = 0
    condition: str
    group: str | None = None
    last: int | None = None
    message: str = ""
    reason: str = ""
    scheduler: str
    since: int
    status: str = "False"
    subject: str
    uid: str


class NotUnderstood(Fact, frozen=True, kw_only=True):
    """An observed object cannot be read, as `error` says; what was known of it before still counts."""

    error: str
    key: str
    kind: str


class PodAndNode(Fact, frozen=True, kw_only=True):
    """A Pod and a node for it."""

    node: str
    pod: str


class Advised(Fact, frozen=True, kw_only=True):
    """What ganger finds for an entity of a cluster that another scheduler runs. It changes nothing.

    The fields that GroupAttempted has, too, mean the same. `uid` is that of the entity.

    - `outcome` is never `scheduled`. It can be `wouldStart`, on `places`; `incomplete`, if members or groups
      are missing; or `wouldNotBind`, if a filter refuses the `binding` that follows `snapshot`. `message` has
      the reason for the last two.
    - `agreement` compares it with the other scheduler: `agrees`, `differs` or `notJudged`. `not_judged` names
      what may decide and ganger does not model.
    - `listed` is whether the refusal was found in a list, so that the State of its moment is not known.
    """

    agreement: str
    at: int
    binding: PodAndNode | None = None
    entity: str
    fault: str | None = None
    groups: tuple[GroupFinding, ...] = ()
    listed: bool = False
    message: str = ""
    not_judged: tuple[str, ...] = ()
    outcome: str
    places: tuple[PodAndNode, ...] = ()
    preemption: PreemptionFinding | None = None
    scheduler: str
    shapes: tuple[ShapeFinding, ...] = ()
    skipped: tuple[str, ...] = ()
    snapshot: int
    uid: str
    victims: tuple[str, ...] = ()


AGREES, DIFFERS, NOT_JUDGED = "agrees", "differs", "notJudged"
WOULD_START, INCOMPLETE, WOULD_NOT_BIND = "wouldStart", "incomplete", "wouldNotBind"

ALL_ADVICE, DIFFERING_ADVICE = "Advice", "Disagreement"
"""Subjects that are no objects. Advice is found by them without reading the whole log."""

GapCause: TypeAlias = Literal[
    "expired",
    "forbidden",
    "listing",
    "notServed",
    "paused",
    "restored",
    "silent",
    "stopped",
    "store",
    "unauthorized",
    "undiscovered",
    "unreachable",
]


class NotWatched(Fact, frozen=True, kw_only=True):
    """The log did not follow `kinds`, such as `pods`, between two times in microseconds.

    Without `until` the gap lasts: a later event with the same `since` ends it. The changes of that time are
    in the log with a later time. If they were `lost`, only their result is.
    """

    cause: GapCause
    kinds: tuple[str, ...]
    lost: bool = False
    since: int
    until: int | None = None


class KindListed(Fact, frozen=True, kw_only=True):
    """An API server has listed all objects of `kind`: those in `namespace`, or all if that is empty.

    So one that the log lacks does not exist. Written for volumes and devices, and in a record for Nodes.
    """

    kind: str
    namespace: str = ""


class ObjectObserved(Fact, frozen=True, kw_only=True):
    """An object of a kind that ganger only reads is new, or its kept fields have changed.

    `kind` has its API group, as in `Job.batch`. `about` are the other subjects whose history has it.
    """

    about: tuple[str, ...] = ()
    key: str
    kind: str
    object: msgspec.Raw
    uid: str


class ObjectGone(Fact, frozen=True, kw_only=True):
    """An object of a kind that ganger only reads was deleted, or is not kept any more."""

    key: str
    kind: str
    uid: str


CLUSTER = "Cluster"
"""The subject of events about an observed cluster as a whole."""

ObservedPayload: TypeAlias = (
    ClusterObserved
    | PodPlaced
    | VerdictObserved
    | NotUnderstood
    | NotWatched
    | KindListed
    | Advised
    | ObjectObserved
    | ObjectGone
)
VolumePayload: TypeAlias = (
    PersistentVolumeAdded
    | PersistentVolumeUpdated
    | PersistentVolumeDeleted
    | PersistentVolumeClaimAdded
    | PersistentVolumeClaimUpdated
    | PersistentVolumeClaimDeleted
    | StorageClassAdded
    | StorageClassUpdated
    | StorageClassDeleted
    | CSINodeAdded
    | CSINodeUpdated
    | CSINodeDeleted
    | VolumeAttachmentAdded
    | VolumeAttachmentUpdated
    | VolumeAttachmentDeleted
    | CSIDriverAdded
    | CSIDriverUpdated
    | CSIDriverDeleted
    | CSIStorageCapacityAdded
    | CSIStorageCapacityUpdated
    | CSIStorageCapacityDeleted
)
DevicePayload: TypeAlias = (
    DeviceClassAdded
    | DeviceClassUpdated
    | DeviceClassDeleted
    | ResourceSliceAdded
    | ResourceSliceUpdated
    | ResourceSliceDeleted
    | ResourceClaimAdded
    | ResourceClaimUpdated
    | ResourceClaimDeleted
    | ResourceClaimTemplateAdded
    | ResourceClaimTemplateUpdated
    | ResourceClaimTemplateDeleted
    | DeviceTaintRuleAdded
    | DeviceTaintRuleUpdated
    | DeviceTaintRuleDeleted
)
ObjectPayload: TypeAlias = (
    NodeAdded
    | NodeUpdated
    | NodeDeleted
    | PodAdded
    | PodUpdated
    | PodDeleted
    | PodGroupAdded
    | PodGroupUpdated
    | PodGroupDeleted
    | CompositePodGroupAdded
    | CompositePodGroupUpdated
    | CompositePodGroupDeleted
    | WorkloadAdded
    | WorkloadUpdated
    | WorkloadDeleted
    | PriorityClassAdded
    | PriorityClassUpdated
    | PriorityClassDeleted
    | PodDisruptionBudgetAdded
    | PodDisruptionBudgetUpdated
    | PodDisruptionBudgetDeleted
    | NamespaceAdded
    | NamespaceUpdated
    | NamespaceDeleted
    | VolumePayload
    | DevicePayload
)
Payload: TypeAlias = (
    ObjectPayload
    | SchedulerConfigured
    | BindingFailed
    | GroupAttempted
    | PodBound
    | PodAssumed
    | BindingCompleted
    | ClaimChange
    | PodNominated
    | PodEvicted
    | NodesHeld
    | ObservedPayload
)

PAYLOADS: dict[str, type[Payload]] = {payload.__name__: payload for payload in get_args(Payload)}
"""Every type of event by its name on the wire."""

VERSIONS: dict[str, int] = dict.fromkeys(PAYLOADS, 1) | {
    "ClusterObserved": 4,
    "GroupAttempted": 2,
    "SchedulerConfigured": 5,
}
"""The schema version that this program writes, by type."""


class Event(msgspec.Struct, frozen=True, gc=False):
    """An event as the reducer takes it; `at` is when it was appended."""

    position: int
    at: int
    payload: Payload


def kind_of(payload: Fact) -> str:
    """The Kubernetes kind that `payload` is about: `Pod` for PodAdded."""
    return _kind_of_type(type(payload))


@lru_cache
def _kind_of_type(payload: type[Fact]) -> str:
    name = payload.__name__
    return name.removesuffix("Added").removesuffix("Updated").removesuffix("Deleted")


def subjects(payload: Payload) -> tuple[str, ...]:
    """Every object that `payload` concerns, such as `Pod/default/a`, sorted, without duplicates.

    An attempt concerns its entity and its groups, not each of their members.
    """
    match payload:
        case PodUpdated() | PodAdded() | PodDeleted():
            return _pod_subjects(payload.key, payload.group, payload.node)
        case PodBound() | PodPlaced() | PodNominated() | PodEvicted() | BindingFailed() | PodAssumed():
            return _pod_subjects(payload.pod, payload.group, payload.node)
        case GroupAttempted():
            return tuple(sorted({payload.entity, *(finding.group for finding in payload.groups)}))
        case NodesHeld():
            return (payload.entity,)
        case Advised():
            lists = (ALL_ADVICE, DIFFERING_ADVICE) if payload.agreement == DIFFERS else (ALL_ADVICE,)
            return tuple(sorted({*lists, payload.entity, *(finding.group for finding in payload.groups)}))
        case SchedulerConfigured():
            return ("Scheduler",)
        case ClusterObserved() | NotWatched() | KindListed():
            return (CLUSTER,)
        case ObjectObserved() | ObjectGone():
            about = payload.about if isinstance(payload, ObjectObserved) else ()
            return tuple(sorted({f"{payload.kind.partition('.')[0]}/{payload.key}", *about}))
        case VerdictObserved(group=str(group)):
            return tuple(sorted({payload.subject, f"PodGroup/{group}"}))
        case VerdictObserved():
            return (payload.subject,)
        case VolumeChosen():
            claim = f"PersistentVolumeClaim/{payload.claim}"
            return (claim,) if payload.volume is None else (f"PersistentVolume/{payload.volume}", claim)
        case DevicesAllocated() | ClaimReserved() | DevicesDeallocated():
            return (f"ResourceClaim/{payload.claim}",)
        case _:
            return (f"{kind_of(payload)}/{payload.key}",)


def _pod_subjects(pod: str, group: str | None, node: str | None) -> tuple[str, ...]:
    own = (f"Pod/{pod}",) if group is None else (f"Pod/{pod}", f"PodGroup/{group}")
    return own if node is None else (f"Node/{node}", *own)
