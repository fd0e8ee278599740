"""The jobs that wait at the end of a period, and would start at once without some changes."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from ganger.domain.findings.changes import Blame
from ganger.why.answer.concluding import main_detail_of
from ganger.why.blame.search import CUT_SHORT
from ganger.why.blame.waiting_job import blame_for_wait
from ganger.why.counterfactuals.search_budget import BudgetExhausted
from ganger.why.operations.items import JobHarm
from ganger.why.operations.period import Period
from ganger.why.operations.stuck_jobs import WaitingJob, first_remedy_of
from ganger.why.operations.victims import HarmSearch, Victim


def delayed_jobs(period: Period, waiting: Sequence[WaitingJob], search: HarmSearch) -> Iterator[Victim]:
    end = period.end
    for job, state, findings in search.until_deadline("waiting jobs", waiting):
        blame = Blame()
        with search.examining(job):
            case = replace(end, ref=job, state=state)
            try:
                blame = blame_for_wait(case, findings, search.new_budget())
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
            )
