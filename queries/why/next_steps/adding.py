"""Gives a job that has not started its next steps, after the remedies were tested and searched for."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage
from ganger.domain.kube.resources import PODS, shortage
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.started import has_started


def with_next_steps(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """`findings`, with their own steps. If no remedy may be enough, the first open cause gets a step."""
    if not (case.level and findings) or has_started(case, findings):
        return list(findings)
    found = [_with(case, each, _own_steps(case, each)) for each in findings]
    causes = [each for each in found if (each.is_blocking or each.needs_change) and not each.repeats]
    if found[0].status is Effect.UNKNOWN or any(not one.remains for each in found for one in each.remedies):
        return found
    from ganger.queries.why.next_steps.by_code import STEPS, step_for

    for cause in causes:
        # A remedy after which only another cause remains has lifted its own cause.
        others = {each.summary for each in causes if each is not cause}
        is_lifted = any(each.remains in others for each in cause.remedies)
        if not cause.remedies or (cause.code in STEPS and not is_lifted):
            return [_with(case, each, [step_for(case, each)]) if each is cause else each for each in found]
    return found


def _own_steps(case: Case, finding: Finding) -> Sequence[Remedy]:
    """The steps that are worth showing beside other remedies."""
    if finding.stage is not Stage.SCHEDULING or not finding.needs_change:
        return ()
    if any(isinstance(part, str) and shortage(PODS) in part for part in finding.sentence):
        from ganger.queries.why.next_steps.pod_slots import steps_for_pod_slots

        return steps_for_pod_slots(case, finding)
    if finding.code in ("scheduling.volumes", "scheduling.room") and case.state.volumes.claims:
        from ganger.queries.why.next_steps.volume_claims import steps_for_claims

        return steps_for_claims(case)
    return ()


def _with(case: Case, finding: Finding, steps: Sequence[Remedy]) -> Finding:
    if case.state.observed is None:  # the commands are for a real cluster
        steps = [replace(each, commands=()) for each in steps]
    return replace(finding, remedies=(*finding.remedies, *steps))
