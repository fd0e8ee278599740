"""The Events of schedulers that ganger does not model. They are quoted, and never parsed.

Source of the routine reasons: YuniKorn's k8shim, pkg/cache.
"""

from typing import Final

from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.workloads.reporters.kai import KAI_SCHEDULER
from ganger.interpreting.workloads.reporters.kubelet import KUBELET
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedEvent

MODELLED_SCHEDULERS: Final = frozenset({DEFAULT_SCHEDULER, KAI_SCHEDULER, "ganger", "volcano"})
ROUTINE_REASONS: Final = frozenset({"GangScheduling", "Scheduling"})
"""The reasons of the Normal Events that a healthy Pod gets, too, before it has a node."""

_AFTER_BINDING: Final = frozenset({"PodBindSuccessful", "Scheduled", "TaskCompleted"})
_USUAL_WAIT_US: Final = 5 * SECOND


def is_same_scheduler(reporter: str, scheduler_name: str) -> bool:
    return reporter.removesuffix("-scheduler") == scheduler_name.removesuffix("-scheduler")


def may_be_scheduler_message(event: TrimmedEvent) -> bool:
    """Whether an Event may be that of such a scheduler about a waiting Pod. Only the Pod can confirm it."""
    is_known = event.reporter in MODELLED_SCHEDULERS or event.reporter in ("", KUBELET)
    return event.subject_ref.kind == "Pod" and not is_known and event.reason not in _AFTER_BINDING


def explains_wait(event: TrimmedEvent, scheduler_name: str, now: int) -> bool:
    """Whether to keep an Event about a Pod that still waits for the scheduler `scheduler_name`.

    A routine Event is kept only if it is no longer new, so that healthy Pods add nothing to a log. The same
    goes for FailedScheduling, which a condition usually repeats at once.
    """
    if not (may_be_scheduler_message(event) and is_same_scheduler(event.reporter, scheduler_name)):
        return False
    if event.reason in ROUTINE_REASONS or event.reason == "FailedScheduling":
        return not event.first_time or now - parse_rfc3339(event.first_time) >= _USUAL_WAIT_US
    return True
