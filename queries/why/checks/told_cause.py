"""A message that tells is the cause where ganger itself cannot tell."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage, Topic
from ganger.domain.findings.phrase import Phrase
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.scheduling_unit import Standing
from ganger.queries.why.case.warnings import warnings_about
from ganger.queries.why.checks.scheduling.placement_words import its_pods
from ganger.queries.why.checks.started import has_started


def with_told_cause(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """`findings` for a reader. A trial cannot see a message end, so remedies are tested without this step."""
    if not findings or findings[0].status is not Effect.UNKNOWN or has_started(case, findings) is not False:
        return list(findings)
    doubt, *others = findings
    if (told := _refusal(case, doubt) or _warning(case, doubt)) is None:
        return list(findings)
    if doubt.topic is Topic.NO_CAUSE:
        return [told, *others]
    if doubt.code == "scheduling.notJudged":
        doubt = replace(doubt, summary=("ganger cannot confirm this",))
        if _is_guess(case):
            doubt = replace(doubt, repeats=(told.code,))
    return [told, doubt, *others]


def _refusal(case: Case, doubt: Finding) -> Finding | None:
    """The words of its scheduler, unless they say nothing, or the cluster has changed since."""
    from ganger.live.foreign.registry import is_vague

    unit, said = case.unit, doubt.said
    if unit is None or said is None or said != unit.reported.said or is_vague(said.message):
        return None
    if unit.standing is Standing.FITS and unit.dry_run.refused_then:
        return None
    pods = its_pods(case, len(case.job.pending), "is refused", "are refused") if case.job.pending else ()
    summary = (*pods, f" by {said.by}") if pods else (f"{said.by} refuses it",)
    return replace(_told(doubt.stage, summary, (f"{said.by} gives the reason in its message",)), said=said)


def _warning(case: Case, doubt: Finding) -> Finding | None:
    from ganger.live.foreign.registry import is_vague

    for about, said, may_be_cause in case.once(warnings_about):
        if may_be_cause and said.message and not is_vague(said.message):
            summary = (about, " has a warning")
            clause = (about, f" has the warning {said.reason}, and has made no progress since")
            return replace(_told(doubt.stage, summary, clause), said=said)
    return None


def _told(stage: Stage, summary: Phrase, clause: Phrase) -> Finding:
    return Finding(
        code=f"{stage}.reported",
        status=Effect.BLOCKS,
        summary=summary,
        clauses=(clause,),
        remedies=(Remedy(kind="readWarning", phrase=("remove the cause that the message names",)),),
        is_used_by_others=None,
    )


def _is_guess(case: Case) -> bool:
    """Whether the doubt only lists what else may decide, and names nothing that a reader could supply."""
    unit = case.unit
    if unit is None or unit.standing is not Standing.FITS:
        return False
    return not (unit.reported.unjudged_reasons or unit.dry_run.unread_fields)
