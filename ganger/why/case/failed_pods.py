"""A job or a group that has no Pod left after a failure, and whether a controller can replace its Pods."""

from typing import Final

from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import by_count, its_pods_clause
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.owners import owning_job_of
from ganger.why.case.case import Case

LONGEST_REPLACEMENT_US: Final = 600 * SECOND
"""The longest backoff of a healthy controller before it replaces a Pod."""


def has_failed_without_survivors(job: JobView) -> bool:
    """Return True if all Pods have ended, and at least one Pod has failed."""
    return all(pod.terminal for pod in job.pods) and any(pod.phase == "Failed" for pod in job.pods)


def has_failed_part(job: JobView) -> bool:
    """Return True if the status of the job, or of a job that it owns, says that it has failed."""
    return any(part.facts and part.facts.failed for part in job.parts)


def describe_failed_pods(job: JobView) -> str:
    """Return a clause such as `its 3 Pods have failed`, for a job whose Pods have all ended."""
    failed = sum(pod.phase == "Failed" for pod in job.pods)
    clause = f"{its_pods_clause(failed, len(job.pods))} {by_count(failed, 'has', 'have')} failed"
    return clause if failed == len(job.pods) else f"{clause} and no Pod runs"


def has_pod_controller(case: Case, job: JobView) -> bool:
    """Return True if a Pod of `job` has an owner, which may replace it."""
    manifests = case.manifests_at([pod.manifest for pod in job.pods]).values()
    return any(owning_job_of(each["metadata"]) for each in manifests)
