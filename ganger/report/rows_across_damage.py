"""Joins the two rows that a job has before and after an unreadable span of the log.

No job is charged for a time that the log does not show. So in the span, GPUs count only for the Pods that
still exist at its end, and waits do not count.
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from ganger.interpreting.job_life import JobState
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.interpreting.workloads.lives.standings import JobPeriod
from ganger.report.rows import GpuPeriod, JobRow, MissingPast


class RowBeforeSpan(NamedTuple):
    """The row of a job that was open when an unreadable span began, and the times of that span."""

    row: JobRow
    begin: int
    end: int

    def ended_in_span(self) -> JobRow:
        """Return the row of a job that is gone after the span. It may have started within the span."""
        before = self._cut_off()
        ended = replace(before, ended=before.ended or self.end, stage=JobState.ENDED)
        if before.started is None and before.ended is None:
            return replace(ended, missing_past=MissingPast(self.end, may_have_run=True))
        return ended

    def joined_with(self, after: JobRow) -> JobRow:
        """Return the row of a job that exists on both sides of the span."""
        before = self._cut_off()
        row = replace(
            after,
            id=before.id,
            created=before.created,
            preempted=(*before.preempted, *(each for each in after.preempted if each > self.end)),
            allocated=before.allocated + _periods_from(after.allocated, self.begin),
            lost=before.lost + _periods_from(after.lost, self.begin),
            waiting=before.waiting + _periods_from(after.waiting, self.end),
            stops=tuple(sorted((Counter(dict(before.stops)) + Counter(dict(after.stops))).items())),
            dated_stops=before.dated_stops + after.dated_stops,
        )
        if before.started is None:
            return row
        return replace(
            row,
            gpus=before.gpus,
            admitted=before.admitted,
            bound=before.bound,
            started=before.started,
            serves=before.serves,
            missing_past=before.missing_past,
            periods=(*before.periods, *self._periods_after_span(after)),
        )

    def _periods_after_span(self, after: JobRow) -> list[JobPeriod]:
        earlier = [replace(each, since=self.end) for each in after.periods if each.since <= self.end]
        return [*earlier[-1:], *(each for each in after.periods if each.since > self.end)]

    def _cut_off(self) -> JobRow:
        row = self.row
        return replace(
            row,
            allocated=_periods_until(row.allocated, self.begin),
            lost=_periods_until(row.lost, self.begin),
            waiting=_periods_until(row.waiting, self.begin),
            periods=(*row.periods, JobPeriod(self.begin, PeriodActivity.IDLE)),
        )


def _periods_until(periods: Iterable[GpuPeriod], at: int) -> tuple[GpuPeriod, ...]:
    return tuple(replace(each, end=max(at, each.begin)) if each.end is None else each for each in periods)


def _periods_from(periods: Iterable[GpuPeriod], at: int) -> tuple[GpuPeriod, ...]:
    return tuple(replace(each, begin=max(each.begin, at)) for each in periods if each.lasts_beyond(at))
