"""Puts the periods of a job into words for one reader."""

from collections.abc import Iterable
from typing import Final

from ganger.audit.periods.doubts import Doubt
from ganger.audit.periods.items import Life, LifePeriod, PeriodCause
from ganger.audit.periods.periods import MAX_EXAMINED_WAITS, JobPeriods, Period
from ganger.domain.kube.phrase import Audience
from ganger.domain.kube.times import SECOND, rfc3339_micro
from ganger.interpreting.workloads.lives.activity import PeriodActivity

_NOTES: Final = {
    Doubt.MANY_CHANGES: "So much changed during a wait that ganger examined it only from time to time.",
    Doubt.MANY_WAITS: f"Only the last {MAX_EXAMINED_WAITS} waits were examined. Set `until` to see others.",
    Doubt.UNFOLLOWED: "The events of other jobs during a wait were too many to follow, or damaged.",
    Doubt.NOT_LOGGED: "The log covers only a part of a wait, and its cause is that of this part.",
    Doubt.PRUNED: "What the job did before the log begins is unknown, and counts in no total. Its waits of "
    "that time are left out, and its runs rest only on the Pods that it still had.",
}


def render_life(job: JobPeriods, audience: Audience) -> Life:
    doubts = {each.doubt for each in job.periods}
    if job.has_unknown_past:
        doubts.add(Doubt.PRUNED)
    return Life(
        state=job.state,
        waited_seconds=job.length_of(PeriodActivity.WAITING) // SECOND,
        teardown_seconds=job.teardown // SECOND,
        ran_seconds=job.length_of(PeriodActivity.RUNNING) // SECOND,
        periods=tuple(render_period(each, audience) for each in job.periods),
        notes=tuple(note for doubt, note in _NOTES.items() if doubt in doubts),
    )


def render_period(period: Period, audience: Audience) -> LifePeriod:
    return LifePeriod(
        activity=period.activity,
        position=period.position,
        since=rfc3339_micro(period.since),
        until=None if period.until is None else rfc3339_micro(period.until),
        rejections=len(period.rejections),
        cause=_render_cause(period, audience),
        blockers=_masked(period.blockers.jobs, audience),
        victims=_masked(period.victims, audience),
        exact=period.doubt is None,
    )


def _render_cause(period: Period, audience: Audience) -> PeriodCause | None:
    found = period.opening
    if found is None or found.outlook is None:
        return None
    return PeriodCause(
        position=found.position,
        code=found.code,
        outlook=found.outlook,
        summary=audience.render_cause(found.summary),
        detail=audience.render_cause(found.detail),
    )


def _masked(jobs: Iterable[str], audience: Audience) -> tuple[str, ...]:
    return tuple(map(audience.mask_subject, jobs))
