"""The conditions of Pods and groups after an attempt. Source: kube-scheduler 1.37, failure handler."""

from collections.abc import Iterator
from typing import Final

from ganger.domain.kube.messages import FITTED_PREFIX
from ganger.domain.log.events import FILTER_FAILED, Advised, GroupAttempted
from ganger.domain.state.objects import Condition, Pod
from ganger.domain.state.state import State

UNSCHEDULABLE: Final = "Unschedulable"
SCHEDULER_ERROR: Final = "SchedulerError"


def pod_messages(findings: GroupAttempted | Advised) -> Iterator[tuple[tuple[str, ...], str, str]]:
    """Keys of Pods, each time with the reason and the message of their condition. Skipped Pods get none."""
    prefix = "" if findings.outcome == "waitingOnPreemption" else FITTED_PREFIX
    for found in findings.groups:
        yield found.untried, reason_of(found.status), found.text
        yield found.fitted, UNSCHEDULABLE, prefix + found.message
    for shape in findings.shapes:
        yield shape.pods, SCHEDULER_ERROR if findings.fault == FILTER_FAILED else UNSCHEDULABLE, shape.message


def was_refused(pod: Pod) -> bool:
    """Whether the condition of `pod` is that of a binding which failed in a real cluster."""
    return bool(pod.refusals) and pod.condition is not None and pod.condition.reason == SCHEDULER_ERROR


def write_failed_binding(state: State, pod: Pod, message: str, position: int, at: int) -> None:
    pod.refusals += bool(state.schedules)
    pod.condition, pod.revision = Condition("False", SCHEDULER_ERROR, message, at, pod.generation), position


def reason_of(status: str) -> str:
    """The reason of a condition for a group with this `status`."""
    return SCHEDULER_ERROR if status == "Error" else UNSCHEDULABLE


def write_conditions(state: State, attempt: GroupAttempted, position: int) -> None:
    """Set the conditions that follow from an attempt."""
    at = attempt.at
    for found in attempt.groups:
        group = state.group_of(found.group)
        if group is not None and not (group.condition is not None and group.condition.status == "True"):
            before = group.condition
            if found.status == "Success":
                group.condition = Condition("True", "Scheduled", "", at)
            else:
                group.condition = _condition(before, reason_of(found.status), found.message, at)
            if group.condition != before:
                group.revision = position
    for keys, reason, message in pod_messages(attempt):
        made: dict[tuple[Condition | None, int], Condition] = {}
        for key in keys:
            pod = state.pods.get(key)
            if pod is not None and pod.node is None:
                was = pod.condition
                after = made.get((was, pod.generation))
                if after is None:
                    after = _condition(was, reason, message, at, pod.generation)
                    made[was, pod.generation] = after
                if after != was:
                    pod = state.pod_to_change(key)
                    pod.condition, pod.revision = after, position


def _condition(
    before: Condition | None, reason: str, message: str, at: int, generation: int = 0
) -> Condition:
    """The condition that is False for `reason`; `before` if it says that already."""
    if before is None or before.status != "False":
        return Condition("False", reason, message, at, generation)
    if (before.reason, before.message) == (reason, message):
        return before
    return Condition("False", reason, message, before.since, generation)
