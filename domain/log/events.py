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
    """A request to delete an object."""

    at: int
    """When the deletion was requested, in microseconds since 1970."""
    grace: int
    """The grace period, in seconds."""


class Wait(Fact, frozen=True, kw_only=True):
    """Since when a pending Pod of a real cluster has waited, by what the cluster tells."""

    admitted: int | None = None
    """If Kueue has admitted the Pod: since when the Pod could be tried, in microseconds since 1970."""
    since: int
    """When the wait began, in microseconds since 1970. With `admitted`, when its Workload was created."""
    ungated: bool = False
    """Whether the Pod had scheduling gates until then, or may have had."""


class Added(Fact, frozen=True, kw_only=True):
    """An object was created."""

    key: str
    """The key of the object: `namespace/name`, or `name` for a cluster-wide kind."""
    object: msgspec.Raw
    """The whole manifest after admission. The log of a real cluster may keep only some fields."""


class Updated(Fact, frozen=True, kw_only=True):
    """An object was replaced by `object`, or only marked for deletion."""

    deletion: Deletion | None = None
    """Set if the object was marked for deletion."""
    key: str
    """The key of the object: `namespace/name`, or `name` for a cluster-wide kind."""
    object: msgspec.Raw | UnsetType = UNSET
    """The new manifest. It is left out if the object was only marked for deletion."""


class Deleted(Fact, frozen=True, kw_only=True):
    """An object was deleted."""

    key: str
    """The key of the object: `namespace/name`, or `name` for a cluster-wide kind."""
    uid: str
    """The uid of the deleted object."""


class NodeAdded(Added, frozen=True):
    """A node joined the cluster."""


class NodeUpdated(Updated, frozen=True):
    """A node's spec, labels or status changed."""


class NodeDeleted(Deleted, frozen=True):
    """A node was deleted; its Pods stay until something deletes them."""


class PodAdded(Fact, frozen=True, kw_only=True):
    """A Pod was created, pending or already bound to `node`."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    key: str
    """The key of the Pod, `namespace/name`."""
    node: str | None = None
    """The name of the node, if the Pod is bound already."""
    object: msgspec.Raw
    """The whole manifest after admission. The log of a real cluster may keep only some fields."""
    wait: Wait | None = None
    """Since when the Pod has waited. Only `ganger schedule` writes it, for its pending Pods."""


class PodUpdated(Fact, frozen=True, kw_only=True):
    """A Pod changed: its whole `object`, or its `status` alone, or a deletion began."""

    deletion: Deletion | None = None
    """Set if the deletion of the Pod began."""
    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    key: str
    """The key of the Pod, `namespace/name`."""
    node: str | None = None
    """The name of the Pod's node, if it is bound."""
    object: msgspec.Raw | UnsetType = UNSET
    """The new manifest, if the manifest changed."""
    spared: bool = False
    """Whether the Pod's eviction was called off before a real cluster had deleted the Pod."""
    status: msgspec.Raw | UnsetType = UNSET
    """The new `status` of the Pod, if only the status changed."""
    wait: Wait | None = None
    """Since when the Pod has waited. An event with this field has no other change."""


class PodDeleted(Fact, frozen=True, kw_only=True):
    """A Pod was deleted."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    key: str
    """The key of the Pod, `namespace/name`."""
    node: str | None = None
    """The name of the node that the Pod was bound to, if any."""
    uid: str
    """The uid of the Pod."""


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
    """The scheduler's settings from here on."""

    gpu: GpuPolicy | None = None
    """The settings of the policy `gpu`. Without them, the policy is `kube-scheduler`."""
    initial_backoff_us: int = 1_000_000
    """The backoff after the first failed attempt, in microseconds."""
    max_backoff_us: int = 10_000_000
    """The longest backoff, in microseconds."""
    profiles: tuple[Profile, ...] = ()
    """The profiles of `scheduler_names`, in the same order. Further names have the default profile."""
    retry: str = "onChange"
    """When a refused entity is tried again: `onChange` (after a change that could help it) or `byClock`
    (after each backoff, as kube-scheduler 1.37 does)."""
    scheduler_names: tuple[str, ...] = (DEFAULT_SCHEDULER,)
    """The values of `spec.schedulerName` whose Pods ganger schedules."""
    siblings: str = "greedy"
    """How the groups of a composite are placed: `greedy` (each group gets all that fits, as in
    kube-scheduler) or `lean` (each group gets its minimum first)."""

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
    """The key of the Pod's PodGroup, if it has a group."""
    message: str
    """Why the binding failed."""
    node: str
    """The name of the node that was chosen for the Pod."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class NodeReason(Fact, frozen=True, kw_only=True):
    """One reason for which a filter ruled out nodes."""

    count: int
    """How many nodes were ruled out for this reason."""
    examples: tuple[str, ...]
    """The names of the first three of these nodes, by name."""
    filter: str
    """The name of the filter plugin, such as `NodeResourcesFit`."""
    preemption_may_help: bool
    """Whether evicting Pods may help on at least one of these nodes."""
    reason: str
    """The filter's text, such as `Insufficient cpu`."""


class ResourceFinding(Fact, frozen=True, kw_only=True):
    """How much of a resource was requested, and how much was free then.

    Amounts are in base units: millicores, bytes or counts. An amount above 64 bits is a text.
    """

    asked: Amount
    """What one Pod requests, in base units."""
    free_in_cluster: Amount
    """What was free on all nodes that were tried together, in base units."""
    free_on_best_node: Amount
    """The most that was free on one node, in base units."""
    name: str
    """The name of the resource, such as `nvidia.com/gpu`."""


class ShapeFinding(Fact, frozen=True, kw_only=True):
    """Why Pods of one shape fit on no node.

    The numbers are those of the moment when the first of them was tried, with the Pods that the cycle had
    placed by then.
    """

    message: str
    """Kubernetes' text for these Pods."""
    nodes: tuple[NodeReason, ...]
    """The reasons for which nodes were ruled out, in the order of the filters."""
    pods: tuple[str, ...]
    """The keys of the Pods that did not fit."""
    requests: tuple[tuple[str, Amount], ...]
    """What one Pod requests: pairs of a resource and an amount in base units."""
    resources: tuple[ResourceFinding, ...]
    """For each requested resource, how much was free."""
    total: int
    """How many nodes were tried."""


class PlacementFinding(Fact, frozen=True, kw_only=True):
    """Why a group with a topology constraint does not fit in one domain."""

    asked: Amount = 0
    """What as many members as the group needs request of `resource`, in base units."""
    domain: str
    """The value of the group's topology label on the nodes of the domain."""
    free: Amount = 0
    """What is free of `resource` on all nodes of the domain, in base units."""
    nodes: int
    """How many nodes the domain has."""
    reason: str
    """What most nodes say about the first member that does not fit (in a composite: of the PodGroup that
    decided), or the text of the group."""
    resource: str = ""
    """The name of the missing resource, if `reason` is about a resource."""
    scheduled: int = 0
    """How many members (of a composite: child groups) fit there, with those that run already."""


class GroupFinding(Fact, frozen=True, kw_only=True):
    """What an attempt found for one group of the tree.

    The members of a PodGroup are Pods (KEP-4671). Those of a composite are its child groups (KEP-6012).
    """

    created: int
    """How many members the group has."""
    domain: str | None = None
    """The value of the label `topology_key` on the chosen nodes. If the group fits in no domain, the domain
    that `message` is about."""
    fitted: tuple[str, ...] = ()
    """The keys of the Pods that fitted although the group itself was refused."""
    group: str
    """The subject of the group, such as `PodGroup/default/train`."""
    message: str = ""
    """The text of the group's condition."""
    minimum: int
    """How many members the group needs to start."""
    parent: str | None = None
    """The subject of the group above. The root has no parent."""
    placed: int = 0
    """How many Pods fitted."""
    placements: tuple[PlacementFinding, ...] = ()
    """If the group fits in no topology domain, all domains that were tried (KEP-5732)."""
    policy: str
    """The scheduling policy of the group: `gang` or `basic`."""
    refused_with: str | None = None
    """The subject of the ancestor whose refusal or error this group shares, if any."""
    remaining: int = 0
    """How many members were not yet tried at the last quorum check."""
    scheduled: int = 0
    """How many members ran or fitted at the last quorum check."""
    status: str
    """`Success`, `Unschedulable` or `Error`."""
    text: str = ""
    """`message` without the result of preemption. Untried members have it in their condition."""
    topology_key: str | None = None
    """The node label of the group's topology constraint, if it has a constraint."""
    untried: tuple[str, ...] = ()
    """The keys of the Pods that were not tried, or lost their nodes when an ancestor was refused."""


class PreemptionFinding(Fact, frozen=True, kw_only=True):
    """What preemption found for a refused entity."""

    answer: str
    """`victims` (it evicts Pods), `ongoing` (it waits for Pods that were evicted before), `none` (no eviction
    would help), `never` (the preemption policy is Never) or `paused` (see `PreemptionPaused`)."""
    message: str
    """Kubernetes' text for the result."""


FILTER_FAILED = "filter"


class GroupAttempted(Fact, frozen=True, kw_only=True):
    """One run of the scheduling cycle for one entity, and what it found; the first event of its batch.

    `snapshot` and `at` are enough to make the decision again.
    """

    at: int
    """The time of the decision, in microseconds since 1970."""
    entity: str
    """The subject of what was tried: a single Pod, or the root of a group tree."""
    fault: str | None = None
    """If the outcome is `error`, the rule that the tree breaks: `levels`, `groupPriority`,
    `groupPreemptionPolicy`, `schedulerName`, `priority`, `preemptionPolicy`, `noDomain` or `severalDomains`.
    It is `filter` if a filter failed, for example on a selector of devices."""
    groups: tuple[GroupFinding, ...] = ()
    """A finding for each group of the tree, parents first."""
    lean: bool = False
    """Whether each PodGroup of the tree got its minimum before any PodGroup got more."""
    number: int
    """Which attempt of the waiting entity this is, counted from 1."""
    outcome: str
    """`scheduled`, `unschedulable`, `error` or `waitingOnPreemption`. The last value means that the entity
    was refused, but fits once `victims` have ended."""
    preemption: PreemptionFinding | None = None
    """The result of preemption. It is left out if that was not tried, for example without nodes."""
    same_as: int | None = None
    """The position of an earlier attempt with exactly the same findings. Only that attempt has them."""
    scheduler: str
    """The program that decided, as in `ganger VERSION, rules N`."""
    shapes: tuple[ShapeFinding, ...] = ()
    """A finding for each kind of Pod that fits on no node."""
    skipped: tuple[str, ...] = ()
    """The keys of the members that were skipped because they are being deleted."""
    snapshot: int
    """The position of the log whose state the decision is based on."""
    victims: tuple[str, ...] = ()
    """The keys of the Pods that must end before the entity fits, the most important first."""


class PodBound(Fact, frozen=True, kw_only=True):
    """A Pod was bound to `node`. Comes after the GroupAttempted of its batch."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str
    """The name of the node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class PodAssumed(Fact, frozen=True, kw_only=True):
    """A Pod has its resources on `node`, and waits for its volumes or devices before it is bound.

    Comes after the GroupAttempted of its batch. BindingCompleted or BindingFailed follows in a later batch.
    """

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str
    """The name of the node that was chosen for the Pod."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class BindingCompleted(PodBound, frozen=True):
    """An assumed Pod was bound: its volumes and devices are ready."""


class VolumeChosen(Fact, frozen=True, kw_only=True):
    """A PersistentVolumeClaim gets an existing volume, or a new volume is made for it."""

    claim: str
    """The key of the PersistentVolumeClaim, `namespace/name`."""
    node: str
    """The name of the node that was chosen for the claim's Pod."""
    volume: str | None = None
    """The name of the existing PersistentVolume. Without it, a volume is made for `node`."""


class DevicesAllocated(Fact, frozen=True, kw_only=True):
    """A ResourceClaim got devices."""

    allocation: msgspec.Raw
    """The `status.allocation` of the claim."""
    claim: str
    """The key of the ResourceClaim, `namespace/name`."""


class ClaimReserved(Fact, frozen=True, kw_only=True):
    """A Pod or a PodGroup uses a ResourceClaim."""

    claim: str
    """The key of the ResourceClaim, `namespace/name`."""
    consumer: str
    """The subject of the Pod or the PodGroup."""
    uid: str
    """The uid of the consumer."""


class DevicesDeallocated(Fact, frozen=True, kw_only=True):
    """The scheduler took the devices from the unused ResourceClaim `claim`, so that it can get others."""

    claim: str
    """The key of the ResourceClaim, `namespace/name`."""


ClaimChange: TypeAlias = VolumeChosen | DevicesAllocated | ClaimReserved | DevicesDeallocated
ClaimPayload: TypeAlias = ClaimChange | ResourceClaimAdded
"""What a decision does to claims. It creates those for extended resources."""


class PodNominated(Fact, frozen=True, kw_only=True):
    """A Pod was nominated to `node`, or to none any more.

    Comes after the GroupAttempted of its batch, unless it was observed in a real cluster.
    """

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str | None = None
    """The name of the nominated node. Without it, the nomination was cleared."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class PodEvicted(Fact, frozen=True, kw_only=True):
    """A Pod was evicted. It ends at most `grace` seconds after `at`."""

    at: int
    """The time of the eviction, in microseconds since 1970."""
    grace: int
    """The Pod's grace period, in seconds."""
    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    message: str
    """The message of the Pod's condition DisruptionTarget."""
    node: str
    """The name of the Pod's node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    preemptor: str
    """The subject of the entity whose attempt evicted the Pod."""
    released: bool = False
    """Whether the reason is that the Pod's gang has stayed below its minimum, not its priority."""
    uid: str
    """The uid of the Pod."""


class HeldRoom(Fact, frozen=True, kw_only=True):
    """Capacity on one node that is reserved for Pods of one kind."""

    followers: bool = False
    """Whether the capacity is for the followers that `pod` leads, and not for Pods like `pod`."""
    node: str
    """The name of the node."""
    pod: str
    """The key of a pending Pod that stands for the kind."""
    pods: int
    """For how many Pods capacity is reserved on the node."""


class NodesHeld(Fact, frozen=True, kw_only=True):
    """A refused entity reserves capacity, in place of what it reserved before.

    Comes after the GroupAttempted of its batch.
    """

    entity: str
    """The subject of the entity."""
    expected_end: int | None = None
    """When the capacity was then expected to be free, in microseconds since 1970."""
    room: tuple[HeldRoom, ...] = ()
    """The reserved capacity. Without any, the hold has ended."""


class PreemptionPaused(Fact, frozen=True, kw_only=True):
    """An entity has lost the capacity that its victims freed, and evicts no more Pods for a time.

    Comes after the GroupAttempted of its batch.
    """

    entity: str
    """The subject of the entity."""
    until: int
    """The end of the pause, in microseconds since 1970."""


class HoldPaused(Fact, frozen=True, kw_only=True):
    """Higher priorities keep taking the nodes that an entity has reserved, so it reserves none for a time.

    Comes after the NodesHeld that ends its hold.
    """

    entity: str
    """The subject of the entity."""
    until: int
    """The end of the pause, in microseconds since 1970."""


class PodStuck(Fact, frozen=True, kw_only=True):
    """A terminating Pod has not stopped in time. The policy `gpu` no longer waits for its resources."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str
    """The name of the Pod's node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""
    unreachable: bool = False
    """Whether the node is unreachable. If not, the grace period and `stuckAfter` have passed."""


BINDING_REFUSED = "BindingRefused"


class NodeRefused(Fact, frozen=True, kw_only=True):
    """A Pod was refused on a node of a real cluster. Under the policy `gpu`, its job then avoids the node."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    message: str = ""
    """The answer of the API server, if it refused the binding. A kubelet's message is in the Pod's status."""
    node: str
    """The name of the node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    reason: str
    """The reason with which the kubelet rejected the Pod, or `BindingRefused` if the API server refused the
    binding or its dry run."""
    uid: str
    """The uid of the Pod."""


Paused: TypeAlias = PreemptionPaused | HoldPaused
Setback: TypeAlias = Paused | PodStuck | NodeRefused
"""What the policy `gpu` logs when things go wrong. These events change no object."""

Keep: TypeAlias = Literal["scheduling", "all"]
"""What a log keeps of observed objects: the fields that scheduling reads, or all that their authors wrote."""


class ClusterObserved(Fact, frozen=True, kw_only=True):
    """The log follows a real cluster: the first event of such a log.

    The objects after it were observed there, and taken as it was. The event is repeated when `minor`,
    `minor_from`, `schedules` or `evicts_others` changes.
    """

    cluster: str = ""
    """The uid of the cluster's namespace kube-system, if it is known."""
    evicts_others: bool = False
    """Whether ganger may also preempt the Pods of other schedulers."""
    keep: Keep = "scheduling"
    """What the log keeps of objects: the fields that `scheduling` reads, or `all` that authors wrote."""
    lacks: tuple[str, ...] = ()
    """Sentences about what the source leaves out."""
    minor: int = 0
    """The minor version of Kubernetes, such as 36. It is 0 if the version is not known."""
    minor_from: Evidence = "notRecorded"
    """What shows the version: the API `server`, the `apiVersions` of groups, the `kubelets`, or `none`. With
    `notRecorded`, the log names no version."""
    schedules: tuple[str, ...] = ()
    """The values of `spec.schedulerName` for whose Pods ganger decides."""
    source: str
    """What was read: `objects`, `watch`, `audit` or `api`. Several sources are joined by ` and `."""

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
    """The key of the Pod's PodGroup, if it has a group."""
    node: str
    """The name of the node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class VerdictObserved(Fact, frozen=True, kw_only=True):
    """What another scheduler says of a Pod or a group."""

    attempts: int = 0
    """How often the scheduler has said so; 0 if that is not known."""
    condition: str
    """The type of the condition that it wrote, or `Event` if it wrote only a Kubernetes Event."""
    group: str | None = None
    """If the subject is a Pod, the key of its PodGroup."""
    last: int | None = None
    """When it last said so, in microseconds since 1970, if a Kubernetes Event tells."""
    message: str = ""
    """The message of the condition."""
    reason: str = ""
    """The reason of the condition."""
    scheduler: str
    """The name of the scheduler."""
    since: int
    """Since when it says so, in microseconds since 1970."""
    status: str = "False"
    """The status of the condition."""
    subject: str
    """The subject of the Pod or the group."""
    uid: str
    """The uid of the Pod or the group."""


class NotUnderstood(Fact, frozen=True, kw_only=True):
    """An observed object cannot be read; what was known of it before still counts."""

    error: str
    """Why the object cannot be read."""
    key: str
    """The key of the object: `namespace/name`, or `name` for a cluster-wide kind."""
    kind: str
    """The kind of the object."""


class PodAndNode(Fact, frozen=True, kw_only=True):
    """A Pod and a node for it."""

    node: str
    """The name of the node."""
    pod: str
    """The key of the Pod, `namespace/name`."""


class Advised(Fact, frozen=True, kw_only=True):
    """What ganger finds for an entity of a cluster that another scheduler runs. It changes nothing."""

    agreement: str
    """How the result compares with the other scheduler's: `agrees`, `differs` or `notJudged`."""
    at: int
    """The time for which ganger decided, in microseconds since 1970."""
    binding: PodAndNode | None = None
    """The other scheduler's binding that follows `snapshot`, if a filter of ganger refuses it."""
    entity: str
    """The subject of a single Pod, or of the root of a group tree."""
    fault: str | None = None
    """The rule that the tree breaks if the outcome is `error`, as in GroupAttempted."""
    groups: tuple[GroupFinding, ...] = ()
    """A finding for each group of the tree, parents first."""
    listed: bool = False
    """Whether the refusal was found in a list, so that the state at its time is not known."""
    message: str = ""
    """The reason for the outcomes `incomplete` and `wouldNotBind`."""
    not_judged: tuple[str, ...] = ()
    """What may decide, but ganger has not read or does not model."""
    outcome: str
    """`wouldStart` (on `places`), `incomplete` (members or groups are missing), `wouldNotBind` (a filter
    refuses `binding`), or the outcome of a refused attempt. It is never `scheduled`."""
    places: tuple[PodAndNode, ...] = ()
    """With `wouldStart`, the nodes that the Pods would get."""
    preemption: PreemptionFinding | None = None
    """The result of preemption, if that was tried."""
    scheduler: str
    """The program that advised, as in `ganger VERSION, rules N`."""
    shapes: tuple[ShapeFinding, ...] = ()
    """A finding for each kind of Pod that fits on no node."""
    skipped: tuple[str, ...] = ()
    """The keys of the members that were skipped because they are being deleted."""
    snapshot: int
    """The position of the log whose state the advice is based on."""
    uid: str
    """The uid of the entity."""
    victims: tuple[str, ...] = ()
    """The keys of the Pods that would have to end before the entity fits."""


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
    """The log did not follow some kinds for a time. The changes of that time are logged with a later time."""

    cause: GapCause
    """Why the kinds were not followed."""
    kinds: tuple[str, ...]
    """The resources that were not followed, such as `pods`."""
    lost: bool = False
    """Whether the changes of that time were lost, so that the log has only their result."""
    since: int
    """When the gap began, in microseconds since 1970."""
    until: int | None = None
    """When the gap ended. Without it the gap lasts, until a later event with the same `since` ends it."""


class KindListed(Fact, frozen=True, kw_only=True):
    """An API server has listed all objects of a kind. So an object that the log lacks does not exist.

    Written for volumes and devices, and in a record for Nodes.
    """

    kind: str
    """The kind that was listed."""
    namespace: str = ""
    """The namespace that was listed. It is empty if the list covers the whole cluster."""


class ObjectObserved(Fact, frozen=True, kw_only=True):
    """An object of a kind that ganger only reads is new, or its kept fields have changed."""

    about: tuple[str, ...] = ()
    """The other subjects whose history has this event, such as the object's owners."""
    key: str
    """The key of the object: `namespace/name`, or `name` for a cluster-wide kind."""
    kind: str
    """The kind with its API group, as in `Job.batch`."""
    object: msgspec.Raw
    """The fields of the object that the log keeps."""
    uid: str
    """The uid of the object."""


class ObjectGone(Fact, frozen=True, kw_only=True):
    """An object of a kind that ganger only reads was deleted, or is not kept any more."""

    key: str
    """The key of the object: `namespace/name`, or `name` for a cluster-wide kind."""
    kind: str
    """The kind with its API group, as in `Job.batch`."""
    uid: str
    """The uid of the object."""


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
    | Setback
    | ObservedPayload
)

PAYLOADS: dict[str, type[Payload]] = {payload.__name__: payload for payload in get_args(Payload)}
"""Every type of event by its name on the wire."""

VERSIONS: dict[str, int] = dict.fromkeys(PAYLOADS, 1) | {
    "ClusterObserved": 4,
    "GroupAttempted": 2,
    "SchedulerConfigured": 6,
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
        case PodStuck() | NodeRefused():
            return _pod_subjects(payload.pod, payload.group, payload.node)
        case NodesHeld() | PreemptionPaused() | HoldPaused():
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
