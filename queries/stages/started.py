"""Whether a job has started, and how many of its Pods have come how far."""

from collections.abc import Sequence
from typing import Final

from ganger.domain.findings.finding import Finding, Stage
from ganger.domain.findings.shown import JobCounts
from ganger.queries.stages.case import Case

_OF_SOME_PODS: Final = (Stage.CREATION, Stage.SCHEDULING)
"""What holds Pods at these stages does not count once a gang has its minimum."""


def has_started(case: Case, findings: Sequence[Finding]) -> bool | None:
    """Whether enough Pods are bound, and nothing keeps them from running; None if ganger cannot tell."""
    job = case.job
    if job.parts and (facts := job.parts[0].facts) is not None and facts.succeeded is not None:
        return True
    holding = {finding.stage for finding in findings if finding.holds}
    if job.needed is not None:
        return len(job.bound) >= job.needed and holding.issubset(_OF_SOME_PODS)
    if holding or job.pending:
        return False
    return True if job.bound else None


def counts_of(case: Case) -> JobCounts:
    job, ref = case.job, case.ref
    return JobCounts(
        kind=ref.kind,
        namespace=ref.namespace,
        name=ref.name,
        wanted=job.wanted,
        created=sum(not pod.terminal for pod in job.pods),
        bound=len(job.bound),
        running=sum(pod.phase == "Running" for pod in job.bound),
    )
