"""A cluster that was listed for one question, whose log stays in memory.

Such a question reads the State and a few events. So events are encoded when they are read, and the hash chain
is computed when a reader needs it. Only `ListedCluster.write_to` uses a store.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import batched, groupby
from typing import Self

from ganger.domain.events import Event, Payload, PodAdded, subjects_of_event
from ganger.domain.events.envelope import NO_WRITERS, OBSERVER, Draft, Writers, encode_line
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.store.beginnings import LogStart
from ganger.store.chain import EMPTY_HEAD, CheckedEvent, LogHead, StoredEvent
from ganger.store.log import EventLog
from ganger.store.log_reader import MAX_POSITION, PAGE, LogReader
from ganger.worker.clocks import Clock
from ganger.worker.cluster_view import ClusterView
lazy from ganger.store.damage_marks import DamageMark
lazy from ganger.store.engine import Store


class ListedLog(LogReader):
    """A log of observed events in memory, which has no store.

    `read`, `scan`, `scan_positions`, `get` and `hash_at` answer as a store would. The searches and
    `events_at_positions` leave the hashes empty, and so does `head` until the chain has been computed.
    """

    has_store = False

    def __init__(self, stream: str, events: Sequence[Event] = ()) -> None:
        self._events = events
        self._chain: list[StoredEvent] = []
        self._indexes: dict[bool, tuple[int, dict[str, list[int]]]] = {}
        self._init_stream_state(stream)

    @contextmanager
    def consistent_view(self) -> Iterator[Self]:
        self._with_hashes()  # an export needs the hash of the head
        yield self

    def is_fork(self) -> bool:
        return False

    def last_recorder_commit_time(self) -> int | None:
        return None

    def read_damage_mark(self) -> DamageMark:
        return DamageMark()

    def read_harm(self) -> str | None:
        return None

    def head_before_start(self) -> LogHead:
        return EMPTY_HEAD

    def read_start(self) -> LogStart | None:
        return None

    def scan_retained_old_events(self) -> Iterator[CheckedEvent]:
        return iter(())

    def head(self) -> LogHead:
        if not self._events:
            return EMPTY_HEAD
        is_hashed = len(self._chain) == len(self._events)
        return LogHead(len(self._events), self._chain[-1].hash if is_hashed else b"", self._events[-1].at)

    def hash_at(self, position: int) -> bytes | None:
        if event := self.get(position):
            return event.hash
        return GENESIS if position == 0 else None

    def position_at(self, at: int) -> int:
        return bisect_right(self._events, at, key=lambda event: event.at)

    def scan(self, after: int = 0, until: int | None = None) -> Iterator[CheckedEvent]:
        return iter(self._with_hashes()[after:until])

    def scan_positions(self, positions: Sequence[int]) -> list[CheckedEvent]:
        return [self._with_hashes()[each - 1] for each in self._existing(positions)]

    def get(self, position: int) -> StoredEvent | None:
        return self._with_hashes()[position - 1] if self._existing([position]) else None

    def events_at_positions(self, positions: Sequence[int]) -> list[StoredEvent]:
        return [encode_without_hash(self._events[each - 1]) for each in self._existing(positions)]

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
            found = [each.position for each in self._events if type(each.payload).__name__ == what["type"]]
        found = [each for each in found if after < each <= (MAX_POSITION if until is None else until)]
        wanted = (found[::-1] if newest_first else found)[:limit]
        return (encode_without_hash(self._events[each - 1]) for each in wanted)

    def _positions_by_subject(self, kind: str) -> dict[str, list[int]]:
        """Return an index with all subjects of `kind`. Only Pods and Nodes need the Pods without a group."""
        is_whole = kind in ("Pod", "Node") or True in self._indexes
        count, index = self._indexes.get(is_whole, (0, {}))
        for event in self._events[count:]:
            if is_whole or not isinstance(event.payload, PodAdded) or event.payload.group is not None:
                for subject in subjects_of_event(event.payload):
                    index.setdefault(subject, []).append(event.position)
        self._indexes[is_whole] = len(self._events), index
        return index

    def _existing(self, positions: Iterable[int]) -> list[int]:
        return sorted({each for each in positions if 0 < each <= len(self._events)})

    def _with_hashes(self) -> list[StoredEvent]:
        """Return all events as `ListedCluster.write_to` would store them."""
        if len(self._chain) < len(self._events):
            chain, digest = [], GENESIS
            for batch in _batches_of(self._events):
                for event in batch:
                    encoded = encode_without_hash(event, batch=batch[0].position)
                    digest = chained_hash(digest, encoded.line)
                    chain.append(encoded._replace(hash=digest))
            self._chain = chain
        return self._chain


def encode_without_hash(event: Event, *, batch: int | None = None) -> StoredEvent:
    """Return an event that is only in memory as a log would return it; by default as a batch of its own."""
    drafted = _draft_of(event)
    line = encode_line(drafted, position=event.position, batch=batch or event.position, at=event.at)
    return StoredEvent(event.position, drafted.type, event.at, line, b"")


def _batches_of(events: Iterable[Event]) -> Iterator[Sequence[Event]]:
    for _, together in groupby(events, key=lambda event: event.at):
        yield from batched(together, PAGE, strict=False)


def _draft_of(event: Event) -> Draft:
    return encode_event_for_append(event.payload, actor=OBSERVER, writers=event.writers)


class ListedCluster(ClusterView):
    """An observed cluster whose log stays in memory, without snapshots. Fill it first, then query it."""

    def __init__(self, name: str, *, clock: Clock) -> None:
        self._events: list[Event] = []
        super().__init__(ListedLog(name, self._events), None, clock=clock)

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

    def write_to(self, store: Store) -> None:
        """Write the events into `store`, which must not have this cluster. From now on `log` reads there."""
        written = EventLog(store, self.log.stream)
        for batch in _batches_of(self._events):
            written.append([_draft_of(event) for event in batch], at=batch[0].at)
        self.log = LogReader(store, self.log.stream)

    def event(self, position: int) -> Event:
        return self._events[position - 1] if 0 < position <= len(self._events) else super().event(position)

    def events_at(self, positions: Collection[int]) -> dict[int, Event]:
        return {each: self._events[each - 1] for each in positions if 0 < each <= len(self._events)}

    def read_events(self, after: int, until: int | None = None) -> Iterator[Event]:
        return iter(self._events[after:until])

    def _load_snapshot_up_to(self, position: int) -> State:
        return copy_state(self.state) if 0 < position == len(self._events) else State()
