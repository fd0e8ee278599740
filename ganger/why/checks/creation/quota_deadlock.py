"""Half-created jobs, each of which uses the ResourceQuota that another of them needs.

The test is that of `scheduling.deadlock`, on the amounts of one quota instead of nodes.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from ganger.domain.creation.containers import Json
from ganger.domain.creation.quotas import hard_of, needed_of, resource_of
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.readable_amounts import scarce_first
from ganger.domain.kube.resources import quantity_of
from ganger.domain.workloads.creation.missing_pods import spare_of
from ganger.domain.workloads.creation.wrong_amounts import wrong_amount
from ganger.domain.workloads.jobs.viewing import JobView
from ganger.domain.workloads.read_kinds.policies import RESOURCE_QUOTA
from ganger.history.lookup.jobs import all_jobs
from ganger.why.case.case import Case
from ganger.why.checks.common.deadlocks import deadlock_finding, waits_for_its_pods
from ganger.why.checks.common.free_room import has_lone_pods
from ganger.why.checks.creation.quota_usage import demands_of, uses_of
from ganger.why.checks.creation.template_check import CreationCheck


class _Share(NamedTuple):
    """What a half-created `job` `uses` of a quota, and what its missing Pods `need`."""

    job: JobView
    uses: Counter[str]
    need: Counter[str]


class QuotaDeadlock(CreationCheck):
    codes = (Code.CREATION_DEADLOCK,)
    tells_equal_jobs_apart = True

    def run(self, case: Case) -> Iterator[Finding]:
        if not _is_half_created(case.job):
            return
        quotas = [each for each in case.objects(RESOURCE_QUOTA) if not wrong_amount(RESOURCE_QUOTA, each)]
        begun = case.once_for_all(_half_created, (_half_created, case.ref.namespace)) if quotas else ()
        own = {pod.key for pod in case.job.pods}
        if others := [each for each in begun if own.isdisjoint(pod.key for pod in each.job.pods)]:
            found = (_deadlock_in(quota, case, others) for quota in quotas)
            yield from list(filter(None, found))[:1]


def _is_half_created(job: JobView) -> bool:
    top = job.parts[0] if job.parts else None
    if top is None or top.manifest is None or not job.missing or job.pending or spare_of(job):
        return False
    return not has_lone_pods(top) and waits_for_its_pods(job)


def _half_created(case: Case) -> list[Case]:
    refs = all_jobs(case.cluster, case.state, case.ref.namespace)
    return [each for ref in refs if _is_half_created((each := replace(case, ref=ref, level=0)).job)]


def _deadlock_in(quota: Json, case: Case, others: Sequence[Case]) -> Finding | None:
    name, hard = quota["metadata"]["name"], hard_of(quota)
    usage = {pod.key: Counter(amounts) for pod, amounts in uses_of(case, [quota])[name].pods}
    own, *rivals = (
        _Share(
            each.job,
            sum((usage.get(pod.key, Counter()) for pod in each.job.bound), Counter()),
            needed_of(demands_of(each, {name: quota}), name),
        )
        for each in (case, *others)
    )
    rivals = [each for each in rivals if not _short(hard, each, [])]  # else it is too large even alone
    while done := [each for each in rivals if not _short(hard, each, [own, *rivals])]:
        rivals = [each for each in rivals if each not in done]
    if _short(hard, own, []) or not (short := _short(hard, own, rivals)):
        return None
    rivals = sorted((each for each in rivals if any(each.uses[one] for one in short)), key=_size)
    staying: list[_Share] = []
    for each in reversed(rivals):
        staying += [] if _short(hard, own, [*staying, each]) else [each]
    resource, ref = resource_of(short[0]), Ref(RESOURCE_QUOTA.name, case.ref.namespace, name)
    uses, need, theirs = (
        quantity_of(resource, each[short[0]])
        for each in (own.uses, own.need, sum((each.uses for each in rivals), Counter()))
    )
    limit = f", which allows {quantity_of(resource, hard[short[0]])}, and needs {need} more"
    return deadlock_finding(
        QuotaDeadlock.codes[0],
        "it",
        (f" uses {uses} {short[0].removeprefix('requests.')} of ", ref, limit),
        [each.job for each in rivals],
        theirs,
        [each.job for each in rivals if each not in staying],
    )


def _size(share: _Share) -> tuple[int, Ref]:
    return len(share.job.bound), share.job.ref


def _short(hard: Mapping[str, int], share: _Share, holders: Sequence[_Share]) -> list[str]:
    """Return what `share` lacks for all its Pods if only `holders` run besides, the scarcest first."""
    total = sum((each.uses for each in holders if each is not share), share.uses + share.need)
    names = (name for name in hard if share.need[name] and total[name] > hard[name])
    return sorted(names, key=lambda name: scarce_first(resource_of(name)))
