"""Tells a queue's refusal from its other verdicts, and words its reasons without names and figures.

Sources: Kueue's scheduler, flavor assigner and Workload controller; Volcano's plugins capacity, overcommit,
proportion and resourcequota; KAI's capacity policy.
"""

import re
from typing import Final

from ganger.domain.caches import bounded_cache
from ganger.domain.events import VerdictObserved
from ganger.domain.objects import StatusCondition
from ganger.interpreting.workloads.reporters.disruptions import DEACTIVATED
from ganger.interpreting.workloads.reporters.kai import is_gated_by_queue
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED

CHECK_FAILED: Final = "an admission check has failed"
NOT_ENQUEUED: Final = "the queue has not admitted the group"
OTHER_REASON: Final = "not admitted for another reason"
_LOST_RACE: Final = "another workload came first in the same cycle"
_AFFINITY: Final = "a flavor doesn't match node affinity"
_TAINT: Final = "untolerated taint in a flavor"

VAGUE_QUEUE_REASONS: Final = ((NOT_ENQUEUED,), (_LOST_RACE,))
"""These reasons name no cause, so they do not replace the reasons of a refusal that stands."""

_REASON_BY_PATTERN: Final = {
    r"(insufficient (?:unused )?quota for \S+) in flavor": r"\1",
    r"resource \S+ unavailable in ClusterQueue": r"\g<0>",
    r"flavor \S+ doesn't match node affinity": _AFFINITY,
    r"untolerated taint": _TAINT,
    r"flavor \S+ not found": "a flavor does not exist",
    r"allows? to fit": "the Pods do not fit in the topology",
    r"no topology domains": "no topology domains at the required level",
    r"(\w*Queue) \S+ (?:doesn't exist|does not exist|not found|is terminating)": r"the \1 does not exist",
    r"(\w+Queue) \S+ is (inactive|stopped)": r"the \1 is \2",
    r"namespace doesn't match ClusterQueue selector": r"the \g<0>",
    r"to be in PodsReady condition": "the Pods of admitted workloads are not ready",
    r"^Admission is gated": "admission is gated",
    r"failed admission checks|in Rejected |admission checks: .*: (?:Rejected|Retry)": CHECK_FAILED,
    r"no longer fits after|overlapping preemption": _LOST_RACE,
    r"^(?:(?:queue )?resource quota insufficient|resource in cluster is overused)(?!:)": r"\g<0>",
    r"[:,] insufficient ([^\s,]+)(?=,|$)": r"queue resource quota insufficient: \1",
    r"[:,] overused ([^\s,]+)": r"resource in cluster is overused: \1",
    r"reached the allowable limit of ([A-Za-z ]+)": r"the Queue has reached its limit of \1",
    r"Non-preemptible workload is over quota": "a non-preemptible workload is over quota",
}

_EVICTION_REASON: Final = re.compile(
    r"Preempted|PodsReadyTimeout|AdmissionCheck|\w+QueueStopped|NodeFailures|Evicted\w*|Deactivated\w*"
)
_UNTRIED_REASONS: Final = ("PendingEvaluation", "OnHold", "AdmissionChecks")
_UNTRIED_MESSAGE: Final = re.compile(
    r"Preempted to|Exceeded the PodsReady|Evicted |Workload (was evicted|eviction)|The \w+Queue is stopped"
    r"|The workload is deactivated|.*waiting for quota reservation$"
)
"""Older Kueues use the reason `Pending` also for a Workload that they have only put back into its queue."""


def is_over_kai_queue(verdict: VerdictObserved | StatusCondition) -> bool:
    """Return True if KAI's Queue refuses a gang. On a Pod, KAI puts its reason before the message."""
    return is_gated_by_queue(verdict.reason) or is_gated_by_queue(verdict.message.partition(":")[0])


def is_eviction(verdict: VerdictObserved) -> bool:
    """Return True if Kueue evicts or deactivates a Workload."""
    return _EVICTION_REASON.fullmatch(verdict.reason) is not None


def is_deactivation(verdict: VerdictObserved) -> bool:
    return verdict.reason.startswith(DEACTIVATED) or verdict.message.startswith("The workload is deact")


def awaits_preemption(message: str) -> bool:
    return "Pending the preemption of" in message


def queue_refusal_reasons(verdict: VerdictObserved) -> tuple[str, ...]:
    """Return the sorted reasons why a queue refuses a gang; none if the verdict is no such refusal.

    An unknown message is a refusal, too. An eviction is none, and neither is a wait for the first decision.
    """
    if verdict.status != "False" or not verdict.message:
        return ()
    if verdict.condition != ADMITTED:
        return _reasons_in(verdict.message) if is_over_kai_queue(verdict) else ()
    reasons = _reasons_in(verdict.message)
    is_untried = verdict.reason in _UNTRIED_REASONS or _UNTRIED_MESSAGE.match(verdict.message)
    if CHECK_FAILED not in reasons and (is_untried or is_eviction(verdict)):
        return ()
    return reasons


@bounded_cache(4096, key_bytes=1024)
def _reasons_in(message: str) -> tuple[str, ...]:
    """As with nodes, the selectors and taints of flavors count only if there is no other reason."""
    reasons = {
        match.expand(reason)
        for pattern, reason in _REASON_BY_PATTERN.items()
        for match in re.finditer(pattern, message)
    }
    return tuple(sorted(reasons - {_AFFINITY, _TAINT} or reasons)) or (OTHER_REASON,)
