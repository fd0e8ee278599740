"""Validates `spec.scheduling` of a TrainingRuntime or a ClusterTrainingRuntime.

Source: Kubeflow Trainer 2.4, trainingruntime_types.go and trainingruntime_webhook.go.
"""

from typing import Final

from ganger.interpreting.admission import faults
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.readers.job_set import is_tree
from ganger.interpreting.workloads.validation.operators.field_checks import Schema, path_of
from ganger.interpreting.workloads.validation.operators.replicated_job_scheduling import (
    JOB_SET_SPEC,
    SCHEDULING,
    grouping_faults,
    job_levels,
    pod_spec_of,
    startup_order_faults,
)
from ganger.interpreting.workloads.validation.operators.scheduling_levels import (
    forbid_present,
    is_gang,
    unused_claim_faults,
)

OPERATOR: Final = "Kubeflow Trainer 2.4"
SPEC: Final[Schema] = {"scheduling": SCHEDULING, "template": {"spec": JOB_SET_SPEC}}


def webhook_faults(runtime: ManifestSection) -> Faults:
    spec = runtime.at("spec")
    job_set = spec.at("template", "spec")
    if "scheduling" in spec.fields:
        return _own_scheduling_faults(spec, job_set)
    return _job_set_scheduling_faults(job_set)


def _own_scheduling_faults(spec: ManifestSection, job_set: ManifestSection) -> Faults:
    rule = "cannot be set together with spec.scheduling"
    yield from forbid_present(spec, "podGroupPolicy", rule=rule)
    yield from forbid_present(job_set, "scheduling", rule=rule)
    scheduling = spec.at("scheduling")
    if is_tree(scheduling):
        return
    yield from grouping_faults(scheduling, job_set)
    if is_gang(scheduling, by_default=True):
        yield from startup_order_faults(scheduling, job_set)
    for level, replicated in job_levels(scheduling, job_set):
        gang = level.at("schedulingPolicy", "gang")
        yield from forbid_present(gang, "minCount", rule="is computed from numNodes, and must not be set")
        yield from unused_claim_faults(level, pod_spec_of(replicated))
        if replicated.number("replicas", 1) > 1:
            yield faults.forbidden(path_of(level), "needs a replicated job with at most 1 replica")


def _job_set_scheduling_faults(job_set: ManifestSection) -> Faults:
    """Yield what JobSet would refuse in the template, however many nodes a TrainJob asks for."""
    scheduling = job_set.at("scheduling")
    if "scheduling" in job_set.fields and not is_tree(scheduling):
        yield from grouping_faults(scheduling, job_set)
        yield from startup_order_faults(scheduling, job_set)
