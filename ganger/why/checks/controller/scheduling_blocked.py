"""The Job controller makes no Pod while the Workload or the PodGroup of a Job is missing or wrong.

Source: KEP-5547, and the Job controller's job_scheduling_manager.go after 1.37.
"""

from collections.abc import Iterator
from typing import Final

from ganger.domain.findings.finding import Effect, Finding
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.controller.parts import going_parts, look_at
from ganger.why.checks.started import enough_run

_NOT_FOUND: Final = ("SchedulingDependencyNotFound", "WorkloadNotFound", "PodGroupTemplateNotFound")


class SchedulingBlockedCheck(Check):
    codes = ("controller.schedulingBlocked",)

    def applies(self, case: Case) -> bool:
        """No controller writes a status on a copy of the cluster."""
        return case.forked_at is None and bool(case.job.missing)

    def run(self, case: Case) -> Iterator[Finding]:
        for part, facts in going_parts(case):
            if facts.blocked is None or case.once(enough_run):
                continue
            if facts.blocked.reason in _NOT_FOUND:
                fault = "its Workload, or the template in it, is missing"
                helps = "create what the message names, or correct the annotations of the Job"
            else:
                fault = "its Workload or PodGroup does not match it"
                helps = "correct the object or the annotation that the message names"
            yield Finding(
                code="controller.schedulingBlocked",
                status=Effect.BLOCKS,
                summary=(fault,),
                clauses=((part.ref, " has the condition SchedulingBlocked, so it gets no new Pod"),),
                said=facts.blocked,
                remedies=(look_at(part, helps),),
            )
            return
