"""The totals of a cluster's past: counted at round times while events are folded, and stored as samples.

A chart of a day needs the totals at a hundred points in time. Folding a State for each point would read all
events of that day. So whenever a round time, a multiple of SAMPLE_INTERVAL_US, passes between two events, the
State between them is counted before the second event changes it.
"""

import threading
from collections import OrderedDict
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

import msgspec

from ganger.domain.events import Event
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.domain.state.totals import Totals, totals_of
from ganger.store.errors import StoreError
from ganger.store.rows import Sample
lazy from ganger.store.samples import TimelineSampleCache

SAMPLE_INTERVAL_US: Final = 300 * SECOND
"""The time between two round times. Charts whose points are further apart use multiples of it."""

MIN_EVENTS_PER_SAMPLE: Final = 250
"""The fewest events between two samples, so that a simulation of quiet years does not mostly count totals.
To fold so few events again takes some milliseconds. A real cluster is sampled after any event."""

MAX_SAMPLES_IN_MEMORY: Final = 30_000
"""Samples that a process keeps if it cannot store them: those of 100 days, in about 20 MB."""

TOTALS_FORMAT: Final = 3
"""The version of the encoded totals."""

_encode = msgspec.json.Encoder().encode  # unlike msgpack, it has no largest integer
_decode = msgspec.json.Decoder(Totals).decode


class TotalsBetween(NamedTuple):
    """The cluster's totals between one log event and the next; times are in microseconds."""

    position: int
    at: int
    next_at: int
    totals: Totals


def sample_while_folding(
    state: State, events: Iterable[Event], counted: list[TotalsBetween], *, last: int = 0
) -> Iterator[Event]:
    """Yield events for the caller to apply to `state`, appending samples of its totals to `counted`.

    A sample is taken when a multiple of SAMPLE_INTERVAL_US passes, unless too few events followed the
    previous sample, whose position is `last`.
    """
    due = _next_sample_time(state.at)
    for event in events:
        if event.at > due:
            if state.observed is not None or state.position >= last + MIN_EVENTS_PER_SAMPLE:
                last = state.position
                counted.append(TotalsBetween(last, state.at, event.at, totals_of(state)))
            due = _next_sample_time(event.at)
        yield event


def _next_sample_time(at: int) -> int:
    """Round a time up to a multiple of SAMPLE_INTERVAL_US."""
    return -(-at // SAMPLE_INTERVAL_US) * SAMPLE_INTERVAL_US


class PastTotals:
    """Samples a cluster's totals over time for charts. Without a sample cache, it stores nothing."""

    def __init__(self, samples: TimelineSampleCache | None) -> None:
        self._samples = samples
        self._new: list[TotalsBetween] = []
        self._last = 0
        self._in_memory: OrderedDict[int, Sample] = OrderedDict()
        self._memory_lock = threading.Lock()

    def sample_during_fold(self, state: State, events: Iterable[Event]) -> Iterable[Event]:
        """Pass events through while sampling the State's totals. `save_pending` stores the samples."""
        if self._samples is None:
            return events
        return sample_while_folding(state, events, self._new, last=self._last)

    def save_pending(self) -> None:
        """Store the pending samples. Call it once their events are committed."""
        if self._new:
            self._last = self._new[-1].position
            self.save_samples(self._new)
            self._new.clear()

    def drop_pending(self) -> None:
        """Discard the unsaved samples, since their events may never be committed."""
        self._new.clear()

    def save_samples(self, counted: Iterable[TotalsBetween]) -> None:
        """Write samples to the cache, or keep them in memory if the store cannot be written."""
        if self._samples is None:
            return
        new = [Sample(each.position, each.at, each.next_at, _encode(each.totals)) for each in counted]
        if self._samples.is_read_only:
            self._keep_in_memory(new)
            return
        try:
            self._samples.save(new)
        except StoreError:
            self._keep_in_memory(new)

    def _keep_in_memory(self, samples: Iterable[Sample]) -> None:
        with self._memory_lock:
            self._in_memory.update((each.position, each) for each in samples)
            while len(self._in_memory) > MAX_SAMPLES_IN_MEMORY:
                self._in_memory.popitem(last=False)

    def count_stored(self, first: int, last: int) -> int:
        """Count the valid samples of round times that the store has at positions from `first` to `last`."""
        if self._samples is None:
            return 0
        return len(self._samples.load(first, last, every=SAMPLE_INTERVAL_US))

    def load_samples(self, first: int, last: int, *, every: int) -> list[TotalsBetween]:
        """Load the stored totals at positions from `first` to `last`, in order.

        Only totals with a multiple of `every` microseconds between their two events are returned.
        """
        if self._samples is None:
            return []
        with self._memory_lock:
            by_position = {
                position: each
                for position, each in self._in_memory.items()
                if first <= position <= last and each.at <= (each.next_at - 1) // every * every
            }
        by_position |= {each.position: each for each in self._samples.load(first, last, every=every)}
        return [
            TotalsBetween(position, each.at, each.next_at, _decode(each.body))
            for position, each in sorted(by_position.items())
        ]
