"""A job has no Pod, or none but those that have succeeded, and its kind does not say if it wants more."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.workloads.jobs.registry import READER_OF
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.controller.operators import has_no_status, is_operator_down, with_operator
from ganger.why.checks.controller.parts import is_general, look_at


class NoPodsCheck(Check):
    codes = ("controller.noStatus", Code.CONTROLLER_NO_PODS)
    is_last_resort = True

    def applies(self, case: Case) -> bool:
        """No controller runs on a copy of the cluster."""
        job = case.job
        is_empty = (
            bool(job.parts) and job.wanted is None and all(pod.phase == "Succeeded" for pod in job.pods)
        )
        return case.forked_at is None and is_empty and is_general(job.parts[0])

    def run(self, case: Case) -> Iterator[Finding]:
        top = case.job.parts[0]
        if top.declared is None or top.manifest is None or top.facts is None or top.facts.has_ended:
            return
        has_made = bool(case.job.pods) or len(case.job.parts) > 1
        if has_no_status(top) and not has_made and not top.facts.suspended:
            controller, place = READER_OF[top.declared.name].controller, top.ref.namespace
            found = Finding(
                code="controller.noStatus",
                status=Effect.BLOCKS,
                summary=("no controller has handled it",),
                clauses=((top.ref, " has no status and no Pod"),),
                remedies=(look_at(top, f"check that {controller} runs, and watches namespace {place}"),),
            )
            yield with_operator(case, found)
            return
        found = Finding(
            code=Code.CONTROLLER_NO_PODS,
            status=Effect.UNKNOWN,
            summary=("all its Pods have ended" if case.job.pods else "it has no Pod",),
            clauses=(
                ("it is suspended until its queue admits it",)
                if top.facts.suspended
                else ("the status of ", top.ref, " does not tell ganger whether it wants a new Pod"),
            ),
            said=None if top.facts.operator_status is None else top.facts.operator_status.said,
            not_judged=(top.ref.kind,),
            remedies=(look_at(top, "read its status"),),
        )
        yield with_operator(case, found) if is_operator_down(case) else found
