"""The objects of an API server, trimmed to the fields that scheduling reads.

So no secret gets into a log that cannot forget: environment, arguments, commands, most annotations and the
contents of volumes stay out. The fields are typed. Reading an object checks them, and names the one that is
not what it should be.
"""

from decimal import Decimal
from typing import Any, Final

import msgspec

from ganger.domain.devices.resource_claims import ENTRY_ANNOTATION, EXTENDED_RESOURCE_ANNOTATION
from ganger.domain.kube.alpha_groups import WorkloadRef
from ganger.domain.kube.storage_classes import CLASS_ANNOTATION, DEFAULT_CLASS_ANNOTATIONS
from ganger.domain.state.stored_manifests import (
    INFER_GANG,
    KAI_PREFERRED,
    KAI_TOPOLOGY_NAME,
    MIRROR,
    PREFERRED_TOPOLOGY,
)
from ganger.domain.volumes.facts import BIND_COMPLETED, BOUND_BY_CONTROLLER, SELECTED_NODE
from ganger.interpreting.gpus import fractions
from ganger.interpreting.workloads.message_masking import mask_message
from ganger.interpreting.workloads.reporters.kai import EVICTION_ANNOTATIONS
from ganger.interpreting.workloads.trimming.required_topologies import REQUIRED_TOPOLOGY_ANNOTATIONS

Quantity = str | int | float
Source = msgspec.Raw | bytes | dict[str, Any]
"""An object as JSON, or as plain data."""

KAI_MINIMUM: Final = "kai.scheduler/batch-min-member"
"""Annotation of a Job, which KAI copies to its PodGroup: the minimum of its gang."""

RETAINED_ANNOTATIONS: Final = frozenset(
    {
        "ganger.dev/run-seconds",
        "kueue.x-k8s.io/pod-group-name",
        "kueue.x-k8s.io/pod-group-total-count",
        "kueue.x-k8s.io/workload",
        "leaderworkerset.sigs.k8s.io/size",
        "pod-group-name",
        "scheduling.k8s.io/group-name",
        BIND_COMPLETED,
        BOUND_BY_CONTROLLER,
        CLASS_ANNOTATION,
        *DEFAULT_CLASS_ANNOTATIONS,
        ENTRY_ANNOTATION,
        *EVICTION_ANNOTATIONS,
        EXTENDED_RESOURCE_ANNOTATION,
        *fractions.ANNOTATIONS,
        INFER_GANG,
        KAI_MINIMUM,
        KAI_PREFERRED,
        KAI_TOPOLOGY_NAME,
        MIRROR,
        PREFERRED_TOPOLOGY,
        *REQUIRED_TOPOLOGY_ANNOTATIONS,
        SELECTED_NODE,
    }
)
"""The annotations that name the group of a Pod, its size, its topology or its part of a GPU, or say how a
claim is bound, or for whom a gang was evicted."""

# Kubernetes does not limit these in an Event of `v1`.
_LONGEST_EVENT_TEXT: Final = 4096
_LONGEST_REPORTER: Final = 253


class Trimmed(msgspec.Struct, rename="camel", omit_defaults=True, kw_only=True, gc=False):
    """The base class of all trimmed objects and their parts."""


def _serialized_default(value: str) -> Any:
    """Return a field default that msgspec still encodes, for `kind` and `apiVersion` of list items."""
    return msgspec.field(default_factory=lambda: value)


class TrimmedOwner(Trimmed, kw_only=True):
    api_version: str = ""
    controller: bool = False
    kind: str
    name: str
    uid: str = ""


class TrimmedMetadata(Trimmed, kw_only=True):
    """The stored metadata of any object. A missing uid defaults to `namespace/name`."""

    annotations: dict[str, str] | None = None
    creation_timestamp: str | None = None
    deletion_grace_period_seconds: int | None = None
    deletion_timestamp: str | None = None
    finalizers: list[str] | None = None
    generation: int | None = None
    labels: dict[str, str] | None = None
    name: str
    namespace: str | None = None
    owner_references: list[TrimmedOwner] | None = None
    uid: str = ""

    def __post_init__(self) -> None:
        if (annotations := self.annotations) is not None:
            counted = RETAINED_ANNOTATIONS.intersection(annotations)
            self.annotations = {key: annotations[key] for key in counted} if counted else None
        if not self.uid:
            self.uid = self.key

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    @property
    def opts_out_of_gang(self) -> bool:
        """Whether an annotation on the object tells ganger not to infer a gang from its Workload."""
        return (self.annotations or {}).get(INFER_GANG) == "false"


class TrimmedCondition(Trimmed):
    """A condition, without its heartbeat. Some controllers write one without a type."""

    last_transition_time: str | None = None
    message: str = ""
    reason: str = ""
    status: str = ""
    type: str = ""

    def __post_init__(self) -> None:
        if self.message:
            self.message = mask_message(self.message)


class TrimmedResources(Trimmed):
    claims: list[dict[str, Any]] | None = None
    limits: dict[str, Quantity] | None = None
    requests: dict[str, Quantity] | None = None


class TrimmedPort(Trimmed):
    container_port: int | None = None
    host_ip: str | None = msgspec.field(default=None, name="hostIP")
    host_port: int | None = None
    protocol: str | None = None


class TrimmedExitCodes(Trimmed):
    operator: str | None = None
    values: list[int] | None = None


class TrimmedRestartRule(Trimmed):
    action: str | None = None
    exit_codes: TrimmedExitCodes | None = None


class TrimmedMount(Trimmed):
    """A volume mount. It is stored only if it has options, for which the node needs a feature."""

    bind_mount_options: list[str] | None = None


class TrimmedContainer(Trimmed):
    """A container spec without its command, arguments and environment."""

    image: str | None = None
    name: str | None = None
    ports: list[TrimmedPort] | None = None
    resources: TrimmedResources | None = None
    restart_policy: str | None = None
    restart_policy_rules: list[TrimmedRestartRule] | None = None
    volume_mounts: list[TrimmedMount] | None = None

    def __post_init__(self) -> None:
        if self.volume_mounts is not None:
            self.volume_mounts = [each for each in self.volume_mounts if each.bind_mount_options] or None


class TrimmedClaimSource(Trimmed):
    claim_name: str


class TrimmedVolumeRequest(Trimmed):
    access_modes: list[str] | None = None
    resources: TrimmedResources | None = None
    selector: dict[str, Any] | None = None
    storage_class_name: str | None = None
    volume_attributes_class_name: str | None = None
    volume_mode: str | None = None


class TrimmedClaimTemplate(Trimmed):
    """The template of a claim, without its metadata."""

    spec: TrimmedVolumeRequest | None = None


class TrimmedEphemeral(Trimmed):
    """A generic ephemeral volume. In a simulated copy of a cluster, ganger creates its PVC."""

    volume_claim_template: TrimmedClaimTemplate | None = None


class TrimmedDisk(Trimmed):
    """The fields that identify a disk, for all kinds of disk that a Pod can name without a claim."""

    image: str | None = None
    iqn: str | None = None
    monitors: list[str] | None = None
    pd_name: str | None = None
    pool: str | None = None
    read_only: bool | None = None
    target_portal: str | None = None
    volume_id: str | None = msgspec.field(default=None, name="volumeID")


class TrimmedImageSource(Trimmed):
    reference: str | None = None


class TrimmedVolume(Trimmed):
    """A Pod's volume. Its source is stored only if it is a PVC, an ephemeral volume, a disk or an image."""

    aws_elastic_block_store: TrimmedDisk | None = None
    ephemeral: TrimmedEphemeral | None = None
    gce_persistent_disk: TrimmedDisk | None = None
    image: TrimmedImageSource | None = None
    iscsi: TrimmedDisk | None = None
    name: str | None = None
    persistent_volume_claim: TrimmedClaimSource | None = None
    rbd: TrimmedDisk | None = None


class TrimmedClaimStatus(Trimmed):
    """A ResourceClaim that was made for a Pod."""

    name: str | None = None
    resource_claim_name: str | None = None


class TrimmedSchedulingGroup(Trimmed):
    pod_group_name: str | None = None


class TrimmedPodSpec(Trimmed):
    active_deadline_seconds: int | None = None
    affinity: dict[str, Any] | None = None
    containers: list[TrimmedContainer] | None = None
    host_network: bool | None = None
    host_users: bool | None = None
    init_containers: list[TrimmedContainer] | None = None
    node_name: str | None = None
    node_selector: dict[str, str] | None = None
    overhead: dict[str, Quantity] | None = None
    preemption_policy: str | None = None
    priority: int | None = None
    priority_class_name: str | None = None
    resource_claims: list[dict[str, Any]] | None = None
    resources: TrimmedResources | None = None
    restart_policy: str | None = None
    runtime_class_name: str | None = None
    scheduler_name: str | None = None
    scheduling_gates: list[dict[str, Any]] | None = None
    scheduling_group: TrimmedSchedulingGroup | None = None
    termination_grace_period_seconds: int | None = None
    tolerations: list[dict[str, Any]] | None = None
    topology_spread_constraints: list[dict[str, Any]] | None = None
    volumes: list[TrimmedVolume] | None = None
    workload_ref: WorkloadRef | None = None

    def __post_init__(self) -> None:
        if self.workload_ref is not None and self.scheduling_group is None:
            self.scheduling_group = TrimmedSchedulingGroup(pod_group_name=self.workload_ref.group_name)
        if self.volumes is not None:
            self.volumes = [each for each in self.volumes if each != TrimmedVolume(name=each.name)] or None


class TrimmedExtraResources(Trimmed):
    """The node resources that devices use for one container, or for the Pod if no container is named."""

    container_name: str = ""
    requests: dict[str, Quantity] | None = None


class TrimmedPodStatus(Trimmed):
    """The fields of a Pod's status that show its progress."""

    conditions: list[TrimmedCondition] | None = None
    extended_resource_claim_status: TrimmedClaimStatus | None = None
    extra_node_allocatable_resources: list[TrimmedExtraResources] | None = None
    nominated_node_name: str | None = None
    phase: str | None = None
    reason: str | None = None
    resource_claim_statuses: list[TrimmedClaimStatus] | None = None
    start_time: str | None = None


class TrimmedPod(Trimmed, kw_only=True):
    api_version: str = _serialized_default("v1")
    kind: str = _serialized_default("Pod")
    metadata: TrimmedMetadata
    spec: TrimmedPodSpec = msgspec.field(default_factory=TrimmedPodSpec)
    status: TrimmedPodStatus = msgspec.field(default_factory=TrimmedPodStatus)


NULL: Final = msgspec.Raw(b"null")


class _LazyContainer(TrimmedContainer):
    ports: msgspec.Raw = NULL  # type: ignore[assignment]
    resources: msgspec.Raw = NULL  # type: ignore[assignment]


class _LazySpec(TrimmedPodSpec):
    affinity: msgspec.Raw = NULL  # type: ignore[assignment]
    containers: list[_LazyContainer] | None = None  # type: ignore[assignment]
    init_containers: list[_LazyContainer] | None = None  # type: ignore[assignment]
    tolerations: msgspec.Raw = NULL  # type: ignore[assignment]


class LazyPod(TrimmedPod, kw_only=True):
    """A Pod from JSON. The parts that are parsed only once for all Pods of a template stay undecoded."""

    spec: _LazySpec = msgspec.field(default_factory=_LazySpec)


class TrimmedImage(Trimmed):
    names: list[str] | None = None
    size_bytes: int | None = None


class TrimmedNodeSpec(Trimmed):
    taints: list[dict[str, Any]] | None = None
    unschedulable: bool | None = None


class TrimmedNodeStatus(Trimmed):
    allocatable: dict[str, Quantity] | None = None
    capacity: dict[str, Quantity] | None = None
    conditions: list[TrimmedCondition] | None = None
    declared_features: list[str] | None = None
    images: list[TrimmedImage] | None = None


class TrimmedNode(Trimmed, kw_only=True):
    api_version: str = _serialized_default("v1")
    kind: str = _serialized_default("Node")
    metadata: TrimmedMetadata
    spec: TrimmedNodeSpec = msgspec.field(default_factory=TrimmedNodeSpec)
    status: TrimmedNodeStatus = msgspec.field(default_factory=TrimmedNodeStatus)


class EventObjectRef(Trimmed, kw_only=True):
    api_version: str = ""
    kind: str = ""
    name: str = ""
    namespace: str = ""
    uid: str = ""

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


class EventSource(Trimmed):
    component: str = ""


class EventSeries(Trimmed):
    count: int = 0
    last_observed_time: str | None = None


class TrimmedEvent(Trimmed, kw_only=True):
    """A Kubernetes Event, in the form of `v1` or of `events.k8s.io/v1`."""

    count: int | None = None
    deprecated_count: int | None = None
    deprecated_first_timestamp: str | None = None
    deprecated_last_timestamp: str | None = None
    deprecated_source: EventSource | None = None
    event_time: str | None = None
    first_timestamp: str | None = None
    involved_object: EventObjectRef | None = None
    last_timestamp: str | None = None
    message: str = ""
    metadata: TrimmedMetadata
    note: str = ""
    reason: str = ""
    regarding: EventObjectRef | None = None
    reporting_component: str = ""
    reporting_controller: str = ""
    series: EventSeries | None = None
    source: EventSource | None = None
    type: str = ""

    @property
    def subject_ref(self) -> EventObjectRef:
        return self.involved_object or self.regarding or EventObjectRef()

    @property
    def text(self) -> str:
        """The message of the Event, masked, and cut to a maximum length."""
        return mask_message(self.message or self.note)[:_LONGEST_EVENT_TEXT]

    @property
    def reporter(self) -> str:
        """The name of the scheduler or controller that wrote it."""
        source = self.source or self.deprecated_source or EventSource()
        return (self.reporting_component or self.reporting_controller or source.component)[:_LONGEST_REPORTER]

    @property
    def occurrence_count(self) -> int:
        return max(
            self.count or 1, self.deprecated_count or 1, 1 if self.series is None else self.series.count
        )

    @property
    def first_time(self) -> str | None:
        return self.first_timestamp or self.deprecated_first_timestamp or self.event_time

    @property
    def last_time(self) -> str | None:
        last = None if self.series is None else self.series.last_observed_time
        return last or self.last_timestamp or self.deprecated_last_timestamp or self.event_time


class TrimmedObject(Trimmed):
    """An object of any kind, of which only the metadata is decoded."""

    metadata: TrimmedMetadata


def to_plain_json(value: Any) -> Any:
    """Return a copy of a value without null fields, and with each Decimal as an int or a string."""
    if isinstance(value, dict):
        return {key: to_plain_json(each) for key, each in value.items() if each is not None}
    if isinstance(value, list):
        return [to_plain_json(each) for each in value]
    if isinstance(value, Decimal):
        return int(value) if value == value.to_integral_value() else str(value)
    return value


_decode: Final = msgspec.json.Decoder(float_hook=Decimal).decode


def decode_without_nulls(source: Source) -> dict[str, Any]:
    return dict(to_plain_json(source if isinstance(source, dict) else _decode(source)))
