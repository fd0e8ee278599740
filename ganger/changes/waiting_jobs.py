"""The jobs that wait at the end of a period, and would start at once without some changes."""

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from ganger.changes.items import JobHarm
from ganger.changes.period import ExaminedPeriod
from ganger.changes.stuck_jobs import WaitingJob, first_remedy_of
from ganger.changes.victims import HarmSearch, Victim
from ganger.counterfactuals.search_budget import BudgetExhausted
from ganger.interpreting.findings.changes import Blame
from ganger.interpreting.findings.headline import main_detail_of
from ganger.why.case.case import Case
from ganger.why.doors.changes import CUT_SHORT, Place, blame_for_wait, place_among_equals


def delayed_jobs(
    period: ExaminedPeriod, waiting: Sequence[WaitingJob], search: HarmSearch
) -> Iterator[Victim]:
    """Search equal jobs in their order: what does not help one of them does not help those behind it."""
    end = period.end
    cleared = defaultdict[Hashable, list[set[Hashable]]](list)
    for place, (job, state, findings) in search.until_deadline(
        "waiting jobs", _in_turn(end, waiting, search)
    ):
        blame = Blame()
        with search.examining(job):
            case = replace(end, ref=job, state=state)
            try:
                blame = blame_for_wait(case, findings, search.new_budget(), cleared[place.line])
            except BudgetExhausted:
                search.note_doubts(job, [CUT_SHORT])
        if blame.changes:
            cause = findings[0]
            remedy = partial(first_remedy_of, end, job)
            yield Victim(
                job,
                JobHarm.WAITS,
                period.until,
                cause.summary,
                blame.operations,
                remedy,
                main_detail_of(cause),
                contributors=blame.contributors,
            )


def _in_turn(end: Case, waiting: Sequence[WaitingJob], search: HarmSearch) -> list[tuple[Place, WaitingJob]]:
    """Group the jobs by their line, each line in its order."""
    lines = defaultdict(list)
    for each in waiting:
        place = Place(each.job)
        if not search.is_late():
            with search.examining(each.job):
                place = place_among_equals(replace(end, ref=each.job, state=each.state))
        lines[place.line].append((place, each))
    return [entry for line in lines.values() for entry in sorted(line, key=lambda entry: entry[0].order)]
