"""Looks up the past of a story: the causes at its moments, and the rivals of its waits."""

from collections import Counter, deque
from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final, NamedTuple

from ganger.audit.periods.examination import as_its_attempt_saw_it, case_in, key_of_cause
from ganger.audit.periods.periods import JobPeriods, periods_of_job
from ganger.audit.periods.turns import KnownReasons, RefusalSign, WaitTurns
from ganger.audit.story.event_runs import EventRun, group_into_runs, pod_changes_by_position
from ganger.audit.story.rest_of_tree import lasting_changes_of_tree, root_above, without_attempts_for_others
from ganger.audit.story.steps import StoryStep, UnrefusedWait, build_steps
from ganger.audit.story.stop_rows import NumberedStop, stops_by_step
from ganger.domain import events as ev
from ganger.domain.errors import PluginError
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, WORKLOAD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.history.change_ranges import ChangeRanges
from ganger.history.excerpt import Excerpt
from ganger.history.followed_job import FollowedJob
from ganger.history.group_origins import GroupOrigins
from ganger.history.history import MAX_PAUSE_US
from ganger.history.lives import ObjectLife
from ganger.history.logged_rejections import LoggedRejection, RejectionReader
from ganger.history.preemptors import preemptors_in
from ganger.history.stops import stops_of_job
from ganger.interpreting.findings.changes import Blame
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.endless_jobs import EndlessJobs
from ganger.interpreting.findings.finding import Finding, Outlook, Stage
from ganger.interpreting.findings.stops import JobStops
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import keep_ownership_indexes
from ganger.interpreting.workloads.lives.runs import JobLife
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.doors.audit import (
    MAX_FOLLOWED_EVENTS,
    Rivals,
    find_endless_jobs,
    findings_and_outlook,
    findings_as_shown,
    findings_with_holders,
    rivals_in_kueue,
    rivals_on_nodes,
    search_for_changes,
)
from ganger.worker.cluster import Cluster

MAX_MOMENTS: Final = 25
"""Moments of a life at which causes are looked up, and waits of an item whose rivals are."""

_MAX_BLAMED_WAITS: Final = 3
"""A search for changes is costly, so only the last waits of the newest life get a search."""

_SETTLING_US: Final = SECOND
"""A wait without a rejection has its findings from so long after its beginning."""

_RIVAL_FINDERS: Final = {Stage.QUEUE: rivals_in_kueue, Stage.SCHEDULING: rivals_on_nodes}


class PastCases:
    """Builds Cases at past log positions, by replaying one State forward."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._state: State | None = None

    def case_at(self, ref: Ref, position: int) -> Case | None:
        """Return the Case of a job, group or Pod; None if it is absent. It is valid until the next call."""
        cluster, state = self._cluster, self._state
        if state is None or state.position > position:
            state = self._state = cluster.state_at(position)
        else:
            state = self._state = cluster.advance_state(state, position)
        keep_ownership_indexes(state, OwnerLookup.for_cluster(cluster))
        return case_in(cluster, state, state.at, ref)


class _KnownCause(NamedTuple):
    """The cause that was found at `position`, and the reasons that it explains."""

    position: int
    cause: Finding
    reasons: KnownReasons


class LaterCause(NamedTuple):
    """What blocked a job at the time `at`, after its wait had settled."""

    at: int
    cause: Finding


class PastJob:
    """Looks up what blocked a job at past log positions."""

    def __init__(self, excerpt: Excerpt) -> None:
        self.excerpt, cluster = excerpt, excerpt.cluster
        self._only_moment = (
            cluster.state.position
            if cluster.is_observed and is_snapshot_without_history(cluster.state)
            else None
        )
        self.is_snapshot = self._only_moment is not None
        self.titles, self.first_state = GroupOrigins(cluster), cluster.log.position_before_start()
        self._cases = PastCases(cluster)
        self._findings: dict[int, list[Finding]] = {}
        self._causes: dict[Hashable, _KnownCause] = {}
        self._turns = self._turns_of(())
        self._moments: set[int] = set()
        self._steps: dict[int, tuple[list[EventRun], list[StoryStep]]] = {}
        self._followed: dict[ObjectLife, FollowedJob] = {}
        self._failed_attempts: dict[ObjectLife, Counter[StoryStep]] = {}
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
        followed = self.followed(life)
        return followed.job.life(followed.pods, self.stops_of(life).stops)

    def periods_of(self, life: ObjectLife) -> JobPeriods:
        if life not in self._periods:
            self._periods[life] = periods_of_job(self.excerpt, life, self.job_life(life))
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
        with cluster.lock:
            if cluster.state.position == position:
                return stops_of_job(cluster, cluster.state, excerpt.ref)
        return stops_of_job(cluster, cluster.last_readable_state(position), excerpt.ref)

    def stops_of_step(self, step: StoryStep, life: ObjectLife) -> list[NumberedStop]:
        if life not in self._stops_by_step:
            after = self.excerpt.position_before_start
            _, steps = self.runs_and_steps_of(life, after)
            self._stops_by_step[life] = stops_by_step(self.stops_of(life).stops, steps, after)
        return self._stops_by_step[life].get(step, [])

    def failed_attempts_in(self, wait: StoryStep, life: ObjectLife) -> int:
        """Count the rejections of a wait; 0 in a snapshot, which has only the last rejection."""
        if self.is_snapshot:
            return 0
        if life not in self._failed_attempts:
            excerpt = self.excerpt
            after = excerpt.position_before_start
            _, steps = self.runs_and_steps_of(life, after)
            reader = RejectionReader(excerpt.cluster)
            rejections = reader.read_containing(life.events, after, excerpt.last_position, newest_first=False)
            self._failed_attempts[life] = _count_by_wait(rejections, steps)
        return self._failed_attempts[life][wait]

    def runs_and_steps_of(self, life: ObjectLife, after: int) -> tuple[list[EventRun], list[StoryStep]]:
        excerpt, events = self.excerpt, [each for each in life.events if each.position > after]
        if not events:
            return [], []
        if events[0].position not in self._steps:
            self._causes, self._moments, kind = {}, set(), excerpt.ref.kind
            self._turns = self._turns_of(life.events)
            runs = self._runs_of(life, events[0].position)
            if excerpt.kind is None or kind in (*SCHEDULED_KINDS, WORKLOAD.name):
                is_cut = (
                    excerpt.last_position == events[-1].position
                    and excerpt.last_position < excerpt.cluster.log.head().position
                )
                steps = build_steps(runs, self, life.deletion, is_cut=is_cut)
            else:
                steps = [StoryStep(None, [run]) for run in runs]
            self._steps[events[0].position] = runs, steps
        return self._steps[events[0].position]

    def _turns_of(self, events: Sequence[StoredEvent]) -> WaitTurns:
        last = max((each.position for each in events), default=0)
        return WaitTurns(self.excerpt.ref.namespace, events, ChangeRanges(self.excerpt.cluster, last))

    def _runs_of(self, life: ObjectLife, first: int) -> list[EventRun]:
        excerpt, events, others = self.excerpt, life.events, set[StoredEvent]()
        pod_changes = pod_changes_by_position(self.followed(life).stages)
        if (root := root_above(excerpt, events)) is not None:
            if root.kind == COMPOSITE_POD_GROUP.name:
                others = set(lasting_changes_of_tree(excerpt, root)).difference(events)
            events = sorted([*without_attempts_for_others(events, pod_changes), *others])
        asked = (each for each in events if each.position >= first)
        return group_into_runs(excerpt.cluster, asked, excerpt.ref.subject, pod_changes, others)

    def case_at(self, position: int) -> Case | None:
        """Return the job's Case at a log position; None if it is pruned, unreadable or absent.

        The Case is valid until the next call.
        """
        position = self._only_moment or position
        if position >= self.first_state:
            with left_out_if_unreadable():
                return self._case_of_job_or_declarer(position)
        return None

    def _case_of_job_or_declarer(self, position: int) -> Case | None:
        case = self._cases.case_at(self.excerpt.ref, position)
        lacks_pods = case is None or not case.job.pods
        if lacks_pods and (job := self.excerpt.declaring_job_at(position)) is not None:
            return self._cases.case_at(job, position)
        return case

    def findings_at(self, position: int) -> list[Finding]:
        position = self._only_moment or position
        if position not in self._findings:
            self._findings[position] = []
            if (case := self.case_at(position)) is not None:
                with left_out_if_unreadable():
                    self._findings[position] = findings_with_holders(as_its_attempt_saw_it(case))
        return self._findings[position]

    def cause_at(self, position: int) -> Finding | None:
        self._moments.add(self._only_moment or position)
        return (
            first_blocking_finding(self.findings_at(position)) if len(self._moments) <= MAX_MOMENTS else None
        )

    def cause_of(self, run: EventRun) -> Finding | None:
        """Return the finding that blocked the job at these events, by the rule of `periods/turns.py`."""
        sign = RefusalSign(run.objects[0][0], run.first.at, run.similarity_key)
        known = self._causes.get(sign.reasons)
        if len(self._moments) >= MAX_MOMENTS:
            return None if known is None else known.cause
        reasons = KnownReasons() if known is None else known.reasons
        if known is not None and reasons.explains(sign) and not self._is_outdated(known, run.settled):
            return known.cause
        cause = self.cause_at(run.settled)
        if cause is None:
            self._causes.pop(sign.reasons, None)
        else:
            reasons.add(sign, key_of_cause(cause), needs_change=cause.needs_change)
            self._causes[sign.reasons] = _KnownCause(run.settled, cause, reasons)
        return cause

    def _is_outdated(self, known: _KnownCause, position: int) -> bool:
        """Whether the wait had a turn since. A cause that may pass by itself also ends with other reasons.

        Nodes can come and go all day, so the turns of a lasting cause may use only half of the moments.
        """
        if not known.cause.needs_change:
            return known.position < max(self._moments) or self._turns.has_turn(known.position, position)
        if known.cause.stage is Stage.STARTUP or len(self._moments) >= MAX_MOMENTS // 2:
            return False
        return self._turns.has_turn(known.position, position)

    def return_of_node(self, run: EventRun) -> StoredEvent | None:
        """Return the change after which the node of the Pod in `run` was no longer lost, or None."""
        case = self.case_at(run.settled)
        pod = None if case is None else case.state.pods.get(run.objects[0][0].removeprefix("Pod/"))
        if pod is None:
            return None
        changes = self.excerpt.cluster.log.history(
            f"Node/{pod.node}", after=run.settled, until=self.excerpt.last_position
        )
        updates = (each for each in changes if each.type == ev.NodeUpdated.__name__)
        for update in list(islice(updates, MAX_MOMENTS)):
            if all(each.code != Code.STARTUP_NODE_NOT_READY for each in self.findings_at(update.position)):
                return update
        return None

    def earliest_unpruned_findings(self, position: int, end: StoredEvent | None) -> list[Finding]:
        """Return the findings at the first moment from `position` until `end` that is not pruned."""
        return self.findings_at(self._earliest_unpruned(position, end))

    def _earliest_unpruned(self, position: int, end: StoredEvent | None) -> int:
        is_retained = end is None or end.position > self.first_state
        return max(position, self.first_state) if is_retained else position

    def settled_position(self, wait: UnrefusedWait) -> int:
        """Return the position at which a wait has settled: the other Pods of a gang may follow at once."""
        last = self.excerpt.last_position if wait.end is None else wait.end.position - 1
        settled = self.excerpt.cluster.log.position_at(wait.since.at + _SETTLING_US)
        return min(max(settled, wait.since.position), last)

    def middle_position(self, wait: UnrefusedWait) -> int:
        """Return the log position halfway through a wait, or the last position if it has not ended."""
        if wait.end is None:
            return self.excerpt.last_position
        middle = self.excerpt.cluster.log.position_at((wait.since.at + wait.end.at) // 2)
        return min(max(middle, wait.since.position), wait.end.position - 1)

    def findings_of_step(self, step: StoryStep) -> list[Finding]:
        """Return the findings of the moment at which a step has settled. No later event changes them."""
        return self.findings_at(self._settled_position_of(step))

    def shown_findings_of(self, wait: StoryStep) -> list[Finding]:
        """Return the findings that `why` shows once a wait has settled. An attempt keeps its own."""
        position = self._settled_position_of(wait)
        findings = self.findings_at(position)
        case = None if wait.begins_with_attempt or not findings else self.case_at(position)
        if case is None:
            return findings
        with suppress(PluginError), left_out_if_unreadable():  # the blame of the wait reports the plugin
            return findings_as_shown(case, findings)
        return findings

    def _settled_position_of(self, step: StoryStep) -> int:
        """Return the end of a wait's first seconds, in which its other Pods are created and refused.

        If the wait is shorter, or its cause is over by then, return the first report that shows the cause.
        """
        first = self._first_position_with_cause(step, step.settling_runs)
        if first is None:
            return self._earliest_unpruned(step.runs[0].settled, step.end if step.stage else step.first_event)
        settles_at = step.first_event.at + MAX_PAUSE_US
        is_short = step.end is not None and step.end.at <= settles_at
        if step.stage is None or step.begins_with_attempt or is_short:
            return first
        position = min(self.excerpt.cluster.log.position_at(settles_at), self.excerpt.last_position)
        return position if position > first and self._has_cause_at(step, position) else first

    def late_cause_of(self, wait: StoryStep) -> LaterCause | None:
        """Return the cause of a wait if it was not yet found when the wait settled."""
        settled = first_blocking_finding(self.findings_of_step(wait))
        if settled is not None and key_of_cause(settled) == wait.key:
            return None
        position = self._first_position_with_cause(wait, wait.early_runs)
        return None if position is None else self._later_cause_at(position)

    def cause_in_middle_of(self, wait: UnrefusedWait) -> LaterCause | None:
        """Return the cause halfway through a wait, or at the end of the excerpt if the wait lasts."""
        position = max(self.middle_position(wait), self.settled_position(wait))
        is_retained = wait.end is None or wait.end.position > self.first_state
        return self._later_cause_at(max(position, self.first_state)) if is_retained else None

    def _later_cause_at(self, position: int) -> LaterCause | None:
        cause = first_blocking_finding(self.findings_at(position))
        return None if cause is None else LaterCause(self.time_at(position), cause)

    def time_at(self, position: int) -> int:
        """Return the time of the State that `case_at` has for a position."""
        log = self.excerpt.cluster.log
        position = self._only_moment or position
        event = next(log.search_positions([position]), None)
        return log.head_before_start().at if event is None else event.at

    def present_cause(self) -> tuple[Finding | None, bool]:
        """Return the main cause at the end of the excerpt, and whether waiting will not help."""
        findings, outlook = self.findings_at(self.excerpt.last_position), None
        if findings and (case := self.case_at(self.excerpt.last_position)) is not None:
            with suppress(PluginError), left_out_if_unreadable():  # the blame of the wait reports the plugin
                findings, outlook = findings_and_outlook(case, findings)
        return first_blocking_finding(findings), outlook is Outlook.STUCK

    def endless_jobs_at_end(self) -> EndlessJobs | None:
        """Return the endless jobs that keep the job stuck at the end of the excerpt, or None."""
        latest = self.findings_at(self.excerpt.last_position)
        case = self.case_at(self.excerpt.last_position)
        if case is None or not latest:
            return None
        try:
            with left_out_if_unreadable():
                return find_endless_jobs(case, latest)
        except PluginError:
            return None  # the blame of the wait reports the plugin
        return None

    def _first_position_with_cause(self, step: StoryStep, runs: Sequence[EventRun]) -> int | None:
        return next((run.settled for run in runs if self._has_cause_at(step, run.settled)), None)

    def _has_cause_at(self, step: StoryStep, position: int) -> bool:
        cause = first_blocking_finding(self.findings_at(position))
        return cause is not None and key_of_cause(cause) == step.key

    def blame_of_step(self, step: StoryStep, life: ObjectLife) -> Blame:
        """Return the changes that stopped the job in a step's wait."""
        if self.is_snapshot or life is not self.excerpt.object_lifetimes[-1]:
            return Blame()
        _, steps = self.runs_and_steps_of(life, self.excerpt.position_before_start)
        waits = [each for each in steps if each.stage is not None or each.unrefused]
        if not any(each is step for each in waits[-_MAX_BLAMED_WAITS:]):
            return Blame()
        position = self._position_to_blame(step)
        findings = self.findings_at(position)
        case = self.case_at(position) if any(each.needs_change for each in findings) else None
        return Blame() if case is None else search_for_changes(case, findings)

    def _position_to_blame(self, step: StoryStep) -> int:
        """Return the last position if a wait lasts. Otherwise avoid its end, which follows the repair."""
        if step.stage is None:
            return self.middle_position(step.unrefused[-1])
        if step.end is None:
            return self.excerpt.last_position
        settled = self._settled_position_of(step)
        return max(settled, self._first_position_with_cause(step, step.early_runs) or settled)

    def may_have_begun_earlier(self, wait: StoryStep) -> bool:
        """Return True if the wait may have begun before the start of the log or of the excerpt."""
        first = wait.runs[0].payloads[0]
        is_continued = isinstance(first, ev.GroupAttempted) and first.number > 1
        is_first = any(steps[0] is wait for _, steps in self._steps.values() if steps)
        return wait.first_event.position <= self.first_state or (is_continued and is_first)

    def rivals_during(self, wait: StoryStep, life: ObjectLife) -> Rivals:
        until = (self.excerpt.last_position, self.excerpt.end_time)
        until = until if wait.end is None else (wait.end.position - 1, wait.end.at)
        begin = min(max(wait.runs[0].settled, until[0] - MAX_FOLLOWED_EVENTS, self.first_state), until[0])
        if wait.stage not in _RIVAL_FINDERS or (case := self.case_at(begin)) is None:
            return Rivals()
        is_cut_off = begin > wait.runs[0].settled
        until = (max(until[0], case.state.position), until[1])
        since = case.state.at if is_cut_off else wait.first_event.at
        rivals = Rivals()
        with left_out_if_unreadable():
            rivals = _RIVAL_FINDERS[wait.stage](case, since, until)
        rivals.is_cut_off |= is_cut_off or self.may_have_begun_earlier(wait)
        earlier_stops = (stop for stop in self.stops_of(life).stops if stop.at <= until[1])
        rivals.exclude_from_overtakers(preemptors_in(earlier_stops))
        return rivals


def _count_by_wait(rejections: Iterable[LoggedRejection], steps: Sequence[StoryStep]) -> Counter[StoryStep]:
    """Count each rejection for the first wait that has not ended before it.

    A wait can begin just after its first rejection: with a member's own verdict, or once its cause is clear.
    The last wait also has the rejections just after its end, since the Pods of a deleted job outlive it.
    """
    every = (each for step in steps for each in (step, *step.repeats) if each.stage is not None)
    waits = deque(sorted(every, key=lambda wait: wait.first_event.position))
    counts = Counter[StoryStep]()
    if not waits:
        return counts
    wait = waits.popleft()
    for rejection in rejections:
        while waits and wait.end is not None and wait.end.position <= rejection.position:
            wait = waits.popleft()
        end = rejection.at if wait.end is None else wait.end.at
        if wait.first_event.at - MAX_PAUSE_US <= rejection.at <= end + MAX_PAUSE_US:
            counts[wait] += 1
    return counts


def first_blocking_finding(findings: list[Finding]) -> Finding | None:
    return next((each for each in findings if each.is_blocking), None)
