"""The events by which a Kubernetes object is added, updated or deleted."""

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.events.envelope import Fact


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


class PodTimes(Fact, frozen=True, kw_only=True):
    """Times from the status of a Pod, in microseconds. They date what the log has seen late."""

    finished: int | None = None
    """When its last container ended. Only the first event that shows the Pod ended has it."""
    scheduled: int | None = None
    """When it got its node, if that was before its `startTime` and the log did not see it."""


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
    times: PodTimes | None = None
    """The Pod's own times, which the kept manifest lacks. Only the log of a real cluster has them."""
    wait: Wait | None = None
    """Since when the Pod has waited. Only `ganger schedule` writes it, for its own pending Pods, and for
    those of DaemonSets, for which it then leaves room."""


class PodUpdated(Fact, frozen=True, kw_only=True):
    """A Pod changed: its whole `object`, or its `status` alone, or a deletion began.

    In the log of a real cluster, an event without `object`, `status`, `spared` or `wait` moves the Pod to
    another `group`.
    """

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
    times: PodTimes | None = None
    """The Pod's own times, which the kept manifest lacks. Only the log of a real cluster has them."""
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


class PodGroupUpdated(Updated, frozen=True, kw_only=True):
    """A PodGroup or ganger's terms for it changed, or its deletion waits for its Pods."""

    terms: msgspec.Raw | UnsetType = UNSET
    """The fields of the spec by which ganger schedules the group instead of those in `object`, such as a
    lower minimum for a Job's last Pods. The cluster does not have them. They hold until the next `object`."""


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


VolumePayload = (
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
DevicePayload = (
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
ObjectPayload = (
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
