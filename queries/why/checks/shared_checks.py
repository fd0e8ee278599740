"""Runs a check for a job, or takes the findings that it had for an equal job."""

import re
from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Audience, joined
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.equal_jobs import first_equal
from ganger.queries.why.checks.check import Check


def run_shared(checks: Sequence[Check], case: Case) -> list[Finding]:
    """The findings of `checks`, which are of the stage `scheduling` and apply to `case`.

    Findings of an equal job come without remedies, since these edit its objects.
    """
    first, found = first_equal(case), list[Finding]()
    kept, is_first = first.once(_no_findings), first is case and case.shared is not None
    for check in checks:
        if first is not case and check in kept:
            found += (_with_own_quote(case, each) for each in kept[check])
            continue
        found += (own := list(check.run(case)))
        if is_first and not check.tells_equal_jobs_apart and all(_is_general(case, each) for each in own):
            kept[check] = [replace(each, remedies=()) for each in own]
    return found


def _no_findings(_: Case) -> dict[Check, list[Finding]]:
    return {}


def _with_own_quote(case: Case, finding: Finding) -> Finding:
    return replace(finding, said=case.unit.reported.said) if finding.said and case.unit else finding


def _is_general(case: Case, finding: Finding) -> bool:
    """Whether it names no object of the job, and quotes at most the refusal."""
    job, unit = case.job, case.unit
    if unit is None or finding.said not in (None, unit.reported.said):
        return False
    phrases = (finding.summary, *finding.clauses, joined((each,) for each in finding.objects))
    words = set(re.findall(r"[\w-]+(?:\.[\w-]+)*", " ".join(map(Audience().text, phrases))))
    return words.isdisjoint((case.ref.name, *(each.name for each in (*job.pods, *job.groups))))
