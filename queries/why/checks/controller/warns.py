"""All Pods of a job exist and do not run, and a part of it has had a Warning Event since they were made."""

from collections.abc import Iterator

from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.check import Check
from ganger.queries.why.checks.controller.parts import current_warning, going_parts, is_general
from ganger.queries.why.checks.started import enough_run


class WarnsCheck(Check):
    """The warning may be harmless, so it comes after all that holds the Pods."""

    codes = ("controller.warns",)

    def applies(self, case: Case) -> bool:
        """No controller runs on a copy of the cluster."""
        job = case.job
        return case.forked_at is None and not job.missing and bool(job.pending or job.bound)

    def run(self, case: Case) -> Iterator[Finding]:
        warning = current_warning(case, (part for part, _ in going_parts(case) if not is_general(part)))
        if warning is not None and not case.once(enough_run):
            said, part = warning
            yield Finding(
                code="controller.warns",
                status=Effect.WAITS,
                summary=("its controller warns",),
                clauses=((part.ref, f" has the warning {said.reason}, which is newer than all its Pods"),),
                said=said,
                results_from=tuple(stage for stage in Stage if stage is not Stage.CONTROLLER),
            )


CHECK = WarnsCheck()
