"""The queue position of a job among the other jobs that wait for the same quota or the same nodes."""

from collections.abc import Callable, Hashable, Iterable, Iterator
from functools import cache
from itertools import compress
from typing import Any, NamedTuple

from ganger.counterfactuals.rivals import single_pods_demand, waiting_rivals
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.objects import Pod
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import Entity
from ganger.interpreting.describing.contention import entity_wait_start_time
from ganger.interpreting.describing.queue_listing import queue_sort_key
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.why.case.case import Case
from ganger.why.case.due_releases import pods_to_be_released
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.outlook.later_copies import copy_after_running_jobs
lazy from ganger.interpreting.quota.gang_queues import GangQueues, QueuedGang
lazy from ganger.interpreting.quota.objects import KueueWorkload, total_request
lazy from ganger.interpreting.quota.order import queue_sort_key as kueue_sort_key
lazy from ganger.interpreting.quota.stop_reasons import cluster_queue_of, workload_stop_reasons
lazy from ganger.why.case.kueue.queued_workload import QueuedWorkload
lazy from ganger.why.checks.queue.kai import KaiQueueCheck
lazy from ganger.why.checks.queue.volcano import VolcanoQueueCheck


class CompetingJobs(NamedTuple):
    """The competing jobs that are ahead of a job and behind it, in queue order."""

    ahead: tuple[Ref, ...] = ()
    behind: tuple[Ref, ...] = ()

    @classmethod
    def without_duplicates(
        cls, ahead: Iterable[Ref], behind: Iterable[Ref], own: Ref | None = None
    ) -> CompetingJobs:
        """Build an instance that lists each job only at its first position, and omits the job `own`."""
        first = dict.fromkeys(each for each in ahead if each != own)
        return cls(
            tuple(first), tuple(each for each in dict.fromkeys(behind) if each != own and each not in first)
        )


def competing_jobs_for(case: Case, cause: Finding) -> CompetingJobs | None:
    """Return the jobs that wait for the same nodes or quota as this job; None if the order is unknown."""
    if cause.stage is Stage.SCHEDULING:
        return case.cached_for_all_jobs(
            lambda _: _competitors_for_nodes(case, cause.resource),
            (_competitors_for_nodes, case.ref, cause.resource),
        )
    if (queued := queued_workload(case)) is not None and cause.stage is Stage.QUEUE:
        return case.cached_for_all_jobs(
            lambda _: _competitors_in_kueue(queued), (_competitors_in_kueue, case.ref)
        )
    return competitors_in_gang_queue(case) if cause.code == Code.QUEUE_OVER_LIMIT else None


def job_of_queried_object(case: Case) -> Ref:
    """Return the job that was asked about, or the job of the Pod or group that was asked about."""
    return case.ref if case.record is None else case.job_of(case.record)


def job_of_pod_or_entity(case: Case, waiting: Entity | Pod) -> Ref:
    pod = waiting if isinstance(waiting, Pod) else next(case.state.pending_pods_of(waiting))
    return case.job_of(pod)


def scheduling_order_key(case: Case, waiting: Entity | Pod) -> tuple[Any, ...]:
    """Return the sort key of a job that waits for nodes: the `gpu` policy's, or else priority and age."""
    state = case.state
    if isinstance(waiting, Pod):  # it is for another scheduler, so it is in no queue of the policy
        return (
            (-waiting.spec.priority, waiting.created_us)
            if state.policy is None
            else (-waiting.spec.priority,)
        )
    if state.policy is not None:
        return case.cached_for_all_jobs(lambda _: queue_sort_key(state, case.now), queue_sort_key)(waiting)
    return -waiting.priority, entity_wait_start_time(state, waiting), waiting.arrival


def _competitors_for_nodes(case: Case, resource: str | None) -> CompetingJobs | None:
    """Return the waiting jobs that request `resource` on this job's nodes, except jobs that never fit."""
    state, entity = case.state, None if case.unit is None else case.unit.entity
    if entity is None:
        return competitors_in_gang_queue(case) if state.read_objects else None
    usage, pods = state.nodes.usage_for_cycle(), list(state.pending_pods_of(entity))
    asking = next((pod for pod in pods if resource and pod.spec.shape.requested(resource)), pods[0])
    allowed, competes_cache = node_eligibility(usage, asking.spec.shape).allowed, dict[Hashable, bool]()
    own_nodes = FreeRoom(state, is_empty=True)
    own_nodes.exclude_nodes(compress(usage.names, ~allowed))

    def shares_nodes(shape: PodShape) -> bool:
        if state.devices.classes:  # no count covers devices
            return bool((node_eligibility(usage, shape).allowed & allowed).any())
        return own_nodes.may_fit_demand(single_pods_demand(shape, 1, 0, ""))

    def competes_for_nodes(waiting: Entity | Pod, demand: MinimumDemand) -> bool:
        pod = waiting if isinstance(waiting, Pod) else next(state.pending_pods_of(waiting))
        likeness = demand, pod.spec.preemption_policy, state.has_affinity_terms and pod.spec.peer
        if likeness not in competes_cache:
            shapes = (shape for shape, _ in demand.counts if not resource or shape.requested(resource))
            competes_cache[likeness] = any(map(shares_nodes, shapes)) and _gets_nodes_later(case, pod, demand)
        return competes_cache[likeness]

    # A gang that is released for this job gives way to it.
    released = {case.job_of(state.pods[key]) for key in case.cached(pods_to_be_released)}
    rivals = (each for each, demand in waiting_rivals(state, entity) if competes_for_nodes(each, demand))
    others = [
        (scheduling_order_key(case, each), each)
        for each in rivals
        if not released or job_of_pod_or_entity(case, each) not in released
    ]
    others.sort(key=lambda each: each[0])
    place = scheduling_order_key(case, entity)
    ahead = (job_of_pod_or_entity(case, each) for at, each in others if at < place)
    return CompetingJobs.without_duplicates(
        ahead,
        (job_of_pod_or_entity(case, each) for at, each in others if at >= place),
        job_of_queried_object(case),
    )


def _gets_nodes_later(case: Case, pod: Pod, demand: MinimumDemand) -> bool:
    """Whether the waiting `pod` of another job gets a node once the running jobs have ended."""
    trial = copy_after_running_jobs(case).trial
    entity = trial.state.queue.entities.get(trial.state.entity_name(pod))
    if entity is None or entity.gate is not None:  # it is for another scheduler, or its job has ended
        return FreeRoom(trial.state).may_fit_demand(demand)
    attempt = trial.decide(entity).attempt
    one_by_one = demand.needed == 1 and not case.state.policy and any(each.placed for each in attempt.groups)
    return attempt.outcome == "scheduled" or bool(attempt.victims) or one_by_one


def scarcest_resource(queued: QueuedWorkload) -> str | None:
    """Return the resource that the Workload lacks, or else the scarcest one that it asks for."""
    graded = [each for grade in queued.admission.grades for each in grade.resources]
    scarcest = min(
        graded, key=lambda each: (each.request <= each.free, gpus_first_key(each.pair.resource)), default=None
    )
    return None if scarcest is None else scarcest.pair.resource


def _competitors_in_kueue(queued: QueuedWorkload) -> CompetingJobs | None:
    """Return the competitors in the ClusterQueue; None with fair sharing, whose order needs past usage."""
    objects, queue, resource = queued.objects, queued.queue, scarcest_resource(queued)
    if queue is None or resource is None or queue.admission_mode != "NoAdmissionFairSharing":
        return None
    flavors = queued.usable_flavors(queued.workload)
    own_keys = {queued.workload.key, *(each.key for each in queued.waiting_siblings)}

    def competes_for_quota(other: KueueWorkload) -> bool:
        if queue.queueing_strategy == "StrictFIFO":
            return True
        if not total_request(other.pod_sets, resource):
            return False
        theirs = queued.usable_flavors(other)
        return theirs is None or bool(theirs & flavors if flavors else theirs)

    def waiting_competitors() -> Iterator[KueueWorkload]:
        for each in objects.workloads.values():
            if (
                each.reservation
                or each.finished
                or each.key in own_keys
                or cluster_queue_of(objects, each) is not queue
            ):
                continue
            if not any(workload_stop_reasons(objects, each)) and competes_for_quota(each):
                yield each

    place, others = kueue_sort_key(queued.workload), sorted(waiting_competitors(), key=kueue_sort_key)
    ahead = [*queued.admission.blocked_by, *(each.key for each in others if kueue_sort_key(each) < place)]
    return CompetingJobs.without_duplicates(
        map(queued.job_of, ahead), (queued.job_of(each.key) for each in others)
    )


def competitors_in_gang_queue(
    case: Case, *, without_pods: bool = False, after: Case | None = None
) -> CompetingJobs | None:
    """Return the competitors in a Queue of Volcano or KAI; with `without_pods`, only those without Pods.

    `after` is the cluster after a remedy, whose limits and nodes may let more of them in.
    """
    check = next((each for each in (KaiQueueCheck(), VolcanoQueueCheck()) if each.applies(case)), None)
    if check is None or (read := check.read_queues_and_gang(case)) is None:
        return None
    tree, gang = read
    then = tree if after is None else check.reader.read(after.state, after.manifests_at)
    can_get_quota = _quota_test(after or case, then)
    remaining = {each.uid for each in then.gangs_under(gang.queue)}
    waiting = [
        each
        for each in sorted(tree.gangs_under(gang.queue), key=lambda each: (-each.priority, each.since))
        if each.uid != gang.uid and each.is_waiting and not (without_pods and each.pending)
        if tree.cluster is None
        or all(amount <= tree.cluster.get(name, 0) for name, amount in each.minimum.items())
        if each.uid in remaining and can_get_quota(each)
    ]
    ahead = {each.uid for each in tree.gangs_ahead_of(gang, gang.queue)}
    return CompetingJobs.without_duplicates(
        (Ref.parse(each.job) for each in waiting if each.uid in ahead),
        (Ref.parse(each.job) for each in waiting),
    )


def _quota_test(case: Case, tree: GangQueues) -> Callable[[QueuedGang], bool]:
    """Return a test of whether a waiting gang could get quota if nothing else ran.

    Volcano counts a Pending PodGroup from when it enqueues it. Any other gang needs nodes, too.
    """
    state, empty = case.state, FreeRoom(case.state, is_empty=True)

    @cache
    def fits_a_node(shape: PodShape) -> bool:
        return empty.may_fit_demand(single_pods_demand(shape, 1, 0, ""))

    def can_get_quota(gang: QueuedGang) -> bool:
        reserved = gang.minimum if gang.phase == "Pending" else None
        asked, limits = reserved or gang.step, (each.limit for each in tree.path_to_root(gang.queue))
        if any(asked.get(name, 0) > most for limit in limits for name, most in limit.items()):
            return False
        if reserved or tree.cluster is None or state.devices.classes:  # no count covers devices
            return True
        return all(fits_a_node(state.pods[key].spec.shape) for key in gang.needed if key in state.pods)

    return can_get_quota
