"""Decides how long an examination of a waiting job holds: until the next *turn*. A turn is

1. an event of the job itself. A rejection is a turn only if its reasons are new;
2. a change of the cluster that concerns the job (`JobNeeds`);
3. a change of the Pods that stay on the nodes which the present cause is about (`exposure.py`).

`waits.py` asks `why` after each turn.
"""

from bisect import bisect
from collections.abc import Hashable, Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.audit.periods.examination import Examination
from ganger.audit.periods.exposure import Exposure
from ganger.audit.periods.sweep import Sweep
from ganger.audit.periods.turns import WaitTurns
from ganger.history.times.moments import Moment

_POSITION: Final = attrgetter("position")


class OwnEvent(NamedTuple):
    """An event of the waiting job. That of a rejection has its `reasons`, without figures and names."""

    position: int
    at: int
    reasons: Hashable = None


class JobTurns(NamedTuple):
    """What can be a turn for a job, as far as the log shows it without a State."""

    events: Sequence[OwnEvent]
    changes: WaitTurns

    def events_in(self, after: int, last: int) -> Iterator[OwnEvent]:
        first, end = (bisect(self.events, each, key=_POSITION) for each in (after, last))
        return (self.events[index] for index in range(first, end))

    def rejections_in(self, after: int, last: int) -> Iterator[OwnEvent]:
        return (each for each in self.events_in(after, last) if each.reasons is not None)


class CutterMemory(NamedTuple):
    """What a `Cutter` knows. Its next logged turn is `turn`, or else lies after the position `searched`."""

    found: Examination | None = None
    position: int = 0
    reasons: frozenset[Hashable] = frozenset()
    searched: int = 0
    turn: Moment | None = None


class Cutter:
    """Has the latest examination of a wait, as `found`, and finds the next turn."""

    def __init__(self, turns: JobTurns, memory: CutterMemory | None = None) -> None:
        memory = memory or CutterMemory()
        self.found = memory.found
        self._turns = turns
        self._position, self._searched, self._turn = memory.position, memory.searched, memory.turn
        self._reasons = set(memory.reasons)
        """The reasons of rejections that the cause explains."""

    @property
    def exposure(self) -> Exposure:
        return Exposure() if self.found is None else self.found.exposure

    def note(self, found: Examination | None, turn: int, position: int) -> None:
        """Take an examination that covers the events from `turn` to `position`.

        A cause that may pass by itself explains later rejections only if it is found a second time.
        """
        is_confirmed = self._position > 0 and is_same_cause(self.found, found)
        if not is_confirmed:
            self._reasons.clear()
        if is_confirmed or (found is not None and found.needs_change):
            self._reasons.update(each.reasons for each in self._turns.rejections_in(turn - 1, position))
        self.found, self._position = found, position
        self._searched, self._turn = position, None

    def memory(self, final: int) -> CutterMemory:
        """Return what holds however the log goes on after the position `final`."""
        turn = self._turn if self._turn is not None and self._turn.position <= final else None
        searched = max(min(self._searched, final), self._position)
        return CutterMemory(self.found, self._position, frozenset(self._reasons), searched, turn)

    def next_logged_turn(self, last: int) -> Moment | None:
        """Return the first turn up to the position `last` that can be found without a State."""
        if self._turn is None and self._searched < last:
            self._turn = self._first_turn_in(self._searched, last)
            self._searched = last if self._turn is None else self._turn.position - 1
        return self._turn if self._turn is not None and self._turn.position <= last else None

    def turn_of_stays(self, sweep: Sweep, after: int, until: int) -> Moment | None:
        """Return the first turn that other jobs have caused between two positions. Raises DamagedEvent."""
        changes = sweep.changes_of_stays(after, until)
        near = (at for at, nodes in changes if self.exposure.includes_any(sweep.state_at(until), nodes))
        return next(near, None)

    def _first_turn_in(self, after: int, last: int) -> Moment | None:
        """Return the job's first event that is no known rejection, or an earlier change of the cluster."""
        own = (each for each in self._turns.events_in(after, last) if each.reasons not in self._reasons)
        turn = next((Moment(each.position, each.at) for each in own), None)
        change = next(self._turns.changes.changes_between(after, turn.position if turn else last + 1), None)
        return turn if change is None else Moment(change.position, change.at)


def is_same_cause(one: Examination | None, other: Examination | None) -> bool:
    return one is other if one is None or other is None else one.has_cause_of(other)
