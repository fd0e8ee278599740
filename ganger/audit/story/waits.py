"""The waits that a story tells: the job's waiting periods, each with its rejections and its ending."""

from bisect import bisect, bisect_left
from collections.abc import Hashable
from dataclasses import dataclass, field
from itertools import dropwhile
from typing import Final

from msgspec import UNSET

from ganger.audit.periods.periods import JobPeriods, Period
from ganger.audit.periods.sweep import BURST_US
from ganger.audit.story.endings import (
    CHOSEN,
    EVICTED,
    FINISHED,
    OTHER_CAUSE,
    RECOVERED,
    STARTED,
    UNGATED,
    Endings,
)
from ganger.audit.story.event_runs import PAUSE_US, EventRun
from ganger.audit.story.items import LineKind
from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.store.chain import StoredEvent

_USUAL_DELAY_US: Final = 10 * SECOND
"""A cause that passes by itself within this time, such as a backoff, is not worth a line."""


@dataclass(eq=False)
class StoryWait:
    """A `period`, and the `runs` that refused the job in it. `end` is None while it lasts.

    `previous` and `following` are its neighbours, if only the cause changed between them.
    """

    period: Period
    runs: list[EventRun] = field(default_factory=list)
    is_spare: bool = False
    pending_pods: int = 0
    end: Moment | None = None
    ending: str = ""
    previous: StoryWait | None = None
    following: StoryWait | None = None

    @property
    def cause(self) -> Finding | None:
        found = self.period.examination
        return None if found is None else found.findings[0]

    @property
    def stage(self) -> Stage:
        return Stage.SCHEDULING if self.cause is None else self.cause.stage

    @property
    def kind(self) -> LineKind:
        if self.period.is_teardown:
            return LineKind.TEARDOWN
        return LineKind.SPARE_WAIT if self.is_spare else LineKind.WAIT

    @property
    def key(self) -> Hashable:
        """Return what the waits have in common that are told as one."""
        if (found := self.period.examination) is not None:
            return self.kind, found.cause_key
        return self.kind, self.runs[0].similarity_key if self.runs else None

    @property
    def settled(self) -> int:
        """Return the position up to which the job's events came with the beginning of the wait."""
        found = self.period.examination
        return self.period.position if found is None else found.position

    @property
    def last_refusal(self) -> Moment:
        """Return the last refusal by a scheduler or a queue, else the beginning. An Event can be late."""
        refusals = (run.last for run in self.runs if run.is_scheduler_or_queue_refusal)
        last = max(refusals, default=self.runs[0].first if self.runs else None)
        return Moment(self.period.position, self.period.since) if last is None else moment_of(last)

    @property
    def has_attempts(self) -> bool:
        return any(isinstance(run.payloads[0], ev.GroupAttempted) for run in self.runs)

    @property
    def is_worth_telling(self) -> bool:
        period = self.period
        if self.runs or period.until is None or period.victims:
            return True
        passes = period.examination is None or not period.examination.needs_change
        return period.until - period.since >= (_USUAL_DELAY_US + 1 if passes else PAUSE_US)

    @property
    def is_sign_of_its_end(self) -> bool:
        """Whether the reports only announce an eviction, or the crash by which the job fails."""
        if not self.runs or self.end is None or self.has_attempts:
            return False
        length = self.end.now - self.period.since
        if self.ending == EVICTED:
            return length < SECOND
        return self.ending == FINISHED and self.stage is Stage.STARTUP and length < PAUSE_US


class PeriodWaits:
    """Gives each waiting period of a `job` the runs that refused the job in it, and its ending."""

    def __init__(self, job: JobPeriods, endings: Endings) -> None:
        self._job = job
        self._endings = endings
        self._runs = endings.runs
        self._positions = [each.position for each in job.periods]
        self._of_periods = {
            index: StoryWait(period)
            for index, period in enumerate(job.periods)
            if period.activity is PeriodActivity.WAITING
        }

    def take_refusal(self, run: EventRun) -> bool:
        """Return False if the run is in no waiting period that has a length."""
        wait = self._of_periods.get(self._index_of_period(run))
        if wait is None or not self._job.length(wait.period):
            return False
        if wait.cause is not None or run.is_scheduler_or_queue_refusal:
            wait.runs.append(run)
        return True

    def waits(self) -> list[StoryWait]:
        told = {
            index: wait
            for index, wait in self._of_periods.items()
            if wait.is_worth_telling and not self._is_told_as_side_wait(wait.period)
        }
        for index, wait in told.items():
            self._find_end(wait, index)
            wait.previous, wait.following = told.get(index - 1), told.get(index + 1)
        return list(told.values())

    def _is_told_as_side_wait(self, period: Period) -> bool:
        """`take_refusal` leaves the rejections of a period without length to `SideWaits`."""
        return bool(period.rejections) and not self._job.length(period)

    def _index_of_period(self, run: EventRun) -> int:
        """Another program can report a cause a moment before the log shows the wait."""
        index = max(bisect(self._positions, run.first.position) - 1, 0)
        following = self._of_periods.get(index + 1)
        is_early = following is not None and following.period.since - run.first.at < SECOND
        return index + (is_early and not isinstance(run.payloads[0], ev.GroupAttempted))

    def _find_end(self, wait: StoryWait, index: int) -> None:
        """Name what ended a waiting period. A short delay may lie between it and the job's next step."""
        if (until := wait.period.until) is None:
            return
        later = dropwhile(self._is_passed_over, range(index + 1, len(self._positions)))
        following = next((self._job.periods[each] for each in later), None)
        found = None if following is None else following.examination
        reach = self._job.periods[-1].until if following is None else following.since
        first = bisect_left(self._runs, until - BURST_US, key=lambda run: run.first.at)
        for number in range(first, len(self._runs)):
            run = self._runs[number]
            if reach is not None and run.first.at > reach + BURST_US:
                break
            if run.first.position <= wait.settled:
                continue
            if _removes_gates(run, wait):
                wait.end, wait.ending = moment_of(run.first), UNGATED
                return
            if ending := self._endings.ending_by(number, wait.stage):
                is_unbound = found is not None and found.findings[0].stage is Stage.BINDING
                wait.end = moment_of(run.first)
                wait.ending = CHOSEN if ending == STARTED and is_unbound else ending
                return
        if following is None:
            wait.end = Moment(self._runs[-1].last.position, until)
        elif following.activity is PeriodActivity.WAITING:
            position = following.position if found is None else found.position
            wait.end, wait.ending = Moment(position + 1, following.since), OTHER_CAUSE
        else:
            wait.end = Moment(following.position + 1, following.since)
            wait.ending = _ending_without_event(wait, following)

    def _is_passed_over(self, index: int) -> bool:
        return index in self._of_periods and not self._of_periods[index].is_worth_telling


def moment_of(event: StoredEvent) -> Moment:
    return Moment(event.position, event.at)


def _removes_gates(run: EventRun, wait: StoryWait) -> bool:
    first = run.payloads[0]
    is_gated = wait.cause is not None and wait.cause.code == Code.SCHEDULING_GATES
    return (
        is_gated and isinstance(first, ev.PodUpdated) and first.object is not UNSET and first.deletion is None
    )


def _ending_without_event(wait: StoryWait, following: Period) -> str:
    if following.activity is PeriodActivity.SUSPENDED:
        return "it was suspended"
    if wait.cause is not None and wait.cause.code == Code.STARTUP_NODE_NOT_READY:
        return "its node was ready again"
    return RECOVERED if wait.stage is Stage.STARTUP else STARTED
