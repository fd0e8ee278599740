"""The cause that a job meets only after its first remedy. No check sees it on the cluster as it is."""

from collections.abc import Sequence

from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Remedy


def next_cause_of(findings: Sequence[Finding], remedies: Sequence[Remedy]) -> Finding | None:
    """Return what the test of the first remedy has met, unless that is one of `findings`."""
    met = remedies[0].remaining if remedies and remedies[0].remains else None
    if met is None or any(
        _is_same_cause(met, each) for each in findings if each.status is not Effect.CLEARED
    ):
        return None
    return Finding(code=met.code, status=Effect.WOULD_BLOCK, summary=met.summary, objects=met.objects)


def with_next_cause(findings: Sequence[Finding], remedies: Sequence[Remedy]) -> list[Finding]:
    """Put that cause after the other causes. Its stage is then not cleared."""
    if (met := next_cause_of(findings, remedies)) is None or not findings:
        return list(findings)
    main, *others = (each for each in findings if (each.stage, each.status) != (met.stage, Effect.CLEARED))
    causes = [each for each in others if each.is_blocking]
    return [main, *causes, met, *(each for each in others if not each.is_blocking)]


def _is_same_cause(met: Finding, known: Finding) -> bool:
    """Whether both name one obstacle. A lack of room has another code before the Pods exist than after."""
    if met.lacks_nodes and known.lacks_nodes and Code.SCHEDULING_ROOM in (met.code, known.code):
        return met.resource == known.resource
    return (met.code, met.absent, met.resource) == (known.code, known.absent, known.resource)
