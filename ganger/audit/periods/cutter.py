"""Decides how long an examination of a waiting job holds: until its cause may have changed.

Each possible change of cause triggers another examination. The triggers are

1. an event of the job itself. A rejection is a trigger only if its reasons are new;
2. a change of the cluster that concerns the job (`JobNeeds`);
3. a change of the Pods that stay on the nodes which the present cause is about (`exposure.py`).

`waits.py` asks `why` after each trigger.
"""

from bisect import bisect
from collections.abc import Hashable, Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.audit.periods.examination import Examination
from ganger.audit.periods.exposure import Exposure
from ganger.audit.periods.job_needs import RelevantChanges
from ganger.audit.periods.sweep import Sweep
from ganger.history.times.moments import Moment

_POSITION: Final = attrgetter("position")


class OwnEvent(NamedTuple):
    """An event of the waiting job. A scheduler's rejection has its `reasons`, without figures and names.

    If it `is_refusal`, a rejection by a queue or the API server begins with it.
    """

    position: int
    at: int
    reasons: Hashable = None
    is_refusal: bool = False


class LoggedTriggers(NamedTuple):
    """What can trigger an examination of a job, as far as the log shows it without a State."""

    events: Sequence[OwnEvent]
    changes: RelevantChanges

    def events_in(self, after: int, last: int) -> Iterator[OwnEvent]:
        first, end = (bisect(self.events, each, key=_POSITION) for each in (after, last))
        return (self.events[index] for index in range(first, end))

    def rejections_in(self, after: int, last: int) -> Iterator[OwnEvent]:
        return (each for each in self.events_in(after, last) if each.reasons is not None or each.is_refusal)


class CutterMemory(NamedTuple):
    """What a `Cutter` knows. Without a `trigger`, the next logged one lies after the position `searched`."""

    found: Examination | None = None
    position: int = 0
    reasons: frozenset[Hashable] = frozenset()
    searched: int = 0
    trigger: Moment | None = None


class Cutter:
    """Has the latest examination of a wait, as `found`, and finds the next trigger."""

    def __init__(self, triggers: LoggedTriggers, memory: CutterMemory | None = None) -> None:
        memory = memory or CutterMemory()
        self.found = memory.found
        self._triggers = triggers
        self._position, self._searched, self._trigger = memory.position, memory.searched, memory.trigger
        self._reasons = set(memory.reasons)
        """The reasons of rejections that the cause explains."""

    @property
    def exposure(self) -> Exposure:
        return Exposure() if self.found is None else self.found.exposure

    def note(self, found: Examination | None, trigger: int, position: int) -> None:
        """Take an examination that covers the events from `trigger` to `position`.

        A cause that may pass by itself explains later rejections only if it is found a second time.
        """
        is_confirmed = self._position > 0 and is_same_cause(self.found, found)
        if not is_confirmed:
            self._reasons.clear()
        if is_confirmed or (found is not None and found.needs_change):
            self._reasons.update(each.reasons for each in self._triggers.rejections_in(trigger - 1, position))
            self._reasons.discard(None)
        self.found, self._position = found, position
        self._searched, self._trigger = position, None

    def memory(self, final: int) -> CutterMemory:
        """Return what holds however the log goes on after the position `final`."""
        trigger = self._trigger if self._trigger is not None and self._trigger.position <= final else None
        searched = max(min(self._searched, final), self._position)
        return CutterMemory(self.found, self._position, frozenset(self._reasons), searched, trigger)

    def next_logged_trigger(self, last: int) -> Moment | None:
        """Return the first trigger up to the position `last` that can be found without a State."""
        if self._trigger is None and self._searched < last:
            self._trigger = self._first_trigger_in(self._searched, last)
            self._searched = last if self._trigger is None else self._trigger.position - 1
        return self._trigger if self._trigger is not None and self._trigger.position <= last else None

    def trigger_of_stays(self, sweep: Sweep, after: int, until: int) -> Moment | None:
        """Return the first trigger that other jobs have caused between two positions. Raises DamagedEvent."""
        changes = sweep.changes_of_stays(after, until)
        near = (at for at, nodes in changes if self.exposure.includes_any(sweep.state_at(until), nodes))
        return next(near, None)

    def _first_trigger_in(self, after: int, last: int) -> Moment | None:
        """Return the job's first event that is no known rejection, or an earlier change of the cluster."""
        own = (each for each in self._triggers.events_in(after, last) if each.reasons not in self._reasons)
        trigger = next((Moment(each.position, each.at) for each in own), None)
        change = next(
            self._triggers.changes.changes_between(after, trigger.position if trigger else last + 1), None
        )
        return trigger if change is None else Moment(change.position, change.at)


def is_same_cause(one: Examination | None, other: Examination | None) -> bool:
    return one is other if one is None or other is None else one.has_cause_of(other)
