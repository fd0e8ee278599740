"""The form of all findings that come from the model of Kueue."""

from collections.abc import Iterable, Sequence
from typing import Final

from ganger.domain.kube.phrase import Phrase
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Remedy
from ganger.why.case.kueue.queued_workload import QueuedWorkload

_SUMMARIES: Final = {
    Code.QUEUE_ADMISSION_CHECK: "it waits for an admission check of Kueue",
    "queue.backoff": "Kueue has evicted it, and tries again later",
    Code.QUEUE_BEHIND_ANOTHER: "another job is ahead of it in Kueue",
    Code.QUEUE_BORROWING_BLOCKED: "Kueue keeps the idle quota for another job",
    Code.QUEUE_DEACTIVATED: "its Workload is deactivated",
    Code.QUEUE_HAS_QUOTA: "Kueue has not admitted it yet",
    "queue.keptOut": "Kueue keeps it out of its queue",
    "queue.namespaceNotSelected": "its queue does not admit its namespace",
    Code.QUEUE_NO_FLAVOR: "no flavor of its queue suits it",
    "queue.resourceNotCovered": "its queue does not cover a resource",
    "queue.objectMissing": "an object that Kueue needs is missing",
    Code.QUEUE_PREEMPTS: "Kueue has to preempt for it first",
    Code.QUEUE_QUOTA_EXCEEDED: "its queue lacks quota",
    "queue.stopped": "its queue is stopped",
    Code.QUEUE_TOPOLOGY: "no topology domain has room for it",
}


def kueue_finding(
    queued: QueuedWorkload,
    code: str,
    clauses: Sequence[Phrase],
    remedies: Iterable[Remedy] = (),
    status: Effect | None = None,
) -> Finding:
    """Build a finding that quotes Kueue's message. It sets `agrees` if both or neither blame the quota."""
    quote = queued.kueue_message
    is_same = quote is not None and ("insufficient" in quote.message) == (code == Code.QUEUE_QUOTA_EXCEEDED)
    return Finding(
        code=code,
        status=status or Effect.BLOCKS,
        summary=(_SUMMARIES[code],),
        clauses=tuple(clauses),
        said=quote,
        agrees=is_same or None,
        remedies=tuple(remedies),
    )
