"""Determines which other jobs lose by a remedy, from its edits and its test. Nothing more is run."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from ganger.counterfactuals.protected_pods import ProtectedPods
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, Pod
from ganger.interpreting.findings.edits import DeleteObject
from ganger.interpreting.findings.finding import Remedy
from ganger.interpreting.findings.remedy_kinds import Fix
from ganger.interpreting.workloads.jobs.job_view import root_group_of, view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.owners import owning_job_of
from ganger.trial.setbacks import is_termination_overdue
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.job_gpus import loss_if_stopped
from ganger.why.checks.awaited.ending_jobs import running_job_of
from ganger.why.checks.common.pod_faults import needed_pod_count
from ganger.why.outlook.competing_jobs import job_of_queried_object
lazy from ganger.why.case.planned_pods import plan_job_with_all_pods


def with_side_effects(case: Case, remedy: Remedy) -> Remedy | None:
    """Return the remedy with the work that other jobs would lose by it, or None to discard it.

    It is discarded if it stops this job's Pods, protected Pods or the job that preempted this one, or deletes
    a job that is already terminating. It is marked unproved if it needs a stuck Pod to end, because a test
    removes a deleted Pod at once.
    """
    ended = _pods_ended_by(case, remedy)
    is_forced = remedy.kind.includes(Fix.DELETE)  # else it waits until they end by themselves
    if any(pod.deletion for pod in ended):
        if is_forced and any(
            all(pod.deletion for pod in pods) for pods in _pods_by_job(case, ended).values()
        ):
            return None
        if any(is_termination_overdue(case.state, pod, case.now) for pod in ended):
            remedy = replace(remedy, proved=False)
    stopped = [pod for pod in ended if is_forced or pod.key in remedy.evicts]
    if not ended:
        return remedy
    by_job = _pods_by_job(case, stopped)
    ends_added_pods = remedy.kind.includes(Fix.SCALE_BACK, Fix.ROLL_BACK)
    trims_services = ends_added_pods and not remedy.kind.includes(Fix.STOP_NEW_SERVICE)
    are_spare = remedy.stops_no_work or trims_services
    if job_of_queried_object(case) in by_job or any(
        case.cached(_protected_pods).must_keep_running(pods, are_idle=are_spare)
        for pods in _pods_by_job(case, ended).values()
    ):
        return None
    # A service that is scaled back does not replace these Pods, so it does not preempt the job again.
    if not trims_services and any(_have_preempted_the_job(case, pods) for pods in by_job.values()):
        return None
    for job, pods in sorted(by_job.items()):
        if trims_services and job.subject in remedy.subjects:
            continue  # it ran without these Pods before
        view = case.for_other_job(job).job
        left = len(view.bound) - len(pods)
        if left <= 0 or left >= (needed_pod_count(view) or len(view.bound)):
            continue
        if view.pods_need_each_other:  # the other Pods do no work without these
            by_job[job] = list(view.bound)
        elif view.pods_need_each_other is None:
            rest = (f" (all {len(view.bound)} Pods of ", job, " stop if they need each other)")
            remedy = replace(remedy, phrase=(*remedy.phrase, *rest))
    loses = (
        replace(loss_if_stopped(case, job.subject, pods), is_final=_is_final(case, remedy, job, pods))
        for job, pods in sorted(by_job.items())
    )
    return replace(remedy, loses=tuple(loses))


def _is_final(case: Case, remedy: Remedy, job: Ref, pods: Sequence[Pod]) -> bool:
    """Whether a scheduler's preemption ends `job` for good. Kueue suspends its victims instead."""
    evicted = sum(pod.key in remedy.evicts for pod in pods)
    if remedy.suspends or not evicted or case.state.observed is None:
        return False
    parts = case.for_other_job(job).job.parts
    return not parts or bool(parts[0].facts and parts[0].facts.fails_by_eviction_of(evicted))


def _pods_by_job(case: Case, pods: Iterable[Pod]) -> dict[Ref, list[Pod]]:
    by_job: dict[Ref, list[Pod]] = defaultdict(list)
    for pod in pods:
        by_job[running_job_of(case, pod)].append(pod)
    return by_job


def _protected_pods(case: Case) -> ProtectedPods:
    plan = plan_job_with_all_pods(case)
    makers = OwnerLookup(plan.trial.manifests_at, {})
    return ProtectedPods(
        case.state, plan.pods, makers, lambda pod: makers.owners_of(pod).job_subject(pod.namespace)
    )


def _pods_ended_by(case: Case, remedy: Remedy) -> list[Pod]:
    """Return the bound, unfinished Pods that the remedy preempts, deletes or waits for."""
    state, keys = case.state, list(remedy.evicts)
    for edit in remedy.edits:
        if not isinstance(edit, DeleteObject):
            continue
        if edit.kind == "Pod":
            keys.append(edit.key)
        elif edit.kind not in SCHEDULED_KINDS:
            job = Ref.parse(f"{edit.kind.partition('.')[0]}/{edit.key}")
            keys += (pod.key for pod in view_of(state, case.manifests_at, job).pods)
    pods = (state.pods[key] for key in dict.fromkeys(keys) if key in state.pods)
    return [pod for pod in pods if pod.node is not None and not pod.terminal]


def _have_preempted_the_job(case: Case, pods: Sequence[Pod]) -> bool:
    """Return True if these Pods of another job, their group or their owner preempted this job."""
    if case.state.observed is None:
        return False
    preemptors = {stop.preemptor for stop in (case.original or case).stops.stops if stop.preemptor}
    if not preemptors:
        return False
    records: list[Pod | Group] = [*pods, *(root for pod in pods if (root := root_group_of(case.state, pod)))]
    owner = owning_job_of(case.manifests_at([pods[0].manifest])[pods[0].manifest]["metadata"])
    return owner in preemptors or any(each.subject in preemptors for each in records)
