"""Sorts findings, so that the first is the main reason of an answer."""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase
from ganger.interpreting.findings.codes import Trait
from ganger.interpreting.findings.finding import Effect, Finding
from ganger.interpreting.findings.repeats import with_repeats
from ganger.interpreting.findings.shortage import NodeShortage
from ganger.interpreting.findings.shortage_words.details import main_obstacle
from ganger.interpreting.findings.shortage_words.summary import describe_shortage

_RANKS: Final = {effect: rank for rank, effect in enumerate(Effect)}


def sort_headline_first(findings: Iterable[Finding]) -> list[Finding]:
    """Sort findings so that the main reason is first: by severity, then causes before their effects.

    A job ahead is not the main reason beside a cause that waiting does not lift.
    The sort is stable. Codes of absent findings are dropped from `results_from`, and `repeats` is set.
    """
    every = list(findings)
    related = with_repeats([_with_present_causes(finding, every) for finding in every])
    lasts = any(
        each.status is Effect.BLOCKS and not (each.is_contention or each.is_unmodelled) for each in every
    )
    return sorted(
        related,
        key=lambda each: (
            _rank(each, related),
            bool(each.results_from),
            lasts and each.has(Trait.BEHIND_OTHERS),
        ),
    )


def main_detail_of(cause: Finding) -> Phrase:
    """Return the fact that adds most to the summary. For a preemption, that is what the job lacks."""
    if cause.endless is not None:
        return cause.endless.describe()
    if cause.shortage is None:
        return next(iter(cause.clauses), ())
    if not isinstance(cause.shortage, NodeShortage):
        return ()
    return describe_shortage(cause.shortage) if cause.has(Trait.PREEMPTS) else main_obstacle(cause.shortage)


def _rank(finding: Finding, findings: Sequence[Finding]) -> int:
    """Rank a finding by its severity. A wait is not ahead of its cause, even if that is a "cannot tell"."""
    is_wait = finding.status is Effect.WAITS
    causes = (each for each in findings if is_wait and each.code in finding.results_from)
    return max(_RANKS[each.status] for each in (finding, *causes))


def _is_cause_of(other: Finding, finding: Finding) -> bool:
    return other.code in finding.results_from or (other.is_blocking and other.stage in finding.results_from)


def _with_present_causes(finding: Finding, findings: Sequence[Finding]) -> Finding:
    if not finding.results_from:
        return finding
    return replace(finding, results_from=tuple(each.code for each in findings if _is_cause_of(each, finding)))
