"""A changed copy of a cluster, which is read like any other cluster.

A record names its events by their positions. Those of a copy go on from the position at which it was made,
where the real log has other events, or none. So whoever has the State of a copy must get the copy's log, too.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import takewhile
from operator import is_

from ganger.domain.errors import CorruptLog, Unfoldable
from ganger.domain.events import Event, subjects_of_event
from ganger.domain.state.state import State
from ganger.store.chain import LogHead, StoredEvent
from ganger.store.continued_log import ContinuedLog
from ganger.store.log_reader import LogReader
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster_view import ClusterView
from ganger.worker.folded_log import FoldedLog
from ganger.worker.listed_cluster import encode_without_hash


class SimulationError(RuntimeError):
    """ganger has made an impossible event on a copy. That is a bug, and no fault of the user's log."""


@contextmanager
def folding_simulated_events() -> Iterator[None]:
    """Raise SimulationError instead of CorruptLog or Unfoldable."""
    try:
        yield
    except CorruptLog as error:
        raise SimulationError(f"in a simulation, {error.fault}") from error
    except Unfoldable as error:
        raise SimulationError(f"in a simulation, {error.__cause__}") from error


class SubjectIndex:
    """The positions of a copy's events by their subjects, for the copy that asked last.

    The copies of one search share it, since they mostly differ in their last few events. Not thread-safe.
    """

    def __init__(self) -> None:
        self._events: Sequence[Event] = ()
        self._positions: dict[str, list[int]] = {}

    def of(self, events: Sequence[Event]) -> Mapping[str, Sequence[int]]:
        """Return the index of `events`, which must not change. It is valid until the next call."""
        if events is self._events:
            return self._positions
        common = sum(takewhile(bool, map(is_, events, self._events, strict=False)))
        for event in self._events[common:]:
            for subject in subjects_of_event(event.payload):
                self._positions[subject].pop()
                if not self._positions[subject]:
                    del self._positions[subject]
        for event in events[common:]:
            for subject in subjects_of_event(event.payload):
                self._positions.setdefault(subject, []).append(event.position)
        self._events = events
        return self._positions


class ClusterCopy(ClusterView):
    """The cluster in which `events` follow those of `source`, and lead to `state`.

    There must be an event. `source` may be a copy itself.
    """

    def __init__(
        self, source: ClusterView, events: Sequence[Event], state: State, index: SubjectIndex
    ) -> None:
        earlier: Sequence[Event] = ()
        if isinstance(source, ClusterCopy):
            earlier = source._events[: max(events[0].position - 1 - source.copied_at, 0)]
        self._original = source.original
        self._events: Sequence[Event] = [*earlier, *events]
        self.copied_at = self._events[0].position - 1
        assert self.copied_at + len(self._events) == state.position, "the State belongs to another copy"
        log = _LogOfCopy(self._original.log, self._events, index)
        super().__init__(log, None, clock=VirtualClock(state.at), is_lazy=True)
        self._current.replace(state)

    @property
    def original(self) -> FoldedLog:
        return self._original

    def event(self, position: int) -> Event:
        if position <= self.copied_at:
            return self._original.event(position)
        return self._events[position - self.copied_at - 1]

    def events_at(self, positions: Collection[int]) -> dict[int, Event]:
        own = {each: self.event(each) for each in positions if each > self.copied_at}
        older = [each for each in positions if each not in own]
        return self._original.events_at(older) | own if older else own

    def _load_snapshot_up_to(self, position: int) -> State:
        return self._original.state_at(min(position, self.copied_at))


class _LogOfCopy(ContinuedLog):
    """A search makes thousands of copies, and reads few events. So it encodes and indexes them on demand."""

    def __init__(self, trunk: LogReader, events: Sequence[Event], index: SubjectIndex) -> None:
        super().__init__(trunk, events[0].position - 1)
        self._events = events
        self._index = index

    def head(self) -> LogHead:
        return LogHead(self._events[-1].position, b"", self._events[-1].at)

    def _event_at(self, position: int) -> StoredEvent:
        return encode_without_hash(self._events[position - self._branch_point - 1])

    def _positions_by_subject(self) -> Mapping[str, Sequence[int]]:
        return self._index.of(self._events)
