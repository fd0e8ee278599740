"""Half-created jobs, each of which uses the ResourceQuota that another of them needs.

The test is that of `scheduling.deadlock`, on the amounts of one quota instead of nodes.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import to_quantity
from ganger.history.lookup.jobs import all_jobs
from ganger.interpreting.creation.containers import Json
from ganger.interpreting.creation.quotas import base_resource_name, hard_limits, total_quota_demand
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.workloads.creation.invalid_quantities import invalid_quantity_message
from ganger.interpreting.workloads.creation.missing_pods import spare_pod_count
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.read_kinds.policies import RESOURCE_QUOTA
from ganger.why.case.case import Case
from ganger.why.checks.common.deadlocks import deadlock_finding, is_idle_until_all_pods_run
from ganger.why.checks.creation.quota_usage import missing_pod_quota_demands, usage_by_quota
from ganger.why.checks.creation.template_check import CreationCheck


class _JobQuotaShare(NamedTuple):
    """The quota that a partly created job uses, and the quota that its missing Pods still need."""

    job: JobView
    uses: Counter[str]
    need: Counter[str]


class QuotaDeadlockCheck(CreationCheck):
    """Partly created jobs each use the part of a ResourceQuota that the other jobs need.

    Delete the named job, or raise the quota. The same kinds of job count as for `scheduling.deadlock`.
    """

    codes = (Code.CREATION_DEADLOCK,)
    tells_equal_jobs_apart = True

    def run(self, case: Case) -> Iterator[Finding]:
        if not _is_idle_with_missing_pods(case.job):
            return
        quotas = [
            each
            for each in case.objects(RESOURCE_QUOTA)
            if not invalid_quantity_message(RESOURCE_QUOTA, each)
        ]
        begun = (
            case.cached_for_all_jobs(_half_created_job_cases, (_half_created_job_cases, case.ref.namespace))
            if quotas
            else ()
        )
        own = {pod.key for pod in case.job.pods}
        if others := [each for each in begun if own.isdisjoint(pod.key for pod in each.job.pods)]:
            found = (_quota_deadlock_finding(quota, case, others) for quota in quotas)
            yield from list(filter(None, found))[:1]


def _is_idle_with_missing_pods(job: JobView) -> bool:
    top = job.parts[0] if job.parts else None
    if top is None or top.manifest is None or not job.missing or job.pending or spare_pod_count(job):
        return False
    return is_idle_until_all_pods_run(job)


def _half_created_job_cases(case: Case) -> list[Case]:
    refs = all_jobs(case.cluster, case.state, case.ref.namespace)
    return [each for ref in refs if _is_idle_with_missing_pods((each := replace(case, ref=ref, level=0)).job)]


def _quota_deadlock_finding(quota: Json, case: Case, others: Sequence[Case]) -> Finding | None:
    name, hard = quota["metadata"]["name"], hard_limits(quota)
    usage = {pod.key: Counter(amounts) for pod, amounts in usage_by_quota(case, [quota])[name].pods}
    share, *rivals = (
        _JobQuotaShare(
            each.job,
            sum((usage.get(pod.key, Counter()) for pod in each.job.bound), Counter()),
            total_quota_demand(missing_pod_quota_demands(each, {name: quota}), name),
        )
        for each in (case, *others)
    )
    # Else it is too large even alone.
    rivals = [each for each in rivals if not _lacking_resources(hard, each, [])]
    while done := [each for each in rivals if not _lacking_resources(hard, each, [share, *rivals])]:
        rivals = [each for each in rivals if each not in done]
    if _lacking_resources(hard, share, []) or not (short := _lacking_resources(hard, share, rivals)):
        return None
    rivals = sorted((each for each in rivals if any(each.uses[one] for one in short)), key=_job_size_sort_key)
    staying: list[_JobQuotaShare] = []
    for each in reversed(rivals):
        staying += [] if _lacking_resources(hard, share, [*staying, each]) else [each]
    resource, ref = base_resource_name(short[0]), Ref(RESOURCE_QUOTA.name, case.ref.namespace, name)
    uses, need, theirs = (
        to_quantity(resource, each[short[0]])
        for each in (share.uses, share.need, sum((each.uses for each in rivals), Counter()))
    )
    limit = f", which allows {to_quantity(resource, hard[short[0]])}, and needs {need} more"
    return deadlock_finding(
        case.state,
        QuotaDeadlockCheck.codes[0],
        case.job,
        "it",
        (f" uses {uses} {short[0].removeprefix('requests.')} of ", ref, limit),
        [each.job for each in rivals],
        theirs,
        [each.job for each in rivals if each not in staying],
    )


def _job_size_sort_key(share: _JobQuotaShare) -> tuple[int, Ref]:
    return len(share.job.bound), share.job.ref


def _lacking_resources(
    hard: Mapping[str, int], share: _JobQuotaShare, users: Sequence[_JobQuotaShare]
) -> list[str]:
    """Return the resources whose quota is too small for the whole job beside `users`, GPUs first."""
    total = sum((each.uses for each in users if each is not share), share.uses + share.need)
    names = (name for name in hard if share.need[name] and total[name] > hard[name])
    return sorted(names, key=lambda name: gpus_first_key(base_resource_name(name)))
