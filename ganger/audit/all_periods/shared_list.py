"""Keeps the entries of one log for all readers, so that a job is examined again only if it has changed.

One reader computes at a time, and the others find its results. The list has a State of its own, and takes no
lock of the cluster.
"""

import threading
from collections import deque
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from ganger.audit.all_periods.entries import Entry, entries_of
from ganger.audit.all_periods.kept_waits import KeptWaits, TriggerWatch
from ganger.audit.all_periods.roster import JobName, JobRoster
from ganger.audit.periods.finality import final_moment
from ganger.audit.periods.recorded_lists import RecordedLists
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import LATEST, SECOND
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.worker.clocks import steady_us
from ganger.worker.cluster_view import ClusterView

MAX_NAMES: Final = 20_000
"""Beyond so many job names, those are forgotten whose jobs were over before the places of recent readers."""

_RECENT_READERS: Final = 1_000

_MAX_SKIPPED: Final = 20_000
"""If no reader needs so many events, loading a later State is cheaper than reading them."""

_REST_FACTOR: Final = 4
_MIN_REST_US: Final = SECOND // 2
_MAX_REST_US: Final = 3 * SECOND
"""For followers, the list rests for a multiple of the time that its last step took, within these limits."""


class _Progress(NamedTuple):
    """The list has the events up to the position `head` and the time `now`. It is final up to `final`."""

    head: int
    now: int
    final: Moment


class _Examined(NamedTuple):
    progress: _Progress
    entries: list[Entry]
    waits: KeptWaits | None

    @property
    def may_change_with_time(self) -> bool:
        """Whether a lasting wait can get another cause, or its blockers another order, without an event."""
        lasting = (each.period for each in self.entries if each.period and each.period.until is None)
        return any(
            period.examination is not None and (period.examination.may_pass or len(period.blockers.users) > 1)
            for period in lasting
        )

    def has_incomplete_period(self, after: Moment, last: Moment) -> bool:
        return any(
            after < each.place <= last
            for each in self.entries
            if each.period and each.period.has_only_final_fields
        )

    def has_entry(self, after: Moment, last: Moment) -> bool:
        return any(after < each.place <= last for each in self.entries)


class SharedPeriodList:
    """The periods of all jobs of a cluster. If its log `is_complete`, no event follows, and all is final.

    `known_jobs` are those that had a lasting period at the place of the first reader.
    """

    def __init__(
        self, cluster: ClusterView, *, is_complete: bool = False, known_jobs: Collection[Ref] = ()
    ) -> None:
        self.cluster = cluster
        self._is_complete = is_complete
        self._known_jobs = known_jobs
        self._lock = threading.Lock()
        self._progress = _Progress(0, 0, Moment(0, 0))
        self._rests_until = 0
        self._roster: JobRoster | None = None
        self._examined: dict[JobName, _Examined] = {}
        self._begins = 0
        self._watch = TriggerWatch(cluster)
        self._watched_until = self._progress
        self._asked: deque[int] = deque(maxlen=_RECENT_READERS)
        self._give_way: Callable[[], None] = lambda: None

    @contextmanager
    def reading(self, *, may_be_behind: bool, give_way: Callable[[], None]) -> Iterator[Moment]:
        """Wait for the other readers, and yield the place up to which `entries` can be asked for.

        `give_way` is called between the steps of a computation.
        """
        with self._lock:
            self._give_way = give_way
            is_resting = may_be_behind and self.cluster.clock.now() < self._rests_until
            if not is_resting:
                self._progress = self._read_progress()
            began = steady_us()
            yield self._progress.final
            if not is_resting:
                rest = min(max(_REST_FACTOR * (steady_us() - began), _MIN_REST_US), _MAX_REST_US)
                self._rests_until = self.cluster.clock.now() + rest

    def awaits_first_read(self) -> bool:
        """Whether periods are held back, because a recorder may still be reading the cluster."""
        if self._is_complete:
            return False
        return RecordedLists(self.cluster.log).start_at(self.cluster.clock.now()) is not None

    def entries(
        self,
        after: Moment,
        last: Moment,
        is_wanted: Callable[[str], bool],
        *,
        under_way_at: int | None = None,
    ) -> list[Entry]:
        """Return the entries of the wanted namespaces with places in (`after`, `last`], in no order.

        With `under_way_at`, only jobs count that had not ended by that position.
        """
        position = after.position if under_way_at is None else under_way_at
        roster = self._roster_from(min(position, self._progress.head))
        found = roster.active_after(position) if under_way_at is None else roster.present_after(position)
        arrived = max(last.position, position, roster.start)
        names = [each for each in found if each.arrivals[0] <= arrived and is_wanted(each.ref.namespace)]
        self._watch_waits(roster)
        outdated = [each for each in names if self._is_outdated(roster, each, after, last)]
        self._examine(roster, sorted(outdated, key=lambda each: (each.arrivals[0], each.ref)), after)
        return [each for name in names for each in self._examined[name].entries if after < each.place <= last]

    def end_of_step(self, after: int, is_wanted: Callable[[str], bool], at_least: int) -> int | None:
        """Return the position by which `at_least` unexamined jobs have arrived; None if fewer follow `after`.

        Each step is a pass through the log, so a step is as large as all earlier ones together.
        """
        names = self._roster_from(min(after, self._progress.head)).active_after(after)
        new = (each for each in names if each not in self._examined and is_wanted(each.ref.namespace))
        arrivals = sorted(each.arrivals[0] for each in new if each.arrivals[0] > after)
        count = max(at_least, len(self._examined))
        return arrivals[count] if count < len(arrivals) else None

    def _read_progress(self) -> _Progress:
        cluster = self.cluster
        clock, present = cluster.clock.now(), present_time(cluster)  # first, so that no event is missing
        settled = None if self._is_complete else max(final_moment(cluster.log, clock), self._progress.final)
        head = cluster.log.head()  # last, so that it has all events that are final
        now = max(present, head.at)
        # If a log that is over goes on, time alone can have begun periods since its present.
        final = Moment(head.position, LATEST) if settled is None else min(Moment(head.position, now), settled)
        return _Progress(head.position, now, final)

    def _watch_waits(self, roster: JobRoster) -> None:
        """Bring the watch of all waits up to the end of the log, whichever namespaces this reader wants."""
        if self._watched_until == self._progress:
            return
        watched = []
        for name in roster.changing_without_events:
            known = self._examined.get(name)
            if known is not None and known.waits is not None and known.waits.is_watched:
                known.waits.is_watched = name.touched <= known.progress.head and not name.has_silent_pod
                watched += [known.waits] if known.waits.is_watched else []
        head, now, final = self._progress
        self._watch.advance(watched, Moment(head, now), final, self._give_way)
        self._watched_until = self._progress

    def _is_outdated(self, roster: JobRoster, name: JobName, after: Moment, last: Moment) -> bool:
        """Whether a name may have other entries in a part of the list than those that were found."""
        known = self._examined.get(name)
        if known is None or known.has_incomplete_period(after, last):
            return True
        if known.progress == self._progress:
            return False
        if name.touched <= known.progress.head:
            if name not in roster.changing_without_events:
                return False
            is_quiet = known.progress.final.position == self._progress.head and not known.may_change_with_time
            if known.waits is not None and known.waits.is_watched:
                return not is_quiet and known.has_entry(after, last)
            if is_quiet and (known.waits is None or known.waits.lasting is None):
                return False
        return known.progress.final < last or known.has_entry(after, last)

    def _examine(self, roster: JobRoster, names: list[JobName], after: Moment) -> None:
        """Find the entries of some names. Only those after a place need be complete."""
        progress = self._progress
        waits = {name: self._waits_to_go_on_with(name, after) for name in names}
        for name, entries in entries_of(self.cluster, roster, waits, progress.now, self._give_way).items():
            if name.touched <= progress.final.position and not name.has_silent_pod:
                waits[name].begin_watch()
            self._examined[name] = _Examined(progress, entries, waits[name] if name.runs else None)

    def _waits_to_go_on_with(self, name: JobName, after: Moment) -> KeptWaits:
        known = self._examined.get(name)
        if known is None:
            return KeptWaits(self._progress.final)
        needed_from = min((each.place.now for each in known.entries if each.place > after), default=LATEST)
        return KeptWaits(self._progress.final, known.waits, needed_from)

    def _roster_from(self, position: int) -> JobRoster:
        """Return a roster from a position or earlier, which has read up to the end of the log."""
        begins = self.cluster.log.position_before_start()
        if begins != self._begins:  # a wait that began before a prune is cut from the new start
            self._examined.clear()
        start, self._begins = max(position, begins), begins
        roster, self._roster = self._roster, None  # a read that fails leaves nothing to build on
        if roster is None or not self._can_serve(roster, start):
            self._examined.clear()
            roster = JobRoster(self.cluster, start, self._known_jobs)
        roster.read_until(self._progress.head, self._give_way)
        self._asked.append(start)
        if len(roster) > MAX_NAMES:
            for name in roster.forget_oldest(len(roster) - MAX_NAMES // 2, min(self._asked)):
                self._examined.pop(name, None)
        self._roster = roster
        return roster

    def _can_serve(self, roster: JobRoster, start: int) -> bool:
        reached = roster.state.position
        is_overtaken = reached < self.cluster.log.position_before_start()
        return roster.start <= start <= reached + _MAX_SKIPPED and not is_overtaken
