"""Looks up the past of a story: the job's periods, its steps, and its Case at a moment."""

from bisect import bisect, bisect_left
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import Final

from ganger.audit.periods.blockers import rivals_at_end_of_wait
from ganger.audit.periods.examination import Examination, as_its_attempt_saw_it, case_of_excerpt, examine
from ganger.audit.periods.periods import JobPeriods, periods_of_job
from ganger.audit.periods.rest_of_tree import root_above
from ganger.audit.periods.sweep import Sweep
from ganger.audit.periods.victims import victims_of_attempts
from ganger.audit.story.attempts_for_others import without_attempts_for_others
from ganger.audit.story.endings import Endings
from ganger.audit.story.event_runs import EventRun, group_into_runs, pod_changes_by_position
from ganger.audit.story.side_waits import SideWaits
from ganger.audit.story.steps import StoryStep, build_steps, final_event
from ganger.audit.story.stop_rows import NumberedStop, stops_by_step
from ganger.audit.story.waits import PeriodWaits, StoryWait
from ganger.domain.errors import PluginError
from ganger.domain.kube.kinds import WORKLOAD
from ganger.domain.kube.phrase import always_visible
from ganger.domain.state.state import State
from ganger.history.excerpt import Excerpt
from ganger.history.followed_job import FollowedJob
from ganger.history.lives import ObjectLife
from ganger.history.preemptors import preemptors_in
from ganger.history.stops import stops_of_job
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.changes import Blame
from ganger.interpreting.findings.finding import Finding, Outlook, Stage
from ganger.interpreting.findings.stops import JobStops
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.lives.runs import JobLife
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.doors.audit import (
    MAX_FOLLOWED_EVENTS,
    Rivals,
    findings_and_outlook,
    findings_as_shown,
    findings_with_holders,
    rivals_in_kueue,
    search_for_changes,
)

_MAX_EXAMINED_REFUSALS: Final = 25
"""Rejections of a life that are examined although they are in no waiting period."""

_MAX_BLAMED_WAITS: Final = 3
"""A search for changes is costly, so only the last waits of the newest life get a search."""


class PastJob:
    """Looks up what blocked a job at past log positions. Its runs name only what the reader `sees`.

    A caller that has the State at the excerpt's end can give it as `last_state`.
    """

    def __init__(
        self, excerpt: Excerpt, sees: Callable[[str], bool] = always_visible, last_state: State | None = None
    ) -> None:
        self._last_state = last_state
        self._sees = sees
        self.excerpt, cluster = excerpt, excerpt.cluster
        self._only_moment = (
            cluster.state.position
            if cluster.is_observed and is_snapshot_without_history(cluster.state)
            else None
        )
        self.is_snapshot = self._only_moment is not None
        self.first_state = cluster.log.position_before_start()
        self._sweep = Sweep(cluster)
        self._findings: dict[int, list[Finding]] = {}
        self._steps: dict[ObjectLife, tuple[list[EventRun], list[StoryStep]]] = {}
        self._blames: dict[StoryWait, Blame] = {}
        self._followed: dict[ObjectLife, FollowedJob] = {}
        self._periods: dict[ObjectLife, JobPeriods] = {}
        self._stops: dict[ObjectLife, JobStops] = {}
        self._stops_by_step: dict[ObjectLife, dict[StoryStep, list[NumberedStop]]] = {}

    @property
    def can_run(self) -> bool:
        """Return True for a job, group or Pod."""
        return self.excerpt.kind is None or self.excerpt.ref.kind in SCHEDULED_KINDS

    def followed(self, life: ObjectLife) -> FollowedJob:
        if life not in self._followed:
            self._followed[life] = FollowedJob(self.excerpt, life)
        return self._followed[life]

    def job_life(self, life: ObjectLife) -> JobLife:
        return self.followed(life).life(self.stops_of(life).stops)

    def life_as_seen(self, life: ObjectLife) -> JobLife:
        """Return a life of which only the standings count. Only those of a service depend on its stops."""
        followed = self.followed(life)
        if any(each.is_service for each in followed.job.account.demands):
            return self.job_life(life)
        return followed.life()

    def periods_of(self, life: ObjectLife) -> JobPeriods:
        if life not in self._periods:
            job = self._periods[life] = periods_of_job(self.excerpt, life, self.job_life(life))
            for period in (each for each in job.periods if each.blockers.rivals.overtakers):
                until = period.since + job.length(period)
                earlier = (stop for stop in self.stops_of(life).stops if stop.at <= until)
                period.blockers.rivals.exclude_from_overtakers(preemptors_in(earlier))
        return self._periods[life]

    def stops_of(self, life: ObjectLife) -> JobStops:
        if life not in self._stops:
            self._stops[life] = self._read_stops(life)
        return self._stops[life]

    def _read_stops(self, life: ObjectLife) -> JobStops:
        excerpt = self.excerpt
        cluster = excerpt.cluster
        position = self._only_moment or excerpt.last_position
        is_newest = excerpt.uid is None and life is excerpt.object_lifetimes[-1]
        if life.deletion is not None and not is_newest:
            position = life.deletion.position - 1
        if not self.can_run or position < self.first_state:
            return JobStops()
        if self._last_state is None:
            with cluster.lock:
                if cluster.state.position == position:
                    return stops_of_job(cluster, cluster.state, excerpt.ref)
        elif self._last_state.position == position:
            return stops_of_job(cluster, self._last_state, excerpt.ref)
        return stops_of_job(cluster, cluster.last_readable_state(position), excerpt.ref)

    def stops_of_step(self, step: StoryStep, life: ObjectLife) -> list[NumberedStop]:
        if life not in self._stops_by_step:
            _, steps = self.runs_and_steps_of(life)
            after = self.excerpt.position_before_start
            self._stops_by_step[life] = stops_by_step(self.stops_of(life).stops, steps, after)
        return self._stops_by_step[life].get(step, [])

    def runs_and_steps_of(self, life: ObjectLife) -> tuple[list[EventRun], list[StoryStep]]:
        """Return what happened in a life since the start of the excerpt."""
        if life not in self._steps:
            self._steps[life] = self._find_runs_and_steps(life)
        return self._steps[life]

    def _find_runs_and_steps(self, life: ObjectLife) -> tuple[list[EventRun], list[StoryStep]]:
        excerpt, after = self.excerpt, self.excerpt.position_before_start
        if life.deletion is not None and life.events[-1].position <= after:
            return [], []
        has_periods = self.can_run and excerpt.ref.kind not in REPEATING_KINDS
        job = self.periods_of(life) if has_periods else JobPeriods(LifeState.UNKNOWN, (), excerpt.end_time)
        events, pod_changes = life.events, pod_changes_by_position(self.followed(life).stages)
        if root_above(excerpt, events) is not None:
            events = list(without_attempts_for_others(events, pod_changes))
        asked, cuts = (
            (each for each in events if each.position > after),
            [each.position for each in job.periods],
        )
        runs = group_into_runs(excerpt.cluster, asked, excerpt.ref.subject, pod_changes, cuts, self._sees)
        if not (self.can_run or excerpt.ref.kind == WORKLOAD.name):
            return runs, [StoryStep(None, [run]) for run in runs]
        end = final_event(runs, life.deletion)
        waits = self._waits_in(job, events, Endings(runs, life.deletion), end)
        return runs, build_steps(
            runs, [each for each in waits if each.runs or each.period.position > after], end
        )

    def _waits_in(
        self, job: JobPeriods, events: Sequence[StoredEvent], endings: Endings, end: StoredEvent | None
    ) -> list[StoryWait]:
        """Return the waits to tell. After the event `end`, nothing is a wait."""
        own = PeriodWaits(job, endings)
        side = SideWaits(job, endings, partial(self._examine_refusal, {}))
        for number, run in enumerate(endings.runs):
            side.follow(number)
            is_refusal = run.is_refusal and (end is None or run.first.position <= end.position)
            if is_refusal and not own.take_refusal(run):
                side.add_refusal(number)
        beside = side.waits()
        for wait in beside:  # the job's own periods have their victims already
            within = events[bisect_left(events, wait.runs[0].first) : bisect(events, wait.runs[-1].last)]
            victims = victims_of_attempts(self.excerpt.cluster, within)
            wait.period.victims = {victim: None for _, victim in victims}
        waits = [*own.waits(), *beside]
        if [(each.activity, job.length(each)) for each in job.periods] == [(PeriodActivity.WAITING, 0)]:
            waits = beside or waits or side.wait_until_instant_end()
        return [each for each in waits if not each.is_sign_of_its_end]

    def _examine_refusal(self, known: dict[int, Examination | None], run: EventRun) -> Examination | None:
        if len(known) < _MAX_EXAMINED_REFUSALS:
            known[run.settled] = None
            if (case := self.case_at(run.settled)) is not None:
                with left_out_if_unreadable():
                    found = examine(case)
                    known[run.settled] = found if found.findings[0].is_blocking else None
        return known.get(run.settled)

    def length_of(self, wait: StoryWait) -> int:
        period = wait.period
        return max((self.excerpt.end_time if period.until is None else period.until) - period.since, 0)

    def case_at(self, position: int) -> Case | None:
        """Return the job's Case at a log position; None if it is pruned, unreadable or absent.

        The Case is valid until the next call.
        """
        position = self._only_moment or position
        if position >= self.first_state:
            with left_out_if_unreadable():
                state = self._sweep.state_at(position)
                return case_of_excerpt(self.excerpt, state, state.at)
        return None

    def findings_at(self, position: int) -> list[Finding]:
        position = self._only_moment or position
        if position not in self._findings:
            self._findings[position] = []
            if (case := self.case_at(position)) is not None:
                with left_out_if_unreadable():
                    self._findings[position] = findings_with_holders(as_its_attempt_saw_it(case))
        return self._findings[position]

    def findings_of_wait(self, wait: StoryWait) -> list[Finding]:
        """Return the findings of a wait's examination, with the jobs that held the room at that moment."""
        if (found := wait.period.examination) is None:
            return []
        if (
            any(each.shortage for each in found.findings)
            and (case := self.case_at(found.position)) is not None
        ):
            with suppress(PluginError), left_out_if_unreadable():  # the blame of the wait reports the plugin
                return findings_as_shown(as_its_attempt_saw_it(case))
        return list(found.findings)

    @cached_property
    def present_findings(self) -> tuple[list[Finding], Outlook | None]:
        """The findings and the outlook at the end of the excerpt."""
        findings, outlook = self.findings_at(self.excerpt.last_position), None
        if findings and (case := self.case_at(self.excerpt.last_position)) is not None:
            with suppress(PluginError), left_out_if_unreadable():  # the blame of the wait reports the plugin
                findings, outlook = findings_and_outlook(case, findings)
        return findings, outlook

    def blame_of(self, wait: StoryWait) -> Blame:
        """Return the changes that stopped the job in a wait. If it lasts, they count up to the present."""
        if wait not in self._blames:
            self._blames[wait] = Blame() if self.is_snapshot else self._search_for_blame(wait)
        return self._blames[wait]

    def _search_for_blame(self, wait: StoryWait) -> Blame:
        _, steps = self.runs_and_steps_of(self.excerpt.object_lifetimes[-1])
        with_waits = [waits for step in steps if (waits := step.waits)]
        if not any(wait in waits for waits in with_waits[-_MAX_BLAMED_WAITS:]):
            return Blame()
        position = self.excerpt.last_position if wait.end is None else wait.settled
        findings = self.findings_at(position)
        case = self.case_at(position) if any(each.needs_change for each in findings) else None
        return Blame() if case is None else search_for_changes(case, findings)

    def rivals_between(self, after: int, end: Moment, stage: Stage) -> Rivals:
        """Return the jobs that used the job's nodes or quota from a position until just before `end`."""
        last = end.position - 1
        case = self.case_at(min(max(after, last - MAX_FOLLOWED_EVENTS, self.first_state), last))
        if case is not None:
            with left_out_if_unreadable():
                if stage is Stage.QUEUE:
                    return rivals_in_kueue(case, case.state.at, (max(last, case.state.position), end.now))
                return rivals_at_end_of_wait(self._sweep, case, last, end.now)
        return Rivals()


def first_blocking_finding(findings: list[Finding]) -> Finding | None:
    return next((each for each in findings if each.is_blocking), None)
