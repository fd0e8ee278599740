"""Validates a JobSet's `spec.scheduling`. Source: JobSet 0.13, jobset_types.go and jobset_webhook.go."""

from typing import Any, Final

from ganger.interpreting.admission import faults
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.readers.batch import parallel_pod_count
from ganger.interpreting.workloads.jobs.readers.job_set import is_tree
from ganger.interpreting.workloads.queues.kueue.reading import QUEUE_LABEL
from ganger.interpreting.workloads.validation.operators.field_checks import refuse_value
from ganger.interpreting.workloads.validation.operators.replicated_job_scheduling import (
    grouping_faults,
    job_levels,
    startup_order_faults,
)

OPERATOR: Final = "JobSet 0.13"


def webhook_faults(job: ManifestSection) -> Faults:
    spec = job.at("spec")
    scheduling = spec.at("scheduling")
    if "scheduling" not in spec.fields or is_tree(scheduling):
        return
    yield from grouping_faults(scheduling, spec)
    yield from startup_order_faults(scheduling, spec)
    for level, replicated in job_levels(scheduling, spec):
        gang = level.at("schedulingPolicy", "gang")
        pods = parallel_pod_count(replicated.at("template", "spec"))
        if gang.fields.get("minCount", 0) > pods:
            yield refuse_value(
                gang, "minCount", f"must be at most {pods}, the Pods that one Job runs at once"
            )


def update_faults(before: ManifestSection, after: ManifestSection) -> Faults:
    old, new = _defaulted_scheduling(before), _defaulted_scheduling(after)
    if new == old:
        return
    if new is None:
        yield faults.forbidden("spec.scheduling", "cannot be removed: delete the JobSet first")
    elif not _stays_suspended(before, after):
        rule = "can change only while the JobSet is suspended and stays so: suspend or delete it first"
        yield faults.forbidden("spec.scheduling", rule)


def _defaulted_scheduling(job: ManifestSection) -> dict[str, Any] | None:
    """Return `spec.scheduling` with the policy that the webhook adds; None if it is not set."""
    if job.at("spec").fields.get("scheduling") is None:
        return None
    scheduling = job.at("spec", "scheduling")
    if scheduling.items_of("replicatedJobs"):
        return dict(scheduling.fields)
    return {"schedulingPolicy": {"gang": {}}, **scheduling.fields, "replicatedJobs": []}


def _stays_suspended(before: ManifestSection, after: ManifestSection) -> bool:
    is_marked = before.at("status").first_true_condition(OPERATOR, "Suspended") is not None
    was_suspended = is_marked and bool(before.at("spec").path_if_true("suspend"))
    # Kueue sets `suspend` itself, and `kubectl apply` leaves it if the manifest has none.
    is_queued = QUEUE_LABEL in after.at("metadata", "labels").fields
    return was_suspended and bool(after.at("spec").fields.get("suspend", is_queued))
