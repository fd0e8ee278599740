"""Jobs that ask for the same, and wait for the same reason. Among all jobs of a State, one is analysed.

A long queue has few kinds of job. Two jobs are equal if all their Pods exist and the scheduler refuses them
alike, or if Kueue leaves both suspended and they would create the same Pods. Their names and ages may differ.

Otherwise the cost grows with the square of the backlog. A new field of a Pod may make equal jobs differ. Jobs
with claims, and the gangs of Volcano and KAI, share no findings.
"""

from collections.abc import Hashable
from typing import Final

import msgspec
from msgspec.structs import astuple, replace

from ganger.advising.scheduler_verdicts import HasManifests, is_declared_by_labels
from ganger.counterfactuals.anti_affinity import AntiAffinityIndex
from ganger.domain.events import GroupAttempted
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.objects import Group, Pod, StatusCondition
from ganger.domain.queue.queue import Entity, LastOutcome
from ganger.domain.scheduling.gpu.avoided_nodes import node_refusals_of_job
from ganger.domain.scheduling.gpu.reservations import active_reservations, reservations_for_others
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.state.conditions import was_binding_refused
from ganger.domain.state.gpu.job_records import job_subject_of_entity
from ganger.interpreting.workloads.creation.refusals import parse_creation_refusal
from ganger.interpreting.workloads.jobs.reader import STATEFUL_SET_OWNER, PodRole
from ganger.interpreting.workloads.read_kinds.events import stored_events
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.past_cluster import read_attempt_if_intact
from ganger.why.case.scheduling_unit import SchedulingState, SchedulingUnit

_MAX_CACHED_CASES: Final = 500
"""The number of kinds of job whose first Case is cached. Each has its whole analysis."""


def representative_case(case: Case) -> Case:
    """Return the first analysed Case of a job with the same demands and cause; else `case` itself."""
    return case.cached(_find_earlier_equal_case) or case


def pods_in_attempt_order(case: Case) -> list[Pod]:
    """Return the waiting Pods in the order in which the scheduler tries them."""
    if (unit := case.unit) is None or unit.entity is None:
        return []
    return pods_to_try(case.state, unit.entity) if unit.pods[1:] else list(unit.pods)


def may_have_equal_jobs(case: Case) -> bool:
    if case.shared is None or case.unit is None:
        return False
    return (
        _is_simple_pending_job(case, case.unit, case.shared.log)
        if case.job.pods
        else _waits_in_kueue(case, case.unit)
    )


def _is_simple_pending_job(case: Case, unit: SchedulingUnit, manifests: HasManifests) -> bool:
    """Return True if all the job's Pods exist and wait together, with no Events, claims or Workload."""
    job, state = case.job, case.state
    if unit.entity is None or unit.entity.gate or job.missing or len(unit.pods) != len(job.pods):
        return False
    if any(
        pod.nominated
        or pod.deletion
        or was_binding_refused(pod)
        or stored_events(state, pod.namespace, pod.uid)
        for pod in job.pods
    ):
        return False
    if state.has_claims(job.pods) or queued_workload(case) is not None:
        return False
    if (group := unit.group) is None:
        return not job.groups
    if group.kind != POD_GROUP.name or group.parent or group.followers or group.task_minimums:
        return False
    return job.groups == (group,) and (not group.foreign or is_declared_by_labels(manifests, group))


def _waits_in_kueue(case: Case, unit: SchedulingUnit) -> bool:
    """Return True if the job is one suspended object whose Workload lacks quota, with no refused Pod."""
    job = case.job
    if len(job.parts) != 1 or (facts := job.parts[0].facts) is None or not facts.suspended:
        return False
    if facts.has_ended or facts.operator_status or queued_workload(case) is None:
        return False
    if any(map(parse_creation_refusal, case.kube_events_about(job.parts[0].uid))) or job.groups != (
        unit.group,
    ):
        return False
    return unit.scheduling_state is SchedulingState.NOT_ADMITTED and not unit.reported.waits_for_capacity


def _find_earlier_equal_case(case: Case) -> Case | None:
    if not case.cached(may_have_equal_jobs) or (unit := case.unit) is None:
        return None
    if not case.job.pods:
        first = _get_or_cache_case_by_key(
            case, (_job_equality_key(case), _templates_equality_key(case), _reported_refusal_key(case, unit))
        )
    else:
        first = _first_equal_refused_case(case, unit)
    return None if first is case else first


def _first_equal_refused_case(case: Case, unit: SchedulingUnit) -> Case:
    state, entity = case.state, unit.entity
    assert entity is not None
    pods = tuple(
        _pod_equality_key(pod, has_terms=state.has_affinity_terms)
        for pod in case.cached(pods_in_attempt_order)
    )
    is_awake = not is_snapshot_without_history(state) and state.queue.is_woken(entity)
    likeness = _job_equality_key(case), pods, unit.group and _group_equality_key(unit.group), is_awake
    if not unit.is_scheduled_by_ganger:
        first = _get_or_cache_case_by_key(case, (likeness, _reported_refusal_key(case, unit)))
    elif (own := _scheduler_state_key(case, entity)) is None:
        return case
    else:
        first = _first_case_with_equal_attempt(case, unit, (likeness, own))
    return (
        first if first.unit is not None and first.unit.scheduling_state is SchedulingState.REFUSED else case
    )


def _get_or_cache_case_by_key(case: Case, likeness: Hashable) -> Case:
    firsts = case.cached_for_all_jobs(_new_case_cache)
    if likeness not in firsts and len(firsts) == _MAX_CACHED_CASES:
        del firsts[next(iter(firsts))]
    return firsts.setdefault(likeness, case)


def _new_case_cache(_: Case) -> dict[Hashable, Case]:
    return {}


def _job_equality_key(case: Case) -> Hashable:
    job = case.job
    return case.ref.kind, job.wanted, job.needed, *((part.ref.kind, part.problem) for part in job.parts)


def _templates_equality_key(case: Case) -> Hashable:
    """Return a key of the Pod templates, without Pod names and labels that name the job."""
    top = case.job.parts[0]
    assert top.reader is not None
    assert top.manifest is not None
    assert top.facts is not None

    def without_job_name(role: PodRole) -> PodRole:
        # The name of a StatefulSet chooses its claims, and can be too long.
        if role.naming and role.owner != STATEFUL_SET_OWNER:
            role = role._replace(naming=role.naming._replace(name=""))
        if role.template is None:
            return role
        metadata = role.template.get("metadata") or {}
        labels = {k: v for k, v in (metadata.get("labels") or {}).items() if v not in (top.ref.name, top.uid)}
        return role._replace(marks=(), template={**role.template, "metadata": {**metadata, "labels": labels}})

    reserved = top.reader.roles_for_quota(top.manifest, top.facts)
    roles = [list(map(without_job_name, each)) for each in (reserved, case.job.missing)]
    index = case.cached_for_all_jobs(lambda _: AntiAffinityIndex(case.state), AntiAffinityIndex)
    barring = (index.terms_barring_template(case.ref.namespace, each.template) for each in case.job.missing)
    return (
        case.ref.namespace,
        tuple(barring),
        msgspec.json.encode((roles, top.facts.makes, top.facts.unchecked)),
    )


def _pod_equality_key(pod: Pod, *, has_terms: bool) -> Hashable:
    """Return a key for comparing Pods. It omits images, and labels unless placement rules use them."""
    spec = pod.spec
    peer = spec.peer if has_terms or spec.peer.terms or spec.shape.spread else None
    asked = replace(spec.shape, images=()), peer, spec.priority, spec.preemption_policy, spec.scheduler
    rare = replace(pod.exceptions, wait=None, operator_job=None)
    return asked, spec.ends, rare, _condition_equality_key(pod.condition)


def _group_equality_key(group: Group) -> Hashable:
    identity = {"key": "", "kept_uid": "", "arrival": 0, "manifest": 0, "revision": 0, "created_us": 0}
    return astuple(replace(group, **identity, condition=None)), _condition_equality_key(group.condition)


def _condition_equality_key(condition: StatusCondition | None) -> Hashable:
    return condition and (condition.status, condition.reason)


def _reported_refusal_key(case: Case, unit: SchedulingUnit) -> Hashable:
    reported, shared = unit.reported, case.shared
    assert shared is not None
    refusal = reported.refusal
    return refusal and (reported.message, frozenset(reported.messages), refusal.at < shared.newest_node_us)


def _scheduler_state_key(case: Case, entity: Entity) -> Hashable:
    """Return a key of namespace, priority and others' reservations; None if the job is not comparable.

    It is not if it was never refused, is partly bound, or has state such as a hold or a preemption.
    """
    state, name = case.state, entity.name
    if entity.verdict is not LastOutcome.REJECTED or entity.is_short or node_refusals_of_job(state, entity):
        return None
    if any(name in each for each in (state.gpu.setbacks.preemptions, state.gpu.holds, state.gpu.vacancies)):
        return None
    if job_subject_of_entity(state, entity) in state.gpu.jobs:
        return None
    if any(name in each.entities for each in active_reservations(state, case.now)):
        return None
    kept_off = tuple(each.entity for each in reservations_for_others(state, entity, case.now))
    return entity.namespace, entity.priority, kept_off


def _first_case_with_equal_attempt(case: Case, unit: SchedulingUnit, likeness: Hashable) -> Case:
    """Return the first equal job's Case. Logged attempts must match too, unless it was tried afresh."""
    shared, entity = case.shared, unit.entity
    if shared is None or entity is None or any(pod.arrival > entity.snapshot for pod in unit.pods):
        return case
    if (logged := read_attempt_if_intact(shared.log, entity.last_attempt)) is None:
        return case
    if not case.state.gpu.holds:  # an earlier release may have held nodes without logging that
        likeness = likeness, logged.attempt.scheduler
    first = _get_or_cache_case_by_key(case, likeness)
    if first.unit is not None and first.unit.fresh_refused_attempt is not None:
        return first
    return _get_or_cache_case_by_key(case, (likeness, _encode_attempt_without_names(logged.findings)))


def _encode_attempt_without_names(attempt: GroupAttempted) -> bytes:
    groups = [(replace(each, group="", fitted=(), untried=()), len(each.fitted)) for each in attempt.groups]
    shapes = [(replace(each, pods=()), len(each.pods)) for each in attempt.shapes]
    rest = (
        attempt.outcome,
        attempt.fault,
        attempt.lean,
        attempt.preemption,
        attempt.victims,
        len(attempt.skipped),
    )
    return msgspec.msgpack.encode((groups, shapes, rest))
