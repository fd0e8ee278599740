"""The form of all findings that come from the model of Kueue."""

from collections.abc import Iterable, Sequence

from ganger.domain.kube.phrase import Phrase
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Remedy
from ganger.why.case.kueue.queued_workload import QueuedWorkload


def kueue_finding(
    queued: QueuedWorkload,
    code: str,
    summary: Phrase,
    clauses: Sequence[Phrase] = (),
    remedies: Iterable[Remedy] = (),
    status: Effect | None = None,
) -> Finding:
    """Build a finding that quotes Kueue's message. It sets `agrees` if both or neither blame the quota."""
    quote = queued.kueue_message
    is_same = quote is not None and ("insufficient" in quote.message) == (code == Code.QUEUE_QUOTA_EXCEEDED)
    return Finding(
        code=code,
        status=status or Effect.BLOCKS,
        summary=summary,
        clauses=tuple(clauses),
        said=quote,
        agrees=is_same or None,
        remedies=tuple(remedies),
    )
