"""Finds the gangs and Pods without an owner that keep a job stuck only because they restart always.

`restartPolicy: Always` is the default, so such Pods are often batch work, although they count as services.
They are ended on the copy on which the running jobs have ended, and the job is checked again. So the same
test serves for nodes, quota, ports, devices and affinity.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import cache, lru_cache, partial
from typing import Final

from ganger.counterfactuals.protected_pods import is_system_pod
from ganger.counterfactuals.trials import smallest_sufficient_number
from ganger.domain.kube.phrase import MAX_SHOWN, Ref
from ganger.domain.objects import Pod
from ganger.interpreting.findings.endless_jobs import EndlessJobs
from ganger.interpreting.findings.finding import Finding, Outlook
from ganger.interpreting.findings.shortage import NodeShortage
from ganger.interpreting.workloads.jobs.daemon_pods import daemon_pods_among
from ganger.why.case.case import Case
from ganger.why.case.equal_jobs import representative_case
from ganger.why.checks.awaited.ending_jobs import needs_more_bound_pods, pod_will_end, running_job_of
from ganger.why.checks.awaited.stalled_jobs import diagnose_stalled_job
from ganger.why.checks.shortage.capacity import request_of
from ganger.why.outlook.later_copies import LaterCopy, jobs_selected_by_affinity
from ganger.why.outlook.prospect import ends_of_other_jobs, findings_left_for_job_alone, prospect_of

_MAX_SEARCHED_IN_LIST: Final = 8
"""Among more endless jobs, a list of all jobs only tests the end of them all, and names none."""
_MAX_CACHED_COPIES: Final = 4


def endless_jobs_in_the_way(case: Case, findings: Sequence[Finding]) -> EndlessJobs | None:
    """Return the endless jobs whose end would lift the lasting cause of a stuck job; None if none would."""
    needs_only_code = case.shared is not None and case.shared.for_headlines
    if needs_only_code or not case.cached_for_all_jobs(_find_endless_jobs):
        return None
    prospect = prospect_of(case, findings)
    cause = prospect.remains
    if prospect.outlook is not Outlook.STUCK or cause is None or not cause.needs_test_of_waiting:
        return None
    # Equal jobs share their cause, and the cache of prospects keeps it alive.
    key = EndlessJobs, id(cause)
    return representative_case(case).cached(lambda _: _search(case, findings, cause), key)


def _search(case: Case, findings: Sequence[Finding], cause: Finding) -> EndlessJobs | None:
    candidates = _candidates(case)
    if not candidates:
        return None
    last = ends_of_other_jobs(case, findings[0]).last_copy_with(case.ref)
    copy_without = case.cached_for_all_jobs(
        lambda _: lru_cache(_MAX_CACHED_COPIES)(partial(last.after_end_of, case)),
        (LaterCopy.after_end_of, id(last)),
    )

    @cache
    def lifts_cause(jobs: tuple[Ref, ...]) -> bool:
        left = findings_left_for_job_alone(copy_without(jobs).case_of(case), findings)
        return not any(each.needs_change and each.stage is cause.stage for each in left)

    if case.shared is not None and len(candidates) > _MAX_SEARCHED_IN_LIST:
        return EndlessJobs((), has_others=True) if lifts_cause(tuple(candidates)) else None
    usage = _usage_of_scarce_resource(case, cause)
    candidates.sort(key=lambda job: -usage[job])
    return _first_needed_jobs(candidates, lambda jobs: lifts_cause(tuple(sorted(jobs))))


def _first_needed_jobs(
    candidates: Sequence[Ref], is_enough: Callable[[Sequence[Ref]], bool]
) -> EndlessJobs | None:
    """Return a few jobs of a minimal set that `is_enough`; None if all `candidates` are not enough.

    The last job of the shortest sufficient prefix is needed. The search goes on among the jobs before it, and
    stops when the headline is full, since the whole set would cost a test for each of its jobs.
    """
    needed: list[Ref] = []

    def is_prefix_enough(length: int) -> bool:
        return is_enough([*candidates[:length], *needed])

    length = smallest_sufficient_number(len(candidates), is_prefix_enough, guess=1)
    while length is not None:
        earlier = length - 1
        needed.append(candidates[earlier])
        has_others = not is_enough(needed)
        if not has_others or len(needed) == MAX_SHOWN:
            return EndlessJobs(tuple(sorted(needed)), has_others)
        length = smallest_sufficient_number(earlier, is_prefix_enough, guess=earlier)
    return None


def _candidates(case: Case) -> list[Ref]:
    """Return the endless jobs, except the job's own gang and the jobs that its pod affinity requires."""
    spared = {running_job_of(case, pod) for pod in case.job.pods}
    spared.update(jobs_selected_by_affinity(case))
    return [job for job in case.cached_for_all_jobs(_find_endless_jobs) if job not in spared]


def _usage_of_scarce_resource(case: Case, cause: Finding) -> Counter[Ref]:
    """Return how much each endless job uses of what the job lacks. Only nodes that it can use count."""
    usage: Counter[Ref] = Counter()
    if not isinstance(cause.shortage, NodeShortage):
        return usage
    row = cause.shortage.rows[0]
    usable = set(row.usable)
    for job, pods in case.cached_for_all_jobs(_find_endless_jobs).items():
        usage[job] = sum(request_of(pod.spec.shape, row.resource) for pod in pods if pod.node in usable)
    return usage


def _find_endless_jobs(case: Case) -> dict[Ref, list[Pod]]:
    """Return by name the running jobs that would end with another restartPolicy, and their endless Pods."""
    pods_by_job: dict[Ref, list[Pod]] = {}
    for pod in _endless_pods_without_owner(case):
        pods_by_job.setdefault(running_job_of(case, pod), []).append(pod)
    return {job: pods for job, pods in sorted(pods_by_job.items()) if _would_end_with(case, job, pods)}


def _endless_pods_without_owner(case: Case) -> Iterator[Pod]:
    restarting = [pod for pod in case.state.bound_pods() if not (pod.spec.ends or is_system_pod(pod))]
    owned = {pod.key for pod, metadata in case.makers.pair_with_owners(restarting) if metadata.owners}
    endless = [pod for pod in restarting if pod.key not in owned and not pod_will_end(case, pod)]
    static = {pod.key for pod in daemon_pods_among(endless, case.makers)}
    return (pod for pod in endless if pod.key not in static)


def _would_end_with(case: Case, job: Ref, pods: Sequence[Pod]) -> bool:
    """Return True if only `pods` keep `job` from ending."""
    other = case.for_other_job(job)
    keys = {pod.key for pod in pods}
    other_pods_end = all(pod_will_end(case, pod) for pod in other.job.bound if pod.key not in keys)
    return other_pods_end and not needs_more_bound_pods(other) and diagnose_stalled_job(case, job) is None
