"""Finds the running jobs whose end makes room for a job, in its queue and on the nodes.

The checks of quota propose the jobs that free enough quota. The search adds those that free the nodes. Then
each job that has become needless is left out, and fewer jobs are tried that end no later.
"""

import dataclasses
from collections.abc import Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Final

from msgspec.structs import replace

from ganger.counterfactuals.deletions import search_jobs_to_wait_for
from ganger.counterfactuals.fewest_items import fewest_subset
from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.counterfactuals.trials import minimal_subset
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.edits import DeleteObject
from ganger.interpreting.findings.finding import Finding, Fix, Remedy, Stage
from ganger.trial.setbacks import is_termination_overdue
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.awaited.ending_jobs import end_sort_key, latest_end_of
from ganger.why.checks.awaited.quota_users import describe_wait, jobs_that_end_no_later, wait_for_jobs_remedy
from ganger.why.outlook.competing_jobs import job_of_queried_object
from ganger.why.outlook.later_copies import spared_jobs, users_of_nodes
from ganger.why.outlook.prospect import findings_left_for_job_alone
from ganger.why.remedies.job_remedies import with_victims_clause
from ganger.why.remedies.job_search import JobSearch
from ganger.why.remedies.judging import verify_against_other_stages, verify_remedy
lazy from ganger.why.checks.queue.kueue.limits import KueueQuotaCheck

_MOST_SETS_TESTED: Final = 8
_OWN_PODS: Final = "wait until its own terminating Pods are gone"
_IN_TURN: Final = "wait for its running Pods to finish, so that the others can run in turn"


def search_wait_remedy(case: Case, findings: Sequence[Finding], budget: SearchBudget) -> Remedy | None:
    """Return a remedy that names the jobs to wait for; None if none is found. Raises `BudgetExhausted`."""
    if all(each.has(Trait.BEHIND_OTHERS) for each in findings if each.needs_change):
        return None
    ending = (
        pod
        for pod in case.job.bound
        if pod.deletion and not is_termination_overdue(case.state, pod, case.now)
    )
    if edits := tuple(DeleteObject("Pod", pod.key) for pod in ending):
        own = Remedy(kind=Fix.WAIT_FOR_JOBS, phrase=(_OWN_PODS,))
        if verify_remedy(case, findings, replace(own, edits=edits), budget).proved:
            return own
    if (wait := _wait_for_jobs_remedy(case, findings, budget)) is not None and not wait.remains:
        side_effects = wait.phrase
        return replace(wait, phrase=(*_describe_tested_wait(case, findings, wait), *side_effects))
    runs_in_turn = case.job.bound and case.job.pods_need_each_other is None
    kind = (
        Fix.WAIT if findings[0].code == Code.SCHEDULING_NO_SCALE_UP else Fix.WAIT_FOR_JOBS
    )  # after its cure
    return Remedy(kind=kind, phrase=(_IN_TURN,)) if runs_in_turn else None


def _describe_tested_wait(case: Case, findings: Sequence[Finding], wait: Remedy) -> Phrase:
    def may_be_enough(jobs: Sequence[Ref]) -> bool:
        after = dataclasses.replace(case, level=0).after_edits(wait_for_jobs_remedy(case, jobs).edits)
        return after is None or not any(
            each.needs_change for each in findings_left_for_job_alone(after, findings)
        )

    ending = _jobs_that_may_be_awaited(case)
    return describe_wait([Ref.parse(each) for each in wait.subjects], ending, may_be_enough)


def _jobs_that_may_be_awaited(case: Case) -> list[Ref]:
    spared = {job_of_queried_object(case), *(part.ref for part in case.job.parts), *spared_jobs(case)}
    return [job for job in users_of_nodes(case).ending if job not in spared]


def _jobs_freeing_quota(case: Case, findings: Sequence[Finding]) -> tuple[Ref, ...]:
    if case.forked_at is not None and queued_workload(case) is not None:
        # On a fork, the check saves this work. But `whatif` must choose the same jobs as `why`.
        findings = list(KueueQuotaCheck().run(dataclasses.replace(case, forked_at=None)))
    waits = (each for finding in findings for each in finding.remedies if each.kind == Fix.WAIT_FOR_JOBS)
    return tuple(dict.fromkeys(Ref.parse(subject) for each in waits for subject in each.subjects))


def _wait_for_jobs_remedy(case: Case, findings: Sequence[Finding], budget: SearchBudget) -> Remedy | None:

    @cache
    def verify_wait_for(jobs: tuple[Ref, ...]) -> Remedy:
        return verify_remedy(case, findings, wait_for_jobs_remedy(case, jobs), budget)

    def is_enough(jobs: tuple[Ref, ...]) -> bool:
        return not verify_wait_for(jobs).remains

    def is_as_good(jobs: tuple[Ref, ...], others: tuple[Ref, ...]) -> bool:
        return is_enough(others) and set(verify_wait_for(others).evicts) <= set(verify_wait_for(jobs).evicts)

    for_quota = _jobs_freeing_quota(case, findings)
    if for_quota and is_enough(for_quota):
        with suppress(BudgetExhausted):  # then the longer list, which is tested, stands
            for_quota = minimal_subset(for_quota, is_enough, len(for_quota)) or for_quota
            for_quota = minimal_subset(_jobs_that_end_earlier(case, for_quota), is_enough) or for_quota
        return verify_wait_for(for_quota)
    rest = case.after_edits(wait_for_jobs_remedy(case, for_quota).edits) if for_quota else case
    node_remedy = None if rest is None else _search_jobs_freeing_nodes(JobSearch(rest, budget, case))
    for_nodes = () if node_remedy is None else tuple(map(Ref.parse, node_remedy.subjects))
    if node_remedy is not None and not for_quota and findings[0].stage is Stage.SCHEDULING:
        waiting = with_victims_clause(
            case, replace(wait_for_jobs_remedy(case, for_nodes), evicts=node_remedy.evicts)
        )
        return verify_against_other_stages(case, findings, waiting)
    jobs = minimal_subset(
        (*for_nodes, *for_quota), is_enough, len(for_nodes) + len(for_quota), lambda _: for_nodes
    )
    if not jobs and findings[0].stage is not Stage.SCHEDULING:
        jobs = minimal_subset(_other_jobs_that_can_end(case), is_enough)
    if len(jobs) > 1:
        candidates = jobs_that_end_no_later(case, _jobs_that_may_be_awaited(case), jobs)
        with suppress(BudgetExhausted):  # then the longer list, which is tested, stands
            jobs = fewest_subset(jobs, candidates, partial(is_as_good, jobs), most_tests=_MOST_SETS_TESTED)
    return verify_wait_for(jobs) if jobs else None


def _jobs_that_end_earlier(case: Case, awaited: Sequence[Ref]) -> list[Ref]:
    """Return the jobs whose time limits end them before the last of `awaited`, the earliest first.

    They may free too little, and yet be enough: within its nominal quota, a job takes back what was lent.
    """
    last = max(end_sort_key(case, job) for job in awaited)
    limited = (job for job in _jobs_that_may_be_awaited(case) if latest_end_of(case, job) is not None)
    return sorted((job for job in limited if end_sort_key(case, job) < last), key=partial(end_sort_key, case))


def _search_jobs_freeing_nodes(search: JobSearch) -> Remedy | None:
    found = search.find_changes(search_jobs_to_wait_for) if search.lacks_nodes else None
    if found is not None and found.is_incomplete:
        raise BudgetExhausted
    return found.changes[0] if found and found.changes else None


def _other_jobs_that_can_end(case: Case) -> list[Ref]:
    """Return the other running jobs that can end, sorted by topology domain, as Kueue places by domain."""
    queued, nodes = queued_workload(case), case.state.nodes
    levels = [each.required_topology for each in (queued.workload.pod_sets if queued else ())]
    level = next(filter(None, levels), "")

    def domain_and_node(node: str) -> tuple[str, str]:
        return nodes.facts(node).labels.get(level, "") if node in nodes else "", node

    jobs = (case.for_other_job(job).job for job in _jobs_that_may_be_awaited(case))
    first = sorted(
        (min((domain_and_node(str(pod.node)), pod.key) for pod in job.bound), job.ref) for job in jobs
    )
    return [job for _, job in first]
