"""Explains Pods."""

from msgspec.structs import replace

from ganger.domain.kube.messages import GATED_MESSAGE, pod_assigned_text
from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.objects import Pod, PodStage
from ganger.domain.queue.queue import Entity, LastOutcome
from ganger.domain.state.conditions import SCHEDULER_ERROR
from ganger.explaining.analysis import Analysis
from ganger.explaining.causes import cause_of_unfit_pod
from ganger.explaining.question import (
    Question,
    build_eviction,
    build_object_ref,
    build_quorum,
    describe_binding_wait,
    with_preemption_and_feasibility,
    with_scheduling_queue_state,
)
from ganger.explaining.recorded_attempt import (
    names_without_namespace,
    refused_shapes,
    summarize_attempt,
)
from ganger.explaining.trees import with_group_tree_and_cause
from ganger.interpreting.describing.event_summaries import describe_member_outcome
from ganger.interpreting.describing.figures.node_use import OnNode
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.describing.next_try import describe_next_attempt

_REJECTED = (VerdictKind.UNSCHEDULABLE, VerdictKind.WAITING_ON_PREEMPTION)


def explain_pod(question: Question, pod: Pod) -> Analysis:
    state = question.state
    group = None if pod.group is None else state.groups.get(pod.group)
    analysis = Analysis(
        object=build_object_ref("Pod", pod.key, pod.uid),
        at=question.at,
        verdict=VerdictKind.PRESENT,
        attempts=pod.attempts,
        phase=pod.phase,
        quorum=None if group is None else build_quorum(question, group),
        evicted=build_eviction(question),
        group=None if group is None else group.subject,
    )
    analysis = _explain_by_pod_state(question, analysis, pod)
    return analysis if group is None else with_group_tree_and_cause(question, analysis, group)


def _explain_by_pod_state(question: Question, analysis: Analysis, pod: Pod) -> Analysis:
    state = question.state
    standing = state.stage_of(pod)
    if standing is PodStage.PENDING:
        return _explain_pending_pod(question, analysis, pod)
    if pod.key in state.assumed:
        return _explain_assumed_pod(question, analysis, pod)
    if pod.node is not None:
        return _explain_bound_pod(question, analysis, pod)
    if standing is PodStage.ENDED:
        return replace(analysis, note=f"it finished ({pod.phase}) and never had a node")
    scheduler = pod.spec.scheduler
    return replace(
        analysis, note=f"it uses another scheduler: spec.schedulerName is {scheduler}{_deletion_note(pod)}"
    )


def _explain_bound_pod(question: Question, analysis: Analysis, pod: Pod) -> Analysis:
    binding, attempt = question.binding, question.attempt
    node = str(pod.node)
    is_observed = question.state.observed is not None
    if binding is not None:
        since: int | None = binding.at
    else:
        since = None if pod.condition is None or is_observed else pod.condition.since
    note = f"it finished ({pod.phase}) on {node}" if pod.terminal else f"it is on {node}"
    if question.is_node_deleted(node):
        note += " (no longer in the cluster)"
    return replace(
        analysis,
        verdict=VerdictKind.SCHEDULED,
        summary="" if binding is None else pod_assigned_text(pod.key, node),
        note=f"{note}{_how_bound_clause(question)}{_deletion_note(pod)}",
        attempt=None if attempt is None else summarize_attempt(attempt),
        bound=(OnNode(node=node, pods=names_without_namespace([pod.key])),),
        since=None if since is None else rfc3339_micro(since),
    )


def _explain_assumed_pod(question: Question, analysis: Analysis, pod: Pod) -> Analysis:
    return replace(
        _explain_bound_pod(question, analysis, pod),
        verdict=VerdictKind.WAITING_ON_BINDING,
        summary="",
        note=(
            f"the scheduler chose {pod.node}; "
            f"it {describe_binding_wait(question.state, pod)}{_deletion_note(pod)}"
        ),
    )


def _how_bound_clause(question: Question) -> str:
    """Describe how a Pod got its node; empty if an observed Pod had it before the log began."""
    attempt, binding = question.attempt, question.binding
    if binding is None:
        return "" if question.state.observed is not None else ", set by spec.nodeName of its manifest"
    if attempt is None:
        return f", bound at position {binding.position}"
    return f", bound by attempt {attempt.attempt.number} at position {attempt.position}"


def _deletion_note(pod: Pod) -> str:
    deletion = pod.deletion
    if deletion is None or pod.terminal:
        return ""
    return f"; it was deleted at {rfc3339(deletion.at)}, with a grace period of {deletion.grace}s"


def _explain_pending_pod(question: Question, analysis: Analysis, pod: Pod) -> Analysis:
    state, attempt = question.state, question.attempt
    entity = state.entity_of(pod)
    assert entity is not None, "a pending Pod waits as an entity"
    verdict = _pending_verdict(pod, entity)
    analysis = replace(
        with_scheduling_queue_state(question, analysis, entity),
        verdict=verdict,
        summary=_scheduler_message(pod, entity),
        note=f"{_pending_note(question, pod, entity, verdict)}{_deletion_note(pod)}",
        attempts=pod.attempts,
    )
    if attempt is None or verdict not in (*_REJECTED, VerdictKind.SCHEDULER_ERROR):
        return analysis
    own = [shape for shape in attempt.findings.shapes if pod.key in shape.pods]
    analysis = replace(analysis, refused=refused_shapes(state, own or attempt.findings.shapes, question.now))
    if entity.is_pod and own:
        analysis = replace(analysis, cause=cause_of_unfit_pod(state, own[0], question.now))
    return with_preemption_and_feasibility(question, analysis, entity)


def _pending_verdict(pod: Pod, entity: Entity) -> VerdictKind:
    if entity.gate is not None:
        return VerdictKind.GATED
    if pod.condition is None or pod.condition.status == "True":
        return VerdictKind.PENDING
    if pod.condition.reason == SCHEDULER_ERROR:
        return VerdictKind.SCHEDULER_ERROR
    return (
        VerdictKind.WAITING_ON_PREEMPTION
        if entity.verdict is LastOutcome.WAITING
        else VerdictKind.UNSCHEDULABLE
    )


def _scheduler_message(pod: Pod, entity: Entity) -> str:
    if entity.gate is not None:
        return GATED_MESSAGE if pod.spec.gates else entity.gate.text
    return "" if pod.condition is None else pod.condition.message


def _pending_note(question: Question, pod: Pod, entity: Entity, verdict: VerdictKind) -> str:
    stands = question.next_step or describe_next_attempt(question.state, entity, question.now)
    if entity.is_pod or entity.gate is not None:
        return stands
    if verdict is VerdictKind.PENDING and entity.attempts:
        return f"it was created after the last attempt of its group; {stands}"
    if verdict in _REJECTED and question.attempt is not None:
        return f"{describe_member_outcome(question.attempt.findings, pod.key)}; {stands}"
    return stands
