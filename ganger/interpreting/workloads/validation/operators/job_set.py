"""Validates the names that a JobSet gives to its Jobs and Pods. Source: JobSet, jobset_webhook.go."""

from typing import Final

from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.validation.operators.field_checks import (
    NOT_NEGATIVE,
    Schema,
    job_name_faults,
)

_LONGEST_DNS_LABEL: Final = 63
_JOB_SPEC: Final[Schema] = {"completionMode": str, "completions": NOT_NEGATIVE}
SPEC: Final[Schema] = {
    "replicatedJobs": [{"name": str, "replicas": NOT_NEGATIVE, "template": {"spec": _JOB_SPEC}}]
}


def webhook_faults(job: ManifestSection) -> Faults:
    suffixes = map(_longest_name_suffix, job.at("spec").items_of("replicatedJobs"))
    longest = _LONGEST_DNS_LABEL - max(map(len, suffixes), default=0)
    return job_name_faults(job, max(longest, 0))


def _longest_name_suffix(replicated: ManifestSection) -> str:
    """Return what follows the JobSet's name in the name of the last Job, or of its last indexed Pod."""
    of_job = f"-{replicated.text('name')}-{replicated.number('replicas', 1) - 1}"
    spec = replicated.at("template", "spec")
    completions = spec.number("completions", None)
    if completions is None or spec.text("completionMode") == "NonIndexed":
        return of_job
    return f"{of_job}-{completions - 1}-abcde"
