"""The event log of one stream: its events by position, by type and by subject.

A *stream* is the log of one cluster, and its *head* is its newest event. A *subject* names an object that an
event concerns, such as `Pod/default/a`. This file has the reads; begin with `read`. The appends are in
`log.py`.

The ways to read differ at a damaged event. `read` raises DamagedEvent, and `scan` yields the damage in place
of the event. `history` and `search_positions` raise it, too, but skip it in a block of `skipping_damage`.

Positions have no gaps, and an event never changes once it is committed. A read therefore needs no lock, and
can use a transaction for each page. Only two things take events away: a prune removes the oldest, and a store
that goes back loses the newest.

A long question reads the same events many times. So reads go through `memory_of(self)`, which is given the
function that queries the store. Unless the thread is in a block of `remembering_reads`, it only calls that.

All questions import this module, also those about a file, whose log stays in memory. So it does not import
SQLAlchemy: it gets its statements from its store.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from copy import copy
from functools import cached_property, partial, reduce
from itertools import chain
from typing import Final, Self

lazy from sqlalchemy import Connection

from ganger.domain.errors import Expired
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.store.beginnings import WRONG_START_HASH, LogStart, LogStartWithEvents
from ganger.store.chain import CheckedEvent, LogHead, StoredEvent
from ganger.store.errors import DamagedEvent, StoreRemoved
from ganger.store.page_size import split_into_pages
from ganger.store.read_memory import memory_of
from ganger.store.seen_head import RewindDetector
from ganger.store.skipped_damage import skip_or_raise
lazy from ganger.store.damage_marks import DamageMark
lazy from ganger.store.engine import Store
lazy from ganger.store.stream_reader import StreamReader

ATTEMPT: Final = "GroupAttempted"
PLACEMENT: Final = "PodPlaced"
NODE_EVENTS: Final = ("NodeAdded", "NodeUpdated", "NodeDeleted")
"""The event types with an index."""

PAGE: Final = 1000
"""Events that are in memory at the same time during a read; fewer if they have `PAGE_BYTES`."""

HISTORY_PAGE: Final = 2_000
"""The page size for events that are not next to each other in the log."""

_FIRST_HISTORY_PAGE: Final = 128
"""Many readers stop after a few events. So without a limit, the pages grow from this size."""

MAX_POSITION: Final = 2**63 - 1
"""A position that no log reaches, the largest that a database supports."""


class LogReader:
    """Reads the append-only event log of one stream, which need not exist yet. Thread-safe.

    Every read checks the hashes of its events, and raises DamagedEvent when it reaches a damaged one.

    With `is_followed`, `head`, `read` and appends raise StoreWentBack once the store has lost an event that
    this object has already seen.
    """

    on_read: Callable[[StoredEvent], None] | None = None
    """Gets each event that is read, before the reader does. A scan does not call it."""

    has_store = True
    """False for a log that is only in memory, and so has no `store`."""

    _is_followed = False

    def __init__(self, store: Store, stream: str, *, is_followed: bool = False) -> None:
        self.store = store
        self._is_followed = is_followed
        self._init_stream_state(stream)

    def _init_stream_state(self, stream: str) -> None:
        """A log in memory calls this in place of `__init__`, since it has no store."""
        self.stream = stream
        self.seen = RewindDetector(stream)

    @cached_property
    def _reader(self) -> StreamReader:
        return self.store.stream_reader(self.stream)

    @cached_property
    def successor(self) -> Self:
        """The log as it is after the store went back. All who shared this object share its successor."""
        log = type(self)(self.store, self.stream, is_followed=True)
        log.on_read = self.on_read
        return log

    @contextmanager
    def consistent_view(self) -> Iterator[Self]:
        """Yield this log as it is now, for a long read by one thread. See `Store.consistent_view`."""
        seen = RewindDetector(self.stream)  # of its own: the view does not get what other threads see later
        seen.head, seen.loss = self.seen.head, self.seen.loss
        with self.store.consistent_view() as store:
            view = copy(self)
            view.store, view.seen = store, seen
            yield view

    def is_fork(self) -> bool:
        """Whether the log began as a copy of another log."""
        return memory_of(self).fact(self._fetch_is_fork)

    def _fetch_is_fork(self) -> bool:
        with self.store.read_transaction() as connection:
            return self._reader.is_fork(connection)

    def last_recorder_commit_time(self) -> int | None:
        """When a recorder has last committed to the log, in microseconds; None if it has no recorder."""
        with self.store.read_transaction() as connection:
            return self._reader.last_recorder_commit_time(connection)

    def read_damage_mark(self) -> DamageMark:
        with self.store.read_transaction() as connection:
            return self._reader.read_damage_mark(connection)

    def read_harm(self) -> str | None:
        """Return the fault for which the log refuses writes, or None."""
        return self.read_damage_mark().harm

    def read(self, after: int = 0, until: int | None = None) -> Iterator[StoredEvent]:
        """Yield the events in a range of positions, in order; by default from the first to the newest.

        One page of events is in memory at a time. Raises Expired if the log begins later.
        """
        return self._require_intact(self.scan(after, until))

    def scan(self, after: int = 0, until: int | None = None) -> Iterator[CheckedEvent]:
        """Read as `read` does, but yield the damage of an event instead of raising it."""
        return chain.from_iterable(self._scan_pages(after, until))

    def _scan_pages(self, after: int, until: int | None) -> Iterator[list[CheckedEvent]]:
        seen = self.seen.head  # before the transaction, since other threads may see later commits than it
        with self._translate_store_removal(), self.store.read_transaction() as connection:
            base, head = self._reader.start_and_head(connection)
            self._check_not_rewound(connection, seen, head)
            if after == 0:  # this asks for all events that are left, so a prune is no error
                after = base.position
            if after < base.position:
                raise before_log_start_error(after, base.position)
            stop = head.position if until is None else min(until, head.position)
            page = self._read_page(connection, after, stop)
        # Events below the head never change, so separate transactions read the same state of the log.
        while after < stop:
            if not page:  # events have vanished since the head was read
                self.head()  # raises if a followed log went back
                raise before_log_start_error(after + 1, self.position_before_start())  # it was just pruned
            yield page
            after = page[-1].position
            if after < stop:
                with self.store.read_transaction() as connection:
                    page = self._read_page(connection, after, stop)

    def get(self, position: int) -> StoredEvent | None:
        """The event at `position`, None if there is none."""
        return next(iter(self.events_at_positions([min(position, MAX_POSITION)])), None)

    def events_at_positions(self, positions: Sequence[int]) -> list[StoredEvent]:
        """Return the events at the given positions, in log order, skipping those that are not in the log."""
        return list(self._require_intact(self.scan_positions(positions)))

    def search_positions(self, positions: Sequence[int]) -> Iterator[StoredEvent]:
        """Read as `events_at_positions` does, for a search that `skipping_damage` lets go on."""
        wanted = set(positions)
        while True:
            try:
                return iter(self.events_at_positions(sorted(wanted)))
            except DamagedEvent as damage:
                skip_or_raise(damage)
                wanted.remove(damage.position)

    def search_in_pages(self, positions: Sequence[int]) -> Iterator[StoredEvent]:
        """Read any number of sorted positions as `search_positions` does."""
        for first in range(0, len(positions), PAGE):
            yield from self.search_positions(positions[first : first + PAGE])

    def scan_positions(self, positions: Sequence[int]) -> list[CheckedEvent]:
        """Read as `events_at_positions` does, but return the damage of an event instead of raising it."""
        return memory_of(self).events_at(positions, self._fetch_positions)

    def line_sizes(self, positions: Iterable[int]) -> Counter[int]:
        """Return the bytes of the stored event at each position, without loading it; 0 if there is none."""
        wanted, sizes = sorted(set(positions)), Counter[int]()
        for start in range(0, len(wanted), PAGE):
            with self.store.read_transaction() as connection:
                sizes.update(self._reader.line_sizes(connection, wanted[start : start + PAGE]))
        return sizes

    def pages_of_positions(self, positions: Sequence[int]) -> Iterator[list[int]]:
        """Split positions, in their order, into runs whose events fit into a page."""
        for start in range(0, len(positions), PAGE):
            run = positions[start : start + PAGE]
            yield from split_into_pages(run, self.line_sizes(run).__getitem__)

    def _fetch_positions(self, positions: Iterable[int]) -> list[CheckedEvent]:
        wanted = sorted(set(positions))
        with self.store.read_transaction() as connection:
            return [
                event
                for start in range(0, len(wanted), PAGE)
                for event in self._reader.events_at(connection, wanted[start : start + PAGE])
            ]

    def history(
        self,
        subject: str,
        *,
        after: int = 0,
        until: int | None = None,
        limit: int | None = None,
        newest_first: bool = False,
    ) -> Iterator[StoredEvent]:
        """Yield the events about one object, optionally limited by position range and count.

        The cost depends on the number of such events, not on the length of the log.
        """
        found: Iterable[CheckedEvent]
        positions = memory_of(self).positions_of(subject, after, until)
        if positions is None:
            found = self._scan_matching_events({"subject": subject}, after, until, limit, newest_first)
        elif newest_first:
            newest = positions[::-1][:limit]
            found = reversed(self.scan_positions(newest))  # a scan is always in the order of the log
        else:
            found = self.scan_positions(positions[:limit])
        yield from self._require_intact(found, may_skip=True)

    def events_with_their_subject(
        self, names: Sequence[str], *, after: int = 0, until: int
    ) -> Iterator[tuple[str, StoredEvent]]:
        """Yield (subject, event) for every event about the named objects, using batched queries.

        The events of one subject are in order.
        """
        for first in range(0, len(names), PAGE):
            about = self._subjects_by_position(names[first : first + PAGE], after, until)
            positions = sorted(about)
            for start in range(0, len(positions), PAGE):
                page = self.scan_positions(positions[start : start + PAGE])
                for event in self._require_intact(page, may_skip=True):
                    yield from ((name, event) for name in about[event.position])

    def subjects_with_prefix(self, prefix: str) -> list[str]:
        """Return the subjects that begin with `prefix`, sorted. The cost depends only on their number."""
        with self.store.read_transaction() as connection:
            return self._reader.subjects_with_prefix(connection, prefix)

    def search_object_keys(
        self, kind: str, part: str, *, page: int, namespace: str | None = None, newest_first: bool = False
    ) -> Iterator[str]:
        """Yield the keys (`namespace/name` or `name`) of the objects of a kind that contain a substring.

        By default the shortest come first. Each query scans all objects of the kind, in `namespace` if it is
        given. So the first fetches `page` keys, and each later one eight times as many.
        """
        yielded: set[str] = set()
        while True:
            with self.store.read_transaction() as connection:
                keys = self._reader.search_object_keys(
                    connection, kind, part, namespace=namespace, limit=page, newest_first=newest_first
                )
            yield from (key for key in keys if key not in yielded)  # each query begins at the first key again
            if len(keys) < page:
                return
            yielded.update(keys)
            page *= 8

    def events_of_type(
        self,
        type: str,  # noqa: A002 — the word of the envelope
        *,
        after: int = 0,
        until: int | None = None,
        limit: int | None = None,
        newest_first: bool = False,
    ) -> Iterator[StoredEvent]:
        """The events of `type`; the other arguments are as for `history`.

        `ATTEMPT`, `PLACEMENT` and `NODE_EVENTS` have an index. For any other type, the whole range is read.
        """
        found = self._scan_matching_events({"type": type}, after, until, limit, newest_first)
        yield from self._require_intact(found, may_skip=True)

    def position_before_start(self) -> int:
        """The position before the first event: 0, unless the log is a window of a longer one."""
        return self.head_before_start().position

    def head_before_start(self) -> LogHead:
        """Return the position, hash and time that precede the first event. Pruning advances them."""
        return memory_of(self).fact(self._fetch_start)

    def _fetch_start(self) -> LogHead:
        with self.store.read_transaction() as connection:
            start, _ = self._reader.start_and_head(connection)
        return start

    def read_start(self) -> LogStart | None:
        """Return the State at which a pruned or partial log starts; None for a log from position 1."""
        with self.store.read_transaction() as connection:
            stored = self._reader.read_start(connection)
        if stored is None:
            return None
        digest = chained_hash(GENESIS, stored.start.line)
        expected = stored.line_hash
        if expected is None:  # releases up to 0.5.0 stored only one hash, of the State and the old events
            digest = reduce(chained_hash, (event.line for event in self.retained_old_events()), digest)
            expected = stored.start_hash
        if digest != expected:
            if self._fetch_start().position != stored.start.head.position:  # it was just pruned
                return self.read_start()
            raise DamagedEvent(self.stream, stored.start.head.position, WRONG_START_HASH)
        return stored.start

    def retained_old_events(self) -> Iterator[StoredEvent]:
        """Yield the events from before the log's start to which its start State refers, in order."""
        return self._require_intact(self.scan_retained_old_events())

    def scan_retained_old_events(self) -> Iterator[CheckedEvent]:
        """Read as `retained_old_events` does, but yield the damage of an event instead of raising it."""
        with self.store.read_transaction() as connection:
            base, _ = self._reader.start_and_head(connection)
            listed = self._reader.retained_event_checksums(connection)
        if listed is None:  # the log was never pruned, so it has no old events but those that it needs
            yield from self._scan_matching_events({}, 0, base.position, None, newest_first=False)
            return
        positions = sorted(listed)  # the store can have others, which a prune has yet to delete
        for first in range(0, len(positions), PAGE):
            yield from self.scan_positions(positions[first : first + PAGE])

    def read_start_with_events(self) -> LogStartWithEvents | None:
        """Return a partial log's start State and retained old events; None for a log from position 1."""
        with self.consistent_view() as now:  # or a prune could come between the two reads
            start = now.read_start()
            if start is None:
                return None
            return LogStartWithEvents(
                start.head, start.line, [event.line for event in now.retained_old_events()]
            )

    def head(self) -> LogHead:
        """Return the position, hash and time of the newest event; position 0 if the log is empty."""
        seen = self.seen.head  # before the transaction, since other threads may see later commits than it
        with self._translate_store_removal(), self.store.read_transaction() as connection:
            head = self._reader.head(connection)
            self._check_not_rewound(connection, seen, head)
            return head

    def hash_at(self, position: int) -> bytes | None:
        """Return the stored hash at a position, also of a damaged event; None if the log lacks it."""
        if position == 0:
            return GENESIS
        with self.store.read_transaction() as connection:
            return self._reader.hash_at(connection, position)

    def position_at(self, at: int) -> int:
        """Return the last position at or before a time (µs); if none, the one before the first event.

        A damaged event can be on the wrong side of that position, but no intact event.
        """
        return memory_of(self).position_at(at, self._search_time, self._fetch_positions)

    def _search_time(self, at: int) -> int:
        with self.store.read_transaction() as connection:
            return self._reader.position_at(connection, at)

    def _check_not_rewound(self, connection: Connection, seen: LogHead, stored: LogHead) -> None:
        """Raise StoreWentBack if the log is followed, ends with `stored`, and has lost the event `seen`."""
        if not self._is_followed:
            return
        if stored == seen:  # nothing is missing now, but a loss that was noticed earlier is final
            self.seen.raise_if_rewound()
        else:
            self.seen.check_not_rewound(seen, stored, partial(self._reader.hash_at, connection))

    @contextmanager
    def _translate_store_removal(self) -> Iterator[None]:
        """Treat a store that was removed as one that went back: it has lost all its events."""
        try:
            yield
        except StoreRemoved as error:
            raise self.seen.record_rewind(str(error)) from error

    def _read_page(self, connection: Connection, after: int, until: int) -> list[CheckedEvent]:
        """Return the next page of events in a range of positions, at most `PAGE` of them.

        It is empty if the log has lost some of them.
        """

        def read(part: range) -> list[CheckedEvent]:
            if not part:
                return []
            found, last = self._reader.page_between(connection, part.start - 1, part[-1])
            # `last` is where the page ends if large events have filled it before the end of the range.
            if last is None:
                last = part[-1]
            is_complete = len(found) == last - part.start + 1  # positions have no gaps
            return found if is_complete else []

        positions = range(after + 1, min(until, after + PAGE) + 1)
        return memory_of(self).page(positions, read)

    def _subjects_by_position(self, names: Sequence[str], after: int, until: int) -> dict[int, list[str]]:
        """Return the positions of the events about these subjects, each with the subjects that it has."""
        about: dict[int, list[str]] = {}
        memory, unknown = memory_of(self), []
        for name in dict.fromkeys(names):
            known = memory.positions_of(name, after, until)
            if known is None:
                unknown.append(name)
                continue
            for position in known:
                about.setdefault(position, []).append(name)
        if not unknown:
            return about
        with self.store.read_transaction() as connection:
            ids = self.store.backend.object_ids_by_subject(
                connection, self._reader.stream_id(connection), unknown
            )
            named = {object_id: name for name, object_id in ids.items()}
            for position, object_id in self._reader.positions_and_object_ids(connection, named, after, until):
                about.setdefault(position, []).append(named[object_id])
        return about

    def _require_intact(
        self, found: Iterable[CheckedEvent], *, may_skip: bool = False
    ) -> Iterator[StoredEvent]:
        """Yield the events up to a damaged one, which is raised. See `skipping_damage` for `may_skip`."""
        for event in found:
            if isinstance(event, StoredEvent):
                if self.on_read is not None:
                    self.on_read(event)
                yield event
                continue
            damage = event
            self.store.suspected_damage.add((self.stream, damage.position))  # for `mark_damage` to check
            if not may_skip:
                raise damage
            skip_or_raise(damage)

    def _scan_matching_events(
        self, what: dict[str, str], after: int, until: int | None, limit: int | None, newest_first: bool
    ) -> Iterator[CheckedEvent]:
        """Yield the events that match a subject or type filter (empty: all), reading page by page."""
        low = min(after, MAX_POSITION)  # a user can ask for a number that the database cannot represent
        high = MAX_POSITION if until is None else min(until, MAX_POSITION)
        left, size_without_limit = limit, _FIRST_HISTORY_PAGE
        while left is None or left > 0:
            size = min(HISTORY_PAGE, size_without_limit if left is None else left)
            size_without_limit = 4 * size
            with self.store.read_transaction() as connection:
                page, last = self._reader.matching_events(
                    connection, what, after=low, until=high, size=size, newest_first=newest_first
                )
            yield from page
            if last is None:  # the page was not full, so no more events match
                return
            if newest_first:
                high = last - 1
            else:
                low = last
            if left is not None:  # a damaged event does not count, since the reader may skip it
                left -= sum(isinstance(event, StoredEvent) for event in page)


def before_log_start_error(position: int, begins: int) -> Expired:
    return Expired(f"position {position} is not in the log, which begins after position {begins}")
