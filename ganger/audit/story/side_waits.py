"""Rejections that are in no waiting period, and so are no wait of the job.

They are those of spare Pods, those of an object without periods such as a CronJob, and those that took no
time. A period has one cause for an instant, but a saved watch has a whole life in one. Such a wait ends when
its Pods get nodes, with another cause, or with the period around it.
"""

from bisect import bisect, bisect_left
from collections.abc import Callable
from dataclasses import replace
from itertools import zip_longest

from ganger.audit.periods.examination import Examination
from ganger.audit.periods.periods import JobPeriods, Period
from ganger.audit.story.endings import (
    GREW,
    OTHER_CAUSE,
    STARTED,
    Endings,
)
from ganger.audit.story.event_runs import EventRun
from ganger.audit.story.waits import StoryWait, moment_of
from ganger.domain.kube.times import LATEST
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.lives.activity import PeriodActivity


class SideWaits:
    """Follows the runs of one object in their order. `examine` asks `why` about a rejection."""

    def __init__(
        self, job: JobPeriods, endings: Endings, examine: Callable[[EventRun], Examination | None]
    ) -> None:
        self._job = job
        self._endings = endings
        self._runs = endings.runs
        self._examine = examine
        self._positions = [each.position for each in job.periods]
        placing = (run for run in self._runs if any(each.is_on_node for each in run.pod_changes))
        self._first_on_node = next((run.first.position for run in placing), LATEST)
        self._waits: list[StoryWait] = []
        self._open: StoryWait | None = None

    def waits(self) -> list[StoryWait]:
        self._end_with_its_period(LATEST)
        for wait, following in zip_longest(self._waits, self._waits[1:]):
            self._take_rejections(wait, following)
        return self._waits

    def wait_until_instant_end(self) -> list[StoryWait]:
        """Say what a job lacked that was taken down in the moment of its creation, without a rejection."""
        ends = (each for each in range(len(self._runs)) if self._endings.ending_by(each, Stage.SCHEDULING))
        if not (number := next(ends, 0)) or (found := self._examine(self._runs[number - 1])) is None:
            return []
        period = replace(self._job.periods[0], examination=found)
        return [StoryWait(period, end=moment_of(self._runs[number].first))]

    def add_refusal(self, number: int) -> None:
        run, wait = self._runs[number], self._open
        around = self._job.period_at(run.first.position) if self._job.periods else None
        is_suspended = around is not None and around.activity is PeriodActivity.SUSPENDED
        found = None if is_suspended else self._examine(run)
        if found is None and not run.is_scheduler_or_queue_refusal:
            return
        period = Period(PeriodActivity.WAITING, run.first.position, run.first.at, None, found)
        new = StoryWait(period, [run], pending_pods=self._endings.pending[number])
        new.is_spare = (
            around is not None
            and around.activity is PeriodActivity.RUNNING
            and new.pending_pods > 0
            and run.first.position > self._first_on_node
        )
        if wait is not None and _goes_on(wait, new):
            wait.runs.append(run)
            wait.pending_pods = max(wait.pending_pods, new.pending_pods)
            return
        self._close(moment_of(run.first), OTHER_CAUSE)
        self._open = new
        self._waits.append(new)

    def follow(self, number: int) -> None:
        """End the open wait if this run, or the time before it, does."""
        run = self._runs[number]
        self._end_with_its_period(run.first.at)
        if self._open is not None and (ending := self._endings.ending_by(number, self._open.stage)):
            self._close(moment_of(run.first), GREW if self._open.is_spare and ending == STARTED else ending)

    def _end_with_its_period(self, now: int) -> None:
        if self._open is None or not self._job.periods:
            return
        index = max(bisect(self._positions, self._open.period.position), 1)
        until = self._job.periods[index - 1].until
        is_followed = index < len(self._positions)
        if until is not None and (until < now or (is_followed and self._open.is_spare and until == now)):
            position = self._positions[index] if is_followed else self._runs[-1].last.position
            self._close(Moment(position, max(until, self._open.period.since)), "")

    def _close(self, end: Moment, ending: str) -> None:
        if (wait := self._open) is not None:
            wait.end, wait.ending, wait.period.until, self._open = end, ending, end.now, None

    def _take_rejections(self, wait: StoryWait, following: StoryWait | None) -> None:
        if self._job.periods:
            around = self._job.period_at(wait.period.position)
            end = wait.end.position if wait.end else LATEST
            if following is not None:  # it can begin in the last instant of the period that ends this wait
                end = min(end, following.period.position)
            first, last = (
                bisect_left(around.rejections, position, key=lambda each: each.position)
                for position in (wait.period.position, end)
            )
            wait.period.rejections = around.rejections[first:last]


def _goes_on(wait: StoryWait, new: StoryWait) -> bool:
    before, found = wait.period.examination, new.period.examination
    if before is None or found is None:
        return found is None
    return found.has_cause_of(before) and wait.is_spare == new.is_spare
