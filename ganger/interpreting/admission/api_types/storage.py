"""The structs of volumes. Source: k8s.io/api/core/v1 and k8s.io/api/storage/v1, Kubernetes 1.37."""

from ganger.interpreting.admission.api_types.core import (
    NodeSelector,
    PersistentVolumeClaimSpec,
    SharedVolumeSources,
)
from ganger.interpreting.admission.api_types.go_types import (
    Int32,
    Int64,
    Opaque,
    Quantity,
    ResourceList,
    Strings,
    Time,
)
from ganger.interpreting.admission.api_types.meta import LabelSelector, Object
from ganger.interpreting.admission.api_types.structs import Struct


class ObjectReference(Struct):
    kind: str | None = None
    namespace: str | None = None
    name: str | None = None
    uid: str | None = None
    api_version: str | None = None
    resource_version: str | None = None
    field_path: str | None = None


class VolumeNodeAffinity(Struct):
    required: NodeSelector | None = None


class LocalVolumeSource(Struct):
    path: str | None = None
    fs_type: str | None = None


class CSIPersistentVolumeSource(Struct):
    driver: str | None = None
    volume_handle: str | None = None
    read_only: bool | None = None
    fs_type: str | None = None
    volume_attributes: Strings | None = None
    controller_publish_secret_ref: Opaque = None
    node_stage_secret_ref: Opaque = None
    node_publish_secret_ref: Opaque = None
    controller_expand_secret_ref: Opaque = None
    node_expand_secret_ref: Opaque = None


class PersistentVolumeSource(SharedVolumeSources):
    local: LocalVolumeSource | None = None
    csi: CSIPersistentVolumeSource | None = None


class PersistentVolumeSpec(PersistentVolumeSource):
    capacity: ResourceList | None = None
    access_modes: list[str] | None = None
    claim_ref: ObjectReference | None = None
    persistent_volume_reclaim_policy: str | None = None
    storage_class_name: str | None = None
    mount_options: list[str] | None = None
    volume_mode: str | None = None
    node_affinity: VolumeNodeAffinity | None = None
    volume_attributes_class_name: str | None = None


class PersistentVolumeStatus(Struct):
    phase: str | None = None
    message: str | None = None
    reason: str | None = None
    last_phase_transition_time: Time | None = None


class PersistentVolume(Object):
    spec: PersistentVolumeSpec | None = None
    status: PersistentVolumeStatus | None = None


class PersistentVolumeClaimCondition(Struct):
    type: str | None = None
    status: str | None = None
    last_probe_time: Time | None = None
    last_transition_time: Time | None = None
    reason: str | None = None
    message: str | None = None


class PersistentVolumeClaimStatus(Struct):
    phase: str | None = None
    access_modes: list[str] | None = None
    capacity: ResourceList | None = None
    conditions: list[PersistentVolumeClaimCondition] | None = None
    allocated_resources: ResourceList | None = None
    allocated_resource_statuses: Strings | None = None
    current_volume_attributes_class_name: str | None = None
    modify_volume_status: Opaque = None


class PersistentVolumeClaim(Object):
    spec: PersistentVolumeClaimSpec | None = None
    status: PersistentVolumeClaimStatus | None = None


class TopologySelectorLabelRequirement(Struct):
    key: str | None = None
    values: list[str] | None = None


class TopologySelectorTerm(Struct):
    match_label_expressions: list[TopologySelectorLabelRequirement] | None = None


class StorageClass(Object):
    provisioner: str | None = None
    parameters: Strings | None = None
    reclaim_policy: str | None = None
    mount_options: list[str] | None = None
    allow_volume_expansion: bool | None = None
    volume_binding_mode: str | None = None
    allowed_topologies: list[TopologySelectorTerm] | None = None


class VolumeNodeResources(Struct):
    count: Int32 | None = None


class CSINodeDriver(Struct):
    name: str | None = None
    node_id: str | None = None
    topology_keys: list[str] | None = None
    allocatable: VolumeNodeResources | None = None


class CSINodeSpec(Struct):
    drivers: list[CSINodeDriver] | None = None


class CSINode(Object):
    spec: CSINodeSpec | None = None


class TokenRequest(Struct):
    audience: str | None = None
    expiration_seconds: Int64 | None = None


class CSIDriverSpec(Struct):
    attach_required: bool | None = None
    pod_info_on_mount: bool | None = None
    volume_lifecycle_modes: list[str] | None = None
    storage_capacity: bool | None = None
    fs_group_policy: str | None = None
    token_requests: list[TokenRequest] | None = None
    requires_republish: bool | None = None
    se_linux_mount: bool | None = None
    node_allocatable_update_period_seconds: Int64 | None = None
    service_account_token_in_secrets: bool | None = None
    prevent_pod_scheduling_if_missing: bool | None = None


class CSIDriver(Object):
    spec: CSIDriverSpec | None = None


class CSIStorageCapacity(Object):
    node_topology: LabelSelector | None = None
    storage_class_name: str | None = None
    capacity: Quantity | None = None
    maximum_volume_size: Quantity | None = None


class VolumeAttachmentSource(Struct):
    persistent_volume_name: str | None = None
    inline_volume_spec: Opaque | None = None


class VolumeAttachmentSpec(Struct):
    attacher: str | None = None
    source: VolumeAttachmentSource | None = None
    node_name: str | None = None


class VolumeAttachmentStatus(Struct):
    attached: bool | None = None
    attachment_metadata: Strings | None = None
    attach_error: Opaque | None = None
    detach_error: Opaque | None = None


class VolumeAttachment(Object):
    spec: VolumeAttachmentSpec | None = None
    status: VolumeAttachmentStatus | None = None
