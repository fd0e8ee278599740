"""Advice for a job that only waits for a program or a lock, and has no other remedy."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage
from ganger.domain.findings.phrase import Ref, few_of
from ganger.domain.kube.ages import duration
from ganger.domain.workloads.jobs.reader import JobReader
from ganger.domain.workloads.jobs.registry import READER_OF
from ganger.why.case.case import Case
from ganger.why.checks.awaited.examined import standstills_among
from ganger.why.checks.program_logs import log_step
from ganger.why.checks.progress import stalled_us

_AWAIT_PROGRAM: Final = (
    Code.CONTROLLER_WAITS,
    Code.CONTROLLER_WARNS,
    Code.CONTROLLER_NOT_READY,
    Code.QUEUE_NOT_RELEASED,
    Code.SCHEDULING_FITS,
)
"""At these findings the job waits only for a program, which needs seconds if it is well."""


def with_waiting_advice(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Return `findings`; a job without a remedy gets advice on its wait."""
    if case.level and findings and not any(each.remedies for each in findings):
        findings = [replace(findings[0], remedies=tuple(_advice(case, findings[0]))), *findings[1:]]
    return list(findings)


def _advice(case: Case, main: Finding) -> Iterator[Remedy]:
    """For a job without a remedy: the holder of its lock, or else that its program is overdue."""
    if main.status is not Effect.WAITS or main.code not in _AWAIT_PROGRAM:
        return
    if holders := _lock_holders(case, main):
        stalled = standstills_among(case, [ref for (ref,) in holders])
        if going := [each for each in holders if each[0] not in stalled]:
            yield Remedy(kind="wait", phrase=("wait until the lock is released by ", *few_of(going)))
        for each in stalled.values():
            if each.inquiry is not None:
                yield replace(each.inquiry, phrase=("have the holder of the lock corrected: ", *each.clause))
    elif waited := stalled_us(case, main.said):
        refusal = (
            "; a webhook or policy may refuse its update of the Pods" if main.stage is Stage.QUEUE else ""
        )
        yield log_step(case, main, after=f": ganger sees no progress for {duration(waited)}{refusal}")


def _lock_holders(case: Case, finding: Finding) -> list[tuple[Ref]]:
    """The jobs of the same kind that have not ended, and hold a lock which the message names."""
    top = case.job.parts[0] if case.job.parts else None
    if top is None or top.declared is None or finding.said is None:
        return []
    reader, words = READER_OF[top.declared.name], set(finding.said.message.split())
    return [
        (Ref.of(f"{top.ref.kind}/{key}"),)
        for key, other in sorted(case.state.read_objects.get(top.declared.name, {}).items())
        if key != top.ref.key and words.intersection(_locks_of(reader, other.manifest))
    ]


def _locks_of(reader: JobReader, manifest: Mapping[str, Any]) -> tuple[str, ...]:
    try:
        facts = reader.facts(manifest)
    except ValueError:
        return ()  # the answer about that job says what is invalid
    return () if facts.has_ended else facts.locks
