"""The row of a job as it was at an earlier time. No log is folded for it, so the past costs no more."""

from collections import Counter
from collections.abc import Iterable

from msgspec.structs import replace

from ganger.interpreting.job_life import JobState
from ganger.interpreting.workloads.lives.standings import JobPeriod
from ganger.report.rows import GpuPeriod, JobRow


def job_as_of(job: JobRow, at: int) -> JobRow:
    """Return the row without what happened after `at`. Its size, queue and labels stay the latest."""

    def known(time: int | None) -> int | None:
        return time if time is not None and time <= at else None

    def cut(periods: Iterable[GpuPeriod]) -> tuple[GpuPeriod, ...]:
        begun = (each for each in periods if each.begin <= at)
        return tuple(replace(each, end=None) if each.lasts_beyond(at) else each for each in begun)

    later_stops = Counter(stop.cause for stop in job.dated_stops if stop.at > at)
    past = replace(
        job,
        admitted=known(job.admitted),
        bound=known(job.bound),
        started=known(job.started),
        ended=known(job.ended),
        serves=known(job.serves),
        preempted=tuple(each for each in job.preempted if each <= at),
        allocated=cut(job.allocated),
        waiting=cut(job.waiting),
        lost=tuple(each for each in job.lost if not each.lasts_beyond(at)),
        stops=tuple((Counter(dict(job.stops)) - later_stops).items()),
        dated_stops=tuple(stop for stop in job.dated_stops if stop.at <= at),
        periods=_periods_as_of(job.periods, at),
    )
    return past if past == job else replace(past, stage=_stage_of(past))


def _periods_as_of(periods: Iterable[JobPeriod], at: int) -> tuple[JobPeriod, ...]:
    """A wait is a teardown only once the job has ended."""
    begun = [each for each in periods if each.since <= at]
    return (*begun[:-1], *(replace(each, is_teardown=False) for each in begun[-1:]))


def _stage_of(job: JobRow) -> JobState:
    """Return the stage that the times of a row show. They do not tell where a job waits after a stop."""
    if job.ended is not None:
        return JobState.ENDED
    if any(end is None for _, end in job.waits_after_stops):
        return JobState.SCHEDULING
    if job.started is not None:
        return JobState.RUNNING
    if job.bound is not None:
        return JobState.STARTING
    return JobState.QUEUED if job.admitted is None else JobState.SCHEDULING
