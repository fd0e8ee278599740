"""Half-started jobs, each of which uses what another of them needs.

The test is that of the banker's algorithm. Whatever is neither half-started nor a service is taken to end
some day. So is each job that could then get all its Pods. The jobs that are left can never complete.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from msgspec import structs

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.why.case.case import Case
from ganger.why.case.group_names import minimum_field_phrase
from ganger.why.case.job_edits import can_lower_group_minimum
from ganger.why.checks.awaited.ending_jobs import pod_will_end
from ganger.why.checks.check import Check
from ganger.why.checks.common.deadlocks import deadlock_finding, is_gang, is_idle_until_all_pods_run
from ganger.why.checks.common.pod_faults import needed_pod_count
from ganger.why.checks.common.scale_up import autoscaler_replies_to_pods
from ganger.why.checks.scheduling.unplaced_pods import describe_pending_if_same_role


class NodeDeadlockCheck(Check):
    """Partly started jobs each use resources that the other jobs need.

    Delete the named job, and schedule such jobs as gangs. A job does not count if it may work without its
    missing Pods: a Deployment, a job with a succeeded Pod, a LeaderWorkerSet with enough running Pods for one
    group, or a RayCluster with its `minReplicas`. A Job counts if it has a gang, or runs all its indexes at
    once. A StatefulSet counts if its Pods use devices, or if they start in parallel and have no
    `volumeClaimTemplates`.
    """

    codes = (Code.SCHEDULING_DEADLOCK,)

    def run(self, case: Case, *, if_needing_each_other: bool = False) -> Iterator[Finding]:
        """With `if_needing_each_other`, the Pods of each plain Job are taken to need each other."""
        job = case.job
        if case.ref.kind == "Pod" and job.pending and case.shared is None and case.forked_at is None:
            job = replace(case, ref=case.job_of(job.pending[0])).job
        is_asked, job = job is case.job, _as_gang(job) if if_needing_each_other else job
        if not _is_idle_and_partly_bound(job) or _can_place_remaining_pods(FreeRoom(case.state), job):
            return
        own_keys = {pod.key for pod in job.pods}
        begun = _idle_partly_bound_jobs(case.state, case)
        begun = [each for each in begun if if_needing_each_other or each.pods_need_each_other]
        others = [each for each in begun if own_keys.isdisjoint(pod.key for pod in each.pods)]
        if not others:
            return
        room = FreeRoom(case.state, is_empty=True)
        room.subtract_pods(pod for pod in _lasting_pods(case.state, case) if pod.key not in own_keys)
        stuck = _deadlocked_jobs(room, [job, *others])
        if (
            not stuck
            or stuck[0] is not job
            or any(answer.coming for _, answer in autoscaler_replies_to_pods(case))
        ):
            return
        rivals = [
            each
            for each in stuck[1:]
            if _is_job_blocked_by_other(room, job, each) and _is_job_blocked_by_other(room, each, job)
        ]
        rivals.sort(key=lambda each: (len(each.bound), each.ref))
        victims = _choose_deadlock_victims(room, job, rivals)
        if not victims or _can_preempt_each_other([job, *rivals]):
            return
        requested = sorted(
            {name for pod in job.pending for name, _ in pod.spec.shape.requests}, key=gpus_first_key
        )
        resource = next(
            (
                name
                for name in requested
                if room.count_fitting_shapes(_awaited_shapes(job), name) < _lacking_pod_count(job)
            ),
            PODS,
        )
        theirs = _format_total_request(resource, [pod for each in rivals for pod in each.bound])
        lacking = describe_pending_if_same_role(job, _lacking_pod_count(job)) or count_noun(
            _lacking_pod_count(job), "more Pod"
        )
        own = _format_total_request(resource, job.bound)
        needs = (f" uses {own} {resource}, and needs capacity for {lacking}",)
        it = "it" if is_asked else job.ref
        found = deadlock_finding(case.state, self.codes[0], job, it, needs, rivals, theirs, victims)
        remedies = (*found.remedies, *_gang_minimum_remedies(case, job))
        yield structs.replace(found, resource=resource, remedies=remedies)


def _gang_minimum_remedies(case: Case, job: JobView) -> Iterator[Remedy]:
    """Yield the cure for a job that is partly started although it is a gang: its minimum does not suit it."""
    gang, *others = job.groups or (None,)
    if gang is None or others or gang.kind != POD_GROUP or not is_gang(case.state, job):
        return
    if not can_lower_group_minimum(case, gang.subject):
        return
    field = minimum_field_phrase(case, gang) if gang.foreign else ("minCount of ", Ref.parse(gang.subject))
    bound = len(case.state.members_of(gang.key).bound)
    if bound < gang.min_count:
        words = ("lower ", *field, f" to {bound}, if it can finish with the Pods that have nodes")
    else:
        needed = bound + _lacking_pod_count(job)
        words = ("raise ", *field, f" to {needed}, so that its next run starts with all its Pods or none")
    yield Remedy(kind=Fix.FIX_MINIMUM, phrase=words, subjects=(gang.subject,))


def _deferred_pod_count(job: JobView) -> int:
    """Count the missing Pods that their controller creates only when other Pods are ready."""
    later = {name for part in job.parts if part.facts and part.facts.order for name in part.facts.order.later}
    return sum(role.number for role in job.missing if role.name in later)


def _awaited_shapes(job: JobView) -> Counter[PodShape]:
    """Count the pending Pods by shape; for a job with one role, also the Pods that are created later."""
    counts = Counter(pod.spec.shape for pod in job.pending)
    facts = job.parts[0].facts if job.parts else None
    if job.pending and facts and len(facts.roles) == 1:
        counts[job.pending[0].spec.shape] += _deferred_pod_count(job)
    return counts


def _lacking_pod_count(job: JobView) -> int:
    """Return how many more Pods the job needs on nodes."""
    lacking = (needed_pod_count(job) or len(job.bound) + len(job.pending)) - len(job.bound)
    awaited = _awaited_shapes(job).total()
    return min(lacking, awaited) if lacking <= len(job.pending) + _deferred_pod_count(job) else lacking


def _as_gang(job: JobView) -> JobView:
    return job._replace(pods_need_each_other=job.pods_need_each_other is not False)


def _is_idle_and_partly_bound(job: JobView) -> bool:
    return is_idle_until_all_pods_run(job) and 0 < _lacking_pod_count(job) <= _awaited_shapes(job).total()


@once_per_state
def _idle_partly_bound_jobs(state: State, case: Case) -> list[JobView]:
    first = (next(iter(state.pending_pods_of(entity)), None) for entity in state.queue.entities.values())
    refs = {case.job_of(pod) for pod in first if pod}
    views = (replace(case, ref=ref).job for ref in sorted(refs) if ref.kind != "Pod")
    return [job for job in views if _is_idle_and_partly_bound(_as_gang(job))]


@once_per_state
def _lasting_pods(state: State, case: Case) -> list[Pod]:
    """Return the bound Pods that never end, except those of half-started jobs."""
    begun = {pod.key for job in _idle_partly_bound_jobs(state, case) for pod in job.bound}
    return [
        pod
        for pod in state.pods.values()
        if pod.node and is_active(pod) and pod.key not in begun
        if not pod_will_end(case, pod)
    ]


def _can_place_remaining_pods(room: FreeRoom, job: JobView) -> bool:
    return room.count_fitting_shapes(_awaited_shapes(job)) >= _lacking_pod_count(job)


def _deadlocked_jobs(room: FreeRoom, jobs: list[JobView]) -> list[JobView]:
    """Return the jobs that can never get all their Pods, in order; subtracts their Pods from `room`."""
    for job in jobs:
        room.subtract_pods(job.bound)
    while done := {job.ref: job for job in jobs if _can_place_remaining_pods(room, job)}:
        jobs = [job for job in jobs if job.ref not in done]
        for job in done.values():
            room.subtract_pods(job.bound, -1)
    return jobs


def _is_job_blocked_by_other(room: FreeRoom, job: JobView, other: JobView) -> bool:
    """Return True if `other` uses, on a node that `job` could use, a resource that `job` is short of."""
    nodes = {
        node for pod in {pod.spec: pod for pod in job.pending}.values() for node in room.eligible_nodes(pod)
    }
    wanted = {name for pod in job.pending for name, _ in pod.spec.shape.requests}
    short = {
        name
        for name in wanted
        if room.count_fitting_shapes(_awaited_shapes(job), name) < _lacking_pod_count(job)
    } or wanted
    return any(pod.node in nodes and any(map(pod.spec.shape.requested, short)) for pod in other.bound)


def _choose_deadlock_victims(room: FreeRoom, job: JobView, rivals: Sequence[JobView]) -> list[JobView]:
    """Return the rival jobs to delete so that `job` gets all its Pods; empty if deleting all won't do."""
    for rival in rivals:
        room.subtract_pods(rival.bound, -1)
    is_enough, victims = _can_place_remaining_pods(room, job), []
    for rival in reversed(rivals):
        room.subtract_pods(rival.bound)
        if is_enough and not _can_place_remaining_pods(room, job):
            room.subtract_pods(rival.bound, -1)
            victims.append(rival)
    for victim in victims:
        room.subtract_pods(victim.bound)
    return victims


def _can_preempt_each_other(jobs: Sequence[JobView]) -> bool:
    lowest = {job.ref: min(pod.spec.priority for pod in job.bound) for job in jobs}
    return any(
        pod.spec.preemption_policy != "Never" and pod.spec.priority > priority
        for job in jobs
        for pod in job.pending[:1]
        for ref, priority in lowest.items()
        if ref != job.ref
    )


def _format_total_request(resource: str, pods: Sequence[Pod]) -> str:
    return format_amount(
        resource, sum(1 if resource == PODS else pod.spec.shape.requested(resource) for pod in pods)
    )
