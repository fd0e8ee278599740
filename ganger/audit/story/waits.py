"""The waits that a story tells: the job's waiting periods, each with its rejections and with what ended it.

Some rejections are in no such period. They are those of spare Pods, and those of a wait that took no time.
Such a wait lasts from its first rejection until its Pods get nodes, or a rejection has another cause.
"""

from bisect import bisect, bisect_left
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import dropwhile
from typing import Final

from msgspec import UNSET

from ganger.audit.periods.examination import Examination, key_of_cause
from ganger.audit.periods.items import PeriodActivity
from ganger.audit.periods.periods import JobPeriods, Period
from ganger.audit.periods.sweep import BURST_US
from ganger.audit.story.event_runs import PAUSE_US, EventRun
from ganger.domain import events as ev
from ganger.domain.kube.times import LATEST, SECOND
from ganger.history.read_object_changes import LifecycleChange
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.store.chain import StoredEvent

STARTED: Final = "it started"
CHOSEN: Final = "its nodes were chosen"
ADMITTED: Final = "it was admitted"
GREW: Final = "more of its Pods got nodes"
UNGATED: Final = "the gates were removed"
_CREATED: Final = "its Pods were created"
_RESUMED: Final = "it was resumed"
_RECOVERED: Final = "the problem cleared"
_DELETED: Final = "it was deleted"
_PODS_DELETED: Final = "its Pods were deleted"
OTHER_CAUSE: Final = "the cause changed"
"""What can end a wait, among others."""

GOT_ROOM: Final = (STARTED, CHOSEN, GREW, ADMITTED)
PASSED: Final = (*GOT_ROOM, _CREATED, _RESUMED, _RECOVERED)
"""The endings by which a job has passed its obstacle."""

UNTOLD: Final = ("", OTHER_CAUSE, _DELETED, _PODS_DELETED)
"""The endings that the next row says as well."""

_ENDINGS: Final = {LifecycleChange.EVICTED: "it was evicted", LifecycleChange.ENDED: "it finished"}
_RELEASES: Final = {LifecycleChange.ADMITTED: ADMITTED, LifecycleChange.RESUMED: _RESUMED}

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
    previous: "StoryWait | None" = None
    following: "StoryWait | None" = None

    @property
    def cause(self) -> Finding | None:
        found = self.period.examination
        return None if found is None else found.findings[0]

    @property
    def stage(self) -> Stage:
        return Stage.SCHEDULING if self.cause is None else self.cause.stage

    @property
    def key(self) -> Hashable:
        """Return what the waits have in common that are told as one."""
        if (found := self.period.examination) is not None:
            return self.is_spare, found.cause_key
        return self.is_spare, self.runs[0].similarity_key if self.runs else None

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
        return Moment(self.period.position, self.period.since) if last is None else _moment_of(last)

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


class WaitFinder:
    """Finds the waits among the `runs` of one object. `end` is the event after which nothing is a wait.

    `examine` asks `why` about a rejection that is in no waiting period.
    """

    def __init__(
        self,
        runs: Sequence[EventRun],
        job: JobPeriods,
        examine: Callable[[EventRun], Examination | None],
        deletion: StoredEvent | None,
        end: StoredEvent | None,
    ) -> None:
        self._runs = runs
        self._job = job
        self._examine = examine
        self._deletion = deletion
        self._last = LATEST if end is None else end.position
        self._positions = [each.position for each in job.periods]
        self._pending = list(_counts_of_pending_pods(runs))
        placing = (run for run in runs if any(each.is_on_node for each in run.pod_changes))
        self._first_on_node = next((run.first.position for run in placing), LATEST)
        self._of_periods = {
            index: StoryWait(period)
            for index, period in enumerate(job.periods)
            if period.activity is PeriodActivity.WAITING
        }
        self._outside: list[StoryWait] = []
        self._open: StoryWait | None = None

    def waits(self) -> list[StoryWait]:
        for number, run in enumerate(self._runs):
            self._end_wait_outside(number)
            if run.is_refusal and run.first.position <= self._last:
                self._add_refusal(number)
        self._end_spare_wait_with_its_run(LATEST)
        told = {index: wait for index, wait in self._of_periods.items() if wait.is_worth_telling}
        for index, wait in told.items():
            self._find_end(wait, index)
            wait.previous, wait.following = told.get(index - 1), told.get(index + 1)
        for wait in self._outside:
            self._take_rejections(wait)
        is_instant = len(self._job.periods) == 1 and not self._job.length(self._job.periods[0])
        if is_instant and self._outside:
            told.clear()
        elif is_instant and self._of_periods and not told:
            return self._wait_until_instant_end()
        waits = [*told.values(), *self._outside]
        return [each for each in waits if not self._is_sign_of_its_end(each)]

    def _wait_until_instant_end(self) -> list[StoryWait]:
        """Say what a job lacked that was taken down in the moment of its creation."""
        ends = (number for number in range(len(self._runs)) if self._ending_by(number, Stage.SCHEDULING))
        if not (number := next(ends, 0)) or (found := self._examine(self._runs[number - 1])) is None:
            return []
        period = replace(self._job.periods[0], examination=found)
        return [StoryWait(period, end=_moment_of(self._runs[number].first))]

    def _add_refusal(self, number: int) -> None:
        run = self._runs[number]
        wait = self._of_periods.get(self._index_of_period(run))
        if wait is None or not self._job.length(wait.period):
            self._add_refusal_outside(number)
        elif wait.cause is not None or run.is_scheduler_or_queue_refusal:
            wait.runs.append(run)

    def _index_of_period(self, run: EventRun) -> int:
        """Another program can report a cause a moment before the log shows the wait."""
        index = max(bisect(self._positions, run.first.position) - 1, 0)
        following = self._of_periods.get(index + 1)
        is_early = following is not None and following.period.since - run.first.at < SECOND
        return index + (is_early and not isinstance(run.payloads[0], ev.GroupAttempted))

    def _add_refusal_outside(self, number: int) -> None:
        run, wait = self._runs[number], self._open
        found = self._examine(run)
        if found is None and not run.is_scheduler_or_queue_refusal:
            return
        period = Period(PeriodActivity.WAITING, run.first.position, run.first.at, None, found)
        around = self._job.period_at(period.position) if self._job.periods else None
        new = StoryWait(period, [run], pending_pods=self._pending[number])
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
        self._close(_moment_of(run.first), OTHER_CAUSE)
        self._open = new
        self._outside.append(new)

    def _end_wait_outside(self, number: int) -> None:
        run = self._runs[number]
        self._end_spare_wait_with_its_run(run.first.at)
        if self._open is not None and (ending := self._ending_by(number, self._open.stage)):
            self._close(_moment_of(run.first), GREW if self._open.is_spare and ending == STARTED else ending)

    def _end_spare_wait_with_its_run(self, now: int) -> None:
        """A wait outside the job's waits ends, at the latest, with the period in which it began."""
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

    def _take_rejections(self, wait: StoryWait) -> None:
        if self._job.periods:
            around = self._job.period_at(wait.period.position)
            first, last = (
                bisect_left(around.rejections, position, key=lambda each: each.position)
                for position in (wait.period.position, wait.end.position if wait.end else LATEST)
            )
            wait.period.rejections = around.rejections[first:last]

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
                wait.end, wait.ending = _moment_of(run.first), UNGATED
                return
            if ending := self._ending_by(number, wait.stage):
                is_unbound = found is not None and found.findings[0].stage is Stage.BINDING
                wait.end = _moment_of(run.first)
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

    def _ending_by(self, number: int, stage: Stage) -> str | None:
        run = self._runs[number]
        return (
            _DELETED if run.first == self._deletion else _ending_text(stage, run, self._pending[number] > 0)
        )

    def _is_sign_of_its_end(self, wait: StoryWait) -> bool:
        """Whether the reports only announce an eviction, or the crash by which the job fails."""
        if not wait.runs or wait.end is None or wait.has_attempts:
            return False
        length = wait.end.now - wait.period.since
        if wait.ending == _ENDINGS[LifecycleChange.EVICTED]:
            return length < SECOND
        return (
            wait.ending == _ENDINGS[LifecycleChange.ENDED]
            and wait.stage is Stage.STARTUP
            and length < PAUSE_US
        )


def _goes_on(wait: StoryWait, new: StoryWait) -> bool:
    """A job that runs has no outlook, so only the cause counts."""
    if new.cause is None or wait.cause is None:
        return new.cause is None
    is_alike = key_of_cause(wait.cause) == key_of_cause(new.cause) or wait.cause.summary == new.cause.summary
    return is_alike and wait.is_spare == new.is_spare


def _moment_of(event: StoredEvent) -> Moment:
    return Moment(event.position, event.at)


def _counts_of_pending_pods(runs: Sequence[EventRun]) -> Iterator[int]:
    pending = set[str]()
    for run in runs:
        for change in run.pod_changes:
            (pending.add if change.is_pending else pending.discard)(change.pod)
        yield len(pending)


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
    return _RECOVERED if wait.stage is Stage.STARTUP else STARTED


def _ending_text(stage: Stage, run: EventRun, has_pending: bool) -> str | None:
    """Return how these events end a wait, such as `it started`; None if they do not."""
    is_early = stage in (Stage.CONTROLLER, Stage.QUEUE)
    match run.payloads[0]:
        case ev.GroupAttempted(outcome=outcome):
            return STARTED if outcome == "scheduled" else None
        case ev.PodBound() | ev.PodPlaced():
            goes_on = stage is Stage.STARTUP or (has_pending and stage is Stage.SCHEDULING)
            return None if goes_on else STARTED
        case ev.PodAdded():
            return _CREATED if stage in (Stage.CONTROLLER, Stage.CREATION) else None
        case ev.PodDeleted():
            goes_on = is_early or has_pending or stage is Stage.CREATION
            return None if goes_on else _DELETED if run.is_of_subject else _PODS_DELETED
        case ev.PodUpdated() if not run.is_bookkeeping and stage is Stage.SCHEDULING and not has_pending:
            return "its Pods ended"
        case ev.PodGroupDeleted():
            return _DELETED if run.is_of_subject else "one of its groups was deleted"
        case ev.VerdictObserved(status="True", condition=condition) if condition != "DisruptionTarget":
            return ADMITTED if is_early else None
        case _ if run.reports_restarted_pod:
            return "its containers ran again" if stage is Stage.STARTUP else None
        case _ if run.lifecycle_change is LifecycleChange.RECOVERED:
            return _RECOVERED if stage is Stage.STARTUP else None
        case _ if run.lifecycle_change is not None:
            return (_ENDINGS | _RELEASES if is_early else _ENDINGS).get(run.lifecycle_change)
        case _:
            return None
