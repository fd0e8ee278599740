"""A job has no status, and no operator serves it. That matters even if its Pods would be refused, too."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.findings.finding import Finding, Stage
from ganger.why.case.case import Case
from ganger.why.checks.controller.operators import is_unhandled, lacks_operator
from ganger.why.checks.controller.parts import top_facts
from ganger.why.checks.controller.pods_not_made import PodsNotMadeCheck


class NoOperatorCheck(PodsNotMadeCheck):
    is_last_resort = False

    def applies(self, case: Case) -> bool:
        facts = top_facts(case)
        if facts is None or facts.suspended or not (super().applies(case) and is_unhandled(case)):
            return False
        return not case.said(case.job.parts[0].uid) and lacks_operator(case)

    def run(self, case: Case) -> Iterator[Finding]:
        """The operator is only known by its name, so a cause that is certain comes first."""
        return (replace(each, results_from=(Stage.QUEUE, Stage.CREATION)) for each in super().run(case))
