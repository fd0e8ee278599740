"""The reports of schedulers on Pods and groups: in conditions, and some in Kubernetes Events alone."""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from ganger.domain.kube.messages import PREEMPTED, scheduler_in_disruption_text
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.objects import DISRUPTION_TARGET, POD_SCHEDULED
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedCondition, TrimmedEvent, TrimmedPod

EVENT: Final = "Event"
"""Stands for the type of a condition where a scheduler wrote a Kubernetes Event instead."""

ADMITTED: Final = "Admitted"
"""Of a gang of another system: whether it may have Pods, or whether they may be scheduled."""

SCHEDULED: Final = "Scheduled"
"""Of a gang of another system: whether its scheduler found room for it."""

GATED: Final = "SchedulingGated"
"""The reason which only repeats that the Pod has scheduling gates."""


class ReportedVerdict(NamedTuple):
    """A scheduler's report on a Pod or a group, from a status condition or a Kubernetes Event.

    `condition` is the condition's type, or EVENT, ADMITTED or SCHEDULED. `attempts` counts the reports, and
    is 0 if unknown. `since` and `last` are the times of the first and last report in microseconds, or None.
    """

    condition: str
    status: str
    reason: str
    message: str
    scheduler: str
    since: int | None = None
    attempts: int = 0
    last: int | None = None


def verdicts_of_pod(pod: TrimmedPod) -> Iterator[ReportedVerdict]:
    """Yield a verdict for each condition that reports a refusal or a disruption of the Pod."""
    scheduler = pod.spec.scheduler_name or DEFAULT_SCHEDULER
    for condition in pod.status.conditions or ():
        refused = condition.type == POD_SCHEDULED and condition.status == "False" and not pod.spec.node_name
        if (refused and condition.reason != GATED) or condition.type == DISRUPTION_TARGET:
            yield verdict_from_condition(condition, scheduler)


def verdicts_of_group(conditions: Iterable[TrimmedCondition], scheduler: str) -> list[ReportedVerdict]:
    """A group names no scheduler, so `scheduler` is that of its Pods."""
    return [verdict_from_condition(condition, scheduler) for condition in conditions if condition.type]


def verdict_from_condition(condition: TrimmedCondition, scheduler: str) -> ReportedVerdict:
    """Convert a condition, which `scheduler` has written unless it names another as the preemptor."""
    if (condition.type, condition.reason) == (DISRUPTION_TARGET, PREEMPTED):
        scheduler = scheduler_in_disruption_text(condition.message) or scheduler
    return ReportedVerdict(
        condition.type,
        condition.status,
        condition.reason,
        condition.message,
        scheduler,
        None if condition.last_transition_time is None else parse_rfc3339(condition.last_transition_time),
    )


def refusal_from_event(event: TrimmedEvent, condition: str, scheduler: str) -> ReportedVerdict:
    """Convert a Kubernetes Event into a verdict that the given condition is False."""
    since, last = (
        None if time is None else parse_rfc3339(time) for time in (event.first_time, event.last_time)
    )
    return ReportedVerdict(
        condition, "False", event.reason, event.text, scheduler, since, event.occurrence_count, last
    )


def repeat_count_verdict(event: TrimmedEvent, condition: str, scheduler: str) -> ReportedVerdict | None:
    """Return a verdict that only records how often an Event recurred; None if it occurred just once."""
    return (
        None
        if event.occurrence_count < 2
        else refusal_from_event(event, condition, scheduler)._replace(message="")
    )


def kube_scheduler_event_verdict(event: TrimmedEvent) -> ReportedVerdict | None:
    """Return a verdict for a Pod's Preempted or repeated FailedScheduling Event; else None.

    Only these Events name the preemptor and count the attempts. The Pod's conditions do not.
    """
    if event.subject_ref.kind == "Pod" and event.reason == "Preempted":
        return refusal_from_event(event, EVENT, event.reporter)._replace(status="True")
    if event.subject_ref.kind != "Pod" or event.reason != "FailedScheduling" or event.occurrence_count < 2:
        return None
    # It uses the scheduler's reason to report that it adds no node.
    if event.reporter.startswith("karpenter"):
        return None
    return refusal_from_event(event, POD_SCHEDULED, event.reporter)


def is_new_verdict(verdict: ReportedVerdict, logged: ReportedVerdict | None) -> bool:
    """Whether `verdict` differs from `logged`, the last one in the log."""
    if logged is None:
        return verdict.status != "Unknown"
    if verdict.status == logged.status and not verdict.message:
        return False
    return verdict[:5] != logged[:5] or verdict.attempts > logged.attempts
