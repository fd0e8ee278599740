"""The finding for a Workload whose `spec.active` is false, by the reason of its eviction."""

from typing import Final

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.wording import count_noun
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.interpreting.workloads.gang_systems.kueue import MORE_TIME_ADVICE, TIME_EXCEEDED
from ganger.interpreting.workloads.reporters.disruptions import DEACTIVATED
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.checks.queue.kueue.finding import kueue_finding
from ganger.why.checks.queue.kueue.remedies import activation_remedy

_USED_TIME_FIELDS: Final = ("accumulatedPastExecutionTimeSeconds", "accumulatedPastExexcutionTimeSeconds")
"""The second spelling is that of v1beta1."""


def deactivated_finding(queued: QueuedWorkload) -> Finding:
    workload = queued.workload
    activation = activation_remedy(Ref("Workload", workload.namespace, workload.name))
    reason = queued.condition("Evicted").get("reason")
    limit = (queued.manifest or {}).get("spec", {}).get("maximumExecutionTimeSeconds")
    if reason == TIME_EXCEEDED and limit is not None:
        return _time_exceeded_finding(queued, limit, activation)
    summary = ("its Workload is deactivated (spec.active is false)",)
    clauses: list[Phrase] = [("Kueue does not retry a deactivated Workload",)]
    if reason == DEACTIVATED:
        clauses.insert(0, ("a user or another program deactivated it, so this does not count as a stop",))
    return kueue_finding(queued, Code.QUEUE_DEACTIVATED, summary, clauses, [activation])


def _time_exceeded_finding(queued: QueuedWorkload, limit: int, activation: Remedy) -> Finding:
    summary = (
        f"Kueue deactivated it for exceeding its maximum execution time of {count_noun(limit, 'second')}",
    )
    clauses: list[Phrase] = []
    remedies = [Remedy(kind=Fix.RESUBMIT, phrase=(MORE_TIME_ADVICE,))]
    if left := _seconds_after_activation(queued, limit):
        clauses.append((f"if you activate its Workload, it can run for {count_noun(left, 'second')}",))
        remedies.append(activation)
    else:
        clauses.append(("if you activate its Workload, Kueue deactivates it again",))
    return kueue_finding(queued, Code.QUEUE_DEACTIVATED, summary, clauses, remedies)


def _seconds_after_activation(queued: QueuedWorkload, limit: int) -> int:
    """Return for how long a Workload that has exceeded its `limit` is known to run if it is activated.

    Kueue clears the used time at the deactivation, and adds the last run when the admission ends. While the
    condition DeactivationTarget is left over, Kueue undoes each activation, whatever the limit.
    Source: Kueue 0.19, reconcileMaxExecutionTime and SyncAdmittedCondition.
    """
    if queued.condition("DeactivationTarget").get("status") == "True":
        return 0
    status = (queued.manifest or {}).get("status") or {}
    used: int = next((status[field] for field in _USED_TIME_FIELDS if status.get(field)), limit)
    return max(limit - used, 0)
