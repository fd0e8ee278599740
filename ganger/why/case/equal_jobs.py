"""Jobs that ask for the same, and wait for the same reason. Among all jobs of a State, one is analysed.

A long queue has few kinds of job. Two jobs are equal if all their Pods exist and the scheduler refuses them
alike, or if Kueue keeps both suspended and they would create the same Pods. Their names and ages may differ.
"""

from collections.abc import Hashable
from typing import Final

import msgspec
from msgspec.structs import astuple, replace

from ganger.advising.scheduler_verdicts import HasManifests, is_labelled
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.log.events import GroupAttempted
from ganger.domain.scheduling.gpu.avoided_nodes import refusals_of
from ganger.domain.scheduling.gpu.reservations import active_reservations, reservations_for_others
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.state.conditions import was_binding_refused
from ganger.domain.state.gpu.job_records import job_subject_of_entity
from ganger.domain.state.objects import Group, Pod, StatusCondition
from ganger.domain.state.queue import Entity, LastOutcome
from ganger.domain.workloads.creation.refusals import creation_refusal
from ganger.domain.workloads.jobs.reader import PodRole
from ganger.domain.workloads.read_scope import is_list
from ganger.history.history import attempt_in
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.scheduling_unit import SchedulingUnit, Standing

_MOST_KEPT: Final = 500
"""Of so many kinds of job, the first Case is kept. Each has its whole analysis."""


def first_equal(case: Case) -> Case:
    """The first Case of an equal job; else `case` itself."""
    return case.once(_earlier_equal) or case


def pods_in_turn(case: Case) -> list[Pod]:
    """The waiting Pods in the order of an attempt. Those of equal jobs match by their place in it."""
    if (unit := case.unit) is None or unit.entity is None:
        return []
    return pods_to_try(case.state, unit.entity) if unit.pods[1:] else list(unit.pods)


def may_have_equals(case: Case) -> bool:
    if case.shared is None or case.unit is None:
        return False
    return (
        _all_pods_wait(case, case.unit, case.shared.log)
        if case.job.pods
        else _waits_in_kueue(case, case.unit)
    )


def _all_pods_wait(case: Case, unit: SchedulingUnit, manifests: HasManifests) -> bool:
    """Whether all its Pods exist and wait together, and nothing else is known of them."""
    job, state = case.job, case.state
    if unit.entity is None or unit.entity.gate or job.missing or len(unit.pods) != len(job.pods):
        return False
    if any(
        pod.nominated or pod.deletion or was_binding_refused(pod) or case.said(pod.uid) for pod in job.pods
    ):
        return False
    if state.has_claims(job.pods) or queued_workload(case) is not None:
        return False
    if (group := unit.group) is None:
        return not job.groups
    if group.kind != POD_GROUP.name or group.parent or group.followers or group.task_minimums:
        return False
    return job.groups == (group,) and (not group.foreign or is_labelled(manifests, group))


def _waits_in_kueue(case: Case, unit: SchedulingUnit) -> bool:
    """Whether it is one suspended object whose Workload lacks quota, and no Pod of it was refused."""
    job = case.job
    if len(job.parts) != 1 or (facts := job.parts[0].facts) is None or not facts.suspended:
        return False
    if facts.has_ended or facts.operator_status or queued_workload(case) is None:
        return False
    if any(map(creation_refusal, case.said(job.parts[0].uid))) or job.groups != (unit.group,):
        return False
    return unit.standing is Standing.NOT_ADMITTED and not unit.reported.waits_for_capacity


def _earlier_equal(case: Case) -> Case | None:
    if not case.once(may_have_equals) or (unit := case.unit) is None:
        return None
    if not case.job.pods:
        first = _first_with(case, (_of_job(case), _of_templates(case), _as_reported(case, unit)))
    else:
        first = _first_refused(case, unit)
    return None if first is case else first


def _first_refused(case: Case, unit: SchedulingUnit) -> Case:
    state, entity = case.state, unit.entity
    assert entity is not None
    pods = tuple(_of_pod(pod, has_terms=state.has_affinity_terms) for pod in case.once(pods_in_turn))
    is_awake = not is_list(state) and state.queue.is_woken(entity)
    likeness = _of_job(case), pods, unit.group and _of_group(unit.group), is_awake
    if not unit.is_logged:
        first = _first_with(case, (likeness, _as_reported(case, unit)))
    elif (own := _as_queued(case, entity)) is None:
        return case
    else:
        first = _first_as_logged(case, unit, (likeness, own))
    return first if first.unit is not None and first.unit.standing is Standing.REFUSED else case


def _first_with(case: Case, likeness: Hashable) -> Case:
    firsts = case.once_for_all(_no_cases)
    if likeness not in firsts and len(firsts) == _MOST_KEPT:
        del firsts[next(iter(firsts))]
    return firsts.setdefault(likeness, case)


def _no_cases(_: Case) -> dict[Hashable, Case]:
    return {}


def _of_job(case: Case) -> Hashable:
    job = case.job
    return case.ref.kind, job.wanted, job.needed, *((part.ref.kind, part.problem) for part in job.parts)


def _of_templates(case: Case) -> Hashable:
    """No check of a Pod that is yet to be created reads the labels that name its job."""
    top = case.job.parts[0]
    assert top.reader is not None
    assert top.manifest is not None
    assert top.facts is not None

    def anonymous(role: PodRole) -> PodRole:
        if role.template is None:
            return role
        metadata = role.template.get("metadata") or {}
        labels = {k: v for k, v in (metadata.get("labels") or {}).items() if v not in (top.ref.name, top.uid)}
        return role._replace(marks=(), template={**role.template, "metadata": {**metadata, "labels": labels}})

    reserved = top.reader.reserved(top.manifest, top.facts)
    roles = [list(map(anonymous, each)) for each in (reserved, case.job.missing)]
    return case.ref.namespace, msgspec.json.encode((roles, top.facts.makes, top.facts.unchecked))


def _of_pod(pod: Pod, *, has_terms: bool) -> Hashable:
    """Images only change scores. Labels count only where Pods have rules about each other."""
    spec = pod.spec
    peer = spec.peer if has_terms or spec.peer.terms or spec.shape.spread else None
    asked = replace(spec.shape, images=()), peer, spec.priority, spec.preemption_policy, spec.scheduler
    return asked, spec.ends, replace(pod.exceptions, wait=None), _of_condition(pod.condition)


def _of_group(group: Group) -> Hashable:
    identity = {"key": "", "kept_uid": "", "arrival": 0, "manifest": 0, "revision": 0, "created_us": 0}
    return astuple(replace(group, **identity, condition=None)), _of_condition(group.condition)


def _of_condition(condition: StatusCondition | None) -> Hashable:
    return condition and (condition.status, condition.reason)


def _as_reported(case: Case, unit: SchedulingUnit) -> Hashable:
    """What another scheduler has said of it."""
    reported, shared = unit.reported, case.shared
    assert shared is not None
    refusal = reported.refusal
    return refusal and (reported.message, frozenset(reported.messages), refusal.at < shared.newest_node_us)


def _as_queued(case: Case, entity: Entity) -> Hashable:
    """How ganger's own scheduler treats `entity`; None if it has no refusal, or a history of its own."""
    state, name = case.state, entity.name
    if entity.verdict is not LastOutcome.REJECTED or entity.is_short or refusals_of(state, entity):
        return None
    if any(name in each for each in (state.gpu.setbacks.preemptions, state.gpu.holds, state.gpu.vacancies)):
        return None
    if job_subject_of_entity(state, entity) in state.gpu.jobs:
        return None
    if any(name in each.entities for each in active_reservations(state, case.now)):
        return None
    kept_off = tuple(each.entity for each in reservations_for_others(state, entity, case.now))
    return entity.namespace, entity.priority, kept_off


def _first_as_logged(case: Case, unit: SchedulingUnit, likeness: Hashable) -> Case:
    """The findings of its last attempt count, unless a new attempt takes their place."""
    shared, entity = case.shared, unit.entity
    if shared is None or entity is None or any(pod.arrival > entity.snapshot for pod in unit.pods):
        return case
    if not case.state.gpu.holds:  # an earlier release may have held nodes without logging that
        likeness = likeness, attempt_in(shared.log.event(entity.last_attempt)).scheduler
    first = _first_with(case, likeness)
    if first.unit is not None and first.unit.refusal_now is not None:
        return first
    return _first_with(case, (likeness, _without_names(attempt_in(shared.log.event(entity.findings_at)))))


def _without_names(found: GroupAttempted) -> bytes:
    groups = [(replace(each, group="", fitted=(), untried=()), len(each.fitted)) for each in found.groups]
    shapes = [(replace(each, pods=()), len(each.pods)) for each in found.shapes]
    rest = found.outcome, found.fault, found.lean, found.preemption, found.victims, len(found.skipped)
    return msgspec.msgpack.encode((groups, shapes, rest))
