"""The models of Kubernetes 1.35 (`v1alpha1`) and 1.36 (`v1alpha2`), where they differ from today's.

Admission has no structs for them, since `domain/kube/alpha_groups.py` converts such objects first.
"""

from ganger.models.base import Int32, Model
from ganger.models.examples import with_example
from ganger.models.objects import (
    ObjectMeta,
    PodGroupResourceClaim,
    PodGroupSchedulingConstraints,
    PodGroupSchedulingPolicy,
    PodGroupStatus,
    TypedLocalObjectReference,
)


class PodGroupTemplateV1alpha1(Model):
    """A gang that Pods join by `spec.workloadRef`."""

    name: str | None = None
    policy: PodGroupSchedulingPolicy | None = None


class WorkloadSpecV1alpha1(Model):
    controller_ref: TypedLocalObjectReference | None = None
    pod_groups: list[PodGroupTemplateV1alpha1] | None = None


class WorkloadV1alpha1(Model):
    """A Workload of Kubernetes 1.35. ganger creates a PodGroup for each gang that has a Pod."""

    model_config = with_example("WorkloadV1alpha1")

    api_version: str | None = "scheduling.k8s.io/v1alpha1"
    kind: str | None = "Workload"
    metadata: ObjectMeta | None = None
    spec: WorkloadSpecV1alpha1 | None = None


class _GroupFieldsV1alpha2(Model):
    scheduling_policy: PodGroupSchedulingPolicy | None = None
    scheduling_constraints: PodGroupSchedulingConstraints | None = None
    resource_claims: list[PodGroupResourceClaim] | None = None
    disruption_mode: str | None = None
    """`Pod` if members are preempted singly, or `PodGroup` if they are preempted together."""
    priority_class_name: str | None = None
    priority: Int32 | None = None


class PodGroupTemplateV1alpha2(_GroupFieldsV1alpha2):
    name: str | None = None


class WorkloadSpecV1alpha2(Model):
    controller_ref: TypedLocalObjectReference | None = None
    pod_group_templates: list[PodGroupTemplateV1alpha2] | None = None


class WorkloadV1alpha2(Model):
    """A Workload of Kubernetes 1.36."""

    model_config = with_example("WorkloadV1alpha2")

    api_version: str | None = "scheduling.k8s.io/v1alpha2"
    kind: str | None = "Workload"
    metadata: ObjectMeta | None = None
    spec: WorkloadSpecV1alpha2 | None = None


class WorkloadReferenceV1alpha2(Model):
    workload_name: str | None = None
    pod_group_template_name: str | None = None


class PodGroupTemplateReferenceV1alpha2(Model):
    workload: WorkloadReferenceV1alpha2 | None = None


class PodGroupSpecV1alpha2(_GroupFieldsV1alpha2):
    pod_group_template_ref: PodGroupTemplateReferenceV1alpha2 | None = None


class PodGroupV1alpha2(Model):
    """A PodGroup of Kubernetes 1.36."""

    model_config = with_example("PodGroupV1alpha2")

    api_version: str | None = "scheduling.k8s.io/v1alpha2"
    kind: str | None = "PodGroup"
    metadata: ObjectMeta | None = None
    spec: PodGroupSpecV1alpha2 | None = None
    status: PodGroupStatus | None = None
