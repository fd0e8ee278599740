"""The jobs that use what a job waits for: those whose end is enough, and those at a standstill."""

import dataclasses
from collections.abc import Callable, Collection, Iterator, Sequence
from heapq import nsmallest
from typing import Final, TypeAlias

from msgspec.structs import replace

from ganger.domain.findings.finding import WAIT_FOR_JOBS, Finding, Remedy
from ganger.domain.findings.phrase import Ref, join_first_few
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.wording import by_count
from ganger.domain.state.deadlines import deadline_sort_key
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.reader import is_active
from ganger.why.case.case import Case
from ganger.why.checks.awaited.ending_jobs import job_will_end, job_will_run_later, needs_more_bound_pods
from ganger.why.checks.awaited.stalled_jobs import (
    StalledJob,
    diagnose_stalled_job,
    edits_simulating_job_end,
    should_examine_other_jobs,
)
from ganger.why.checks.common.free_room import FreeRoom
from ganger.why.checks.common.pod_faults import needed_pod_count
from ganger.why.counterfactuals.trials import minimal_subset

MAX_EXAMINED_JOBS: Final = 100
_MAX_JOBS_DESCRIBED: Final = 2

IsEnough: TypeAlias = Callable[[Collection[Ref]], bool]
"""A predicate: whether the end of the given jobs frees what the waiting job lacks."""


def with_quota_user_advice(case: Case, finding: Finding, jobs: Sequence[Ref], is_enough: IsEnough) -> Finding:
    """Return a quota finding extended with which jobs to wait for, and which are stalled or never end."""
    if not should_examine_other_jobs(case):
        return finding
    stalled = stalled_jobs_among(case, jobs)
    ends = {job: job_will_end(case, job) for job in jobs if job not in stalled}
    ending_jobs = sorted(
        filter(ends.get, ends),
        key=lambda job: deadline_sort_key(case.state, case.for_other_job(job).job.pods),
    )
    if awaited := minimal_subset(ending_jobs, is_enough):
        finding = replace(finding, remedies=(wait_for_jobs_remedy(case, awaited), *finding.remedies))
    if stalled:
        return with_stalled_job_remedies(finding, stalled, is_enough, can_wait=bool(awaited))
    if awaited or not is_enough(jobs):
        return finding
    lasting = [job for job in ends if not ends[job]]
    idle = [job for job in lasting if needs_more_bound_pods(case.for_other_job(job))]
    if idle and is_enough([*ending_jobs, *(job for job in idle if job_will_run_later(case, job))]):
        return finding
    verb = by_count(len(lasting), "does", "do")
    clause = (*join_first_few((job,) for job in lasting), f" {verb} not {'run yet' if idle else 'end'}")
    clauses = (*finding.clauses[:3], clause, *finding.clauses[3:])  # after the figures and the users
    return replace(finding, clauses=clauses, is_used_by_others=None if idle else False)


def wait_for_jobs_remedy(case: Case, jobs: Sequence[Ref]) -> Remedy:
    return Remedy(
        kind=WAIT_FOR_JOBS,
        phrase=("wait for the end of ", *join_first_few((job,) for job in jobs)),
        edits=edits_simulating_job_end(case, jobs),
        subjects=tuple(job.subject for job in jobs),
    )


def with_stalled_job_ahead(case: Case, finding: Finding, job: Ref) -> Finding:
    """Return `finding` with remedies added if the job ahead in the queue is stalled."""
    stalled = stalled_jobs_among(case, [job])
    return with_stalled_job_remedies(finding, stalled, bool, can_wait=False) if stalled else finding


def stalled_jobs_among(case: Case, jobs: Sequence[Ref]) -> dict[Ref, StalledJob]:
    return {job: found for job in jobs[:MAX_EXAMINED_JOBS] if (found := diagnose_stalled_job(case, job))}


def with_stalled_job_remedies(
    finding: Finding, stalled: dict[Ref, StalledJob], is_enough: IsEnough, *, can_wait: bool
) -> Finding:
    """Return `finding` with clauses and remedies on stalled jobs. `can_wait` retains the remedy to wait."""
    enough = [stalled[job] for job in minimal_subset(list(stalled), is_enough)]
    relevant = enough or list(stalled.values())
    clauses = [each.clause for each in relevant[:_MAX_JOBS_DESCRIBED]]
    steps = list(_stalled_job_remedies(relevant)) if enough or not can_wait else []
    other_remedies = (finding if can_wait else finding.without_wait_remedy()).remedies
    may_end = None if all(each.has_time_limit for each in relevant) else False
    return replace(
        finding.with_clauses_after_first(clauses),
        remedies=(*steps, *other_remedies),
        is_used_by_others=finding.is_used_by_others if can_wait else may_end,
    )


def _stalled_job_remedies(stalled: Sequence[StalledJob]) -> Iterator[Remedy]:
    yield from [each.inquiry for each in stalled if each.inquiry][:1]
    deletions = [each.deletion for each in stalled if each.deletion]
    if len(deletions) == len(stalled):
        yield Remedy(
            kind="delete" if any(each.kind == "delete" for each in deletions) else "deleteObject",
            phrase=("delete ", *join_first_few(each.phrase[1:] for each in deletions)),
            edits=tuple(edit for each in deletions for edit in each.edits),
            subjects=tuple(subject for each in deletions for subject in each.subjects),
            commands=tuple(command for each in deletions for command in each.commands),
            stops_no_work=all(each.stops_no_work for each in deletions),
        )


def with_stalled_node_users(case: Case, finding: Finding, pods: Sequence[Pod]) -> Finding:
    """Return `finding` with the stalled jobs that use the lacking node resource, and their remedies."""
    is_awaited = finding.is_used_by_others and finding.needs_change
    if not (should_examine_other_jobs(case) and is_awaited and finding.resource and pods):
        return finding
    if not (stalled := stalled_jobs_among(case, _likely_stalled_jobs(case, pods, finding.resource))):
        return finding
    bound = {job: dataclasses.replace(case, ref=job).job.bound for job in stalled}
    needed = needed_pod_count(case.job)
    lacking = len(pods) if needed is None else max(min(needed - len(case.job.bound), len(pods)), 1)
    topology_key = next((group.topology_key for group in case.job.groups), None)

    def job_fits(room: FreeRoom) -> bool:
        return (
            room.count_fitting_in_best_domain(pods, topology_key)
            if topology_key
            else room.count_fitting_pods(pods)
        ) >= lacking

    def frees_enough_room(jobs: Collection[Ref]) -> bool:
        room = FreeRoom(case.state)
        room.subtract_pods((pod for job in jobs for pod in bound[job]), -1)
        return job_fits(room)

    at_best = FreeRoom(case.state, is_empty=True)
    could_fit = job_fits(at_best)
    at_best.subtract_pods(pod for each in bound.values() for pod in each)
    can_wait = job_fits(at_best)
    if not could_fit or (can_wait and not frees_enough_room(stalled)):
        return finding  # these jobs make no difference
    return with_stalled_job_remedies(finding, stalled, frees_enough_room, can_wait=can_wait)


def _likely_stalled_jobs(case: Case, pods: Sequence[Pod], resource: str) -> list[Ref]:
    """Return the jobs that use the resource on eligible nodes: not running first, then oldest first."""
    room = FreeRoom(case.state)
    nodes = {
        node for pod in {pod.spec.shape: pod for pod in pods}.values() for node in room.eligible_nodes(pod)
    }
    users = (
        pod
        for pod in case.state.pods.values()
        if pod.node in nodes and (resource == PODS or pod.spec.shape.requested(resource)) and is_active(pod)
    )
    first = nsmallest(
        MAX_EXAMINED_JOBS, users, key=lambda pod: (pod.phase == "Running", pod.created_us, pod.key)
    )
    return list(dict.fromkeys(case.job_of(pod) for pod in first))
