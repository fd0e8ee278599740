"""A cluster that was listed for one question, whose log stays in memory.

Such a question reads the State and a few events. So events are encoded when they are read. Only what needs a
database or the hash chain, such as a fork, makes the log write itself into a store.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import groupby, islice

from ganger.domain.events import Event, Payload, PodAdded, subjects_of_event
from ganger.domain.events.envelope import NO_WRITERS, OBSERVER, Draft, Writers, encode_line
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.store.appending_log import AppendingLog
from ganger.store.beginnings import LogStart
from ganger.store.chain import EMPTY_HEAD, LogHead, StoredEvent
from ganger.store.log import MAX_POSITION, PAGE, EventLog
from ganger.worker.clocks import Clock
from ganger.worker.cluster_view import ClusterView
lazy from ganger.store.engine import Store


class UnwrittenLog(EventLog):
    """An in-memory log of observed events, written to a store only when `store` is first used.

    Until then, its head and events have no hashes. `read` and `get` trigger the write. `opened` opens the
    store.
    """

    def __init__(self, opened: Callable[[], Store], stream: str) -> None:
        self._opened = opened
        self._store: Store | None = None
        self.events: list[Event] = []
        self._indexes: dict[bool, tuple[int, dict[str, list[int]]]] = {}
        self._init_stream_state(stream)

    @property
    def store(self) -> Store:  # type: ignore[override]  # it is never assigned
        if self._store is None:
            self._store = self._opened()
            written = AppendingLog(self._store, self.stream)
            for at, together in groupby(self.events, key=lambda event: event.at):
                while part := list(islice(together, PAGE)):
                    written.append([_draft_of(event) for event in part], at=at)
        return self._store

    @contextmanager
    def consistent_view(self) -> Iterator[EventLog]:  # type: ignore[override]
        with EventLog(self.store, self.stream).consistent_view() as view:
            yield view

    def is_fork(self) -> bool:
        return False

    def last_recorder_commit_time(self) -> int | None:
        return None

    def read_harm(self) -> str | None:
        return None

    def head_before_start(self) -> LogHead:
        return EMPTY_HEAD

    def read_start(self) -> LogStart | None:
        return None

    def head(self) -> LogHead:
        if self._store is not None:
            return super().head()
        return LogHead(len(self.events), b"", self.events[-1].at) if self.events else EMPTY_HEAD

    def position_at(self, at: int) -> int:
        return bisect_right(self.events, at, key=lambda event: event.at)

    def get(self, position: int) -> StoredEvent | None:
        return next(iter(super().events_at_positions([min(position, MAX_POSITION)])), None)

    def events_at_positions(self, positions: Sequence[int]) -> list[StoredEvent]:
        return [
            self._encode_event_at(each) for each in sorted(set(positions)) if 0 < each <= len(self.events)
        ]

    def line_sizes(self, positions: Iterable[int]) -> Counter[int]:
        return Counter()  # its events are in memory already

    def events_with_their_subject(
        self, names: Sequence[str], *, after: int = 0, until: int
    ) -> Iterator[tuple[str, StoredEvent]]:
        return ((name, event) for name in names for event in self.history(name, after=after, until=until))

    def subjects_with_prefix(self, prefix: str) -> list[str]:
        subjects = self._positions_by_subject(prefix.partition("/")[0])
        return sorted(subject for subject in subjects if subject.startswith(prefix))

    def search_object_keys(
        self, kind: str, part: str, *, page: int, namespace: str | None = None, newest_first: bool = False
    ) -> Iterator[str]:
        named = (subject.partition("/") for subject in self._positions_by_subject(kind) if part in subject)
        keys = [key for of, _, key in named if of == kind and part in key]
        if namespace is not None:
            keys = [key for key in keys if key.startswith(f"{namespace}/")]
        return iter(keys[::-1] if newest_first else sorted(keys, key=lambda key: (len(key), key)))

    def _scan_matching_events(
        self, what: dict[str, str], after: int, until: int | None, limit: int | None, newest_first: bool
    ) -> Iterator[StoredEvent]:
        if "subject" in what:
            found = self._positions_by_subject(what["subject"].partition("/")[0]).get(what["subject"], [])
        else:
            found = [each.position for each in self.events if type(each.payload).__name__ == what.get("type")]
        found = [each for each in found if after < each <= (MAX_POSITION if until is None else until)]
        return map(self._encode_event_at, (found[::-1] if newest_first else found)[:limit])

    def _positions_by_subject(self, kind: str) -> dict[str, list[int]]:
        """Return an index with all subjects of `kind`. Only Pods and Nodes need the Pods without a group."""
        is_whole = kind in ("Pod", "Node") or True in self._indexes
        count, index = self._indexes.get(is_whole, (0, {}))
        for event in self.events[count:]:
            if is_whole or not isinstance(event.payload, PodAdded) or event.payload.group is not None:
                for subject in subjects_of_event(event.payload):
                    index.setdefault(subject, []).append(event.position)
        self._indexes[is_whole] = len(self.events), index
        return index

    def _encode_event_at(self, position: int) -> StoredEvent:
        return encode_without_hash(self.events[position - 1])


def encode_without_hash(event: Event) -> StoredEvent:
    """Return an event that is only in memory as a log would return it, as a batch of its own."""
    drafted = _draft_of(event)
    line = encode_line(drafted, position=event.position, batch=event.position, at=event.at)
    return StoredEvent(event.position, drafted.type, event.at, line, b"")


def _draft_of(event: Event) -> Draft:
    return encode_event_for_append(event.payload, actor=OBSERVER, writers=event.writers)


class ListedCluster(ClusterView):
    """An observed cluster whose log stays in memory, without snapshots. Fill it first, then query it."""

    def __init__(self, opened: Callable[[], Store], name: str, *, clock: Clock) -> None:
        log = UnwrittenLog(opened, name)
        self._events = log.events
        super().__init__(log, None, clock=clock)

    def append_observed(
        self, payloads: Sequence[Payload], *, writers: Mapping[int, Writers] = NO_WRITERS
    ) -> list[Event]:
        at = self.clock.now()
        first = self.position + 1
        events = [
            Event(first + index, at, each, OBSERVER, writers.get(index))
            for index, each in enumerate(payloads)
        ]
        self._current.fold(events)
        self._events += events
        return events

    def write_log(self) -> None:
        """Write the events into a store. From now on `log` has hashes, and threads can share it."""
        self.log = EventLog(self.log.store, self.log.stream)

    def event(self, position: int) -> Event:
        return self._events[position - 1] if 0 < position <= len(self._events) else super().event(position)

    def events_at(self, positions: Collection[int]) -> dict[int, Event]:
        found = {each: self._events[each - 1] for each in positions if 0 < each <= len(self._events)}
        others = [each for each in positions if each not in found]
        return found | super().events_at(others) if others else found

    def read_events(self, after: int, until: int | None = None) -> Iterator[Event]:
        return iter(self._events[after:until])

    def _load_snapshot_up_to(self, position: int) -> State:
        return copy_state(self.state) if 0 < position == len(self._events) else State()
