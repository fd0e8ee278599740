"""The structs of the kinds of apps/v1, without their status. Source: the OpenAPI of Kubernetes 1.34."""

from ganger.interpreting.admission.api_types.core import PodTemplateSpec
from ganger.interpreting.admission.api_types.go_types import Int32, IntOrString
from ganger.interpreting.admission.api_types.meta import LabelSelector, Object
from ganger.interpreting.admission.api_types.storage import PersistentVolumeClaim
from ganger.interpreting.admission.api_types.structs import Struct
from ganger.interpreting.workloads.validation.batch import JobSchedulingConfiguration


class CommonSpec(Struct):
    """The spec fields shared by Deployment, ReplicaSet, StatefulSet and DaemonSet."""

    selector: LabelSelector | None = None
    template: PodTemplateSpec | None = None
    min_ready_seconds: Int32 | None = None


class RollingUpdateSpec(Struct):
    max_unavailable: IntOrString | None = None
    max_surge: IntOrString | None = None


class UpdateStrategy(Struct):
    """The update strategy of a Deployment or a DaemonSet."""

    type: str | None = None
    rolling_update: RollingUpdateSpec | None = None


class ReplicaSetSpec(CommonSpec):
    replicas: Int32 | None = None


class ReplicaSet(Object):
    spec: ReplicaSetSpec | None = None


class DeploymentSpec(ReplicaSetSpec):
    strategy: UpdateStrategy | None = None
    revision_history_limit: Int32 | None = None
    paused: bool | None = None
    progress_deadline_seconds: Int32 | None = None
    scheduling: JobSchedulingConfiguration | None = None
    """Kubernetes 1.38 has it behind the feature gate WorkloadWithDeployment, with the fields of a Job's."""


class Deployment(Object):
    spec: DeploymentSpec | None = None


class DaemonSetSpec(CommonSpec):
    update_strategy: UpdateStrategy | None = None
    revision_history_limit: Int32 | None = None


class DaemonSet(Object):
    spec: DaemonSetSpec | None = None


class RollingUpdateStatefulSetStrategy(Struct):
    partition: Int32 | None = None
    max_unavailable: IntOrString | None = None


class StatefulSetUpdateStrategy(Struct):
    type: str | None = None
    rolling_update: RollingUpdateStatefulSetStrategy | None = None


class StatefulSetPersistentVolumeClaimRetentionPolicy(Struct):
    when_deleted: str | None = None
    when_scaled: str | None = None


class StatefulSetOrdinals(Struct):
    start: Int32 | None = None


class StatefulSetSpec(ReplicaSetSpec):
    volume_claim_templates: list[PersistentVolumeClaim] | None = None
    service_name: str | None = None
    pod_management_policy: str | None = None
    update_strategy: StatefulSetUpdateStrategy | None = None
    revision_history_limit: Int32 | None = None
    persistent_volume_claim_retention_policy: StatefulSetPersistentVolumeClaimRetentionPolicy | None = None
    ordinals: StatefulSetOrdinals | None = None


class StatefulSet(Object):
    spec: StatefulSetSpec | None = None
