"""Adds to a remedy the step without which the job would not be tried again."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.why.case.case import Case
from ganger.why.case.kueue.retries import is_set_aside
lazy from ganger.why.blame.new_submission import new_submission_edits


def with_reactivation(case: Case, findings: Sequence[Finding], tested: Remedy) -> Remedy | None:
    """Return a remedy that then activates the Workload; None unless it failed for Kueue's deactivation."""
    if tested.remaining_code != Code.QUEUE_DEACTIVATED or not is_set_aside(case):
        return None
    remedies = (each for finding in findings for each in finding.remedies)
    activation = next((each for each in remedies if each.kind is Fix.ACTIVATE), None)
    if activation is None:
        return None
    return replace(
        tested,
        phrase=(*tested.phrase, ", then ", *activation.phrase),
        edits=(*tested.edits, *activation.edits),
        commands=(*tested.commands, *activation.commands) if tested.commands else (),
        remains=(),
        remaining=None,
    )


def with_new_submission(case: Case, remedy: Remedy) -> Remedy:
    step = () if remedy.kind.includes(Fix.AS_LAST_RUN) else (", then submit the job again",)
    return replace(remedy, phrase=(*remedy.phrase, *step), edits=new_submission_edits(case, remedy.edits))
