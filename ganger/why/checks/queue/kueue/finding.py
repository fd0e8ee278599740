"""The form of all findings that come from the model of Kueue."""

from collections.abc import Iterable, Sequence
from typing import Final

from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.domain.findings.phrase import Phrase
from ganger.why.case.kueue.queued_workload import QueuedWorkload

_SUMMARIES: Final = {
    "admissionCheck": "it waits for an admission check of Kueue",
    "backoff": "Kueue has evicted it, and tries again later",
    "behindAnother": "another job is ahead of it in Kueue",
    "borrowingBlocked": "Kueue keeps the idle quota for another job",
    "deactivated": "its Workload is deactivated",
    "hasQuota": "Kueue has not admitted it yet",
    "keptOut": "Kueue keeps it out of its queue",
    "namespaceNotSelected": "its queue does not admit its namespace",
    "noFlavor": "no flavor of its queue suits it",
    "resourceNotCovered": "its queue does not cover a resource",
    "objectMissing": "an object that Kueue needs is missing",
    "preempts": "Kueue has to preempt for it first",
    "quotaExceeded": "its queue lacks quota",
    "stopped": "its queue is stopped",
    "topology": "no topology domain has room for it",
}


def kueue_finding(
    queued: QueuedWorkload,
    cause: str,
    clauses: Sequence[Phrase],
    remedies: Iterable[Remedy] = (),
    status: Effect | None = None,
    *,
    is_used_by_others: bool | None = False,
) -> Finding:
    """It `agrees` if Kueue refuses it, too, and both or neither blame the quota."""
    said = queued.said
    is_same = said is not None and ("insufficient" in said.message) == (cause == "quotaExceeded")
    return Finding(
        code=f"queue.{cause}",
        status=status or Effect.BLOCKS,
        summary=(_SUMMARIES[cause],),
        clauses=tuple(clauses),
        said=said,
        agrees=is_same or None,
        remedies=tuple(remedies),
        is_used_by_others=is_used_by_others,
    )
