"""What schedulers say of Pods and groups: in conditions, and some of them in Kubernetes Events alone."""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.state.objects import DISRUPTION_TARGET, POD_SCHEDULED
from ganger.domain.workloads.kept.kept_objects import KeptCondition, KeptEvent, KeptPod

EVENT: Final = "Event"
"""Stands for the type of a condition where a scheduler wrote a Kubernetes Event instead."""

ADMITTED: Final = "Admitted"
"""Of a gang of another system: whether it may have Pods, or whether they may be scheduled."""

SCHEDULED: Final = "Scheduled"
"""Of a gang of another system: whether its scheduler found room for it."""

GATED: Final = "SchedulingGated"
"""The reason that says what the Pod itself says: it has scheduling gates."""


class Verdict(NamedTuple):
    """What `scheduler` says since a time in microseconds, None where it does not say since when.

    `condition` is the type of the condition, or one of those above. `attempts` is how often it has said so,
    0 where that is not known, and `last` when it did last.
    """

    condition: str
    status: str
    reason: str
    message: str
    scheduler: str
    since: int | None = None
    attempts: int = 0
    last: int | None = None


def verdicts_of_pod(pod: KeptPod) -> Iterator[Verdict]:
    """What the conditions of a Pod say about where it is to run."""
    scheduler = pod.spec.scheduler_name or DEFAULT_SCHEDULER
    for condition in pod.status.conditions or ():
        refused = condition.type == POD_SCHEDULED and condition.status == "False" and not pod.spec.node_name
        if (refused and condition.reason != GATED) or condition.type == DISRUPTION_TARGET:
            yield verdict_in(condition, scheduler)


def verdicts_of_group(conditions: Iterable[KeptCondition]) -> list[Verdict]:
    """What the conditions of a PodGroup or CompositePodGroup say."""
    return [verdict_in(condition, DEFAULT_SCHEDULER) for condition in conditions if condition.type]


def verdict_in(condition: KeptCondition, scheduler: str) -> Verdict:
    """What `condition` says, which `scheduler` wrote."""
    return Verdict(
        condition.type,
        condition.status,
        condition.reason,
        condition.message,
        scheduler,
        None if condition.last_transition_time is None else parse_rfc3339(condition.last_transition_time),
    )


def verdict_of(event: KeptEvent, condition: str, scheduler: str) -> Verdict:
    """The refusal in a Kubernetes Event, which stands for `condition`."""
    since, last = (
        None if time is None else parse_rfc3339(time) for time in (event.first_time, event.last_time)
    )
    return Verdict(condition, "False", event.reason, event.text, scheduler, since, event.times, last)


def how_often(event: KeptEvent, condition: str, scheduler: str) -> Verdict | None:
    """How often what `condition` says was found again, in a verdict without a message; None if it was not."""
    return None if event.times < 2 else verdict_of(event, condition, scheduler)._replace(message="")


def repeated(event: KeptEvent) -> Verdict | None:
    """What an Event of a kube-scheduler adds to the conditions of a Pod; None if nothing.

    A condition does not change when a Pod is refused again; the Event counts. Only the Event of a preempted
    Pod names the one that takes its place.
    """
    if event.about.kind == "Pod" and event.reason == "Preempted":
        return verdict_of(event, EVENT, event.reporter)._replace(status="True")
    if event.about.kind != "Pod" or event.reason != "FailedScheduling" or event.times < 2:
        return None
    if event.reporter.startswith("karpenter"):  # it uses the scheduler's reason to say that it adds no node
        return None
    return verdict_of(event, POD_SCHEDULED, event.reporter)


def is_news(verdict: Verdict, told: Verdict | None) -> bool:
    """Whether `verdict` differs from `told`, the last one in the log."""
    if told is None:
        return verdict.status != "Unknown"
    if verdict.status == told.status and not verdict.message:
        return False
    return verdict[:5] != told[:5] or verdict.attempts > told.attempts
