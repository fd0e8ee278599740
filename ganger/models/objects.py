"""The models of admission's structs in `ganger/interpreting/admission/api_types/`.

This file is generated. Edit the structs, and run `pytest tests/models --rewrite-golden`.
"""

from pydantic import StrictBool

from ganger.models.base import Condition, Int32, Int64, Model, Opaque, ResourceList, Strings, Time
from ganger.models.examples import with_example


class OwnerReference(Model):
    api_version: str | None = None
    kind: str | None = None
    name: str | None = None
    uid: str | None = None
    controller: StrictBool | None = None
    block_owner_deletion: StrictBool | None = None


class ObjectMeta(Model):
    name: str | None = None
    """The name. Either it or `generateName` is required."""
    generate_name: str | None = None
    """A prefix from which the server makes the name."""
    namespace: str | None = None
    """The namespace; by default that of the request."""
    self_link: str | None = None
    uid: str | None = None
    resource_version: str | None = None
    """A position of the event log. An update that names an outdated position is refused."""
    generation: Int64 | None = None
    creation_timestamp: Time | None = None
    deletion_timestamp: Time | None = None
    deletion_grace_period_seconds: Int64 | None = None
    labels: Strings | None = None
    """The labels, which selectors match."""
    annotations: Strings | None = None
    owner_references: list[OwnerReference] | None = None
    finalizers: list[str] | None = None
    managed_fields: Opaque = None


class LabelSelectorRequirement(Model):
    key: str | None = None
    operator: str | None = None
    values: list[str] | None = None


class LabelSelector(Model):
    match_labels: Strings | None = None
    match_expressions: list[LabelSelectorRequirement] | None = None


class PodSchedulingGroup(Model):
    pod_group_name: str | None = None
    """The name of a PodGroup in the Pod's namespace."""


class PodWorkloadReference(Model):
    """A Pod's reference to its Workload, which only Kubernetes 1.35 has."""

    name: str | None = None
    pod_group: str | None = None
    pod_group_replica_key: str | None = None


class PodSchedulingGate(Model):
    name: str | None = None


class Toleration(Model):
    key: str | None = None
    operator: str | None = None
    value: str | None = None
    effect: str | None = None
    toleration_seconds: Int64 | None = None


class ResourceClaim(Model):
    name: str | None = None
    request: str | None = None


class ResourceRequirements(Model):
    limits: ResourceList | None = None
    """The most that may be used, by resource, such as `nvidia.com/gpu`."""
    requests: ResourceList | None = None
    """What must be free on the node, by resource. A container's default is its limit."""
    claims: list[ResourceClaim] | None = None


class ContainerPort(Model):
    name: str | None = None
    host_port: Int32 | None = None
    container_port: Int32 | None = None
    protocol: str | None = None
    host_ip: str | None = None


class EnvVar(Model):
    name: str | None = None
    value: str | None = None
    value_from: Opaque = None


class VolumeMount(Model):
    name: str | None = None
    read_only: StrictBool | None = None
    recursive_read_only: str | None = None
    mount_path: str | None = None
    sub_path: str | None = None
    mount_propagation: str | None = None
    sub_path_expr: str | None = None


class Container(Model):
    name: str | None = None
    """The name, which is required and unique in the Pod."""
    image: str | None = None
    """The image. It is required, and a node that has it is preferred."""
    command: list[str] | None = None
    args: list[str] | None = None
    working_dir: str | None = None
    ports: list[ContainerPort] | None = None
    """The ports. A host port must be free on the node."""
    env_from: Opaque = None
    env: list[EnvVar] | None = None
    resources: ResourceRequirements | None = None
    """What the container needs."""
    resize_policy: Opaque = None
    restart_policy: str | None = None
    """`Always` makes an init container a sidecar, whose requests count for the Pod's whole life."""
    restart_policy_rules: Opaque = None
    volume_mounts: list[VolumeMount] | None = None
    volume_devices: Opaque = None
    liveness_probe: Opaque = None
    readiness_probe: Opaque = None
    startup_probe: Opaque = None
    lifecycle: Opaque = None
    termination_message_path: str | None = None
    termination_message_policy: str | None = None
    image_pull_policy: str | None = None
    security_context: Opaque = None
    stdin: StrictBool | None = None
    stdin_once: StrictBool | None = None
    tty: StrictBool | None = None


class NodeSelectorRequirement(Model):
    key: str | None = None
    operator: str | None = None
    values: list[str] | None = None


class NodeSelectorTerm(Model):
    match_expressions: list[NodeSelectorRequirement] | None = None
    match_fields: list[NodeSelectorRequirement] | None = None


class NodeSelector(Model):
    node_selector_terms: list[NodeSelectorTerm] | None = None


class PreferredSchedulingTerm(Model):
    weight: Int32 | None = None
    preference: NodeSelectorTerm | None = None


class NodeAffinity(Model):
    required_during_scheduling_ignored_during_execution: NodeSelector | None = None
    preferred_during_scheduling_ignored_during_execution: list[PreferredSchedulingTerm] | None = None


class PodAffinityTerm(Model):
    label_selector: LabelSelector | None = None
    namespaces: list[str] | None = None
    topology_key: str | None = None
    namespace_selector: LabelSelector | None = None
    match_label_keys: list[str] | None = None
    mismatch_label_keys: list[str] | None = None


class WeightedPodAffinityTerm(Model):
    weight: Int32 | None = None
    pod_affinity_term: PodAffinityTerm | None = None


class PodAffinity(Model):
    required_during_scheduling_ignored_during_execution: list[PodAffinityTerm] | None = None
    preferred_during_scheduling_ignored_during_execution: list[WeightedPodAffinityTerm] | None = None


class PodAntiAffinity(Model):
    required_during_scheduling_ignored_during_execution: list[PodAffinityTerm] | None = None
    preferred_during_scheduling_ignored_during_execution: list[WeightedPodAffinityTerm] | None = None


class Affinity(Model):
    node_affinity: NodeAffinity | None = None
    pod_affinity: PodAffinity | None = None
    pod_anti_affinity: PodAntiAffinity | None = None


class TopologySpreadConstraint(Model):
    max_skew: Int32 | None = None
    topology_key: str | None = None
    when_unsatisfiable: str | None = None
    label_selector: LabelSelector | None = None
    min_domains: Int32 | None = None
    node_affinity_policy: str | None = None
    node_taints_policy: str | None = None
    match_label_keys: list[str] | None = None


class VolumeResourceRequirements(Model):
    limits: ResourceList | None = None
    requests: ResourceList | None = None


class PersistentVolumeClaimSpec(Model):
    access_modes: list[str] | None = None
    selector: LabelSelector | None = None
    resources: VolumeResourceRequirements | None = None
    volume_name: str | None = None
    storage_class_name: str | None = None
    volume_mode: str | None = None
    data_source: Opaque = None
    data_source_ref: Opaque = None
    volume_attributes_class_name: str | None = None


class PersistentVolumeClaimTemplate(Model):
    metadata: ObjectMeta | None = None
    spec: PersistentVolumeClaimSpec | None = None


class EphemeralVolumeSource(Model):
    volume_claim_template: PersistentVolumeClaimTemplate | None = None


class PersistentVolumeClaimVolumeSource(Model):
    claim_name: str | None = None
    read_only: StrictBool | None = None


class GCEPersistentDiskVolumeSource(Model):
    pd_name: str | None = None
    fs_type: str | None = None
    partition: Int32 | None = None
    read_only: StrictBool | None = None


class AWSElasticBlockStoreVolumeSource(Model):
    volume_id: str | None = None
    fs_type: str | None = None
    partition: Int32 | None = None
    read_only: StrictBool | None = None


class ISCSIVolumeSource(Model):
    target_portal: str | None = None
    iqn: str | None = None
    lun: Int32 | None = None
    iscsi_interface: str | None = None
    fs_type: str | None = None
    read_only: StrictBool | None = None
    portals: list[str] | None = None
    chap_auth_discovery: StrictBool | None = None
    chap_auth_session: StrictBool | None = None
    secret_ref: Opaque = None
    initiator_name: str | None = None


class RBDVolumeSource(Model):
    monitors: list[str] | None = None
    image: str | None = None
    fs_type: str | None = None
    pool: str | None = None
    user: str | None = None
    keyring: str | None = None
    secret_ref: Opaque = None
    read_only: StrictBool | None = None


class CSIVolumeSource(Model):
    driver: str | None = None
    read_only: StrictBool | None = None
    fs_type: str | None = None
    volume_attributes: Strings | None = None
    node_publish_secret_ref: Opaque = None


class SharedVolumeSources(Model):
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


class PodResourceClaim(Model):
    name: str | None = None
    resource_claim_name: str | None = None
    resource_claim_template_name: str | None = None


class PodResourceClaimStatus(Model):
    name: str | None = None
    resource_claim_name: str | None = None


class PodExtendedResourceClaimStatus(Model):
    request_mappings: Opaque = None
    resource_claim_name: str | None = None


class PodSpec(Model):
    volumes: list[Volume] | None = None
    """The volumes. Claims and disks can rule out nodes."""
    init_containers: list[Container] | None = None
    """The containers that run first."""
    containers: list[Container] | None = None
    """The containers; at least one."""
    ephemeral_containers: Opaque = None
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
    automount_service_account_token: StrictBool | None = None
    node_name: str | None = None
    """The Pod's node. The scheduler sets it, unless the Pod is created with it."""
    host_network: StrictBool | None = None
    """Whether each port of a container is a host port."""
    host_pid: StrictBool | None = None
    host_ipc: StrictBool | None = None
    share_process_namespace: StrictBool | None = None
    security_context: Opaque = None
    image_pull_secrets: Opaque = None
    hostname: str | None = None
    subdomain: str | None = None
    affinity: Affinity | None = None
    """The nodes and Pods that the Pod requires, prefers or avoids."""
    scheduler_name: str | None = None
    """The scheduler that places the Pod."""
    tolerations: list[Toleration] | None = None
    """The taints of nodes that do not keep the Pod away."""
    host_aliases: Opaque = None
    priority_class_name: str | None = None
    """The PriorityClass that gives the priority."""
    priority: Int32 | None = None
    """The priority. Admission sets it from the PriorityClass."""
    dns_config: Opaque = None
    readiness_gates: Opaque = None
    runtime_class_name: str | None = None
    enable_service_links: StrictBool | None = None
    preemption_policy: str | None = None
    """`PreemptLowerPriority` or `Never`. Admission sets it from the PriorityClass."""
    overhead: ResourceList | None = None
    """What the Pod needs in addition to its containers."""
    topology_spread_constraints: list[TopologySpreadConstraint] | None = None
    """How evenly Pods must be spread over topology domains."""
    set_hostname_as_fqdn: StrictBool | None = None
    os: Opaque = None
    host_users: StrictBool | None = None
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


class PodStatus(Model):
    observed_generation: Int64 | None = None
    phase: str | None = None
    """`Pending`, `Running`, `Succeeded` or `Failed`. In the last two, the Pod uses no resources."""
    conditions: list[Condition] | None = None
    message: str | None = None
    reason: str | None = None
    nominated_node_name: str | None = None
    """The node that the Pod is expected to get, as after a preemption."""
    host_ip: str | None = None
    host_ips: Opaque = None
    pod_ip: str | None = None
    pod_ips: Opaque = None
    start_time: Time | None = None
    """When the Pod started, in RFC 3339."""
    init_container_statuses: Opaque = None
    container_statuses: Opaque = None
    qos_class: str | None = None
    ephemeral_container_statuses: Opaque = None
    resize: str | None = None
    resource_claim_statuses: list[PodResourceClaimStatus] | None = None
    extended_resource_claim_status: PodExtendedResourceClaimStatus | None = None
    allocated_resources: ResourceList | None = None
    resources: ResourceRequirements | None = None


class Pod(Model):
    """Containers that run together on one node."""

    model_config = with_example("Pod")

    api_version: str | None = "v1"
    kind: str | None = "Pod"
    metadata: ObjectMeta | None = None
    spec: PodSpec | None = None
    status: PodStatus | None = None


class Taint(Model):
    key: str | None = None
    value: str | None = None
    effect: str | None = None
    time_added: Time | None = None


class NodeSpec(Model):
    pod_cidr: str | None = None
    pod_cidrs: list[str] | None = None
    provider_id: str | None = None
    unschedulable: StrictBool | None = None
    """Whether the node is cordoned."""
    taints: list[Taint] | None = None
    """The taints, which keep away the Pods that do not tolerate them."""
    config_source: Opaque = None
    external_id: str | None = None


class ContainerImage(Model):
    names: list[str] | None = None
    size_bytes: Int64 | None = None


class NodeStatus(Model):
    capacity: ResourceList | None = None
    """All that the node has, by resource."""
    allocatable: ResourceList | None = None
    """What Pods can request; by default the capacity. A node without `pods` takes no Pod."""
    phase: str | None = None
    conditions: list[Condition] | None = None
    addresses: Opaque = None
    daemon_endpoints: Opaque = None
    node_info: Opaque = None
    images: list[ContainerImage] | None = None
    """The images that the node has."""
    volumes_in_use: list[str] | None = None
    volumes_attached: Opaque = None
    config: Opaque = None
    runtime_handlers: Opaque = None
    features: Opaque = None
    declared_features: list[str] | None = None


class Node(Model):
    """A machine that runs Pods."""

    model_config = with_example("Node")

    api_version: str | None = "v1"
    kind: str | None = "Node"
    metadata: ObjectMeta | None = None
    spec: NodeSpec | None = None
    status: NodeStatus | None = None


class BasicSchedulingPolicy(Model):
    """Each Pod is scheduled when it fits. The policy has no fields."""


class GangSchedulingPolicy(Model):
    """No Pod is bound until enough Pods fit together."""

    min_count: Int32 | None = None
    """How many Pods must fit together. It is required, and at least 1."""


class PodGroupSchedulingPolicy(Model):
    """How the Pods of a group are scheduled. Set exactly one field."""

    basic: BasicSchedulingPolicy | None = None
    gang: GangSchedulingPolicy | None = None


class CompositeBasicSchedulingPolicy(Model):
    """Each child group is scheduled when it fits. The policy has no fields."""


class CompositeGangSchedulingPolicy(Model):
    """No Pod is bound until enough child groups fit together."""

    min_group_count: Int32 | None = None
    """How many child groups must fit together. It is required, and at least 1."""


class CompositePodGroupSchedulingPolicy(Model):
    """How the child groups of a group are scheduled. Set exactly one field."""

    basic: CompositeBasicSchedulingPolicy | None = None
    gang: CompositeGangSchedulingPolicy | None = None


class WorkloadReference(Model):
    """The template from which a group was made."""

    workload_name: str | None = None
    """The name of the Workload, which need not exist. Required."""
    template_name: str | None = None
    """The name of the template in that Workload. Required."""


class TopologyConstraint(Model):
    key: str | None = None
    """A label of nodes, such as that of the rack. All Pods get nodes with the same value."""


class PodGroupSchedulingConstraints(Model):
    topology: list[TopologyConstraint] | None = None
    """At most one constraint."""


class CompositePodGroupSchedulingConstraints(Model):
    topology: list[TopologyConstraint] | None = None
    """At most one constraint, which applies to all Pods below the group."""


class SingleDisruptionMode(Model):
    pass


class AllDisruptionMode(Model):
    pass


class DisruptionMode(Model):
    """How the members of a group are preempted. Set exactly one field."""

    single: SingleDisruptionMode | None = None
    """Each member can be preempted alone."""
    all_: AllDisruptionMode | None = None
    """The members can only be preempted together."""


class PodGroupResourceClaim(Model):
    """A claim that the Pods of a group share. Name either a ResourceClaim or a ResourceClaimTemplate."""

    name: str | None = None
    resource_claim_name: str | None = None
    resource_claim_template_name: str | None = None


class PodGroupSpec(Model):
    parent_composite_pod_group_name: str | None = None
    """The CompositePodGroup that this group belongs to, in the same namespace."""
    workload_ref: WorkloadReference | None = None
    """The template of the group. Required if the group has a parent."""
    scheduling_policy: PodGroupSchedulingPolicy | None = None
    """Whether the group is a gang. Required."""
    scheduling_constraints: PodGroupSchedulingConstraints | None = None
    """The topology domain that the Pods must share."""
    resource_claims: list[PodGroupResourceClaim] | None = None
    """The ResourceClaims that the Pods share; at most four."""
    disruption_mode: DisruptionMode | None = None
    """Whether members are preempted singly, which is the default, or all together."""
    priority_class_name: str | None = None
    """The PriorityClass that gives the priority."""
    priority: Int32 | None = None
    """The priority. Admission sets it from the PriorityClass."""
    preemption_policy: str | None = None
    """`PreemptLowerPriority` or `Never`. Admission sets it from the PriorityClass."""


class PodGroupStatus(Model):
    """What the scheduler says about a PodGroup. A request cannot set it."""

    conditions: list[Condition] | None = None
    resource_claim_statuses: Opaque = None


class PodGroup(Model):
    """Pods that are scheduled together. A Pod joins the group by `spec.schedulingGroup`."""

    model_config = with_example("PodGroup")

    api_version: str | None = "scheduling.k8s.io/v1beta1"
    kind: str | None = "PodGroup"
    metadata: ObjectMeta | None = None
    spec: PodGroupSpec | None = None
    status: PodGroupStatus | None = None


class CompositePodGroupSpec(Model):
    parent_composite_pod_group_name: str | None = None
    """The CompositePodGroup that this group belongs to, in the same namespace."""
    workload_ref: WorkloadReference | None = None
    """The template of the group. Required."""
    scheduling_policy: CompositePodGroupSchedulingPolicy | None = None
    """Whether the child groups are a gang. Required."""
    scheduling_constraints: CompositePodGroupSchedulingConstraints | None = None
    """The topology domain that the Pods must share."""
    disruption_mode: DisruptionMode | None = None
    """Whether members are preempted singly, which is the default, or all together."""
    priority_class_name: str | None = None
    """The PriorityClass that gives the priority."""
    priority: Int32 | None = None
    """The priority. Admission sets it from the PriorityClass."""
    preemption_policy: str | None = None
    """`PreemptLowerPriority` or `Never`. Admission sets it from the PriorityClass."""


class CompositePodGroupStatus(Model):
    """What the scheduler says about a CompositePodGroup. A request cannot set it."""

    conditions: list[Condition] | None = None


class CompositePodGroup(Model):
    """Groups that are scheduled together. A group joins it by `spec.parentCompositePodGroupName`."""

    model_config = with_example("CompositePodGroup")

    api_version: str | None = "scheduling.k8s.io/v1alpha3"
    kind: str | None = "CompositePodGroup"
    metadata: ObjectMeta | None = None
    spec: CompositePodGroupSpec | None = None
    status: CompositePodGroupStatus | None = None


class PodGroupTemplate(Model):
    """The template of a PodGroup. It needs a `name` and a `schedulingPolicy`."""

    name: str | None = None
    scheduling_policy: PodGroupSchedulingPolicy | None = None
    scheduling_constraints: PodGroupSchedulingConstraints | None = None
    resource_claims: list[PodGroupResourceClaim] | None = None
    disruption_mode: DisruptionMode | None = None
    priority_class_name: str | None = None
    priority: Int32 | None = None
    preemption_policy: str | None = None


class CompositePodGroupTemplate(Model):
    """The template of a CompositePodGroup, with the templates of its child groups."""

    name: str | None = None
    scheduling_policy: CompositePodGroupSchedulingPolicy | None = None
    scheduling_constraints: CompositePodGroupSchedulingConstraints | None = None
    disruption_mode: DisruptionMode | None = None
    priority_class_name: str | None = None
    priority: Int32 | None = None
    preemption_policy: str | None = None
    pod_group_templates: list[PodGroupTemplate] | None = None
    composite_pod_group_templates: list[CompositePodGroupTemplate] | None = None


class TypedLocalObjectReference(Model):
    api_group: str | None = None
    kind: str | None = None
    name: str | None = None


class WorkloadSpec(Model):
    """The templates of a job. Set exactly one of the two lists."""

    controller_ref: TypedLocalObjectReference | None = None
    """The job that the Workload belongs to."""
    pod_group_templates: list[PodGroupTemplate] | None = None
    """The templates of PodGroups without a parent; at most eight."""
    composite_pod_group_templates: list[CompositePodGroupTemplate] | None = None
    """The templates of the roots of trees; at most eight."""


class Workload(Model):
    """The templates of a job's groups. The groups themselves are separate objects."""

    model_config = with_example("Workload")

    api_version: str | None = "scheduling.k8s.io/v1beta1"
    kind: str | None = "Workload"
    metadata: ObjectMeta | None = None
    spec: WorkloadSpec | None = None
