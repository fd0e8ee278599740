"""A part of a job, of a kind without a reader of its own, tells of a fault in its status or in an Event."""

from collections.abc import Iterator

from ganger.domain.findings.finding import Effect, Finding, Quoted
from ganger.domain.findings.phrase import Phrase
from ganger.domain.workloads.jobs.reader import JobPart, Progress
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.controller.parts import current_warning, is_general, look_at, top_facts
from ganger.why.checks.started import enough_run


class ReportsFaultCheck(Check):
    codes = ("controller.reportsFault",)

    def applies(self, case: Case) -> bool:
        """No controller runs on a copy of the cluster."""
        top = top_facts(case)
        is_going = top is None or not (top.has_ended or top.suspended)
        return case.forked_at is None and is_going and any(map(is_general, case.job.parts))

    def run(self, case: Case) -> Iterator[Finding]:
        """The status of the first part has its own check, and so has a Pod that was refused."""
        parts = [part for part in case.job.parts if is_general(part)]
        for part in parts:
            facts = None if part is case.job.parts[0] else part.facts
            if facts is not None and facts.operator_status is not None and facts.says(Progress.WAITS):
                yield _fault(
                    part, (part.ref, f": {facts.operator_status.meaning}"), facts.operator_status.said
                )
                return
        if (warning := current_warning(case, parts)) is not None and not case.once(enough_run):
            said, part = warning
            yield _fault(
                part, (part.ref, f" has the warning {said.reason}, and no Pod was created since"), said
            )


def _fault(part: JobPart, clause: Phrase, said: Quoted | None) -> Finding:
    return Finding(
        code="controller.reportsFault",
        status=Effect.BLOCKS,
        summary=("the controller of ", part.ref, " reports a fault"),
        clauses=(clause,),
        said=said,
        remedies=(look_at(part, "remove the cause that the message names"),),
    )
