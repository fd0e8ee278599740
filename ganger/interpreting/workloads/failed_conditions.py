"""Which conditions in the status of an object report a failure. One rule serves every kind.

Kubernetes' API conventions leave the polarity of a condition to its author, so the words of its type decide:

    ReplicaFailure  True                              failed: the type names a fault
    Suspended       False  JobResumed                 fine: the type names a mode, which can be on or off
    Progressing     False  ProgressDeadlineExceeded   failed: a mode, but its reason names a fault
    StoreReachable  False  NoAnswer                   failed: any other type names something good
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.times import parse_rfc3339
from ganger.interpreting.findings.finding import Quoted

CONTAINERS_NOT_READY: Final = "ContainersNotReady"
"""The kubelet's reason for a Pod that is not ready. Some operators copy it into the status of their job."""

_TEXT_FIELDS: Final = ("type", "status", "reason", "message")
_FAULT: Final = re.compile(
    r"(?<!No)(?<!Not)(?:Fail(?!over)|Error|Invalid|Stalled|Degraded|Exceeded|Evict|Preempt(?!i)|Denied|Reject"
    r"|Refus|Blocked|Unavailable|Unhealthy|Unreachable|Missing|Lost|Broken|Fault|Problem|NotReady|NotFound"
    r"|Throttl|Pressure|OOM|Crash|Conflict|TimedOut|Timeout)"
)
_GOOD_ENDING: Final = re.compile(r"(?<!Not)(?:Ready|Available|Healthy|Free|Enabled|Allowed|Tolerant)$")
"""The last word decides: `ErrorFree` names no fault."""
_MODE: Final = re.compile(
    r"Suspend|Paus|Complete|Finish|Succe|Terminat|Restart|Progress|Reconcil|Updat|Upgrad|Running|Pending"
    r"|Waiting|Resiz|Scal|Target$|Unschedulable"
)
"""Volcano's `Unschedulable` is no fault here: it stays True on a PodGroup that runs."""


class FailedCondition(NamedTuple):
    """A failed condition. The reason in `said` is the condition's type if it gives no reason."""

    type: str
    status: str
    said: Quoted

    @property
    def text(self) -> str:
        return f"{self.type}={self.status}"

    @property
    def is_fault(self) -> bool:
        """Whether it asserts a fault. A condition that is False often only follows from one."""
        return self.status == "True"


def failed_conditions_of(manifest: Mapping[str, Any] | None, by: str) -> list[FailedCondition]:
    """Return the failed conditions of a stored object, as quotes of the program `by`."""
    return [quote_condition(each, by) for each in failed_conditions_in((manifest or {}).get("status"))]


def quote_condition(condition: Mapping[str, Any], by: str) -> FailedCondition:
    type_, status, reason, message = (condition.get(each) or "" for each in _TEXT_FIELDS)
    since = 0
    with suppress(ValueError):  # the condition counts without its time
        since = max(parse_rfc3339(str(condition.get("lastTransitionTime"))), 0)
    said = Quoted(by=by, reason=reason or type_, message=message, since=since, last=since)
    return FailedCondition(type_, status, said)


def _names_fault(word: str) -> bool:
    """Whether the type or the reason of a condition, such as `ReplicaFailure`, names a fault."""
    return _FAULT.search(word) is not None and _GOOD_ENDING.search(word) is None


@bounded_cache(1024, key_bytes=256)
def is_failed_condition(type_: str, status: str, reason: str, *, has_message: bool = False) -> bool:
    if _names_fault(type_):
        return status == "True"
    if _MODE.search(type_):
        return status == "False" and _names_fault(reason)
    return status == "False" and bool(reason or has_message)


def failed_conditions_in(status: Any) -> list[dict[str, Any]]:
    """Return the failed conditions in the `status` of any object. What is malformed is no condition."""
    conditions = status.get("conditions") if isinstance(status, dict) else None
    return list(filter(_has_failed, conditions)) if isinstance(conditions, list) else []


def _has_failed(condition: Any) -> bool:
    if not isinstance(condition, dict):
        return False
    type_, status, reason, message = (condition.get(each) or "" for each in _TEXT_FIELDS)
    is_well_formed = all(isinstance(each, str) for each in (type_, status, reason, message))
    return is_well_formed and is_failed_condition(type_, status, reason, has_message=bool(message))
