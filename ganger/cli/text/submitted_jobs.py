"""Whether the submitted jobs of a what-if would start, as text."""

from collections.abc import Iterable, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Final

from ganger.cli.text.lines import Cell, TextLines
from ganger.cli.text.short_answer import remedy_lines
from ganger.domain.findings.finding import Effect
from ganger.whatif.submitted_jobs import SubmittedJob
from ganger.why.answer.headline import caveat_of, distinct_remedies

_MOST_REMEDIES: Final = 3


def verdict_of_all(jobs: Sequence[SubmittedJob]) -> str:
    """The first line of the answer. There is at least one job."""
    if len(jobs) == 1:
        return _verdict(jobs[0])
    whole = f"of {len(jobs)} submitted jobs"
    if stopped := sum(job.starts is False for job in jobs):
        return f"{stopped} {whole} would not start"
    if unknown := sum(job.starts is None for job in jobs):
        return f"Cannot tell whether {unknown} {whole} would start"
    return f"All {len(jobs)} submitted jobs would start"


def add_submitted(page: TextLines, job: SubmittedJob, facts: Iterable[tuple[str, Cell]]) -> None:
    """Add the verdict of `job`, its causes, further `facts` with their labels, and its remedies."""
    page.line(_verdict(job), hang=4)
    causes = [each for each in job.findings if each.status is not Effect.UNKNOWN]
    rows: list[tuple[str, Cell]] = [("Because", clause) for each in causes[:1] for clause in each.clauses]
    rows += [("After that", line) for each in causes[1:] for line in (each.summary, *each.clauses)]
    rows += facts
    rows += [("Warning", sentence) for sentence in job.warnings]
    rows += [("Assumed", sentence) for sentence in job.assumed]
    rows += [("Cannot tell", each.summary) for each in job.findings if each.status is Effect.UNKNOWN]
    remedies = distinct_remedies(job.would_help)
    shown = [each for each in remedies if each.level == 1][:_MOST_REMEDIES]
    rows += [("Would help", line) for each in shown for line in remedy_lines(each, page.fact_width)]
    if job.would_help_cut_off:
        rows.append(("Would help", f"the search{' for more' if remedies else ''} reached its limit"))
    rows += [("Note", note) for note in filter(None, [caveat_of(shown)])]
    if len(remedies) > len(shown):
        rows.append(("More", f"-o json has all {len(remedies)} changes that would help"))
    for label, lines in groupby(rows, itemgetter(0)):
        for index, (_, line) in enumerate(lines):
            page.labelled("" if index else label, line)


def _verdict(job: SubmittedJob) -> str:
    title = f"{job.kind} {job.namespace}/{job.name}"
    if job.starts is None:
        return f"Cannot tell whether {title} would start: {job.not_judged}"
    if job.starts:
        return f"{title} would start"
    return f"{title} would not start{f': {job.cause}' if job.cause else ''}"
