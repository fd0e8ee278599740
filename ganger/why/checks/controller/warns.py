"""All Pods of a job exist, and a part of it has had a Warning Event since they were made."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Quoted, Stage, Topic
from ganger.domain.kube.times import rfc3339
from ganger.domain.workloads.creation.refusals import creation_refusal
from ganger.domain.workloads.jobs.reader import JobPart
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.controller.parts import current_warning, going_parts, is_general
from ganger.why.checks.started import enough_run


class WarnsCheck(Check):
    """The warning may be harmless or over, so it comes after all causes that block the Pods."""

    codes = (Code.CONTROLLER_WARNS, "controller.note")

    def applies(self, case: Case) -> bool:
        """No controller runs on a copy of the cluster."""
        job = case.job
        return case.forked_at is None and not job.missing and bool(job.pending or job.bound)

    def run(self, case: Case) -> Iterator[Finding]:
        parts = [part for part, _ in going_parts(case) if not is_general(part) and case.said(part.uid)]
        if not parts:
            return
        refused = _refused_later(case, parts)
        if not case.once(enough_run):
            if (warning := refused or current_warning(case, parts)) is not None:
                yield _warns(*warning)
        elif refused is not None:
            said, part = refused
            yield Finding(
                code="controller.note",
                status=Effect.CLEARED,
                topic=Topic.NOTE,
                summary=("its controller could not create something that it may need",),
                clauses=((part.ref, f" had the warning {said.reason} at {rfc3339(said.last)}"),),
                said=said,
            )


def _refused_later(case: Case, parts: list[JobPart]) -> tuple[Quoted, JobPart] | None:
    """What was refused after the last Pod, such as a Service by which the Pods find each other."""
    made = max(pod.created_us for pod in case.job.pods)
    warnings = ((said, part) for part in parts for said in case.said(part.uid) if said.last > made)
    return next((each for each in warnings if creation_refusal(each[0])), None)


def _warns(said: Quoted, part: JobPart) -> Finding:
    return Finding(
        code=Code.CONTROLLER_WARNS,
        status=Effect.WAITS,
        summary=("its controller warns",),
        clauses=((part.ref, f" has the warning {said.reason}, which is newer than all its Pods"),),
        said=said,
        results_from=tuple(stage for stage in Stage if stage is not Stage.CONTROLLER),
    )
