"""The jobs to wait for, among those that use the quota which a job lacks."""

from collections.abc import Callable, Collection, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.findings.finding import Finding, Fix, Remedy
from ganger.domain.findings.phrase import Ref, join_first_few
from ganger.domain.kube.gpu_names import count_gpu_devices
from ganger.domain.kube.wording import by_count
from ganger.why.case.case import Case
from ganger.why.checks.awaited.ending_jobs import end_sort_key, job_will_end, pod_will_end
from ganger.why.checks.awaited.stalled_jobs import edits_simulating_job_end, job_exists
from ganger.why.counterfactuals.trials import minimal_subset

MAX_EXAMINED_JOBS: Final = 100


def should_examine_other_jobs(case: Case) -> bool:
    """Return True if the answer says what the jobs in its way do: only a detailed one on one real job.

    The other jobs are checked at level 0, so that their checks do not examine further jobs in turn.
    """
    is_single = case.level > 0 and case.shared is None and case.forked_at is None
    return is_single and case.state.observed is not None


def with_quota_user_advice(
    case: Case, finding: Finding, jobs: Sequence[Ref], is_enough: Callable[[Collection[Ref]], bool]
) -> Finding:
    """Return a quota finding with the jobs to wait for, or else with the jobs that do not end.

    `is_enough` counts whether the end of some of `jobs` frees the quota.
    """
    if not should_examine_other_jobs(case):
        return finding
    pods = {job: case.for_other_job(job).job.pods for job in jobs if job_will_end(case, job)}
    ends = {job: end_sort_key(case, job) for job in pods}
    gpus = {
        job: sum(count_gpu_devices(pod.spec.shape.requests) for pod in each) for job, each in pods.items()
    }
    orders = (sorted(pods, key=lambda job: (ends[job], sign * gpus[job])) for sign in (-1, 1))
    if choices := list(filter(None, (minimal_subset(each, is_enough) for each in orders))):
        awaited = min(
            choices, key=lambda some: (max(map(ends.__getitem__, some)), sum(map(gpus.__getitem__, some)))
        )
        return replace(finding, remedies=(wait_for_jobs_remedy(case, awaited), *finding.remedies))
    views = (case.for_other_job(job).job for job in jobs if job_exists(case, job))
    lasting = [each.ref for each in views if not all(pod_will_end(case, pod) for pod in each.bound)]
    if not lasting or not is_enough(jobs):
        return finding
    clause = (*join_first_few((job,) for job in lasting), f" {by_count(len(lasting), 'does', 'do')} not end")
    clauses = (*finding.clauses[:3], clause, *finding.clauses[3:])  # after the figures and the users
    return replace(finding, clauses=clauses)


def wait_for_jobs_remedy(case: Case, jobs: Sequence[Ref]) -> Remedy:
    return Remedy(
        kind=Fix.WAIT_FOR_JOBS,
        phrase=("wait for the end of ", *join_first_few((job,) for job in jobs)),
        edits=edits_simulating_job_end(case, jobs),
        subjects=tuple(job.subject for job in jobs),
    )
