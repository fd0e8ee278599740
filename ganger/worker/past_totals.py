"""The totals of a cluster's past: counted at round times while events are folded, and stored as samples.

A chart of a day needs the totals at a hundred points in time. Folding a State for each point would read all
events of that day. So whenever a round time, a multiple of SAMPLE_INTERVAL_US, passes between two events, the
State between them is counted before the second event changes it.
"""

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import Event
from ganger.domain.state.state import State
from ganger.domain.state.totals import Totals, totals_of
from ganger.store.errors import StoreError
from ganger.store.rows import Sample

if TYPE_CHECKING:
    from ganger.store.samples import TimelineSampleCache

SAMPLE_INTERVAL_US: Final = 300 * SECOND
"""The time between two round times. Charts whose points are further apart use multiples of it."""

MIN_EVENTS_PER_SAMPLE: Final = 250
"""The fewest events between two samples, so that a simulation of quiet years does not mostly count totals.
To fold so few events again takes some milliseconds."""

TOTALS_FORMAT: Final = 2
"""The version of the encoded totals."""

_encode = msgspec.json.Encoder().encode  # unlike msgpack, it has no largest integer
_decode = msgspec.json.Decoder(Totals).decode


class TotalsBetween(NamedTuple):
    """The totals between the event at `position` and the next one; times are in microseconds."""

    position: int
    at: int
    next_at: int
    totals: Totals


def sample_while_folding(
    state: State, events: Iterable[Event], counted: list[TotalsBetween], *, last: int = 0
) -> Iterator[Event]:
    """Yield `events` to be folded into `state` one by one, and append its totals to `counted`.

    It is counted where a round time passes between two events, but not soon after position `last`.
    """
    due = _next_sample_time(state.at)
    for event in events:
        if event.at > due:
            if state.position >= last + MIN_EVENTS_PER_SAMPLE:
                last = state.position
                counted.append(TotalsBetween(last, state.at, event.at, totals_of(state)))
            due = _next_sample_time(event.at)
        yield event


def _next_sample_time(at: int) -> int:
    """The first round time that is not before `at`."""
    return -(-at // SAMPLE_INTERVAL_US) * SAMPLE_INTERVAL_US


class PastTotals:
    """The totals of the past of a log. Without `samples`, none are stored."""

    def __init__(self, samples: "TimelineSampleCache | None") -> None:
        self._samples = samples
        self._new: list[TotalsBetween] = []
        self._last = 0

    def sample_during_fold(self, state: State, events: Iterable[Event]) -> Iterable[Event]:
        """Pass on `events` to be folded into the current `state`, and sample its totals for
        `save_pending`.
        """
        if self._samples is None:
            return events
        return sample_while_folding(state, events, self._new, last=self._last)

    def save_pending(self) -> None:
        """Store what was counted, since the events after it are durable now."""
        if self._new:
            self._last = self._new[-1].position
            self.save_samples(self._new)
            self._new.clear()

    def drop_pending(self) -> None:
        """Forget what was counted and not saved, since its events may never be durable."""
        self._new.clear()

    def save_samples(self, counted: Iterable[TotalsBetween]) -> None:
        """Save totals for the next time, unless the store cannot be written."""
        if self._samples is None:
            return
        try:
            self._samples.save(
                Sample(each.position, each.at, each.next_at, _encode(each.totals)) for each in counted
            )
        except StoreError:
            return  # they are a cache

    def load_samples(self, first: int, last: int, *, every: int) -> list[TotalsBetween]:
        """Load the stored totals at positions from `first` to `last`, in order.

        Only totals with a multiple of `every` microseconds between their two events are returned.
        """
        if self._samples is None:
            return []
        return [
            TotalsBetween(each.position, each.at, each.next_at, _decode(each.body))
            for each in self._samples.load(first, last, every=every)
        ]
