"""What is kept of an object that an API server has: the fields that scheduling reads, and no others.

So no secret gets into a log that cannot forget: environment, arguments, commands, most annotations and the
contents of volumes stay out. The fields are typed. Reading an object checks them, and names the one that is
not what it should be.
"""

from decimal import Decimal
from typing import Any, Final, TypeAlias

import msgspec

from ganger.domain.devices.resource_claims import ENTRY_ANNOTATION, EXTENDED_RESOURCE_ANNOTATION
from ganger.domain.gpus import fractions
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
from ganger.domain.workloads.kept.required_topologies import REQUIRING
from ganger.domain.workloads.reporters.kai import EVICTION_ANNOTATIONS

Quantity: TypeAlias = str | int | float
Source: TypeAlias = msgspec.Raw | bytes | dict[str, Any]
"""An object as JSON, or as plain data."""

KAI_MINIMUM: Final = "kai.scheduler/batch-min-member"
"""Annotation of a Job, which KAI copies to its PodGroup: the minimum of its gang."""

COUNTED_ANNOTATIONS: Final = frozenset(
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
        *REQUIRING,
        SELECTED_NODE,
    }
)
"""The annotations that name the group of a Pod, its size, its topology or its part of a GPU, or say how a
claim is bound, or for whom a gang was evicted."""

# Kubernetes does not limit these in an Event of `v1`.
_LONGEST_EVENT_TEXT: Final = 4096
_LONGEST_REPORTER: Final = 253


class Kept(msgspec.Struct, rename="camel", omit_defaults=True, kw_only=True, gc=False):
    """Base of all parts."""


def _always(value: str) -> Any:
    """A default that is written, too: API servers leave out what all items of a list have in common."""
    return msgspec.field(default_factory=lambda: value)


class KeptOwner(Kept, kw_only=True):
    """An owner reference."""

    api_version: str = ""
    controller: bool = False
    kind: str
    name: str
    uid: str = ""


class KeptMetadata(Kept, kw_only=True):
    """What every object has. In files that were tidied up, the name stands for a missing uid."""

    annotations: dict[str, str] | None = None
    creation_timestamp: str | None = None
    deletion_grace_period_seconds: int | None = None
    deletion_timestamp: str | None = None
    finalizers: list[str] | None = None
    generation: int | None = None
    labels: dict[str, str] | None = None
    name: str
    namespace: str | None = None
    owner_references: list[KeptOwner] | None = None
    uid: str = ""

    def __post_init__(self) -> None:
        if (annotations := self.annotations) is not None:
            counted = COUNTED_ANNOTATIONS.intersection(annotations)
            self.annotations = {key: annotations[key] for key in counted} if counted else None
        if not self.uid:
            self.uid = self.key

    @property
    def key(self) -> str:
        """`namespace/name`, or `name` without a namespace."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    @property
    def declines_gang(self) -> bool:
        """Whether its user wants no gang to be inferred from a Workload."""
        return (self.annotations or {}).get(INFER_GANG) == "false"


class KeptCondition(Kept):
    """A condition, without its heartbeat. Some controllers write one without a type."""

    last_transition_time: str | None = None
    message: str = ""
    reason: str = ""
    status: str = ""
    type: str = ""


class KeptResources(Kept):
    """What a container or a Pod requests."""

    claims: list[dict[str, Any]] | None = None
    limits: dict[str, Quantity] | None = None
    requests: dict[str, Quantity] | None = None


class KeptPort(Kept):
    """A port of a container."""

    container_port: int | None = None
    host_ip: str | None = msgspec.field(default=None, name="hostIP")
    host_port: int | None = None
    protocol: str | None = None


class KeptContainer(Kept):
    """A container, without what it runs."""

    image: str | None = None
    name: str | None = None
    ports: list[KeptPort] | None = None
    resources: KeptResources | None = None
    restart_policy: str | None = None


class KeptClaimSource(Kept):
    """The PersistentVolumeClaim of a volume."""

    claim_name: str


class KeptVolumeRequest(Kept):
    """What a claim asks of a volume."""

    access_modes: list[str] | None = None
    resources: KeptResources | None = None
    selector: dict[str, Any] | None = None
    storage_class_name: str | None = None
    volume_attributes_class_name: str | None = None
    volume_mode: str | None = None


class KeptClaimTemplate(Kept):
    """The template of a claim, without its metadata."""

    spec: KeptVolumeRequest | None = None


class KeptEphemeral(Kept):
    """A volume for which a claim is made. In a fork, ganger makes that claim."""

    volume_claim_template: KeptClaimTemplate | None = None


class KeptDisk(Kept):
    """The fields that tell a disk from others, for all kinds of disk that a Pod can name without a claim."""

    image: str | None = None
    iqn: str | None = None
    monitors: list[str] | None = None
    pd_name: str | None = None
    pool: str | None = None
    read_only: bool | None = None
    target_portal: str | None = None
    volume_id: str | None = msgspec.field(default=None, name="volumeID")


class KeptVolume(Kept):
    """A volume, if a claim or a disk is behind it; of others only the name is kept."""

    aws_elastic_block_store: KeptDisk | None = None
    ephemeral: KeptEphemeral | None = None
    gce_persistent_disk: KeptDisk | None = None
    iscsi: KeptDisk | None = None
    name: str | None = None
    persistent_volume_claim: KeptClaimSource | None = None
    rbd: KeptDisk | None = None


class KeptClaimStatus(Kept):
    """A ResourceClaim that was made for a Pod."""

    name: str | None = None
    resource_claim_name: str | None = None


class KeptSchedulingGroup(Kept):
    """The PodGroup that a Pod names."""

    pod_group_name: str | None = None


class KeptPodSpec(Kept):
    """A Pod's spec."""

    active_deadline_seconds: int | None = None
    affinity: dict[str, Any] | None = None
    containers: list[KeptContainer] | None = None
    host_network: bool | None = None
    init_containers: list[KeptContainer] | None = None
    node_name: str | None = None
    node_selector: dict[str, str] | None = None
    overhead: dict[str, Quantity] | None = None
    preemption_policy: str | None = None
    priority: int | None = None
    priority_class_name: str | None = None
    resource_claims: list[dict[str, Any]] | None = None
    resources: KeptResources | None = None
    restart_policy: str | None = None
    runtime_class_name: str | None = None
    scheduler_name: str | None = None
    scheduling_gates: list[dict[str, Any]] | None = None
    scheduling_group: KeptSchedulingGroup | None = None
    termination_grace_period_seconds: int | None = None
    tolerations: list[dict[str, Any]] | None = None
    topology_spread_constraints: list[dict[str, Any]] | None = None
    volumes: list[KeptVolume] | None = None
    workload_ref: WorkloadRef | None = None

    def __post_init__(self) -> None:
        if self.workload_ref is not None and self.scheduling_group is None:
            self.scheduling_group = KeptSchedulingGroup(pod_group_name=self.workload_ref.group_name)
        if self.volumes is not None:
            self.volumes = [each for each in self.volumes if each != KeptVolume(name=each.name)] or None


class KeptExtraResources(Kept):
    """What devices take of the node for a container or, without its name, for the whole Pod."""

    container_name: str = ""
    requests: dict[str, Quantity] | None = None


class KeptPodStatus(Kept):
    """A Pod's status, as far as it says where the Pod stands."""

    conditions: list[KeptCondition] | None = None
    extended_resource_claim_status: KeptClaimStatus | None = None
    extra_node_allocatable_resources: list[KeptExtraResources] | None = None
    nominated_node_name: str | None = None
    phase: str | None = None
    reason: str | None = None
    resource_claim_statuses: list[KeptClaimStatus] | None = None
    start_time: str | None = None


class KeptPod(Kept, kw_only=True):
    """A Pod."""

    api_version: str = _always("v1")
    kind: str = _always("Pod")
    metadata: KeptMetadata
    spec: KeptPodSpec = msgspec.field(default_factory=KeptPodSpec)
    status: KeptPodStatus = msgspec.field(default_factory=KeptPodStatus)

    def __post_init__(self) -> None:
        """A limit without a request is also the request. A Pod in a file may not have met an API server."""
        for container in (*(self.spec.containers or ()), *(self.spec.init_containers or ())):
            if (stated := container.resources) is not None and stated.limits:
                stated.requests = stated.limits | (stated.requests or {})


class KeptImage(Kept):
    """An image that a node has."""

    names: list[str] | None = None
    size_bytes: int | None = None


class KeptNodeSpec(Kept):
    """A Node's spec."""

    taints: list[dict[str, Any]] | None = None
    unschedulable: bool | None = None


class KeptNodeStatus(Kept):
    """A Node's status."""

    allocatable: dict[str, Quantity] | None = None
    capacity: dict[str, Quantity] | None = None
    conditions: list[KeptCondition] | None = None
    images: list[KeptImage] | None = None


class KeptNode(Kept, kw_only=True):
    """A Node."""

    api_version: str = _always("v1")
    kind: str = _always("Node")
    metadata: KeptMetadata
    spec: KeptNodeSpec = msgspec.field(default_factory=KeptNodeSpec)
    status: KeptNodeStatus = msgspec.field(default_factory=KeptNodeStatus)


class Reference(Kept, kw_only=True):
    """The object that a Kubernetes Event is about."""

    api_version: str = ""
    kind: str = ""
    name: str = ""
    namespace: str = ""
    uid: str = ""

    @property
    def key(self) -> str:
        """`namespace/name`, or `name` without a namespace."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


class EventSource(Kept):
    """What wrote a Kubernetes Event."""

    component: str = ""


class EventSeries(Kept):
    """How often an Event was repeated, and when it was last."""

    count: int = 0
    last_observed_time: str | None = None


class KeptEvent(Kept, kw_only=True):
    """A Kubernetes Event, in the form of `v1` or of `events.k8s.io/v1`."""

    count: int | None = None
    deprecated_count: int | None = None
    deprecated_first_timestamp: str | None = None
    deprecated_last_timestamp: str | None = None
    deprecated_source: EventSource | None = None
    event_time: str | None = None
    first_timestamp: str | None = None
    involved_object: Reference | None = None
    last_timestamp: str | None = None
    message: str = ""
    metadata: KeptMetadata
    note: str = ""
    reason: str = ""
    regarding: Reference | None = None
    reporting_component: str = ""
    reporting_controller: str = ""
    series: EventSeries | None = None
    source: EventSource | None = None
    type: str = ""

    @property
    def about(self) -> Reference:
        """The object that it is about."""
        return self.involved_object or self.regarding or Reference()

    @property
    def text(self) -> str:
        """What it says."""
        return (self.message or self.note)[:_LONGEST_EVENT_TEXT]

    @property
    def reporter(self) -> str:
        """The name of the scheduler or controller that wrote it."""
        source = self.source or self.deprecated_source or EventSource()
        return (self.reporting_component or self.reporting_controller or source.component)[:_LONGEST_REPORTER]

    @property
    def times(self) -> int:
        """How often it happened."""
        return max(
            self.count or 1, self.deprecated_count or 1, 1 if self.series is None else self.series.count
        )

    @property
    def first_time(self) -> str | None:
        """When it happened first."""
        return self.first_timestamp or self.deprecated_first_timestamp or self.event_time

    @property
    def last_time(self) -> str | None:
        """When it happened last."""
        last = None if self.series is None else self.series.last_observed_time
        return last or self.last_timestamp or self.deprecated_last_timestamp or self.event_time


class KeptObject(Kept):
    """An object of another kind: all that it says, but for most of its metadata."""

    metadata: KeptMetadata


def plain(value: Any) -> Any:
    """`value` without null fields, and with numbers that JSON has: as an API server would send it."""
    if isinstance(value, dict):
        return {key: plain(each) for key, each in value.items() if each is not None}
    if isinstance(value, list):
        return [plain(each) for each in value]
    if isinstance(value, Decimal):
        return int(value) if value == value.to_integral_value() else str(value)
    return value


_decode: Final = msgspec.json.Decoder(float_hook=Decimal).decode


def whole(source: Source) -> dict[str, Any]:
    """All that `source` says, as plain data without null fields."""
    return dict(plain(source if isinstance(source, dict) else _decode(source)))
