"""The conditions of Pods and groups after an attempt, and those of the Pods of an incomplete tree.

Source: kube-scheduler 1.37, failure handler.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.events import FILTER_FAILED, Advised, GroupAttempted
from ganger.domain.kube.messages import FITTED_PREFIX, PREEMPTED
from ganger.domain.objects import POD_GROUP, Pod, StatusCondition
from ganger.domain.queue.queue import OWN_PLUGIN, Entity
from ganger.domain.scheduler_version import ends_disruptions
from ganger.domain.state.group_forest import MAX_TREE_LEVELS, ParentChain, ParentChainFlaw
from ganger.domain.state.state import State

SCHEDULED: Final = "Scheduled"
UNSCHEDULABLE: Final = "Unschedulable"
SCHEDULER_ERROR: Final = "SchedulerError"


def pod_condition_messages(findings: GroupAttempted | Advised) -> Iterator[tuple[tuple[str, ...], str, str]]:
    """Yield (Pod keys, reason, message) for the PodScheduled conditions that an attempt sets.

    Pods that the attempt skipped get no condition.
    """
    prefix = "" if findings.outcome == "waitingOnPreemption" else FITTED_PREFIX
    for found in findings.groups:
        yield found.untried, condition_reason_for_status(found.status), found.text
        yield found.fitted, UNSCHEDULABLE, prefix + found.message
    for shape in findings.shapes:
        yield shape.pods, SCHEDULER_ERROR if findings.fault == FILTER_FAILED else UNSCHEDULABLE, shape.message


def was_binding_refused(pod: Pod) -> bool:
    """Whether the Pod's PodScheduled condition reports a failed binding in a real cluster."""
    return bool(pod.refusals) and pod.condition is not None and pod.condition.reason == SCHEDULER_ERROR


def set_failed_binding_condition(state: State, pod: Pod, message: str, position: int, at: int) -> None:
    pod.refusals += bool(state.schedules)
    pod.condition, pod.revision = (
        StatusCondition("False", SCHEDULER_ERROR, message, at, pod.generation),
        position,
    )


def condition_reason_for_status(status: str) -> str:
    return SCHEDULER_ERROR if status == "Error" else UNSCHEDULABLE


def set_conditions_after_attempt(state: State, attempt: GroupAttempted, position: int) -> None:
    at = attempt.at
    for group_result in attempt.groups:
        group = state.group_of(group_result.group)
        if group is not None and not (group.condition is not None and group.condition.status == "True"):
            before = group.condition
            if group_result.status == "Success":
                group.condition = StatusCondition("True", SCHEDULED, "", at)
            else:
                group.condition = _false_condition(
                    before, condition_reason_for_status(group_result.status), group_result.message, at
                )
            if group.condition != before:
                group.revision = position
    if attempt.outcome == "scheduled":
        _end_disruptions(state, attempt, position)
    for keys, reason, message in pod_condition_messages(attempt):
        cache: dict[tuple[StatusCondition | None, int], StatusCondition] = {}
        for key in keys:
            pod = state.pods.get(key)
            if pod is not None and pod.node is None:
                was = pod.condition
                after = cache.get((was, pod.generation))
                if after is None:
                    after = _false_condition(was, reason, message, at, pod.generation)
                    cache[was, pod.generation] = after
                if after != was:
                    pod = state.writable_pod(key)
                    pod.condition, pod.revision = after, position


def _end_disruptions(state: State, attempt: GroupAttempted, position: int) -> None:
    """Set DisruptionTarget to False on each preempted group to which `attempt` gives its minimum again.

    The API defines the condition as "about to be terminated". kube-scheduler 1.37 never writes it on a group,
    so it has no rule for the end. Terminating members do not count here, under any policy.
    """
    placed = {found.group: found.placed for found in attempt.groups if found.status == "Success"}

    def count_members(leaf: str) -> int:
        return state.member_counts().lasting(leaf) + placed.get(f"{POD_GROUP}/{leaf}", 0)

    for group in filter(None, map(state.group_of, placed)):
        was_preempted = group.disruption is not None and group.disruption.reason == PREEMPTED
        if not was_preempted or not ends_disruptions(attempt.scheduler):
            continue
        if state.forest.tree(group).has_minimum(count_members):
            group.disruption = StatusCondition("False", SCHEDULED, "", attempt.at)
            group.revision = position


def _false_condition(
    before: StatusCondition | None, reason: str, message: str, at: int, generation: int = 0
) -> StatusCondition:
    """Return a False condition with `reason` and `message`; `before` itself if nothing changes."""
    if before is None or before.status != "False":
        return StatusCondition("False", reason, message, at, generation)
    if (before.reason, before.message) == (reason, message):
        return before
    return StatusCondition("False", reason, message, before.since, generation)


# Incomplete trees: the condition that their Pods get after some minutes (KEP-6012).
#
# It follows from the State and the time, so that no event is needed for it. A change that would end it stores
# it first, since Kubernetes does not take it back (`store_incomplete_condition`). Where ganger
# schedules a real cluster, the Pods have the condition at once: nothing else shows their owner why they wait.


def describe_broken_parent_chain(chain: ParentChain) -> str:
    match chain.flaw:
        case ParentChainFlaw.MISSING:
            assert chain.missing is not None
            kind, _, key = chain.missing.partition("/")
            called = "pod group" if kind == POD_GROUP else "composite pod group"
            return f"{called} {key} not found in workload forest"
        case ParentChainFlaw.RING:
            names = [group.name for group in chain.groups]
            return f"cycle detected in hierarchy: {' -> '.join([*names, str(chain.groups[-1].parent)])}"
        case _:
            return f"hierarchy depth {len(chain.groups)} exceeds maximum tree depth {MAX_TREE_LEVELS}"


def is_incomplete_condition_due(entity: Entity, now: int) -> bool:
    """Whether the entity's group tree has been incomplete for so long that its Pods must report it."""
    return entity.incomplete_report_us is not None and now >= entity.incomplete_report_us


def incomplete_tree_condition(state: State, entity: Entity, pod: Pod) -> StatusCondition:
    assert pod.group is not None
    assert entity.incomplete_report_us is not None
    assert entity.gate is not None
    began = pod.queued_us if state.schedules else max(entity.incomplete_report_us, pod.queued_us)
    text = (
        entity.gate.text
        if entity.gate.plugin == OWN_PLUGIN
        else describe_broken_parent_chain(state.chain_to_root(pod.group))
    )
    before = pod.condition
    same = before is not None and before.status == "False"
    since = before.since if before is not None and same else began
    return StatusCondition("False", "Unschedulable", text, since, pod.generation)


def with_current_condition(state: State, pod: Pod, now: int) -> Pod:
    """Return the Pod, or a copy with the "incomplete group tree" condition if that applies by now."""
    entity = None if pod.group is None else state.entity_of(pod)
    if entity is None or entity.incomplete_report_us is None:
        return pod
    has_it = state.schedules or is_incomplete_condition_due(entity, now)
    return replace(pod, condition=incomplete_tree_condition(state, entity, pod)) if has_it else pod
