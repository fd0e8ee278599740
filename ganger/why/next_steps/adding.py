"""Gives a job that has not started its next steps, after the remedies were tested and searched for."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage
from ganger.why.case.case import Case
from ganger.why.checks.forbidden_commands import without_forbidden_commands
from ganger.why.checks.started import has_started
from ganger.why.checks.told_cause import with_told_cause


def with_next_steps(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """`findings`, with their own steps. If no remedy may be enough, the first open cause gets a step."""
    if not (case.level and findings) or has_started(case, findings):
        return list(findings)
    return without_forbidden_commands(case.state, _with_steps(case, findings))


def _with_steps(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    found = [_with(case, each, _own_steps(case, each)) for each in findings]
    causes = [each for each in found if (each.is_blocking or each.needs_change) and not each.repeats]
    if any(not one.is_not_enough for each in found for one in each.remedies):
        return found
    from ganger.why.next_steps.by_code import STEPS, step_for, step_for_doubt

    if (main := found[0]).status is Effect.UNKNOWN:
        is_told = with_told_cause(case, found)[0].status is not Effect.UNKNOWN  # that cause has its own step
        return found if is_told else [_with(case, main, [step_for_doubt(case, main)]), *found[1:]]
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
    if finding.code in (Code.SCHEDULING_RESOURCES, Code.SCHEDULING_ROOM, Code.SCHEDULING_TOPOLOGY):
        from ganger.why.next_steps.pod_slots import steps_for_pod_slots

        if steps := steps_for_pod_slots(case, finding):
            return steps
    if finding.code in (Code.SCHEDULING_VOLUMES, Code.SCHEDULING_ROOM) and case.state.volumes.claims:
        from ganger.why.next_steps.volume_claims import steps_for_claims

        return steps_for_claims(case)
    return ()


def _with(case: Case, finding: Finding, steps: Sequence[Remedy]) -> Finding:
    if case.state.observed is None:  # the commands are for a real cluster
        steps = [replace(each, commands=()) for each in steps]
    return replace(finding, remedies=(*finding.remedies, *steps))
