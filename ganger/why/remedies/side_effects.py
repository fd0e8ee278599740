"""Which other jobs lose by a remedy, by its edits and the result of its test. Nothing more is run."""

from collections import defaultdict
from collections.abc import Iterable

from msgspec.structs import replace

from ganger.domain.findings.edits import DeleteObject
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.owners import owner_of
from ganger.domain.workloads.jobs.viewing import view_of
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.job_gpus import loss_of
from ganger.why.checks.awaited.ending_jobs import running_job_of
from ganger.why.checks.awaited.line import own_job
from ganger.why.counterfactuals.protected_pods import ProtectedPods
from ganger.why.remedies.preemptors import has_preempted_it
from ganger.why.trial.overdue_pods import is_overdue


def with_side_effects(case: Case, remedy: Remedy) -> Remedy | None:
    """`remedy` with its `loses`; None if it ends a Pod of the job itself, or a protected one.

    The job's own preemptor is never stopped. No remedy deletes a job whose Pods are all terminating.
    A test removes a deleted Pod at once, so it proves nothing if that Pod is stuck.
    """
    ended = _ended(case, remedy)
    is_forced = "delete" in remedy.kind.split("+")  # else it waits until they end by themselves
    if any(pod.deletion for pod in ended):
        if is_forced and any(all(pod.deletion for pod in pods) for pods in _by_job(case, ended).values()):
            return None
        if any(is_overdue(case.state, pod, case.now) for pod in ended):
            remedy = replace(remedy, proved=False)
    stopped = [pod for pod in ended if is_forced or pod.key in remedy.evicts]
    if not ended:
        return remedy
    by_job = _by_job(case, stopped)
    if own_job(case) in by_job or any(
        case.once(_protected).include(pods, are_idle=remedy.stops_no_work)
        for pods in _by_job(case, ended).values()
    ):
        return None
    if any(has_preempted_it(case, pods) for pods in by_job.values()):
        return None
    loses = (loss_of(case, job.subject, pods) for job, pods in sorted(by_job.items()))
    return replace(remedy, loses=tuple(loses))


def _by_job(case: Case, pods: Iterable[Pod]) -> dict[Ref, list[Pod]]:
    by_job: dict[Ref, list[Pod]] = defaultdict(list)
    for pod in pods:
        by_job[running_job_of(case, pod)].append(pod)
    return by_job


def _protected(case: Case) -> ProtectedPods:
    from ganger.why.case.planned_pods import planned

    plan = planned(case)
    return ProtectedPods(
        case.state, plan.pods, lambda pod: owner_of(plan.trial.manifest_at(pod.manifest)["metadata"])
    )


def _ended(case: Case, remedy: Remedy) -> list[Pod]:
    """The Pods on nodes that are preempted, deleted or waited for."""
    state, keys = case.state, list(remedy.evicts)
    for edit in remedy.edits:
        if not isinstance(edit, DeleteObject):
            continue
        if edit.kind == "Pod":
            keys.append(edit.key)
        elif edit.kind not in SCHEDULED_KINDS:
            job = Ref.of(f"{edit.kind.partition('.')[0]}/{edit.key}")
            keys += (pod.key for pod in view_of(state, case.manifests_at, job).pods)
    pods = (state.pods[key] for key in dict.fromkeys(keys) if key in state.pods)
    return [pod for pod in pods if pod.node is not None and not pod.terminal]
