"""The structs of Job and CronJob, without their status. Source: k8s.io/api/batch/v1, Kubernetes 1.37."""

from ganger.interpreting.admission.api_types.core import PodTemplateSpec
from ganger.interpreting.admission.api_types.go_types import Int32, Int64
from ganger.interpreting.admission.api_types.meta import LabelSelector, Object, ObjectMeta
from ganger.interpreting.admission.api_types.scheduling import (
    DisruptionMode,
    PodGroupResourceClaim,
    PodGroupSchedulingConstraints,
    PodGroupSchedulingPolicy,
)
from ganger.interpreting.admission.api_types.structs import Struct


class PodFailurePolicyOnExitCodesRequirement(Struct):
    container_name: str | None = None
    operator: str | None = None
    values: list[Int32] | None = None


class PodFailurePolicyOnPodConditionsPattern(Struct):
    type: str | None = None
    status: str | None = None


class PodFailurePolicyRule(Struct):
    action: str | None = None
    on_exit_codes: PodFailurePolicyOnExitCodesRequirement | None = None
    on_pod_conditions: list[PodFailurePolicyOnPodConditionsPattern] | None = None


class PodFailurePolicy(Struct):
    rules: list[PodFailurePolicyRule] | None = None


class SuccessPolicyRule(Struct):
    succeeded_indexes: str | None = None
    succeeded_count: Int32 | None = None


class SuccessPolicy(Struct):
    rules: list[SuccessPolicyRule] | None = None


class JobSchedulingConfiguration(Struct):
    """A Job's `spec.scheduling`, behind the feature gate WorkloadWithJob."""

    scheduling_policy: PodGroupSchedulingPolicy | None = None
    scheduling_constraints: PodGroupSchedulingConstraints | None = None
    disruption_mode: DisruptionMode | None = None
    resource_claims: list[PodGroupResourceClaim] | None = None


class JobSpec(Struct):
    parallelism: Int32 | None = None
    completions: Int32 | None = None
    active_deadline_seconds: Int64 | None = None
    pod_failure_policy: PodFailurePolicy | None = None
    success_policy: SuccessPolicy | None = None
    backoff_limit: Int32 | None = None
    backoff_limit_per_index: Int32 | None = None
    max_failed_indexes: Int32 | None = None
    selector: LabelSelector | None = None
    manual_selector: bool | None = None
    template: PodTemplateSpec | None = None
    ttl_seconds_after_finished: Int32 | None = None
    completion_mode: str | None = None
    suspend: bool | None = None
    pod_replacement_policy: str | None = None
    managed_by: str | None = None
    scheduling: JobSchedulingConfiguration | None = None


class BatchJob(Object):
    spec: JobSpec | None = None


class JobTemplateSpec(Struct):
    metadata: ObjectMeta | None = None
    spec: JobSpec | None = None


class CronJobSpec(Struct):
    schedule: str | None = None
    time_zone: str | None = None
    starting_deadline_seconds: Int64 | None = None
    concurrency_policy: str | None = None
    suspend: bool | None = None
    job_template: JobTemplateSpec | None = None
    successful_jobs_history_limit: Int32 | None = None
    failed_jobs_history_limit: Int32 | None = None


class CronJob(Object):
    spec: CronJobSpec | None = None
