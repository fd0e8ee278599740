"""The structs of the scheduling API. Source: k8s.io/api/scheduling, Kubernetes 1.37."""

from typing import ClassVar

from ganger.interpreting.admission.api_types.go_types import Int32, Opaque
from ganger.interpreting.admission.api_types.meta import Object
from ganger.interpreting.admission.api_types.structs import Empty, Struct


class SchedulingStruct(Struct):
    """A struct that exists in each version of the scheduling API."""

    PACKAGE: ClassVar[str | None] = None


class BasicSchedulingPolicy(Empty):
    """Each Pod is scheduled when it fits. The policy has no fields."""

    PACKAGE: ClassVar[str | None] = None


class GangSchedulingPolicy(SchedulingStruct):
    """No Pod is bound until enough Pods fit together."""

    min_count: Int32 | None = None
    """How many Pods must fit together. It is required, and at least 1."""


class PodGroupSchedulingPolicy(SchedulingStruct):
    """How the Pods of a group are scheduled. Set exactly one field."""

    basic: BasicSchedulingPolicy | None = None
    gang: GangSchedulingPolicy | None = None


class CompositeBasicSchedulingPolicy(Empty):
    """Each child group is scheduled when it fits. The policy has no fields."""

    PACKAGE: ClassVar[str | None] = None


class CompositeGangSchedulingPolicy(SchedulingStruct):
    """No Pod is bound until enough child groups fit together."""

    min_group_count: Int32 | None = None
    """How many child groups must fit together. It is required, and at least 1."""


class CompositePodGroupSchedulingPolicy(SchedulingStruct):
    """How the child groups of a group are scheduled. Set exactly one field."""

    basic: CompositeBasicSchedulingPolicy | None = None
    gang: CompositeGangSchedulingPolicy | None = None


class WorkloadReference(SchedulingStruct):
    """The template from which a group was made."""

    workload_name: str | None = None
    """The name of the Workload, which need not exist. Required."""
    template_name: str | None = None
    """The name of the template in that Workload. Required."""


class TopologyConstraint(SchedulingStruct):
    key: str | None = None
    """A label of nodes, such as that of the rack. All Pods get nodes with the same value."""


class PodGroupSchedulingConstraints(SchedulingStruct):
    topology: list[TopologyConstraint] | None = None
    """At most one constraint."""


class CompositePodGroupSchedulingConstraints(SchedulingStruct):
    topology: list[TopologyConstraint] | None = None
    """At most one constraint, which applies to all Pods below the group."""


class SingleDisruptionMode(Empty):
    PACKAGE: ClassVar[str | None] = None


class AllDisruptionMode(Empty):
    PACKAGE: ClassVar[str | None] = None


class DisruptionMode(SchedulingStruct):
    """How the members of a group are preempted. Set exactly one field."""

    single: SingleDisruptionMode | None = None
    """Each member can be preempted alone."""
    all_: AllDisruptionMode | None = None
    """The members can only be preempted together."""


class PodGroupResourceClaim(SchedulingStruct):
    """A claim that the Pods of a group share. Name either a ResourceClaim or a ResourceClaimTemplate."""

    name: str | None = None
    resource_claim_name: str | None = None
    resource_claim_template_name: str | None = None


class PodGroupSpec(SchedulingStruct):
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


class PodGroupStatus(SchedulingStruct):
    """What the scheduler says about a PodGroup. A request cannot set it."""

    conditions: list[Opaque] | None = None
    resource_claim_statuses: list[Opaque] | None = None


class PodGroup(Object):
    """Pods that are scheduled together. A Pod joins the group by `spec.schedulingGroup`."""

    spec: PodGroupSpec | None = None
    status: PodGroupStatus | None = None

    @property
    def ensured_spec(self) -> PodGroupSpec:
        """The spec, created if it is missing."""
        if self.spec is None:
            self.spec = PodGroupSpec()
        return self.spec


class CompositePodGroupSpec(SchedulingStruct):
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


class CompositePodGroupStatus(SchedulingStruct):
    """What the scheduler says about a CompositePodGroup. A request cannot set it."""

    conditions: list[Opaque] | None = None


class CompositePodGroup(Object):
    """Groups that are scheduled together. A group joins it by `spec.parentCompositePodGroupName`."""

    spec: CompositePodGroupSpec | None = None
    status: CompositePodGroupStatus | None = None

    @property
    def ensured_spec(self) -> CompositePodGroupSpec:
        """The spec, created if it is missing."""
        if self.spec is None:
            self.spec = CompositePodGroupSpec()
        return self.spec


class PodGroupTemplate(SchedulingStruct):
    """The template of a PodGroup. It needs a `name` and a `schedulingPolicy`."""

    name: str | None = None
    scheduling_policy: PodGroupSchedulingPolicy | None = None
    scheduling_constraints: PodGroupSchedulingConstraints | None = None
    resource_claims: list[PodGroupResourceClaim] | None = None
    disruption_mode: DisruptionMode | None = None
    priority_class_name: str | None = None
    priority: Int32 | None = None
    preemption_policy: str | None = None


class CompositePodGroupTemplate(SchedulingStruct):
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


class TypedLocalObjectReference(SchedulingStruct):
    api_group: str | None = None
    kind: str | None = None
    name: str | None = None


class WorkloadSpec(SchedulingStruct):
    """The templates of a job. Set exactly one of the two lists."""

    controller_ref: TypedLocalObjectReference | None = None
    """The job that the Workload belongs to."""
    pod_group_templates: list[PodGroupTemplate] | None = None
    """The templates of PodGroups without a parent; at most eight."""
    composite_pod_group_templates: list[CompositePodGroupTemplate] | None = None
    """The templates of the roots of trees; at most eight."""


class Workload(Object):
    """The templates of a job's groups. The groups themselves are separate objects."""

    spec: WorkloadSpec | None = None

    @property
    def ensured_spec(self) -> WorkloadSpec:
        """The spec, created if it is missing."""
        if self.spec is None:
            self.spec = WorkloadSpec()
        return self.spec


class PriorityClass(Object):
    value: Int32 | None = None
    global_default: bool | None = None
    description: str | None = None
    preemption_policy: str | None = None
