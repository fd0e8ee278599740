"""Cuts a wait where its cause or its outlook changes.

`why` is asked at the beginning of a wait, and after each possible change of its cause. `cutter.py` lists
these triggers. No rejection need follow when a cause passes, so these trigger an examination, too:

- an event of a Pod that comes or goes, if it can reach the present cause (`exposure.py`);
- the end of a usual delay, if the cause is one that passes with time.

The triggers of one burst share an examination: at its last rejection before a retry, or else at its end.
A cause that does not outlast its burst gets no part, unless ganger or a queue has rejected the job for it.
No examination passes over an attempt that has other reasons, so each rejection has the cause of its part.

If a trigger of another job has changed nothing, the next such trigger is put off until `CALM_US` have passed,
or until the job is rejected. After `MAX_EXAMINATIONS`, the examinations move apart, so that their number
grows only with the logarithm of the wait's length. The same holds after `MAX_FOLLOWED_EVENTS`, from where
other jobs are not followed. `shared_pass.py` leads many waits through the log at once.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import takewhile
from typing import Final, NamedTuple

from ganger.audit.kept_results import KeptResults
from ganger.audit.periods.blockers import Blockers, BlockerSearch
from ganger.audit.periods.bookmarks import Bookmark, Bookmarks, with_cause_only
from ganger.audit.periods.cutter import Cutter, LoggedTriggers, OwnEvent, is_same_cause
from ganger.audit.periods.doubts import Doubt
from ganger.audit.periods.examination import Examination, examine_once
from ganger.audit.periods.exposure import Reach
from ganger.audit.periods.recorded_lists import RecordedLists
from ganger.audit.periods.sweep import BURST_US, Sweep
from ganger.domain import events as ev
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.state.state import State
from ganger.history.history import MAX_PAUSE_US
from ganger.history.times.decisions import end_of_decision, start_of_decision
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.codes import Code, Trait, codes_with
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.why.case.case import Case
from ganger.why.doors.audit import MAX_FOLLOWED_EVENTS

MAX_EXAMINATIONS: Final = 40

CALM_US: Final = 15 * SECOND
"""In a busy cluster, other jobs may change the cause of each waiting job in each second."""

_LATE_PAUSE_SHARE: Final = 4
"""Beyond that number, an examination holds for this fraction of the wait so far."""

_DELAYS_US: Final = tuple(seconds * SECOND for seconds in (61, 301, 601, 3601))
"""Just after the times for which `why` lets a program act, or a scheduler keeps nodes."""


class Wait(NamedTuple):
    """A time in which a job waited: from `first`, until the time `until`. `last` is its last position.

    `case_in` returns the job's Case in a State at a time; None if the job is absent. The wait is cut from
    the last of its `bookmarks` on, and gets further ones.
    Parts that begin after the time `needed_until` may be left out.
    """

    first: Moment
    last: int
    until: int
    is_over: bool
    ends_in_run: bool
    triggers: LoggedTriggers
    case_in: Callable[[State, int], Case | None]
    bookmarks: Bookmarks | None = None
    needs_blockers: bool = True
    needed_until: int = LATEST


@dataclass
class WaitPart:
    """A part of a wait with one cause. `recount` is a later examination of a job that still lacks Pods.

    `examined` has the moments of all its examinations, unless it comes from a bookmark.
    """

    first: Moment
    examination: Examination | None
    doubt: Doubt | None = None
    blockers: Blockers = field(default_factory=Blockers)
    recount: Examination | None = None
    has_only_final_fields: bool = False
    examined: list[Moment] = field(default_factory=list)


class _Appointment(NamedTuple):
    """The job is examined at `position`, because of a `trigger`. Without `now`, at that position's time."""

    position: int
    trigger: Moment
    now: int | None = None
    is_foreign: bool = False


class WaitFollower:
    """Follows one wait. It needs a `visit` at the position `due`, and while it `listens`, each event."""

    def __init__(self, wait: Wait, sweep: Sweep, lists: RecordedLists, kept: KeptResults) -> None:
        self.parts: list[WaitPart] = []
        self.is_done = False
        self.joins_at: int | None = None
        """The position from which it listens again, if it goes on from a bookmark."""
        self._wait = wait
        self._sweep = sweep
        self._log = sweep.cluster.log
        self._lists = lists
        self._kept = kept
        self._listens_until = wait.first.position + MAX_FOLLOWED_EVENTS
        self._state: State | None = None
        """The State of the sweep, while the follower listens."""
        self._looked_at = 0
        self._cutter = Cutter(wait.triggers)
        self._search: BlockerSearch | None = None
        self._examined = Moment(wait.first.position - 1, wait.first.now)
        self._last_event_trigger = wait.first.now
        self._count = 0
        self._calm_until = 0
        self._end_of_attempt = 0
        self._hit: Moment | None = None
        self._has_foreign_trigger = False
        self._bookmarks = wait.bookmarks
        """None from the first examination on that is not final."""
        self._next: _Appointment | None = None
        if wait.bookmarks is not None and wait.bookmarks.marks:
            self._go_on_from(wait.bookmarks.marks[-1])
        else:
            self._next = self._appointment_for(wait.first)

    @property
    def final_position(self) -> int:
        return 0 if self._bookmarks is None else self._bookmarks.final.position

    @property
    def has_final_trigger(self) -> bool:
        return self._bookmarks is None or bool(self._next and self._bookmarks.is_final(self._next.trigger))

    @property
    def due(self) -> int:
        if self.joins_at is not None:
            return self.joins_at
        if self._has_needed_parts:
            return self._last_needed
        return self._wait.last if self._next is None else self._next.position

    @property
    def _has_needed_parts(self) -> bool:
        """Whether only another job can still begin a part that is needed."""
        needed = self._wait.needed_until
        return needed < self._wait.until and (self._next is None or self._next.trigger.now > needed)

    @cached_property
    def _last_needed(self) -> int:
        return min(self._sweep.times.position_at(self._wait.needed_until), self._wait.last)

    @property
    def listens(self) -> bool:
        return self._state is not None

    def next_stop_after(self, position: int) -> int:
        """Return how far the sweep may go at once: not beyond what is final, or an attempt of the job."""
        if self._end_of_attempt <= position:
            self._end_of_attempt = self._end_of_attempt_after(position)
        if self.final_position > position:
            return min(self.final_position, self._end_of_attempt)
        return self._end_of_attempt

    def _end_of_attempt_after(self, position: int) -> int:
        """Return where ganger's next rejection of the job ends; without one, a position after the wait."""
        rejection = next(self._wait.triggers.rejections_in(position, self._wait.last), None)
        if rejection is None or self._sweep.cluster.state.is_observe_only:
            return max(position, self._wait.last) + 1
        return end_of_decision(self._log, rejection.position)

    def follow(self, event: ev.Event) -> None:
        assert self._state is not None
        if self._hit is None and self._cutter.exposure.is_hit_by(self._state, event.payload):
            self._hit = Moment(event.position, event.at)

    def look_at_burst(self) -> None:
        """Bring the next examination forward if another job has caused a trigger."""
        state = self._state
        if state is None or self._has_foreign_trigger:
            return
        stay = self._cutter.trigger_of_stays(self._sweep, self._looked_at, state.position)
        self._looked_at = state.position
        foreign = min(filter(None, (self._hit, stay)), default=None)
        if self._bookmarks is not None and state.position <= self.final_position:
            looked_at = None if foreign else state.position
            self._bookmarks.put(self._bookmarks.marks[-1]._replace(looked_at=looked_at, foreign=foreign))
        if foreign is not None:
            self._take_foreign_trigger(foreign)

    def _take_foreign_trigger(self, foreign: Moment) -> None:
        self._has_foreign_trigger = True
        trigger = self._after_calm(foreign)
        if trigger is None or (self._next is not None and self._next.trigger.now <= trigger.now):
            return
        if found := self._appointment_for(trigger):
            # The sweep cannot go back. Where it has stopped depends on the other waits, so take the furthest.
            end_of_burst = self._sweep.times.position_at(foreign.now + BURST_US)
            reachable = min(end_of_burst, self.due, self._end_of_attempt_after(found.trigger.position - 1))
            self._next = found._replace(position=max(found.position, reachable), is_foreign=True)

    def _after_calm(self, foreign: Moment) -> Moment | None:
        """Return when the trigger of another job counts; None if the wait ends before."""
        if foreign.now >= self._calm_until:
            return foreign
        rejection = next(self._wait.triggers.rejections_in(foreign.position, self._wait.last), None)
        if rejection is not None and rejection.at <= self._calm_until + BURST_US:
            return Moment(rejection.position, rejection.at)
        return self._put_off(foreign, self._calm_until)

    def stop_listening(self) -> None:
        """Go on with the logged triggers alone, since the events of other jobs are too many or damaged."""
        if self._state is not None:
            self._end_search(self._state.at)
        self._state = None
        self.parts[-1].doubt = Doubt.UNFOLLOWED
        self.parts[-1].blockers.rivals.is_cut_off = True

    def visit(self) -> None:
        appointment = self._next
        if self.joins_at is not None:
            self._join(self.joins_at)
        elif self._has_needed_parts:
            self.is_done = True
        elif appointment is None:
            self._finish()
        else:
            self._keep(appointment)

    def _go_on_from(self, mark: Bookmark) -> None:
        self.parts = [
            WaitPart(first, found, doubt, has_only_final_fields=True) for first, found, doubt in mark.parts
        ]
        self._cutter = Cutter(self._wait.triggers, mark.cutter)
        self._examined, self._last_event_trigger = mark.examined, mark.last_event_trigger
        self._count, self._calm_until = mark.examinations, mark.calm_until
        if mark.is_done:
            return
        self._plan()
        assert self._bookmarks is not None
        self._bookmarks.put(mark._replace(cutter=self._cutter.memory(self.final_position)))
        if mark.foreign is not None:
            self._take_foreign_trigger(mark.foreign)
        if mark.looked_at is not None and mark.looked_at < self.due:
            self.joins_at = mark.looked_at

    def _join(self, position: int) -> None:
        self.joins_at, self._looked_at = None, position
        with left_out_if_unreadable():
            self._state = self._sweep.state_at(position)

    def _finish(self) -> None:
        wait, bookmarks = self._wait, self._bookmarks
        self._end_search(wait.until)
        self.is_done = True
        if bookmarks is not None and wait.is_over and bookmarks.is_final(Moment(wait.last + 1, wait.until)):
            bookmarks.put(self._bookmark()._replace(is_done=True))

    def _keep(self, appointment: _Appointment) -> None:
        state, case, examination = self._examine(appointment)
        found = examination if examination is not None and examination.explains_wait else None
        if appointment.is_foreign and is_same_cause(self.parts[-1].examination, found):
            self._calm_until = appointment.trigger.now + CALM_US
        self._note(self._holds_from(appointment.trigger, examination), found)
        self._cutter.note(found, appointment.trigger.position, appointment.position)
        self._state = None
        if state is not None and case is not None and found is not None:
            self._listen(state, case, found, appointment)
        now = appointment.now or max(appointment.trigger.now, 0 if state is None else state.at)
        self._examined = Moment(appointment.position, now)
        self.parts[-1].examined.append(self._examined)
        if appointment.now is None:
            self._last_event_trigger = now
        self._count += 1
        self._hit, self._has_foreign_trigger = None, False
        self._plan()
        if self._bookmarks is not None and self._bookmarks.is_final(appointment.trigger):
            self._bookmarks.put(self._bookmark())
        else:
            self._bookmarks = None

    def _plan(self) -> None:
        trigger = self._next_logged_trigger()
        self._next = self._delay_before(trigger, self._cutter.found)
        if self._next is None and trigger is not None:
            self._next = self._appointment_for(trigger)

    def _bookmark(self) -> Bookmark:
        memory = self._cutter.memory(self.final_position)
        return Bookmark(
            parts=tuple((each.first, with_cause_only(each.examination), each.doubt) for each in self.parts),
            cutter=memory._replace(found=with_cause_only(memory.found)),
            examined=self._examined,
            last_event_trigger=self._last_event_trigger,
            examinations=self._count,
            calm_until=self._calm_until,
            looked_at=self._looked_at if self.listens else None,
        )

    def _examine(self, at: _Appointment) -> tuple[State | None, Case | None, Examination | None]:
        with left_out_if_unreadable():
            state = self._sweep.state_at(at.position)
            case = self._wait.case_in(state, at.now or state.at)
            found = None if case is None else examine_once(case, self._kept)
            return state, case, found
        return None, None, None

    def _holds_from(self, trigger: Moment, examination: Examination | None) -> Moment:
        """Return the moment from which an examination counts, which is usually its trigger.

        But a job can start at the end of that burst, and be stopped at once. Until then, it has waited.
        """
        if examination is None or examination.outlook is not None:
            return trigger  # the job has not started
        if not self.parts or examination.at <= trigger.now:
            return trigger
        return Moment(self._sweep.times.position_at(examination.at - 1) + 1, examination.at)

    def _note(self, trigger: Moment, found: Examination | None) -> None:
        """Begin a part at `trigger` if the cause is new."""
        parts = self.parts
        if parts and is_same_cause(parts[-1].examination, found):
            if found is not None and found.code == Code.SCHEDULING_MINIMUM and not self._wait.is_over:
                counted = parts[-1].recount or parts[-1].examination
                if counted is not None and counted.summary != found.summary:  # else its findings stay
                    parts[-1].recount = found
            return
        fits_now = found is not None and found.code == Code.SCHEDULING_FITS_NOW
        if parts and fits_now and not self._sweep.cluster.state.is_observe_only:
            return  # ganger's backoff of a few seconds belongs to the cause of the rejection
        if parts and self._can_replace_cause(trigger):
            trigger, self._search = parts.pop().first, None
            if parts and is_same_cause(parts[-1].examination, found):
                return
        elif parts:
            self._end_search(trigger.now)
        bookmarks = self._wait.bookmarks
        is_ahead = bookmarks is not None and not bookmarks.is_final(trigger)
        parts.append(WaitPart(trigger, found, has_only_final_fields=is_ahead and bool(parts)))

    def _can_replace_cause(self, trigger: Moment) -> bool:
        """Whether a trigger is in the burst that began the last cause, before the job was rejected for it.

        An attempt cannot have failed for a cause that came later. A recorded verdict can, since a recorder
        may see it before the change that led to it. For a queue's, that is so if the job seemed to fit.
        """
        part = self.parts[-1]
        if trigger.now - part.first.now > BURST_US:
            return False
        if part.examination is None:
            return True
        rejections = self._wait.triggers.rejections_in(part.first.position - 1, trigger.position - 1)
        if not self._sweep.cluster.state.is_observe_only:
            return not any(rejections)
        seemed_to_fit = part.examination.code in codes_with(Trait.SEEMS_TO_FIT)
        return seemed_to_fit or not any(each.is_refusal for each in rejections)

    def _end_search(self, until: int) -> None:
        if self._search is not None:
            with left_out_if_unreadable():
                self.parts[-1].blockers.merge(self._search.result(until))
        self._search = None

    def _listen(self, state: State, case: Case, found: Examination, appointment: _Appointment) -> None:
        if found.exposure.reach is Reach.NONE:
            self._end_search(appointment.trigger.now)
            return
        if appointment.position >= self._listens_until:
            self.stop_listening()
            return
        since = max(appointment.trigger.now, self.parts[-1].first.now)
        if self._wait.needs_blockers and not self.parts[-1].has_only_final_fields:
            self._search = self._search or BlockerSearch(self._sweep)
            with left_out_if_unreadable():
                self._search.go_on_with(state, case, found, since)
        self._state, self._looked_at = state, state.position

    def _next_logged_trigger(self) -> Moment | None:
        """Return the cutter's next trigger, or an earlier moment from which other jobs were not seen."""
        trigger = self._cutter.next_logged_trigger(self._wait.last)
        if self._cutter.exposure.reach is Reach.NONE or self._wait.last < self._listens_until:
            return trigger
        position = self._listens_until
        if self._examined.position >= position:
            if not self._wait.is_over and self._end_of_pause() > self._wait.until:
                return trigger
            position = max(self._sweep.times.position_at(self._end_of_pause()), self._examined.position) + 1
        if position > self._wait.last:
            return trigger
        unseen = Moment(position, self._time_of(position))
        return min(trigger or unseen, unseen)

    def _time_of(self, position: int) -> int:
        return next((each.at for each in self._log.search_positions([position])), self._examined.now)

    def _delay_before(self, trigger: Moment | None, found: Examination | None) -> _Appointment | None:
        """Return the examination at the end of the next delay, if that comes before `trigger`."""
        if found is None or not found.may_pass or self._count >= MAX_EXAMINATIONS:
            return None
        ends = (self._last_event_trigger + delay for delay in _DELAYS_US)
        end = next((each for each in ends if each > self._examined.now), None)
        if end is None or end + BURST_US >= (self._wait.until if trigger is None else trigger.now):
            return None
        position = min(max(self._sweep.times.position_at(end), self._examined.position), self._wait.last)
        return _Appointment(position, Moment(position, end), end)

    def _appointment_for(self, trigger: Moment) -> _Appointment | None:
        """Return when to examine the job after a trigger; None if the trigger only ends the wait."""
        wait, trigger = self._wait, self._with_its_rejection(trigger)
        if self._count >= MAX_EXAMINATIONS and (paused := self._end_of_pause()) > trigger.now + BURST_US:
            self.parts[-1].doubt = Doubt.MANY_CHANGES
            if (later := self._put_off(trigger, paused)) is None:
                return None
            trigger = later
        settled = trigger.now + BURST_US
        end = min(max(self._sweep.times.position_at(settled), trigger.position), wait.last)
        rejections = [
            each for each in wait.triggers.rejections_in(trigger.position - 1, end) if each.at >= trigger.now
        ]
        if rejections:
            end = self._end_of_round(rejections)
        elif self._is_repair(trigger):
            return None
        if self._sweep.cluster.state.is_observe_only and end != wait.last:
            end = min(max(end, self._lists.end_at(self._time_of(trigger.position))), wait.last)
        return _Appointment(end, trigger)

    def _with_its_rejection(self, trigger: Moment) -> Moment:
        """Move a trigger to the job's own rejection if it is a part of that decision, as a nomination is."""
        earlier = self._wait.triggers.rejections_in(self._examined.position, trigger.position - 1)
        at_once = [each.position for each in earlier if each.at == trigger.now]
        if at_once and start_of_decision(self._log, trigger.position) == at_once[-1]:
            return Moment(at_once[-1], trigger.now)
        return trigger

    def _end_of_round(self, rejections: Sequence[OwnEvent]) -> int:
        """Return where those of a burst's rejections end that share the examination of the first.

        A gang's shortest backoff is as long as a burst, and a retry after it may have another cause.
        Another scheduler's reasons become more exact within a burst, but each of ganger's attempts is whole.
        """
        first = rejections[0]
        if first.is_refusal:  # the object that reports it follows at the same time
            return min(self._sweep.times.position_at(first.at), self._wait.last)
        shared = [each for each in rejections if each.at - first.at < BURST_US]
        if not self._sweep.cluster.state.is_observe_only:
            shared = list(takewhile(lambda each: each.reasons == first.reasons, shared))
        return end_of_decision(self._log, shared[-1].position)

    def _put_off(self, trigger: Moment, time: int) -> Moment | None:
        """Return a trigger as if it came at a later time; None if the wait is no longer than that."""
        if time + BURST_US >= self._wait.until:
            return None
        return Moment(min(max(self._sweep.times.position_at(time), trigger.position), self._wait.last), time)

    def _end_of_pause(self) -> int:
        return self._examined.now + (self._examined.now - self._wait.first.now) // _LATE_PAUSE_SHARE

    def _is_repair(self, trigger: Moment) -> bool:
        """Whether a trigger without a rejection comes so late in the wait that it leads to no further cause.

        In the burst that began a cause, an examination can replace that cause. Only a rejection may do
        that in the seconds that Pods take to start.
        """
        wait = self._wait
        if not (self.parts and wait.is_over):
            return False
        is_starting = wait.ends_in_run and self._can_replace_cause(trigger)
        return wait.until - trigger.now <= (MAX_PAUSE_US if is_starting else BURST_US)
