"""The answers of `whatif` for submitted jobs, as text. The jobs of one gang or tree share an answer."""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Final

from msgspec.structs import replace

from ganger.cli.text.lines import Cell, TextLines, join_truncated
from ganger.cli.text.short_answer import remedy_lines
from ganger.cli.text.start_doubts import unless_clause
from ganger.domain.kube.wording import by_count, count_noun, plural
from ganger.interpreting.findings.codes import NOT_READ
from ganger.interpreting.findings.finding import Effect, Stage
from ganger.interpreting.findings.shown import ShownFinding
from ganger.whatif.submitted_jobs import SubmittedJob
from ganger.why.answer.explanation import HelpfulChange
from ganger.why.answer.headline import distinct_remedies, rival_jobs_caveat

_MAX_REMEDIES: Final = 3

_Row = tuple[str, Cell]


def overall_verdict_text(jobs: Sequence[SubmittedJob]) -> str:
    """Return the headline on whether the submitted jobs would start. There must be at least one."""
    if len(jobs) == 1:
        return _verdict_text(jobs)
    whole = f"of {len(jobs)} submitted jobs"
    if stopped := sum(job.starts is False for job in jobs):
        return f"{stopped} {whole} would not start"
    if unknown := sum(job.starts is None for job in jobs):
        return f"Cannot tell whether {unknown} {whole} would start"
    return f"All {len(jobs)} submitted jobs would start{unless_clause(jobs, 'one of them')}"


def group_by_answer(jobs: Iterable[SubmittedJob]) -> list[list[SubmittedJob]]:
    """Put together the jobs of one gang or tree that have the same answer for the same causes."""
    groups: dict[Hashable, list[SubmittedJob]] = {}
    for job in jobs:
        causes = tuple(each.summary for each in _causes_of(job))
        groups.setdefault((job.root_group or job.subject, job.starts, job.not_judged, causes), []).append(job)
    return list(groups.values())


def add_submitted_jobs(
    page: TextLines, jobs: Sequence[SubmittedJob], facts: Iterable[_Row], effects: str = ""
) -> None:
    """Add a section on jobs with one answer: whether they would start, why not, and what would help.

    `effects` is what their start does to other jobs, such as `preempt Pod ml/scratch`.
    """
    page.add_line(_verdict_text(jobs, effects), hang=4)
    rows = [
        *([("Submitted", _names_of(jobs))] if len(jobs) > 1 else []),
        *_cause_rows(jobs),
        *dict.fromkeys([*facts, *_caveat_rows(jobs)]),
        *_remedy_rows(jobs, page.fact_width),
    ]
    for label, lines in groupby(rows, itemgetter(0)):
        for index, (_, line) in enumerate(lines):
            page.add_labelled("" if index else label, line)


def _verdict_text(jobs: Sequence[SubmittedJob], effects: str = "") -> str:
    first, title = jobs[0], _title_of(jobs)
    if first.starts is None:
        return f"Cannot tell whether {title} would start: {first.not_judged}"
    if first.starts:
        unless = unless_clause(jobs, by_count(len(jobs), f"the {first.kind}" if effects else "it", "them"))
        return f"{title} would start{f', and would {effects}' if effects else ''}{unless}"
    is_in_line = any(each.standing for each in first.findings)
    verdict = f"{title} would not start{' right away' if is_in_line else ''}"
    return f"{verdict}: {first.cause}" if first.cause else verdict


def _title_of(jobs: Sequence[SubmittedJob]) -> str:
    first = jobs[0]
    if len(jobs) == 1 or not first.root_group:
        return f"{first.kind} {first.namespace}/{first.name}"
    kind = first.kind if all(job.kind == first.kind for job in jobs) else "job"
    return f"{len(jobs)} {plural(kind)} of {first.root_group.replace('/', ' ', 1)}"


def _names_of(jobs: Iterable[SubmittedJob]) -> str:
    return join_truncated(f"{job.kind} {job.name}" for job in jobs)


def _causes_of(job: SubmittedJob) -> list[ShownFinding]:
    causes = [each for each in job.findings if each.status is not Effect.UNKNOWN and each.level == 1]
    return [*causes[:1], *(each for each in causes[1:] if not each.repeats)]


def _cause_rows(jobs: Sequence[SubmittedJob]) -> Iterator[_Row]:
    """Yield the facts that the headline leaves out, as far as they hold for all `jobs`."""
    first = jobs[0]
    common = set.intersection(*({fact for each in job.findings for fact in each.clauses} for job in jobs))
    causes = _causes_of(first)
    doubts = [each for each in first.findings if first.not_judged in each.clauses]
    labelled = [("Because", each) for each in (*doubts[:1], *causes[:1])]
    labelled += (("After that", each) for each in causes[1:])
    said = {first.cause, *(each.summary for each in doubts[:1])}
    for label, finding in labelled:
        for fact in finding.clauses:
            if fact in common and fact not in said:
                said.add(fact)
                yield label, fact


def _caveat_rows(jobs: Sequence[SubmittedJob]) -> Iterator[_Row]:
    for warning in dict.fromkeys(each for job in jobs for each in job.warnings):
        yield "Warning", _for_some(warning, [job for job in jobs if warning in job.warnings], jobs)
    yield from (("Assumed", sentence) for job in jobs for sentence in job.assumed)
    for finding in (each for job in jobs for each in job.findings if _may_change_answer(each, job)):
        if jobs[0].not_judged not in finding.clauses:
            yield "Not checked", finding.summary
        if finding.said is not None:
            yield "Not checked", f"{finding.said.by} says: {finding.said.message}"


def _may_change_answer(finding: ShownFinding, job: SubmittedJob) -> bool:
    """Return True for a doubt. Unread rules for creating Pods cannot help a job that would not start."""
    is_moot = job.starts is False and finding.code == Stage.CREATION + NOT_READ
    return finding.status is Effect.UNKNOWN and not is_moot


def _remedy_rows(jobs: Sequence[SubmittedJob], width: int) -> Iterator[_Row]:
    searched = [job for job in jobs if job.would_help or not job.would_help_cut_off] or jobs
    remedies = _remedies_of(searched)
    shown = [each for each in remedies if each.level == 1][:_MAX_REMEDIES]
    yield from (("Would help", line) for each in shown for line in remedy_lines(each, width))
    if any(job.would_help_cut_off for job in searched):
        yield "Would help", f"the search for {'more ' if remedies else ''}remedies reached its limit"
    if caveat := rival_jobs_caveat(shown):
        yield "Note", caveat
    for failure in dict.fromkeys(each for job in jobs for each in job.would_help_failures or ()):
        yield "Note", failure
    if len(remedies) > len(shown):
        yield "More", f"-o json lists {count_noun(len(remedies) - len(shown), 'more remedy')}"


def _remedies_of(jobs: Sequence[SubmittedJob]) -> list[HelpfulChange]:
    """Return each remedy once. Those that were found for only some of the jobs name them, and come last."""

    def jobs_with(remedy: HelpfulChange) -> list[SubmittedJob]:
        result = remedy.change, remedy.proved
        return [job for job in jobs if any((each.change, each.proved) == result for each in job.would_help)]

    remedies = distinct_remedies(each for job in jobs for each in job.would_help)
    remedies.sort(key=lambda each: len(jobs_with(each)) < len(jobs))
    return [replace(each, change=_for_some(each.change, jobs_with(each), jobs)) for each in remedies]


def _for_some(text: str, some: Sequence[SubmittedJob], every: Sequence[SubmittedJob]) -> str:
    return text if len(some) == len(every) else f"for {_names_of(some)}: {text}"
