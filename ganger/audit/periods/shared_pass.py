"""Leads many waits through a log in one pass. A step costs nothing for a wait that it cannot concern."""

from collections.abc import Callable, Iterable, Sequence
from heapq import heapify, heappop, heappush, heapreplace
from operator import attrgetter

from ganger.audit.kept_results import KeptResults
from ganger.audit.periods.exposure import may_hit
from ganger.audit.periods.recorded_lists import RecordedLists
from ganger.audit.periods.sweep import Sweep
from ganger.audit.periods.waits import Wait, WaitFollower, WaitPart
from ganger.domain import events as ev
from ganger.history.times.moments import Moment
from ganger.store.errors import DamagedEvent
from ganger.store.skipped_damage import skip_or_raise


def cut_waits(
    sweep: Sweep, waits: Iterable[Wait], give_way: Callable[[], None] = lambda: None
) -> list[list[WaitPart]]:
    """Return the parts of each wait. The waits can be of many jobs.

    `give_way` is called before each step, and can end the work with an exception.
    """
    lists = RecordedLists(sweep.cluster.log)
    with KeptResults(sweep.cluster) as kept:
        followers = [WaitFollower(wait, sweep, lists, kept) for wait in waits]
        _follow_to_their_ends(sweep, sorted(followers, key=attrgetter("due")), give_way)
    return [each.parts for each in followers]


def _follow_to_their_ends(
    sweep: Sweep, followers: Sequence[WaitFollower], give_way: Callable[[], None]
) -> None:
    listeners = _Listeners(sweep)
    agenda = [(each.due, number) for number, each in enumerate(followers)]
    while agenda:
        give_way()
        due, number = agenda[0]
        if listeners.are_before(due):
            if listeners.fold_burst(min(due, listeners.next_stop())):
                agenda = [(followers[each].due, each) for _, each in agenda]
                heapify(agenda)
            continue
        follower = followers[number]
        follower.visit()
        listeners.update(follower)
        if follower.is_done:
            heappop(agenda)
        else:
            heapreplace(agenda, (follower.due, number))


def find_final_triggers(
    sweep: Sweep, waits: Iterable[Wait], final: Moment, give_way: Callable[[], None]
) -> list[bool]:
    """Return whether each wait has a trigger between its last bookmark and `final`, and move that bookmark.

    No job is examined, and the sweep does not pass `final`.
    """
    lists, kept = RecordedLists(sweep.cluster.log), KeptResults(sweep.cluster)
    followers = []
    for wait in waits:
        followers.append(WaitFollower(wait, sweep, lists, kept))
        give_way()
    joining = (each for each in followers if each.joins_at is not None and not each.has_final_trigger)
    listeners = _Listeners(sweep)

    def fold_until(position: int) -> None:
        while listeners.are_before(position):
            listeners.fold_burst(position)
            give_way()

    for follower in sorted((each for each in joining if each.due < final.position), key=attrgetter("due")):
        fold_until(follower.due)
        follower.visit()
        listeners.update(follower)
    fold_until(final.position)
    return [each.has_final_trigger for each in followers]


class _Listeners:
    """The waits whose cause the events of other jobs can change."""

    def __init__(self, sweep: Sweep) -> None:
        self._sweep = sweep
        self._followers: dict[int, WaitFollower] = {}
        """By their `id`."""
        self._stops: list[tuple[int, int]] = []
        """A heap of the positions at which the sweep has to stop, each with the `id` of a follower."""
        self._final_positions: set[int] = set()

    def update(self, follower: WaitFollower) -> None:
        """Add or remove a follower that has just had a visit."""
        if follower.is_done or not follower.listens:
            self._followers.pop(id(follower), None)
        elif id(follower) not in self._followers:
            self._followers[id(follower)] = follower
            self._final_positions.add(follower.final_position)
            heappush(self._stops, (0, id(follower)))

    def are_before(self, position: int) -> bool:
        reached = self._sweep.position
        return bool(self._followers) and reached is not None and reached < position

    def next_stop(self) -> int:
        """Return how far the sweep may go at once. There must be a listener."""
        position = self._sweep.position or 0
        while True:
            stop, key = self._stops[0]
            if key not in self._followers:
                heappop(self._stops)
            elif stop <= position:
                heapreplace(self._stops, (self._followers[key].next_stop_after(position), key))
            else:
                return stop

    def fold_burst(self, until: int) -> bool:
        """Fold the next burst. Return False if it cannot have changed when a wait is due."""
        sweep, followers = self._sweep, self._followers.values()
        changes_before = sweep.count_changes_of_stays()
        has_hit = False

        def follow(event: ev.Event) -> None:
            nonlocal has_hit
            if may_hit(event.payload):
                has_hit = True
                for each in followers:
                    each.follow(event)

        try:
            sweep.fold_burst(until, follow)
        except DamagedEvent as damage:
            skip_or_raise(damage)
            for each in followers:
                each.stop_listening()
            self._followers.clear()
            return False
        is_quiet = not has_hit and sweep.count_changes_of_stays() == changes_before
        if is_quiet and sweep.position not in self._final_positions:  # there, the bookmarks move on
            return False
        for each in followers:
            each.look_at_burst()
        return True
