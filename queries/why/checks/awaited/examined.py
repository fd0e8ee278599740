"""Corrects a finding by which a job waits for other jobs, if some of these jobs are at a standstill."""

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Final, TypeAlias

from msgspec.structs import replace

from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Ref, few_of
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.awaited.standstill import Standstill, ending, examines_others, standstill_of

MOST_EXAMINED: Final = 100
_MOST_TOLD: Final = 2
_WAITS: Final = ("wait", "waitForJobs")

IsEnough: TypeAlias = Callable[[Collection[Ref]], bool]
"""Whether the end of these jobs frees what the waiting job lacks."""


def examined(case: Case, finding: Finding, jobs: Sequence[Ref], is_enough: IsEnough) -> Finding:
    """`finding`, which advises waiting only for those of `jobs` that can end by themselves."""
    if not examines_others(case) or not (stalled := standstills_among(case, jobs)):
        return finding
    going = [job for job in jobs if job not in stalled]
    awaited = _fewest(going, is_enough)
    if awaited and any(_waits_for(each, stalled) for each in finding.remedies):
        wait = Remedy(
            kind="waitForJobs",
            phrase=("wait for the end of ", *few_of((job,) for job in awaited)),
            edits=ending(case, awaited),
            subjects=tuple(job.subject for job in awaited),
        )
        others = (each for each in finding.remedies if not _waits_for(each, stalled))
        finding = replace(finding, remedies=(wait, *others))
    return with_standstills(finding, stalled, is_enough, can_wait=bool(awaited))


def behind(case: Case, finding: Finding, job: Ref) -> Finding:
    """`examined` for a job that waits for one other job, such as the head of its queue."""
    return examined(case, finding, [job], bool)


def standstills_among(case: Case, jobs: Sequence[Ref]) -> dict[Ref, Standstill]:
    return {job: found for job in jobs[:MOST_EXAMINED] if (found := standstill_of(case, job))}


def with_standstills(
    finding: Finding, stalled: dict[Ref, Standstill], is_enough: IsEnough, *, can_wait: bool
) -> Finding:
    """`finding` with the `stalled` jobs and their remedies. `can_wait`: the end of the others is enough."""
    enough = [stalled[job] for job in _fewest(list(stalled), is_enough)]
    told = enough or list(stalled.values())
    clauses = [each.clause for each in told[:_MOST_TOLD]]
    steps = list(_remedies(told)) if enough or not can_wait else []
    kept = (each for each in finding.remedies if can_wait or each.kind not in _WAITS)
    may_end = None if all(each.has_time_limit for each in told) else False
    return replace(
        finding.with_early_clauses(clauses),
        remedies=(*steps, *kept),
        is_used_by_others=finding.is_used_by_others if can_wait else may_end,
    )


def _waits_for(remedy: Remedy, jobs: Collection[Ref]) -> bool:
    return remedy.kind in _WAITS and any(Ref.of(each) in jobs for each in remedy.subjects)


def _fewest(jobs: Sequence[Ref], is_enough: IsEnough) -> list[Ref]:
    """The first of `jobs` whose end is enough, without needless jobs; none if all are not enough."""
    if not is_enough(jobs):
        return []
    chosen = list(jobs[: bisect_left(range(len(jobs)), True, key=lambda count: is_enough(jobs[:count]))])
    for job in chosen[:MOST_EXAMINED]:
        if is_enough(rest := [each for each in chosen if each != job]):
            chosen = rest
    return chosen


def _remedies(stalled: Sequence[Standstill]) -> Iterator[Remedy]:
    yield from [each.inquiry for each in stalled if each.inquiry][:1]
    deletions = [each.deletion for each in stalled if each.deletion]
    if len(deletions) == len(stalled):
        yield Remedy(
            kind="delete" if any(each.kind == "delete" for each in deletions) else "deleteObject",
            phrase=("delete ", *few_of(each.phrase[1:] for each in deletions)),
            edits=tuple(edit for each in deletions for edit in each.edits),
            subjects=tuple(subject for each in deletions for subject in each.subjects),
            commands=tuple(command for each in deletions for command in each.commands),
            stops_no_work=all(each.stops_no_work for each in deletions),
        )
