"""The structs of the core API: Pod, Node, Namespace. Source: k8s.io/api/core/v1, Kubernetes 1.37."""

from ganger.interpreting.admission.api_types.go_types import Int32, Int64, Opaque, ResourceList, Strings, Time
from ganger.interpreting.admission.api_types.meta import LabelSelector, Object, ObjectMeta
from ganger.interpreting.admission.api_types.structs import Struct


class PodSchedulingGroup(Struct):
    pod_group_name: str | None = None
    """The name of a PodGroup in the Pod's namespace."""


class PodWorkloadReference(Struct):
    """A Pod's reference to its Workload, which only Kubernetes 1.35 has."""

    name: str | None = None
    pod_group: str | None = None
    pod_group_replica_key: str | None = None


class PodSchedulingGate(Struct):
    name: str | None = None


class Toleration(Struct):
    key: str | None = None
    operator: str | None = None
    value: str | None = None
    effect: str | None = None
    toleration_seconds: Int64 | None = None


class ResourceClaim(Struct):
    name: str | None = None
    request: str | None = None


class ResourceRequirements(Struct):
    limits: ResourceList | None = None
    """The most that may be used, by resource, such as `nvidia.com/gpu`."""
    requests: ResourceList | None = None
    """What must be free on the node, by resource. A container's default is its limit."""
    claims: list[ResourceClaim] | None = None


class ContainerPort(Struct):
    name: str | None = None
    host_port: Int32 | None = None
    container_port: Int32 | None = None
    protocol: str | None = None
    host_ip: str | None = None


class EnvVar(Struct):
    name: str | None = None
    value: str | None = None
    value_from: Opaque = None


class VolumeMount(Struct):
    name: str | None = None
    read_only: bool | None = None
    recursive_read_only: str | None = None
    mount_path: str | None = None
    sub_path: str | None = None
    mount_propagation: str | None = None
    sub_path_expr: str | None = None


class Container(Struct):
    name: str | None = None
    """The name, which is required and unique in the Pod."""
    image: str | None = None
    """The image. It is required, and a node that has it is preferred."""
    command: list[str] | None = None
    args: list[str] | None = None
    working_dir: str | None = None
    ports: list[ContainerPort] | None = None
    """The ports. A host port must be free on the node."""
    env_from: list[Opaque] | None = None
    env: list[EnvVar] | None = None
    resources: ResourceRequirements | None = None
    """What the container needs."""
    resize_policy: list[Opaque] | None = None
    restart_policy: str | None = None
    """`Always` makes an init container a sidecar, whose requests count for the Pod's whole life."""
    restart_policy_rules: list[Opaque] | None = None
    volume_mounts: list[VolumeMount] | None = None
    volume_devices: list[Opaque] | None = None
    liveness_probe: Opaque = None
    readiness_probe: Opaque = None
    startup_probe: Opaque = None
    lifecycle: Opaque = None
    termination_message_path: str | None = None
    termination_message_policy: str | None = None
    image_pull_policy: str | None = None
    security_context: Opaque = None
    stdin: bool | None = None
    stdin_once: bool | None = None
    tty: bool | None = None


class NodeSelectorRequirement(Struct):
    key: str | None = None
    operator: str | None = None
    values: list[str] | None = None


class NodeSelectorTerm(Struct):
    match_expressions: list[NodeSelectorRequirement] | None = None
    match_fields: list[NodeSelectorRequirement] | None = None


class NodeSelector(Struct):
    node_selector_terms: list[NodeSelectorTerm] | None = None


class PreferredSchedulingTerm(Struct):
    weight: Int32 | None = None
    preference: NodeSelectorTerm | None = None


class NodeAffinity(Struct):
    required_during_scheduling_ignored_during_execution: NodeSelector | None = None
    preferred_during_scheduling_ignored_during_execution: list[PreferredSchedulingTerm] | None = None


class PodAffinityTerm(Struct):
    label_selector: LabelSelector | None = None
    namespaces: list[str] | None = None
    topology_key: str | None = None
    namespace_selector: LabelSelector | None = None
    match_label_keys: list[str] | None = None
    mismatch_label_keys: list[str] | None = None


class WeightedPodAffinityTerm(Struct):
    weight: Int32 | None = None
    pod_affinity_term: PodAffinityTerm | None = None


class PodAffinity(Struct):
    required_during_scheduling_ignored_during_execution: list[PodAffinityTerm] | None = None
    preferred_during_scheduling_ignored_during_execution: list[WeightedPodAffinityTerm] | None = None


class PodAntiAffinity(Struct):
    required_during_scheduling_ignored_during_execution: list[PodAffinityTerm] | None = None
    preferred_during_scheduling_ignored_during_execution: list[WeightedPodAffinityTerm] | None = None


class Affinity(Struct):
    node_affinity: NodeAffinity | None = None
    pod_affinity: PodAffinity | None = None
    pod_anti_affinity: PodAntiAffinity | None = None


class TopologySpreadConstraint(Struct):
    max_skew: Int32 | None = None
    topology_key: str | None = None
    when_unsatisfiable: str | None = None
    label_selector: LabelSelector | None = None
    min_domains: Int32 | None = None
    node_affinity_policy: str | None = None
    node_taints_policy: str | None = None
    match_label_keys: list[str] | None = None


class VolumeResourceRequirements(Struct):
    limits: ResourceList | None = None
    requests: ResourceList | None = None


class PersistentVolumeClaimSpec(Struct):
    access_modes: list[str] | None = None
    selector: LabelSelector | None = None
    resources: VolumeResourceRequirements | None = None
    volume_name: str | None = None
    storage_class_name: str | None = None
    volume_mode: str | None = None
    data_source: Opaque = None
    data_source_ref: Opaque = None
    volume_attributes_class_name: str | None = None


class PersistentVolumeClaimTemplate(Struct):
    metadata: ObjectMeta | None = None
    spec: PersistentVolumeClaimSpec | None = None


class EphemeralVolumeSource(Struct):
    volume_claim_template: PersistentVolumeClaimTemplate | None = None


class PersistentVolumeClaimVolumeSource(Struct):
    claim_name: str | None = None
    read_only: bool | None = None


class GCEPersistentDiskVolumeSource(Struct):
    pd_name: str | None = None
    fs_type: str | None = None
    partition: Int32 | None = None
    read_only: bool | None = None


class AWSElasticBlockStoreVolumeSource(Struct):
    volume_id: str | None = None
    fs_type: str | None = None
    partition: Int32 | None = None
    read_only: bool | None = None


class ISCSIVolumeSource(Struct):
    target_portal: str | None = None
    iqn: str | None = None
    lun: Int32 | None = None
    iscsi_interface: str | None = None
    fs_type: str | None = None
    read_only: bool | None = None
    portals: list[str] | None = None
    chap_auth_discovery: bool | None = None
    chap_auth_session: bool | None = None
    secret_ref: Opaque = None
    initiator_name: str | None = None


class RBDVolumeSource(Struct):
    monitors: list[str] | None = None
    image: str | None = None
    fs_type: str | None = None
    pool: str | None = None
    user: str | None = None
    keyring: str | None = None
    secret_ref: Opaque = None
    read_only: bool | None = None


class CSIVolumeSource(Struct):
    driver: str | None = None
    read_only: bool | None = None
    fs_type: str | None = None
    volume_attributes: Strings | None = None
    node_publish_secret_ref: Opaque = None


class SharedVolumeSources(Struct):
    """The volume source fields common to Pod volumes and PersistentVolumes. Not a Kubernetes type."""

    azure_disk: Opaque = None
    azure_file: Opaque = None
    cephfs: Opaque = None
    cinder: Opaque = None
    fc: Opaque = None
    flex_volume: Opaque = None
    flocker: Opaque = None
    glusterfs: Opaque = None
    host_path: Opaque = None
    nfs: Opaque = None
    photon_persistent_disk: Opaque = None
    portworx_volume: Opaque = None
    quobyte: Opaque = None
    scale_io: Opaque = None
    storageos: Opaque = None
    vsphere_volume: Opaque = None
    gce_persistent_disk: GCEPersistentDiskVolumeSource | None = None
    aws_elastic_block_store: AWSElasticBlockStoreVolumeSource | None = None
    iscsi: ISCSIVolumeSource | None = None
    rbd: RBDVolumeSource | None = None


class VolumeSource(SharedVolumeSources):
    config_map: Opaque = None
    downward_api: Opaque = None
    empty_dir: Opaque = None
    git_repo: Opaque = None
    image: Opaque = None
    projected: Opaque = None
    secret: Opaque = None
    persistent_volume_claim: PersistentVolumeClaimVolumeSource | None = None
    csi: CSIVolumeSource | None = None
    ephemeral: EphemeralVolumeSource | None = None


class Volume(VolumeSource):
    name: str | None = None


class PodResourceClaim(Struct):
    name: str | None = None
    resource_claim_name: str | None = None
    resource_claim_template_name: str | None = None


class PodResourceClaimStatus(Struct):
    name: str | None = None
    resource_claim_name: str | None = None


class PodExtendedResourceClaimStatus(Struct):
    request_mappings: list[Opaque] | None = None
    resource_claim_name: str | None = None


class PodSpec(Struct):
    volumes: list[Volume] | None = None
    """The volumes. Claims and disks can rule out nodes."""
    init_containers: list[Container] | None = None
    """The containers that run first."""
    containers: list[Container] | None = None
    """The containers; at least one."""
    ephemeral_containers: list[Opaque] | None = None
    restart_policy: str | None = None
    """`Always`, which is the default, `OnFailure` or `Never`."""
    termination_grace_period_seconds: Int64 | None = None
    """How long the Pod may keep its node after its deletion."""
    active_deadline_seconds: Int64 | None = None
    """How long the Pod may run."""
    dns_policy: str | None = None
    node_selector: Strings | None = None
    """The labels that the node must have."""
    service_account_name: str | None = None
    service_account: str | None = None
    automount_service_account_token: bool | None = None
    node_name: str | None = None
    """The Pod's node. The scheduler sets it, unless the Pod is created with it."""
    host_network: bool | None = None
    """Whether each port of a container is a host port."""
    host_pid: bool | None = None
    host_ipc: bool | None = None
    share_process_namespace: bool | None = None
    security_context: Opaque = None
    image_pull_secrets: list[Opaque] | None = None
    hostname: str | None = None
    subdomain: str | None = None
    affinity: Affinity | None = None
    """The nodes and Pods that the Pod requires, prefers or avoids."""
    scheduler_name: str | None = None
    """The scheduler that places the Pod."""
    tolerations: list[Toleration] | None = None
    """The taints of nodes that do not keep the Pod away."""
    host_aliases: list[Opaque] | None = None
    priority_class_name: str | None = None
    """The PriorityClass that gives the priority."""
    priority: Int32 | None = None
    """The priority. Admission sets it from the PriorityClass."""
    dns_config: Opaque = None
    readiness_gates: list[Opaque] | None = None
    runtime_class_name: str | None = None
    enable_service_links: bool | None = None
    preemption_policy: str | None = None
    """`PreemptLowerPriority` or `Never`. Admission sets it from the PriorityClass."""
    overhead: ResourceList | None = None
    """What the Pod needs in addition to its containers."""
    topology_spread_constraints: list[TopologySpreadConstraint] | None = None
    """How evenly Pods must be spread over topology domains."""
    set_hostname_as_fqdn: bool | None = None
    os: Opaque = None
    host_users: bool | None = None
    scheduling_gates: list[PodSchedulingGate] | None = None
    """The Pod is not scheduled while it has a gate."""
    resource_claims: list[PodResourceClaim] | None = None
    """The claims for the Pod's devices."""
    resources: ResourceRequirements | None = None
    """What the Pod as a whole needs."""
    hostname_override: str | None = None
    scheduling_group: PodSchedulingGroup | None = None
    """The PodGroup that the Pod belongs to."""
    eviction_responders: Opaque = None
    workload_ref: PodWorkloadReference | None = None
    """The Pod's gang in a Workload of `v1alpha1`, in place of `schedulingGroup`."""


class PodTemplateSpec(Struct):
    metadata: ObjectMeta | None = None
    spec: PodSpec | None = None


class PodStatus(Struct):
    observed_generation: Int64 | None = None
    phase: str | None = None
    """`Pending`, `Running`, `Succeeded` or `Failed`. In the last two, the Pod uses no resources."""
    conditions: list[Opaque] | None = None
    message: str | None = None
    reason: str | None = None
    nominated_node_name: str | None = None
    """The node that the Pod is expected to get, as after a preemption."""
    host_ip: str | None = None
    host_ips: list[Opaque] | None = None
    pod_ip: str | None = None
    pod_ips: list[Opaque] | None = None
    start_time: Time | None = None
    """When the Pod started, in RFC 3339."""
    init_container_statuses: list[Opaque] | None = None
    container_statuses: list[Opaque] | None = None
    qos_class: str | None = None
    ephemeral_container_statuses: list[Opaque] | None = None
    resize: str | None = None
    resource_claim_statuses: list[PodResourceClaimStatus] | None = None
    extended_resource_claim_status: PodExtendedResourceClaimStatus | None = None
    allocated_resources: ResourceList | None = None
    resources: ResourceRequirements | None = None


class Pod(Object):
    """Containers that run together on one node."""

    spec: PodSpec | None = None
    status: PodStatus | None = None

    @property
    def ensured_spec(self) -> PodSpec:
        """The spec, created if it is missing."""
        if self.spec is None:
            self.spec = PodSpec()
        return self.spec


class Taint(Struct):
    key: str | None = None
    value: str | None = None
    effect: str | None = None
    time_added: Time | None = None


class NodeSpec(Struct):
    pod_cidr: str | None = None
    pod_cidrs: list[str] | None = None
    provider_id: str | None = None
    unschedulable: bool | None = None
    """Whether the node is cordoned."""
    taints: list[Taint] | None = None
    """The taints, which keep away the Pods that do not tolerate them."""
    config_source: Opaque = None
    external_id: str | None = None


class ContainerImage(Struct):
    names: list[str] | None = None
    size_bytes: Int64 | None = None


class NodeStatus(Struct):
    capacity: ResourceList | None = None
    """All that the node has, by resource."""
    allocatable: ResourceList | None = None
    """What Pods can request; by default the capacity. A node without `pods` takes no Pod."""
    phase: str | None = None
    conditions: list[Opaque] | None = None
    addresses: list[Opaque] | None = None
    daemon_endpoints: Opaque = None
    node_info: Opaque = None
    images: list[ContainerImage] | None = None
    """The images that the node has."""
    volumes_in_use: list[str] | None = None
    volumes_attached: list[Opaque] | None = None
    config: Opaque = None
    runtime_handlers: list[Opaque] | None = None
    features: Opaque = None
    declared_features: list[str] | None = None


class Node(Object):
    """A machine that runs Pods."""

    spec: NodeSpec | None = None
    status: NodeStatus | None = None


class NamespaceSpec(Struct):
    finalizers: list[str] | None = None


class NamespaceStatus(Struct):
    phase: str | None = None
    conditions: list[Opaque] | None = None


class Namespace(Object):
    spec: NamespaceSpec | None = None
    status: NamespaceStatus | None = None
