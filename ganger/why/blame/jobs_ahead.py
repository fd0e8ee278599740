"""Serves the jobs that are ahead of a waiting job, on a copy on which some changes are undone.

The job keeps its real place among them, even if the copy has submitted it anew.
"""

from collections import Counter
from collections.abc import Hashable, Sequence
from functools import partial
from itertools import takewhile
from typing import Any, NamedTuple

from msgspec import json, structs

from ganger.counterfactuals.rivals import needs_only_resources
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Ref
from ganger.domain.queue.queue import Entity
from ganger.domain.state.asks import demand_of
from ganger.domain.state.state import State
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.trial.trial import Trial
from ganger.why.blame.new_submission import case_submitted_anew
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.planned_pods import plan_job_with_all_pods
from ganger.why.checks.runner import findings_of
from ganger.why.outlook.competing_jobs import (
    competitors_in_gang_queue,
    job_of_pod_or_entity,
    scheduling_order_key,
)
lazy from ganger.interpreting.quota.cycles import run_until_settled
lazy from ganger.interpreting.quota.order import queue_sort_key
lazy from ganger.interpreting.workloads.queues.kueue.reading import kueue_reading
lazy from ganger.why.case.kueue.queued_workload import QueuedWorkload
lazy from ganger.why.checks.creation.quota_usage import other_jobs_creating_pods


class Place(NamedTuple):
    """Jobs with the same `line` ask for the same, and are served in their `order`."""

    line: Hashable
    order: tuple[Any, ...] = ()


def place_among_equals(case: Case) -> Place:
    """Return the place of a waiting job. A job without known equals has a line of its own."""
    queued = queued_workload(case)
    if queued is not None and not (queued.has_reservation or queued.admission.stops):
        own = queued.workload
        stored = kueue_reading(case.state).stored.get(own.key)
        priority_class = stored and stored.priority_class
        line = own.namespace, own.queue, own.priority, priority_class, json.encode(own.pod_sets)
        return Place(line, tuple(queue_sort_key(own)))
    pods = case.job.pending
    entity = case.state.entity_of(pods[0]) if pods else None
    if entity is None or entity.gate is not None or case.job.missing or case.job.bound:
        return Place(case.ref)
    if case.unit is not None and (system := case.unit.reported.gang_system) and system.schedules:
        return Place(case.ref)  # its scheduler has queues of its own
    shapes = frozenset(Counter(pod.spec.shape for pod in pods).items())
    priority_class = case.cluster.manifest_at(pods[0].manifest)["spec"].get("priorityClassName")
    demand = case.ref.namespace, shapes, priority_class, _likeness_of(case.state, entity)
    return Place(demand, scheduling_order_key(case, entity))


def case_after_jobs_ahead(present: Case, cause: Finding, undone: Case, budget: SearchBudget) -> Case | None:
    """Return `undone` after the jobs ahead took what they can get. None if the job does not get its turn."""
    queued = queued_workload(undone)
    if queued is None or queued.has_reservation:
        admitted: Sequence[Ref] | None = _jobs_ahead_for_quota(present, cause)
    else:
        admitted = _jobs_admitted_before(queued_workload(present) or queued, queued)
    if admitted is None:
        return None
    trial = _after_pods_ahead(present, undone, budget)
    for job in admitted:
        budget.raise_if_stopped()
        trial = _after_start_of(undone.in_trial_state(trial).for_other_job(job)) or trial
    return undone if trial.state is undone.state else undone.in_trial_state(trial)


def _jobs_admitted_before(real: QueuedWorkload, undone: QueuedWorkload) -> list[Ref] | None:
    """Return the jobs that Kueue admits before this job; None if it does not admit this job."""
    old = real.workload
    own = structs.replace(undone.workload, created_us=old.created_us, requeued_us=old.requeued_us)
    workloads = {**undone.objects.workloads, own.key: own}
    if own.priority != old.priority:
        for key in _waiting_in_same_class(real):
            if key in workloads:
                workloads[key] = structs.replace(workloads[key], priority=own.priority)
    settled = run_until_settled(
        structs.replace(undone.objects, workloads=workloads), undone.topology_room.fits
    )
    keys = list(settled.admitted)
    if own.key not in keys:
        return None
    return [real.job_of(key) for key in keys[: keys.index(own.key)]]


def _waiting_in_same_class(real: QueuedWorkload) -> list[str]:
    """Return the Workloads that would have got the job's other priority, too."""
    stored = kueue_reading(real.case.state).stored
    if (own := stored.get(real.workload.key)) is None:
        return []
    waiting = (each for each in stored.values() if each.workload.reservation is None)
    return [each.workload.key for each in waiting if each.priority_class == own.priority_class]


def _jobs_ahead_for_quota(present: Case, cause: Finding) -> Sequence[Ref]:
    """Return the jobs ahead in a Queue of Volcano or KAI. A ResourceQuota has no order, so age decides."""
    if cause.code == Code.QUEUE_OVER_LIMIT:
        competing = present.cached(competitors_in_gang_queue)
        return () if competing is None else competing.ahead
    if cause.code != Code.CREATION_QUOTA_EXCEEDED:
        return ()
    jobs = [*present.cached(other_jobs_creating_pods), present.ref]
    jobs.sort(key=lambda job: (_creation_time(present.for_other_job(job)), job))
    return jobs[: jobs.index(present.ref)]


def _creation_time(case: Case) -> str:
    manifests = (part.manifest for part in case.job.parts if part.manifest)
    return max((each["metadata"].get("creationTimestamp", "") for each in manifests), default="")


def _after_pods_ahead(present: Case, undone: Case, budget: SearchBudget) -> Trial:
    """Let the scheduler try the Pods and gangs ahead. The job's equals may get its new priority, too."""
    trial = undone.trial()
    if (planned := plan_job_with_all_pods(undone).entity) is None:
        return trial
    real = None if present.unit is None else present.unit.entity
    is_raised = real is not None and planned.priority > real.priority
    refused = set[Hashable]()
    for ahead in present.cached(_entities_ahead):
        budget.raise_if_stopped()
        is_equal = real is not None and ahead.priority == real.priority
        entity = trial.state.queue.entities.get(ahead.name)
        if entity is None or entity.gate is not None or (ahead.priority < planned.priority and not is_equal):
            continue
        likeness = _likeness_of(trial.state, entity)
        if is_raised and is_equal:
            other = undone.in_trial_state(trial).for_other_job(job_of_pod_or_entity(present, ahead))
            trial = _after_start_of(case_submitted_anew(other) or other) or trial
        elif likeness not in refused and not _schedule(trial, entity):
            refused.add(likeness)
    return trial


def _entities_ahead(present: Case) -> list[Entity]:
    """Return the Pods and gangs of other jobs in the scheduler's order, up to the job if it is among them."""
    state = present.state
    own = {state.entity_name(pod) for pod in present.job.pending}
    waiting = (each for each in state.queue.entities.values() if each.gate is None)
    in_order = present.cached_for_all_jobs(
        lambda _: sorted(waiting, key=partial(scheduling_order_key, present)), _entities_ahead
    )
    return list(takewhile(lambda each: each.name not in own, in_order))


def _likeness_of(state: State, entity: Entity) -> Hashable:
    """Return a key that is equal for the Pods and gangs of which none fits if the first does not."""
    pods = list(state.pending_pods_of(entity))
    demand = demand_of(state, entity)
    if demand is None or state.has_claims(pods) or not all(needs_only_resources(state, pod) for pod in pods):
        return entity.name
    return demand, frozenset(pod.spec.preemption_policy for pod in pods)


def _after_start_of(other: Case) -> Trial | None:
    """Return a copy on which a job has its Pods, on nodes if they fit; None if it gets no Pods."""
    early = (each for each in findings_of(other) if each.stage is not Stage.SCHEDULING)
    if queued_workload(other) is None and any(each.needs_change for each in early):
        return None
    plan = plan_job_with_all_pods(other)
    if plan.entity is None or plan.entity.gate is not None:
        return None
    trial = plan.trial.fork()
    _schedule(trial, plan.entity)
    return trial


def _schedule(trial: Trial, entity: Entity) -> bool:
    """Apply the scheduler's decision, with any victims gone at once. Return whether Pods got nodes."""
    decision = trial.decide(entity)
    if victims := decision.attempt.victims:
        trial.remove_pods([trial.state.pods[key] for key in victims])
        decision = trial.decide(trial.state.queue.entities[entity.name])
    trial.apply_events(decision.payloads)
    return bool(decision.bindings)
