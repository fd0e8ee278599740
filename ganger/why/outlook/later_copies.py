"""Copies of a cluster on which other jobs have ended. All jobs of a State share them."""

from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, NamedTuple

from msgspec import Raw

from ganger.domain.events import ObjectGone, PodUpdated
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.pod_affinity import term_selects_peer
from ganger.domain.objects import Pod
from ganger.domain.scheduling.policies import group_to_try_for
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import ChangeObject
from ganger.interpreting.gpus.fractions import GROUP_LABEL, is_kai_reservation_pod
from ganger.interpreting.workloads.jobs.inherited_owners import inherit_owners
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE, KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_kinds.policies import RESOURCE_QUOTA
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy_events
from ganger.trial.job_removal import group_deleted_event, pod_deleted_event
from ganger.trial.setbacks import is_termination_overdue
from ganger.trial.trial import Trial
from ganger.why.case.case import Case
from ganger.why.case.due_releases import pods_to_be_released
from ganger.why.checks.awaited.ending_jobs import (
    job_will_end,
    jobs_of_owning_pods,
    pod_will_end,
    running_job_of,
)
from ganger.why.checks.awaited.idle_holders import quota_holder_of
from ganger.why.checks.awaited.stalled_jobs import own_groups_of, unfinished_workload
from ganger.why.checks.started import enough_pods_are_bound, is_pod_running
lazy from ganger.why.case.kueue.queued_workload import KueueSnapshot

_SUCCEEDED: Final = Raw(b'{"phase":"Succeeded"}')


@dataclass(frozen=True)
class LaterCopy:
    """A copy of a cluster on which some jobs have ended, and no node is reserved for any job.

    `ended` has the jobs, Pods and groups that had to start there before they could end.
    """

    trial: Trial
    ended: frozenset[Ref] = frozenset()
    common: dict[object, object] = field(default_factory=dict)

    def case_of(self, case: Case) -> Case:
        """Return the Case of the same job on this copy."""
        later = replace(case.in_trial_state(self.trial), level=0, common=self.common, tests_next_pod=True)
        return later.with_foreign_pods_queued()

    def after_end_of(self, case: Case, jobs: Collection[Ref]) -> LaterCopy:
        """Return a further copy, on which `jobs` have got all their Pods, and have ended."""
        trial, others = self.trial.fork(), list(map(case.for_other_job, jobs))
        _end_jobs(trial, others)
        trial.release_claims_and_reservations()
        subjects = [pod.subject for other in others for pod in other.job.pods]
        subjects += (group.subject for other in others for group in own_groups_of(other))
        return LaterCopy(trial, self.ended.union(jobs, map(Ref.parse, subjects)))


class Users(NamedTuple):
    """The jobs that use nodes: those that run and will end, and those that lack Pods or are stalled.

    A plain Job of which only some Pods run is in both lists.
    """

    ending: list[Ref]
    doubtful: list[Ref]


def users_of_nodes(case: Case) -> Users:
    """Return the jobs with Pods on nodes, but no service that runs."""
    return case.cached_for_all_jobs(lambda _: users_among(case, case.state.bound_pods()), users_of_nodes)


def users_among(case: Case, bound_pods: Iterable[Pod]) -> Users:
    """Return those of `users_of_nodes` that own one of `bound_pods`."""
    users = Users([], [])
    for job in dict.fromkeys(running_job_of(case, pod) for pod in _pods_that_may_leave(case, bound_pods)):
        if will_end := job_will_end(case, job):
            users.ending.append(job)
        if not will_end or _has_pods_to_come(case.for_other_job(job)):
            users.doubtful.append(job)
    return users


def _pods_that_may_leave(case: Case, bound_pods: Iterable[Pod]) -> Iterator[Pod]:
    """Yield the Pods that will end or do not run. Most Pods do neither, and are examined only once."""
    staying: set[str] = case.cached_for_all_jobs(lambda _: set(), _pods_that_may_leave)
    for pod in bound_pods:
        if pod.deletion is not None or pod.key in staying:
            continue
        if pod_will_end(case, pod) or not is_pod_running(case, pod):
            yield pod
        else:
            staying.add(pod.key)


def users_of_quota_alone(case: Case) -> list[Ref]:
    """Return the jobs that may use quota although they have no Pod on a node."""
    return case.cached_for_all_jobs(_find_users_of_quota_alone)


def _find_users_of_quota_alone(case: Case) -> list[Ref]:
    state, workloads = case.state, case.state.read_objects.get(KUEUE_WORKLOAD.name, {})
    limited = {key.partition("/")[0] for key in state.read_objects.get(RESOURCE_QUOTA.name, ())}
    pending = (pod for pod in state.pods.values() if pod.node is None and not pod.terminal)
    jobs = [running_job_of(case, pod) for pod in pending if pod.namespace in limited]
    gangs = (*state.groups.values(), *state.composites.values())
    jobs += (quota_holder_of(case, each) for each in gangs if each.foreign and each.key not in workloads)
    if CLUSTER_QUEUE.name in state.read_objects:
        queues = case.cached_for_all_jobs(KueueSnapshot)
        admitted = (each for each in queues.objects.workloads.values() if each.reservation)
        jobs += (queues.job_of(each.key) for each in admitted if not each.finished)
    return [job for job in dict.fromkeys(jobs) if not case.for_other_job(job).job.bound]


def copy_after_running_jobs(case: Case) -> LaterCopy:
    """Return the copy on which the jobs have ended that run now, except those that this job needs."""
    spared = spared_jobs(case)

    def end_running_jobs(_: Case) -> LaterCopy:
        return copy_after_jobs(case, [job for job in users_of_nodes(case).ending if job not in spared])

    return case.cached_for_all_jobs(end_running_jobs, (LaterCopy, spared, own_part_of_copies(case)))


def own_part_of_copies(case: Case) -> Hashable:
    """Return all that `copy_after_jobs` takes from the job. Jobs for which it is equal can share a copy."""
    return _scheduler_with_policy(case), case.cached(pods_to_be_released)


def _scheduler_with_policy(case: Case) -> str:
    """Return the name of the job's scheduler if that has published a policy, or else an empty name."""
    scheduler = next((pod.spec.scheduler for pod in case.job.pending), "")
    return scheduler if published_policy_events(case.state, scheduler) else ""


def spared_jobs(case: Case) -> frozenset[Ref]:
    """Return the running jobs that this job needs, and that therefore stay on its copies."""
    return frozenset(
        (
            *_own_running_job(case),
            *case.cached(jobs_of_owning_pods),
            *jobs_required_by_affinity(case),
            *case.cached(jobs_required_for_quorum),
        )
    )


def _own_running_job(case: Case) -> Iterator[Ref]:
    """Yield the job of a waiting Pod or group if it runs without them: its end would be theirs, too."""
    if (pod := next(iter((*case.job.pending, *case.job.bound)), None)) is not None:
        own = running_job_of(case, pod)
    elif case.record is not None:  # such as the larger Workload of an elastic job
        own = case.job_of(case.record)
    else:
        return
    if job_will_end(case, own) and not _has_pods_to_come(case.for_other_job(own)):
        yield own


def jobs_required_for_quorum(case: Case) -> list[Ref]:
    """Return the running jobs of the same gang without which its waiting Pods would lack their quorum."""
    waiting = next(iter(case.job.pending), None)
    root = None if waiting is None else root_group_of(case.state, waiting)
    if waiting is None or root is None or _is_gated(case.state, waiting):
        return []
    bound = case.state.bound_pods_below(root.kind, root.key)
    siblings = dict.fromkeys(running_job_of(case, pod) for pod in bound)
    if not siblings:
        return []
    incomplete = {running_job_of(case, pod) for pod in _pods_of_incomplete_groups(case.state, waiting)}
    required = []
    trial = case.trial()
    for sibling in siblings:
        if sibling == running_job_of(case, waiting):
            continue
        after_end = trial.fork()
        _end_pods(after_end, case.for_other_job(sibling).job.bound)
        if sibling in incomplete or _is_gated(after_end.state, waiting):
            required.append(sibling)
        else:
            trial = after_end
    return required


def _pods_of_incomplete_groups(state: State, waiting: Pod) -> Iterator[Pod]:
    """Yield the bound Pods of each group in the tree of `waiting` that runs below its minimum."""
    entity = state.entity_of(waiting)
    if entity is None or entity.is_pod:
        return
    for branch in group_to_try_for(state, entity).walk_groups():
        if not branch.has_minimum_running:
            yield from state.bound_pods_below(branch.group.kind, branch.group.key)


def _is_gated(state: State, pod: Pod) -> bool:
    entity = state.entity_of(pod)
    return entity is None or entity.gate is not None


def jobs_required_by_affinity(case: Case) -> list[Ref]:
    """Return the other jobs that will end or still wait, and whose Pods this job's pod affinity requires."""
    jobs = jobs_selected_by_affinity(case)
    return [job for job in jobs if job_will_end(case, job) or case.for_other_job(job).job.pending]


def jobs_selected_by_affinity(case: Case) -> list[Ref]:
    """Return the other jobs and services whose Pods this job's required pod affinity selects."""
    peers = {pod.spec.peer.terms for pod in case.job.pending}
    if not (terms := [term for each in peers if each for term in each.affinity]):
        return []
    state, own = case.state, {pod.key for pod in case.job.pods}
    namespaces = state.nodes.pods_on_nodes.namespaces
    near = (
        pod
        for pod in filter(is_active, state.pods.values())
        if pod.key not in own and any(term_selects_peer(each, pod.spec.peer, namespaces) for each in terms)
    )
    return list(dict.fromkeys(running_job_of(case, pod) for pod in near))


def copy_after_jobs(case: Case, running_jobs: Iterable[Ref]) -> LaterCopy:
    """Return a new copy on which `running_jobs` have ended, and deletions and evictions are complete.

    The short gangs that ganger is going to release for this job have left their nodes, too.
    """
    state = case.state
    trial = case.trial().with_published_policy(_scheduler_with_policy(case))
    leaving = (pod for pod in state.bound_pods() if pod.deletion is not None)
    trial.remove_pods(pod for pod in leaving if not is_termination_overdue(state, pod, case.now))
    trial.remove_pods(state.pods[key] for key in case.cached(pods_to_be_released))
    others = [case.for_other_job(job) for job in running_jobs]
    _end_pods(trial, (pod for other in others if _has_pods_to_come(other) for pod in other.job.bound))
    _end_jobs(trial, [other for other in others if not _has_pods_to_come(other)])
    _complete_evictions(case, trial)
    trial.release_claims_and_reservations()
    inherit_owners(trial.state, state)
    return LaterCopy(trial)


def _complete_evictions(case: Case, trial: Trial) -> None:
    """Release the quota of the Workloads that Kueue is evicting, unless that is overdue."""
    if CLUSTER_QUEUE.name not in case.state.read_objects:
        return

    def clear_admission(manifest: dict[str, Any]) -> None:
        del manifest["status"]["admission"]

    objects = case.cached_for_all_jobs(KueueSnapshot).objects
    evicted = (key for key, each in objects.workloads.items() if each.evicted and each.reservation)
    remaining = trial.state.read_objects.get(KUEUE_WORKLOAD.name, {})
    if keys := [key for key in evicted if key in remaining and key not in objects.overdue_evictions]:
        trial.edit([ChangeObject(KUEUE_WORKLOAD.name, key, clear_admission) for key in keys])


def _has_pods_to_come(case: Case) -> bool:
    """Whether the job goes on with its waiting Pods when those that run now have ended."""
    return case.job.pods_need_each_other is None and not enough_pods_are_bound(case)


def _end_pods(trial: Trial, pods: Iterable[Pod]) -> None:
    """Let `pods` succeed. They stay, since a quota on the number of Pods still counts them."""
    left = {pod.key: pod for each in pods if (pod := trial.state.pods.get(each.key)) and is_active(pod)}
    trial.apply_events(PodUpdated(key=key, group=pod.group, status=_SUCCEEDED) for key, pod in left.items())
    if cards := {dict(pod.labels).get(GROUP_LABEL) for pod in left.values()} - {None}:
        _end_unused_kai_reservations(trial, cards)


def _end_unused_kai_reservations(trial: Trial, cards: set[str | None]) -> None:
    """KAI's binder deletes the Pod that reserves a shared GPU once no other Pod uses that GPU."""
    pods = [(dict(pod.labels).get(GROUP_LABEL), pod) for pod in trial.state.bound_pods()]
    unused = cards - {card for card, pod in pods if not is_kai_reservation_pod(pod)}
    trial.apply_events(pod_deleted_event(pod) for card, pod in pods if card in unused)


def _end_jobs(trial: Trial, jobs: Sequence[Case]) -> None:
    """End the Pods of `jobs`, and remove the groups and Workloads by which they use quota."""
    _end_pods(trial, (pod for each in jobs for pod in each.job.pods))
    state, kind = trial.state, KUEUE_WORKLOAD.name
    groups = {group.subject: group for each in jobs for group in own_groups_of(each)}
    trial.apply_events(group_deleted_event(each) for each in groups.values() if state.group_of(each.subject))
    for workload in dict.fromkeys(filter(None, map(unfinished_workload, jobs))):
        if (stored := state.read_objects[kind].get(workload.key)) is not None:
            trial.apply_events([ObjectGone(key=stored.key, kind=kind, uid=stored.uid)])
