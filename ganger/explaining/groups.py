"""Explains PodGroups and CompositePodGroups."""

from collections import Counter
from collections.abc import Iterable

from msgspec.structs import replace

from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.kube.wording import by_count, count_noun, format_pod_names
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.queue.queue import Entity, LastOutcome
from ganger.domain.state.state import State
from ganger.explaining.analysis import Analysis
from ganger.explaining.question import (
    Question,
    build_eviction,
    build_object_ref,
    build_quorum,
    count_ended_pods_by_group,
    describe_binding_wait,
    describe_running_members,
    group_verdict,
    members_awaiting_binding,
    with_preemption_and_feasibility,
    with_scheduling_queue_state,
)
from ganger.explaining.recorded_attempt import (
    group_finding_of,
    names_without_namespace,
    refused_shapes,
    summarize_attempt,
)
from ganger.explaining.trees import with_group_tree_and_cause
from ganger.interpreting.describing.event_summaries import fitted_and_untried_pods
from ganger.interpreting.describing.figures.node_use import OnNode
from ganger.interpreting.describing.next_try import describe_next_attempt


def explain_group(question: Question, group: Group) -> Analysis:
    state = question.state
    bound = state.bound_pods_below(group.kind, group.key)
    entity = state.entity_of_group(group.kind, group.key)
    ended = count_ended_pods_by_group(state) if entity is None else Counter[str | None]()
    analysis = Analysis(
        object=build_object_ref(group.kind, group.key, group.uid),
        at=question.at,
        verdict=group_verdict(question, group, entity, ended),
        attempts=0 if question.attempt is None else question.attempt.attempt.number,
        quorum=build_quorum(question, group),
        attempt=None if question.attempt is None else summarize_attempt(question.attempt),
        bound=_pods_by_node(question, bound),
        since=_last_binding_time(bound),
        evicted=build_eviction(question, whole=group.is_disrupted),
    )
    if entity is None:
        return with_group_tree_and_cause(
            question, _explain_group_not_waiting(question, analysis, group, ended), group
        )
    return with_group_tree_and_cause(
        question, _explain_waiting_group(question, analysis, group, entity), group
    )


def _explain_group_not_waiting(
    question: Question, analysis: Analysis, group: Group, ended: Counter[str | None]
) -> Analysis:
    """Explain a group without waiting members: all are placed or have ended, or there are none."""
    state = question.state
    leaves = state.leaf_group_keys(group.kind, group.key)
    on_nodes, over = sum(len(each.pods) for each in analysis.bound), sum(ended[leaf] for leaf in leaves)
    if on_nodes or over:
        short = "" if over else below_minimum_note(state, group)
        parts = [f"{describe_running_members(state, group)}{short}"] if on_nodes else []
        parts += [f"{over} finished"] if over else []
        return replace(
            analysis,
            note=(
                f"{', '.join(parts)}, "
                f"none pending{_assumed_and_terminating_note(state, group)}{_deletion_note(group)}"
            ),
        )
    return replace(analysis, note=f"{_describe_why_no_members(state, group)}{_deletion_note(group)}")


def _describe_why_no_members(state: State, group: Group) -> str:
    leaves = state.leaf_group_keys(group.kind, group.key)
    foreign = sum(len(state.members_of(leaf).foreign) for leaf in leaves)
    if foreign:
        return f"its {count_noun(foreign, 'Pod')} {by_count(foreign, 'uses', 'use')} another scheduler"
    if group.kind == POD_GROUP:
        return "it has no Pods"
    return "its groups have no Pods" if leaves else "it has no PodGroups"


def _explain_waiting_group(question: Question, analysis: Analysis, group: Group, entity: Entity) -> Analysis:
    state = question.state
    stands = question.next_step or describe_next_attempt(state, entity, question.now)
    if analysis.bound:
        leaves = state.leaf_group_keys(group.kind, group.key)
        waiting = sum(len(state.members_of(leaf).pending) for leaf in leaves)
        running = describe_running_members(state, group)
        stands = f"{running}, {waiting} pending{_assumed_and_terminating_note(state, group)}; {stands}"
    analysis = replace(
        with_scheduling_queue_state(question, analysis, entity),
        summary=_scheduler_message(question, group, entity),
        note=f"{stands}{_deletion_note(group)}",
    )
    finding = group_finding_of(question.attempt, group.subject)
    if entity.gate is not None or question.attempt is None or finding is None:
        return analysis
    fitted, untried = fitted_and_untried_pods(finding)
    analysis = replace(
        analysis,
        refused=refused_shapes(state, question.attempt.findings.shapes, question.now),
        fitted=names_without_namespace(fitted),
        untried=names_without_namespace(untried),
    )
    return with_preemption_and_feasibility(question, analysis, entity)


def _scheduler_message(question: Question, group: Group, entity: Entity) -> str:
    if entity.gate is not None:
        return entity.gate.text
    if entity.verdict is LastOutcome.UNTRIED:
        return ""
    found = group_finding_of(question.attempt, group.subject)
    if found is not None and found.message:
        return found.message
    if group.kind != POD_GROUP:
        return ""
    pods = map(question.state.pods.__getitem__, question.state.members_of(group.key).pending)
    return next((pod.condition.message for pod in pods if pod.condition is not None), "")  # a failed binding


def below_minimum_note(state: State, group: Group) -> str:
    """Return a note like `, 2 fewer than its minimum of 4`; empty if enough members are bound."""
    if group.kind != POD_GROUP:
        return ""
    lacking = state.count_missing_pods(group)
    return f", {lacking} fewer than its minimum of {group.min_count}" if lacking > 0 else ""


def _assumed_and_terminating_note(state: State, group: Group) -> str:
    """Describe what delays the binding of a member that has a node, and which members are terminating."""
    waits = (
        f"; {pod.name} {describe_binding_wait(state, pod)}" for pod in members_awaiting_binding(state, group)
    )
    return next(waits, "") + _terminating_members_note(state, group)


def _terminating_members_note(state: State, group: Group) -> str:
    leaving = [pod for pod in state.bound_pods_below(group.kind, group.key) if pod.deletion is not None]
    if not leaving:
        return ""
    return f"; {format_pod_names(leaving)} {by_count(len(leaving), 'is', 'are')} being deleted"


def _deletion_note(group: Group) -> str:
    if group.deletion is None:
        return ""
    return f"; it was deleted at {rfc3339(group.deletion.at)} and stays until its Pods have ended"


def _pods_by_node(question: Question, pods: Iterable[Pod]) -> tuple[OnNode, ...]:
    found: dict[str, list[str]] = {}
    for pod in pods:
        found.setdefault(str(pod.node), []).append(pod.key)
    return tuple(
        OnNode(node=node, pods=names_without_namespace(keys), gone=question.is_node_deleted(node))
        for node, keys in sorted(found.items())
    )


def _last_binding_time(bound: Iterable[Pod]) -> str | None:
    moments = [pod.condition.since for pod in bound if pod.condition is not None and pod.assumed is None]
    return rfc3339_micro(max(moments)) if moments else None
