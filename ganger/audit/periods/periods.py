"""Turns the life of a job into its periods.

The `periods` of a `JobLife` say when the job waited, ran and was suspended. Here each of these times gets
its position, a wait is cut by `waits.py`, and each rejection and victim goes to the period that had begun by
its position. Nothing here may look further ahead than `finality.py` allows.
"""

from bisect import bisect, bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, pairwise, zip_longest
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.audit.periods.blockers import Blockers
from ganger.audit.periods.cutter import LoggedTriggers, OwnEvent
from ganger.audit.periods.doubts import Doubt
from ganger.audit.periods.examination import Examination, case_of_excerpt
from ganger.audit.periods.job_needs import RelevantChanges, reasons_of
from ganger.audit.periods.log_times import LogTimes
from ganger.audit.periods.rest_of_tree import lasting_changes_of_tree, root_above
from ganger.audit.periods.shared_pass import cut_waits
from ganger.audit.periods.sweep import BURST_US, Sweep
from ganger.audit.periods.victims import PreemptionReports, reported_victims, victims_of_attempts
from ganger.audit.periods.waits import Wait, WaitPart
from ganger.audit.refusals.reader import RefusalReader
from ganger.domain import events as ev
from ganger.domain.kube.times import LATEST
from ganger.domain.state.state import State
from ganger.history.change_ranges import ChangeRanges
from ganger.history.excerpt import Excerpt
from ganger.history.gaps import gaps_between
from ganger.history.history import MAX_PAUSE_US
from ganger.history.lives import ObjectLife
from ganger.history.logged_rejections import LoggedRejection, RejectionReader
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.codes import Trait
from ganger.interpreting.findings.finding import Effect, Finding, Outlook, Stage
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.lives.runs import JobLife
from ganger.interpreting.workloads.lives.standings import JobPeriod, whole_periods
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.why.case.case import Case
from ganger.why.doors.audit import MAX_FOLLOWED_EVENTS, rivals_in_kueue

MAX_EXAMINED_WAITS: Final = 50
"""The waits of one story that are examined, the last ones."""

_WITHOUT_EFFECT: Final = (ev.Advised.__name__, ev.NodesHeld.__name__, ev.HoldPaused.__name__)
"""The events of a job that change none of its causes."""


@dataclass
class Period:
    """A time in which a job ran, was suspended, or waited with one cause. `until` is None while it lasts.

    A wait has the examination of its beginning as `opening`, if that found a cause, and perhaps a `doubt`
    about it. Its `examination` is the same, but while the job still lacks Pods, it counts those that exist.
    An idle period has an `ending` if the job had ended then, but went on later.
    `rejections` are those of schedulers. `victims` has the subjects of whole jobs as its keys.
    `examined` has the moments of all examinations of a wait.
    If it `has_only_final_fields`, what `finality.py` does not call final may be wrong.
    """

    activity: PeriodActivity
    position: int
    since: int
    until: int | None
    examination: Examination | None = None
    doubt: Doubt | None = None
    blockers: Blockers = field(default_factory=Blockers)
    rejections: list[LoggedRejection] = field(default_factory=list)
    victims: dict[str, None] = field(default_factory=dict)
    opening: Examination | None = None
    ending: LifeState | None = None
    is_teardown: bool = False
    has_only_final_fields: bool = False
    examined: Sequence[Moment] = ()

    @property
    def state(self) -> LifeState:
        """Return how the job stood in this period."""
        return self.ending or self.activity.state


class JobPeriods(NamedTuple):
    """The periods of a job up to the time `now`. They follow each other without a gap, until its `end`."""

    state: LifeState
    periods: Sequence[Period]
    now: int
    end: Moment | None = None
    known_since: int = 0
    """Totals count from this time on."""
    has_unknown_past: bool = False
    """Whether the job is older than `known_since`. All its periods of that time may be left out."""

    def length(self, period: Period) -> int:
        return max((self.now if period.until is None else period.until) - period.since, 0)

    def length_of(self, activity: PeriodActivity) -> int:
        counted = (each for each in self.periods if each.activity is activity and not each.is_teardown)
        return sum(max(self.length(each) - max(self.known_since - each.since, 0), 0) for each in counted)

    @property
    def teardown(self) -> int:
        """Return the length of the waits that no total counts, since the job ended soon after a run."""
        return sum(self.length(each) for each in self.periods if each.is_teardown)

    def period_at(self, position: int, at: int = LATEST) -> Period:
        """Return the period that had begun by an event, or else the first. There must be one.

        A period that time alone begins has the position of an earlier event, which is not part of it.
        """
        begun = bisect(self.periods, (position, at), key=attrgetter("position", "since"))
        return self.periods[max(begun - 1, 0)]


def periods_of_job(excerpt: Excerpt, history: ObjectLife, life: JobLife) -> JobPeriods:
    """Return the periods of one object of an excerpt, for its story."""
    changes = ChangeRanges(excerpt.cluster, excerpt.last_position)
    return periods_of_jobs([JobOutline(excerpt, history, life, changes, MAX_EXAMINED_WAITS)])[0]


def periods_of_jobs(jobs: Sequence[JobOutline]) -> list[JobPeriods]:
    """Return the periods of some jobs of one cluster. Their waits are examined in the order of the log."""
    sweep = Sweep(jobs[0].excerpt.cluster)
    parts = iter(cut_waits(sweep, (wait for job in jobs for wait in job.waits.values())))
    every = [job.with_parts({index: next(parts) for index in job.waits}) for job in jobs]
    windows = [job.positions_of_preempting(each, sweep.times) for job, each in zip(jobs, every, strict=True)]
    reports = PreemptionReports(sweep.cluster.log, chain.from_iterable(windows))
    for job, periods, positions in zip(jobs, every, windows, strict=True):
        job.add_victims(periods, reports.within(positions))
    _add_rivals_in_queues(jobs, every, sweep)
    return every


class JobOutline:
    """What the events of a job show without a State: its uncut periods, and the `waits` among them by index.

    Jobs can share their `changes`. With `max_waits`, earlier waits lose their cause as the log grows.
    """

    def __init__(
        self,
        excerpt: Excerpt,
        history: ObjectLife,
        life: JobLife,
        changes: ChangeRanges,
        max_waits: int | None = None,
    ) -> None:
        self.excerpt = excerpt
        self._history = history
        self._life = life
        self._log = log = excerpt.cluster.log
        self._start = log.position_before_start()
        self._is_snapshot = excerpt.cluster.is_observed and is_snapshot_without_history(excerpt.cluster.state)
        reader = RejectionReader(excerpt.cluster)
        self.rejections = list(
            reader.read_containing(history.events, 0, excerpt.last_position, newest_first=False)
        )
        self._triggers = LoggedTriggers(
            self._own_events(), RelevantChanges(excerpt.ref.namespace, history.events, changes)
        )
        self._periods = list(self._uncut_periods())
        waiting = [at for at, each in enumerate(self._periods) if each.activity is PeriodActivity.WAITING]
        self.waits: dict[int, Wait] = {}
        skipped = 0 if max_waits is None else max(len(waiting) - max_waits, 0)
        for index in waiting[:skipped]:
            self._periods[index].doubt = Doubt.MANY_WAITS
        for index in waiting[skipped:]:
            if (wait := self._wait_at(index)) is not None:
                self.waits[index] = wait
        self._end = self._periods.pop() if self._periods and self._periods[-1].ending else None

    @property
    def first_position(self) -> int:
        return self._history.events[0].position

    def index_at(self, position: int, at: int) -> int:
        """Return the index of the uncut period that had begun by an event, or else of the first."""
        return max(bisect(self._periods, (position, at), key=attrgetter("position", "since")) - 1, 0)

    def case_in(self, state: State, now: int) -> Case | None:
        return case_of_excerpt(self.excerpt, state, now)

    def with_parts(self, parts: dict[int, list[WaitPart]]) -> JobPeriods:
        periods = []
        for index, period in enumerate(self._periods):
            periods += self._cut(period, parts[index]) if index in parts else [period]
        end = None if self._end is None else Moment(self._end.position, self._end.since)
        state = (self._end and self._end.ending) or self._life.state
        known_since = self._life.known_since
        has_unknown_past = any(each.since < known_since for each in periods)
        periods = _without_unknown_waits(periods, known_since)
        job = JobPeriods(state, periods, self.excerpt.end_time, end, known_since, has_unknown_past)
        if periods:
            for rejection in self.rejections:
                job.period_at(rejection.position, rejection.at).rejections.append(rejection)
        return job

    def add_victims(self, job: JobPeriods, reports: Sequence[ev.Event]) -> None:
        cluster, events = self.excerpt.cluster, self._history.events
        victims = chain(victims_of_attempts(cluster, events), reported_victims(cluster, events, reports))
        for position, victim in victims if job.periods else ():
            job.period_at(position, self._time_of(position)).victims[victim] = None

    def positions_of_preempting(self, job: JobPeriods, times: LogTimes) -> list[range]:
        """Return where another program may have reported that it preempted for the job."""
        if not self.excerpt.cluster.state.is_observe_only or self._is_snapshot:
            return []
        return [
            self._positions_of_preempting(each, times)
            for each in job.periods
            if not each.has_only_final_fields
        ]

    def _positions_of_preempting(self, period: Period, times: LogTimes) -> range:
        """A job preempts while it waits, unless it is stuck. The reports can be a little early or late."""
        is_stuck = period.examination is not None and period.examination.outlook is Outlook.STUCK
        until = period.since
        if period.activity is PeriodActivity.WAITING and not is_stuck:
            until = self.excerpt.end_time if period.until is None else period.until
        last = min(times.position_at(until + MAX_PAUSE_US), self.excerpt.last_position)
        return range(
            max(times.position_at(period.since - MAX_PAUSE_US), last - MAX_FOLLOWED_EVENTS), last + 1
        )

    def _own_events(self) -> list[OwnEvent]:
        reasons = {at: reasons_of(each) for each in self.rejections for at in each.events}
        events = {each for each in self._history.events if each.type not in _WITHOUT_EFFECT}
        if (root := root_above(self.excerpt, self._history.events)) is not None:
            first = self._history.events[0].position
            events.update(
                each for each in lasting_changes_of_tree(self.excerpt, root) if each.position > first
            )
        refusals = RefusalReader(self.excerpt.cluster, list(Stage)).read_containing(self._history.events)
        refused = {each.position for each in refusals}
        return sorted(
            OwnEvent(each.position, each.at, reasons.get(each.position), each.position in refused)
            for each in events
        )

    def _uncut_periods(self) -> Iterator[Period]:
        """Yield the waits, runs, suspensions and endings. A job that ends at once has a period, too."""
        steps, position = whole_periods(self._life.periods), self._history.events[0].position
        if steps and steps[0].ending is not None:
            steps.insert(0, JobPeriod(steps[0].since, self._life.counts[0].activity.told_as))
        for step, following in zip_longest(steps, steps[1:]):
            position = max(position, self._position_of(step))
            until = None if following is None else following.since
            yield Period(
                step.activity, position, step.since, until, ending=step.ending, is_teardown=step.is_teardown
            )

    def _position_of(self, step: JobPeriod) -> int:
        """Return the job's first event at a time, or for an ending its last; without one, the log's position.

        A rejection does not count. If the log has no event at that time, a later one has told of it.
        """
        events, since = self._triggers.events, step.since
        first, end = (search(events, since, key=attrgetter("at")) for search in (bisect_left, bisect))
        if own := [each.position for each in events[first:end] if each.reasons is None]:
            return own[0] if step.ending is None else own[-1]
        position = min(self._log.position_at(since), self.excerpt.last_position)
        is_told_late = self._life.periods[
            bisect_left(self._life.periods, since, key=attrgetter("since"))
        ].is_told_late
        is_late = end < len(events) and (is_told_late or self._time_of(position) != since)
        return events[end].position if is_late else position

    def _wait_at(self, index: int) -> Wait | None:
        """Return the part of a wait that the log covers; None if there is none, or it started at once."""
        period, excerpt = self._periods[index], self.excerpt
        until = excerpt.end_time if period.until is None else period.until
        following = self._periods[index + 1] if period.until is not None else None
        ends_in_run = following is not None and following.activity is PeriodActivity.RUNNING
        first, last = max(period.position, self._start), excerpt.last_position
        end = last + 1 if following is None else following.position
        rejected = [each.position for each in self._triggers.rejections_in(first - 1, end - 1)]
        if ends_in_run and until - period.since < MAX_PAUSE_US and not rejected:
            return None
        if self._is_snapshot:
            first = last = excerpt.cluster.position
        elif period.until is not None:
            last = min(max([self._log.position_at(until - 1), *rejected]), last)
        seen = self._time_of(first)
        if seen - period.since > MAX_PAUSE_US or self._has_gap(period.since, until):
            period.doubt = Doubt.NOT_LOGGED
        if first > last or (self._is_snapshot and period.until is not None):
            return None
        return Wait(
            first=Moment(first, max(seen, period.since)),
            last=last,
            until=until,
            is_over=period.until is not None,
            ends_in_run=ends_in_run,
            triggers=self._triggers,
            case_in=self.case_in,
        )

    def _time_of(self, position: int) -> int:
        event = next(self._log.search_positions([position]), None)
        return self._log.head_before_start().at if event is None else event.at

    def _has_gap(self, since: int, until: int) -> bool:
        if self.excerpt.cluster.state.observed is None or until - since <= MAX_PAUSE_US:
            return False
        gaps = (each.gap for each in gaps_between(self._log, since + BURST_US, until - MAX_PAUSE_US))
        return any(gap.cause not in ("listing", "notServed") for gap in gaps)

    def _cut(self, wait: Period, parts: Sequence[WaitPart]) -> list[Period]:
        periods = [
            Period(
                PeriodActivity.WAITING,
                part.first.position,
                part.first.now,
                wait.until,
                part.recount or part.examination,
                part.doubt or wait.doubt,
                part.blockers,
                opening=part.examination,
                is_teardown=wait.is_teardown,
                has_only_final_fields=part.has_only_final_fields,
                examined=part.examined,
            )
            for part in parts
        ]
        periods[0].position, periods[0].since = wait.position, wait.since
        for period, following in pairwise(periods):
            period.until = following.since
        return periods


def _without_unknown_waits(periods: list[Period], known_since: int) -> list[Period]:
    """Leave out the waits before a prune, in which the job may have run with Pods that the log has lost."""
    first = 0
    for index, period in enumerate(periods):
        if period.since < known_since:
            period.doubt = Doubt.PRUNED
            if period.activity is PeriodActivity.WAITING:
                period.since = min(known_since, period.until or LATEST)
                first = index + (period.since == period.until and period is not periods[-1])
    return periods[first:]


def _lacks_quota(cause: Finding) -> bool:
    """A job that waits behind another lacks nothing itself, and its cause names that job."""
    if cause.stage is not Stage.QUEUE or cause.has(Trait.BEHIND_OTHERS):
        return False
    return cause.is_contention or cause.is_unmodelled or cause.status is Effect.WAITS


def _add_rivals_in_queues(jobs: Sequence[JobOutline], every: Sequence[JobPeriods], sweep: Sweep) -> None:
    """Give each wait for quota its rivals. Kueue's ledger reads the log itself, up to the end of the wait."""
    waits = [
        (found.position, job, period)
        for job, periods in zip(jobs, every, strict=True)
        for period in periods.periods
        if not period.has_only_final_fields
        and (found := period.examination) is not None
        and _lacks_quota(found.findings[0])
    ]
    for position, job, period in sorted(waits, key=lambda each: each[0]):
        until = job.excerpt.end_time if period.until is None else period.until
        last = max(min(sweep.cluster.log.position_at(until), job.excerpt.last_position), position)
        first = max(position, last - MAX_FOLLOWED_EVENTS)
        with left_out_if_unreadable():
            state = sweep.state_at(first)
            if (case := job.case_in(state, state.at)) is not None:
                rivals = rivals_in_kueue(case, state.at if first > position else period.since, (last, until))
                rivals.is_cut_off |= first > position
                period.blockers.rivals.merge(rivals)
