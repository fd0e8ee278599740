"""Joins the two rows that a job has before and after an unreadable span of the log.

The span counts like a gap of a record: what a job had at its beginning lasts until its end, at the time `at`.
"""

from collections import Counter
from collections.abc import Iterable

from msgspec.structs import replace

from ganger.domain.job_life import JobState
from ganger.report.rows import GpuPeriod, JobRow, MissingPast


def row_ended_in_span(before: JobRow, at: int) -> JobRow:
    """Return the row of a job that is gone after the span. It may have started within the span."""
    ended = replace(_cut_off(before, at), ended=before.ended or at, stage=JobState.ENDED)
    if before.started is None and before.ended is None:
        return replace(ended, missing_past=MissingPast(at, may_have_run=True))
    return ended


def join_rows(before: JobRow, after: JobRow, at: int) -> JobRow:
    """Return the row of a job that exists on both sides of the span."""
    earlier = _cut_off(before, at)
    row = replace(
        after,
        id=before.id,
        created=before.created,
        preempted=(*before.preempted, *(each for each in after.preempted if each > at)),
        allocated=earlier.allocated + _periods_from(after.allocated, at),
        lost=earlier.lost + _periods_from(after.lost, at),
        waiting=earlier.waiting + _periods_from(after.waiting, at),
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
        given_up=None,
        missing_past=before.missing_past,
        waits_after_stops=(*earlier.waits_after_stops, *_wait_from(after, at), *after.waits_after_stops),
    )


def _wait_from(after: JobRow, at: int) -> list[tuple[int, int | None]]:
    """Return the wait of a job that does not run at the span's end. In `after`, it is the first wait."""
    end = after.started or after.given_up or after.ended
    return [(at, end)] if end is None or end > at else []


def _cut_off(row: JobRow, at: int) -> JobRow:
    return replace(
        row,
        allocated=_periods_until(row.allocated, at),
        lost=_periods_until(row.lost, at),
        waiting=_periods_until(row.waiting, at),
        waits_after_stops=tuple((begin, end or at) for begin, end in row.waits_after_stops),
    )


def _periods_until(periods: Iterable[GpuPeriod], at: int) -> tuple[GpuPeriod, ...]:
    return tuple(replace(each, end=at) if each.end is None else each for each in periods)


def _periods_from(periods: Iterable[GpuPeriod], at: int) -> tuple[GpuPeriod, ...]:
    return tuple(replace(each, begin=max(each.begin, at)) for each in periods if each.lasts_beyond(at))
