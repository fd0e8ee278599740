"""A job wants no Pod, since its replicas or its parallelism are 0."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Topic
from ganger.domain.workloads.jobs.manifests import dotted
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.controller.parts import setting, top_facts


class ScaledToZeroCheck(Check):
    """A Job without parallelism has work left that it never does. A service with 0 replicas lacks nothing."""

    codes = (Code.CONTROLLER_SCALED_TO_ZERO,)

    def run(self, case: Case) -> Iterator[Finding]:
        facts = top_facts(case)
        if facts is None or not facts.zero or facts.has_ended or case.job.wanted:
            return
        top, field = case.job.parts[0], dotted(facts.zero)
        yield Finding(
            code=Code.CONTROLLER_SCALED_TO_ZERO,
            status=Effect.BLOCKS if facts.zero[-1] == "parallelism" else Effect.CLEARED,
            topic=Topic.NOTE,
            summary=("it is scaled to zero",),
            clauses=((f"{field} of ", top.ref, " is 0, so it wants no Pod"),),
            remedies=(
                setting("scale", (f"set {field} of ", top.ref, " to 1"), top, facts.zero, old=0, new=1),
            ),
        )
