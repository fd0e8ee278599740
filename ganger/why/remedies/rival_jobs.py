"""Tests a remedy against its rivals: the waiting Pods, and the jobs that freed quota would let in.

A remedy is found for its job alone. Here it gets the jobs that can take the room first, or else the jobs that
start beside its job.

A remedy is not enlarged for its rivals: one that suffices for all of them can ask for thousands of nodes.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.rivals import (
    Rivalry,
    needs_only_resources,
    single_pods_demand,
    waiting_rivals,
)
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.wording import by_count
from ganger.domain.objects import Pod
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.state.asks import demand_of
from ganger.domain.state.gpu.job_records import is_in_return_window
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import DeleteObject
from ganger.interpreting.findings.finding import Finding, Remedy
from ganger.interpreting.findings.harm import harm_of
from ganger.interpreting.findings.remedy_kinds import Fix, Harm
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE
from ganger.trial.admitted_gangs import resolve_pod_priority
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.planned_pods import PlannedJob, is_asked_about_whole_job, plan_job_with_all_pods
from ganger.why.checks.awaited.ending_jobs import owning_pods
from ganger.why.checks.submitted_job import case_once_submitted
from ganger.why.outlook.competing_jobs import (
    CompetingJobs,
    competing_jobs_for,
    competitors_in_gang_queue,
    job_of_pod_or_entity,
    job_of_queried_object,
    scheduling_order_key,
)
lazy from ganger.interpreting.quota.cycles import run_until_settled
lazy from ganger.interpreting.workloads.queues.kueue.reading import kueue_reading
lazy from ganger.why.case.kueue.placing import pod_shape_with_flavors
lazy from ganger.why.case.kueue.queued_workload import KueueSnapshot, QueuedWorkload
lazy from ganger.why.checks.creation.quota_usage import other_jobs_creating_pods

_MAX_TRIED_RIVALS: Final = 16
"""So many rivals of one remedy are scheduled on a copy. For the others, a count decides."""


class _Rival(NamedTuple):
    """A competing job and its resource demand. `entity` is None if the scheduler has not queued it."""

    job: Ref
    demand: MinimumDemand
    is_ahead: bool
    entity: Entity | None = None


def check_against_rivals(case: Case, cause: Finding, remedy: Remedy) -> Remedy:
    """Return the remedy with the jobs that could take the freed capacity first, or that also benefit."""
    if (after := _case_after_remedy(case, remedy)) is None:
        return remedy
    if cause.code == Code.QUEUE_OVER_LIMIT:
        queue = competitors_in_gang_queue(case, after=after) or CompetingJobs()
    else:
        queue = competing_jobs_for(case, cause) or CompetingJobs()
    if takers := _rivals_taking_quota(case, after, cause, remedy, queue):
        ahead = [each for each in queue.ahead if each in takers]
        return _with_rival_caveat(case, remedy, ahead, takers, "quota")
    if (plan := plan_job_with_all_pods(after)).entity is None or plan.entity.gate is not None:
        return remedy
    rivals = [
        *_rivals_waiting_for_nodes(case, plan, remedy),
        *_rivals_admitted_by_kueue(case, after, queue),
    ]
    rivalry = Rivalry(plan.trial.state, plan.entity)
    ahead_rivals = [each for each in rivals if each.is_ahead]
    if taking := _rivals_taking_nodes(plan, rivalry, ahead_rivals):
        remedy = _with_nodes_for_jobs_ahead(case, plan, rivalry, remedy, ahead_rivals)
        return _with_rival_caveat(
            case, remedy, [each for each in taking if each in queue.ahead], taking, "free capacity"
        )
    goes_first = is_in_return_window(case.state.gpu.jobs.get(plan.entity.name), case.now)
    if remedy.kind == Fix.WAIT_FOR_JOBS and len(plan.pods) == 1:  # only a smaller Pod can pass a single Pod
        rivals = [each for each in rivals if each.is_ahead or not _asks_no_less(each.demand, plan.pods[0])]
    if (
        not goes_first
        and len(rivals) > len(ahead_rivals)
        and (taking := _rivals_taking_nodes(plan, rivalry, rivals))
    ):
        remedy = _with_rival_caveat(
            case, remedy, [], sorted(taking, key=queue.ahead.__contains__), "free capacity"
        )
        if all(each.demand.priority < plan.entity.priority for each in rivals if each.job in taking):
            return replace(remedy, caveat=(*remedy.caveat, ", while this one is in backoff"))
        return remedy
    if (
        case.state.read_objects
        and (queued := competitors_in_gang_queue(case, without_pods=True, after=after))
        and queued.ahead
    ):
        # Their Pods are not known, so no count can tell.
        return _with_rival_caveat(case, remedy, queued.ahead, (), "free capacity")
    return (
        remedy
        if remedy.kind == Fix.WAIT_FOR_JOBS
        else replace(remedy, gains=_jobs_also_helped(case, plan, rivals))
    )


def _asks_no_less(demand: MinimumDemand, pod: Pod) -> bool:
    return demand.scheduler == pod.spec.scheduler and all(
        shape.requested(name) >= int(amount)
        for shape, _ in demand.counts
        for name, amount in pod.spec.shape.requests
    )


def _with_rival_caveat(
    case: Case, remedy: Remedy, ahead: Sequence[Ref], takers: Sequence[Ref], what: str
) -> Remedy:
    own = _whole_job_of(case, job_of_queried_object(case))
    caveat: Phrase = (f"other Pods of the same job can take the {what} first",)
    if jobs := [job for job in ahead if _whole_job_of(case, job) != own]:
        verb = by_count(len(jobs), "is", "are")
        caveat = (*join_first_few((job,) for job in jobs), f" {verb} ahead, and can take the {what} first")
    elif jobs := [job for job in takers if _whole_job_of(case, job) != own]:
        caveat = (f"another job can take the {what} first, such as ", jobs[0])
    return replace(
        remedy, rivals=tuple(job.subject for job in dict.fromkeys((*ahead, *takers))), caveat=caveat
    )


def _whole_job_of(case: Case, job: Ref) -> Ref:
    """Return the Pod that owns the Pod `job`, as a Spark driver owns its executors; else `job` itself."""
    pod = case.state.pods.get(job.key) if job.kind == POD.name else None
    if pod is not None and (owners := owning_pods(case.makers.owners_of(pod), job.namespace)):
        return owners[0]
    return job


def _requires_resubmit(remedy: Remedy) -> bool:
    return harm_of(remedy) in (
        Harm.GIVES_UP,
        Harm.OTHER_PLACE,
        Harm.FEWER_PODS,
        Harm.RECREATES,
        Harm.OTHER_REQUESTS,
        Harm.FEWER_GROUPS,
    )


def _frees_room_gradually(remedy: Remedy) -> bool:
    """Return True if the remedy frees capacity piece by piece, so a smaller job could take it first."""
    return (
        len(remedy.commands) > 1
        or sum(isinstance(e, DeleteObject) and e.kind == "Pod" for e in remedy.edits) > 1
    )


def _case_after_remedy(case: Case, remedy: Remedy) -> Case | None:
    """Return the Case with the remedy applied and its victims gone. A resubmitted job loses its Pods."""
    if (after := case.after_edits(remedy.edits)) is None:
        return None
    gone = [after.state.pods[key] for key in remedy.evicts if key in after.state.pods]
    top = case.job.parts[0].reader if is_asked_about_whole_job(case) else None
    if top is not None and harm_of(remedy) in (Harm.GIVES_UP, Harm.RECREATES, Harm.OTHER_REQUESTS):
        gone += () if top.rolls_out else after.job.bound
    if gone:
        after = after.in_trial_state(after.trial().remove_pods(gone))
    return case_once_submitted(after)


# Quota


def _rivals_taking_quota(
    case: Case, after: Case, cause: Finding, remedy: Remedy, queue: CompetingJobs
) -> list[Ref]:
    """Return the jobs that can get the quota which `remedy` is meant to give to this job.

    Under a ResourceQuota, that is each job that tries to create Pods. In a Queue of Volcano or KAI, it is
    each job ahead.
    """
    if (
        cause.code == Code.CREATION_QUOTA_EXCEEDED
    ):  # it has no queue: the controller that retries first gets it
        return case.cached(other_jobs_creating_pods)
    if cause.code == Code.QUEUE_OVER_LIMIT:
        return [*queue.ahead, *(queue.behind if _frees_room_gradually(remedy) else ())]
    queued, is_anew = queued_workload(after), _requires_resubmit(remedy)
    if queued is None or queued.queue is None or (queued.has_reservation and not is_anew):
        return []
    is_strict = queued.queue.queueing_strategy == "StrictFIFO"
    if is_anew and is_strict and (behind_all := [*queue.ahead, *queue.behind]):
        return behind_all
    settled = queued.predictions_for_all_workloads
    if is_anew or (_frees_room_gradually(remedy) and not _displaces_no_workload(queued)):
        settled = queued.predictions_without_workload
    elif queued.workload.key in settled.admitted:
        return (
            []
            if is_strict
            else list(map((queued_workload(case) or queued).job_of, _strict_fifo_rivals(queued)))
        )
    own = {queued.workload.key, *(each.key for each in queued.waiting_siblings)}
    usable = queued.usable_flavors(queued.workload)
    keys = [
        key
        for key, admission in settled.admitted.items()
        if queued.shares_quota_with(queued.objects.workloads[key]) and key not in own
        if not usable or any(usable.intersection(each.values()) for each in admission.flavors.values())
    ]
    keys += [key for key in (queued.admission.ahead, *queued.admission.blocked_by) if key]
    job_of, ahead = (queued_workload(case) or queued).job_of, set(queue.ahead)
    if keys and remedy.kind == Fix.WAIT_FOR_JOBS:  # each of these would take the quota in its turn
        waiting = (each for each in queued.objects.workloads.values() if job_of(each.key) in ahead)
        keys += [each.key for each in waiting if not queued.for_other_workload(each).lacks_quota]
    jobs = map(job_of, keys)
    return [job for job in dict.fromkeys(jobs) if not (is_strict and job in queue.behind)]


def _displaces_no_workload(queued: QueuedWorkload) -> bool:
    """Whether Kueue admits the job beside all that it would admit without the job, to the same flavors."""
    beside = queued.predictions_for_all_workloads.admitted
    return queued.workload.key in beside and all(
        key in beside and (beside[key].flavors, beside[key].counts) == (each.flavors, each.counts)
        for key, each in queued.predictions_without_workload.admitted.items()
    )


def _strict_fifo_rivals(queued: QueuedWorkload) -> list[str]:
    """Return the Workloads of StrictFIFO queues that would get the quota, if this job did not.

    Kueue retries StrictFIFO queues constantly, but requeues this job only a moment after a change.
    """
    objects = queued.objects
    strict = {name for name, each in objects.cluster_queues.items() if each.queueing_strategy == "StrictFIFO"}
    return [
        key
        for key, admission in (queued.predictions_without_workload.admitted.items() if strict else ())
        if admission.cluster_queue in strict and key not in queued.predictions_for_all_workloads.admitted
    ]


def _rivals_admitted_by_kueue(case: Case, after: Case, queue: CompetingJobs) -> Iterator[_Rival]:
    """Yield the other jobs' Pod sets that Kueue would admit after the remedy, even for a non-Kueue job."""
    if CLUSTER_QUEUE.name not in after.state.read_objects:
        return
    queued, queues = queued_workload(after), after.cached_for_all_jobs(KueueSnapshot)
    settled = (
        run_until_settled(queues.objects, queues.topology_room.fits)
        if queued is None
        else queued.predictions_for_all_workloads
    )
    own = () if queued is None else [each.key for each in (queued.workload, *queued.waiting_siblings)]
    is_placed_by_kueue = any(key in settled.admitted for key in own)
    for key, admission in settled.admitted.items():
        for pods in () if key in own else queues.objects.workloads[key].pod_sets:
            flavors = [
                queues.objects.flavors[each] for each in sorted({*admission.flavors[pods.name].values()})
            ]
            if is_placed_by_kueue and any(each.topology for each in flavors):
                continue  # Kueue has found nodes for both jobs
            spec = kueue_reading(after.state).stored[key].specs.get(pods.name, {})
            priority, scheduler = (
                resolve_pod_priority(after.state, spec, {}),
                spec.get("schedulerName") or DEFAULT_SCHEDULER,
            )
            demand = single_pods_demand(
                pod_shape_with_flavors(pods, flavors), admission.counts[pods.name], priority, scheduler
            )
            job = case.cached_for_all_jobs(KueueSnapshot).job_of(key)
            yield _Rival(job, demand, job in queue.ahead)


# Nodes


def _rivals_waiting_for_nodes(case: Case, plan: PlannedJob, remedy: Remedy) -> list[_Rival]:
    """Return the other pending jobs in queue order; later ones only if this job has no node hold."""
    state, own_entity, job = plan.trial.state, plan.entity, job_of_queried_object(case)
    assert own_entity is not None
    waits = case.unit.entity if case.unit is not None and not _requires_resubmit(remedy) else None
    own_place = (-own_entity.priority + 1,) if waits is None else scheduling_order_key(case, waits)
    keeps_order = own_entity.name in state.gpu.holds
    rivals, empty = [], FreeRoom(state, is_empty=True)
    for waiting, demand in waiting_rivals(state, own_entity):
        entity = waiting if isinstance(waiting, Entity) else None
        before = waiting if entity is None else case.state.queue.entities.get(entity.name)
        if before is None or ((other := job_of_pod_or_entity(case, before)) == job and case.ref == job):
            continue
        if (
            state.policy
            and entity
            and (whole := demand_of(state, entity))
            and not empty.may_fit_demand(whole)
        ):
            continue  # it cannot start, so no nodes are reserved for it
        place = scheduling_order_key(case, before)
        if place < own_place or not (keeps_order and entity):
            rivals.append((place, _Rival(other, demand, place < own_place, entity)))
    return [rival for _, rival in sorted(rivals, key=lambda each: each[0])]


def _rivals_taking_nodes(plan: PlannedJob, rivalry: Rivalry, rivals: Sequence[_Rival]) -> list[Ref]:
    """Return the jobs that could take this job's nodes.

    A count of free resources ignores claims and affinity, so a few rivals with such rules are simulated.
    """
    takers = set(rivalry.rivals_taking_room(Counter(each.demand for each in rivals)))
    entities = (each.entity for each in rivals if each.entity and each.demand in takers)
    unsure = islice((each for each in entities if _has_claims_or_affinity(plan, each)), _MAX_TRIED_RIVALS)
    if refused := {each.name for each in unsure if not _would_take_nodes(plan, each)}:
        rivals = [each for each in rivals if not (each.entity and each.entity.name in refused)]
        takers = set(rivalry.rivals_taking_room(Counter(each.demand for each in rivals)))
    return list(dict.fromkeys(each.job for each in rivals if each.demand in takers))


def _has_claims_or_affinity(plan: PlannedJob, entity: Entity) -> bool:
    pods: list[Pod] = list(plan.trial.state.pending_pods_of(entity))
    return plan.trial.state.has_claims(pods) or not all(
        needs_only_resources(plan.trial.state, each) for each in pods
    )


def _would_take_nodes(plan: PlannedJob, entity: Entity) -> bool:
    attempt = plan.trial.decide(entity).attempt
    is_of_queue = not entity.is_pod and any(each.placed for each in attempt.groups)  # it may be bound in part
    return attempt.outcome == "scheduled" or bool(attempt.victims) or is_of_queue


def _with_nodes_for_jobs_ahead(
    case: Case, plan: PlannedJob, rivalry: Rivalry, remedy: Remedy, ahead: Sequence[_Rival]
) -> Remedy:
    """Add to an "add nodes" remedy how many would also serve the jobs ahead, if below the cluster size."""
    state, cluster_size = plan.trial.state, len(case.state.node_records)
    if remedy.kind != Fix.ADD_NODES or remedy.for_job is None or len(remedy.subjects) > 1:
        return remedy
    if any(each.entity and _has_claims_or_affinity(plan, each.entity) for each in ahead):
        return remedy  # no count covers what they keep from a node
    new = next(state.nodes.facts(name) for name in state.node_records if name not in case.state.node_records)
    more = rivalry.new_nodes_needed(
        Counter(each.demand for each in ahead), new, cluster_size - remedy.for_job - 1
    )
    if more is None:
        return remedy
    return replace(
        remedy, phrase=(*remedy.phrase, f", or {remedy.for_job + more} so that the jobs ahead of it fit too")
    )


def _jobs_also_helped(case: Case, plan: PlannedJob, rivals: Sequence[_Rival]) -> tuple[str, ...]:
    """Return the other jobs that had no room before the remedy, and could start after this job with it."""
    before, after = CapacityBound(case.state), CapacityBound(plan.trial.state)
    helped = [
        each
        for each in rivals
        if each.entity and after.may_fit(each.demand) and not before.may_fit(each.demand)
    ]
    if not helped or plan.entity is None:
        return ()
    trial = plan.trial.fork().apply_events(plan.trial.decide(plan.entity).payloads)
    for name in (each.entity.name for each in helped[:_MAX_TRIED_RIVALS] if each.entity):
        decision = trial.decide(trial.state.queue.entities[name])
        trial.apply_events(decision.payloads if decision.bindings else ())
    waiting = {each.job for each in rivals if each.entity and each.entity.name in trial.state.queue.entities}
    return tuple(sorted({each.job.subject for each in helped if each.job not in waiting}))
