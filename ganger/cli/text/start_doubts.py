"""The condition of a `would start`, such as `unless ValidatingAdmissionPolicy cost-center rejects it`."""

from collections.abc import Iterable
from typing import Final

from ganger.interpreting.findings.codes import NOT_READ, Code
from ganger.interpreting.findings.finding import Effect, Quoted, Stage
from ganger.interpreting.findings.shown import ShownFinding
from ganger.interpreting.workloads.creation.refusals import parse_creation_refusal
from ganger.whatif.submitted_jobs import SubmittedJob

_MOST_NAMED: Final = 2
_REJECTING_KINDS: Final = {
    Code.CREATION_POLICY_DENIED: "ValidatingAdmissionPolicy",
    Code.CREATION_WEBHOOK_DENIED: "the webhook",
    Code.CREATION_WEBHOOK_FAILED: "the webhook",
}


def unless_clause(jobs: Iterable[SubmittedJob], pronoun: str) -> str:
    """Return `, unless ...` for jobs that would start, but have doubts. Empty if they have none."""
    doubts = [each for job in jobs for each in job.findings if each.status is Effect.UNKNOWN]
    if not doubts:
        return ""
    named = list(dict.fromkeys(filter(None, map(_rejecting_object, doubts))))
    if 0 < len(named) <= _MOST_NAMED:
        return f", unless {' or '.join(named)} rejects {pronoun}"
    if all(each.code == Stage.CREATION + NOT_READ for each in doubts):
        return f", unless a policy that was not read rejects {pronoun}"
    if all(each.stage is Stage.CREATION for each in doubts):
        return f", unless the API server rejects {pronoun}"
    return f", unless something that ganger has not checked stops {pronoun}"


def _rejecting_object(doubt: ShownFinding) -> str | None:
    """Return the admission policy or webhook that the API server names in the doubt's quote."""
    if doubt.code not in _REJECTING_KINDS or (said := doubt.said) is None:
        return None
    refusal = parse_creation_refusal(
        Quoted(by=said.by, reason=said.reason, message=said.message, since=0, last=0)
    )
    return f"{_REJECTING_KINDS[doubt.code]} {refusal.name}" if refusal and refusal.name else None
