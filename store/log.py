"""The event log of one stream: append, read, history by subject.

All questions import this module, also those about a file, whose log stays in memory. So it does not import
SQLAlchemy: it gets its statements from its store.
"""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from copy import copy
from functools import cached_property, partial
from typing import TYPE_CHECKING, Final, Self

from ganger.domain.errors import CorruptLog, Expired, GangerError, PositionConflict
from ganger.domain.log.envelope import Draft
from ganger.store.append import Appended, EventBatch, Guard, PendingAppends
from ganger.store.beginnings import Beginning, Start
from ganger.store.chain import Head, StoredEvent
from ganger.store.errors import ConnectionLost, StoreError, StoreRemoved, StoreWentBack
from ganger.store.rows import KeyUse, StreamRow
from ganger.store.seen_head import SeenHead

if TYPE_CHECKING:
    from sqlalchemy import Connection

    from ganger.store.engine import Store
    from ganger.store.stream_reader import StreamReader

ATTEMPT: Final = "GroupAttempted"
PLACEMENT: Final = "PodPlaced"
"""The event types with an index."""

PAGE: Final = 1000
"""Events that are in memory at the same time during a read."""

HISTORY_PAGE: Final = 2_000
"""The same for events that are not next to each other in the log."""

BEYOND: Final = 2**63 - 1
"""A position that no log reaches, the largest that a database supports."""

KNOWN_OBJECTS: Final = 1 << 15
"""Objects whose ids are kept in memory. If there are more, all are dropped and looked up again. Deleted
objects count, too, so this bounds what a process keeps of them: about 5 MB."""

AppendOutcome = Appended | GangerError
"""The result of one of several batches."""

_Writing = tuple[StreamRow, list[AppendOutcome]]
"""The head after an append, and the results of its batches if it succeeds."""

Check = Callable[[Sequence[AppendOutcome]], None]
"""Called with the results of all batches before they are durable; raises an error to cancel them."""

Alongside = Callable[["Connection"], None]
"""Writes more rows in the transaction of an append, while the stream is locked; raises an error to cancel."""

CatchUp = Callable[[], Sequence[EventBatch]]
"""Returns the batches of an append again, based on all events of the log, while no other process can
append."""


class EventLog:
    """The log of `stream` in `store`, which may not exist yet. Safe to share between threads.

    If it `is_followed`, then `head`, `read` and appends raise StoreWentBack from the moment at which the
    store lacks an event that was seen through this object.
    """

    _is_followed = False

    def __init__(self, store: "Store", stream: str, *, is_followed: bool = False) -> None:
        self.store = store
        self._is_followed = is_followed
        self._begin(stream)

    def _begin(self, stream: str) -> None:
        self.stream = stream
        self.seen = SeenHead(stream)
        self._appending = threading.Lock()
        self._writing: _Writing | None = None
        self._locked: tuple[int, Connection] | None = None  # see _read_with
        self._head: StreamRow | None = None  # as last seen; checked when it is used
        self._known: dict[str, int] = {}
        self._forgotten = 0  # of the head for which `_known` is right

    @cached_property
    def _reader(self) -> "StreamReader":
        return self.store.reader_of(self.stream)

    @contextmanager
    def frozen(self) -> Iterator[Self]:
        """This log as it is now, for a long read by one thread. See `Store.frozen`."""
        seen = SeenHead(self.stream)  # of its own: the view does not get what other threads see later
        seen.head, seen.loss = self.seen.head, self.seen.loss
        with self.store.frozen() as store:
            view = copy(self)
            view.store, view.seen = store, seen
            yield view

    def is_fork(self) -> bool:
        """Whether the log went its own way after a position of another one."""
        with self.store.reading() as connection:
            return self._reader.is_fork(connection)

    def recorded_until(self) -> int | None:
        """When a recorder has last committed to the log, in microseconds; None if it has no recorder."""
        with self.store.reading() as connection:
            return self._reader.recorded_until(connection)

    def append(
        self,
        drafts: Sequence[Draft],
        *,
        at: int,
        expected: int | None = None,
        idempotency_key: str | None = None,
        epoch: int | None = None,
        guard: Guard | None = None,
        snapshot_position: int | None = None,
    ) -> Appended:
        """Append `drafts` as one batch, all or nothing, durable on return.

        Nothing is appended unless all given conditions hold: the head is `expected` (else PositionConflict);
        the lease has `epoch` (StaleEpoch); `guard` accepts the events after `snapshot_position`
        (CommitConflict). If the key was used before, the first result is returned, or IdempotencyMismatch
        raised if it was for other events.
        """
        batch = EventBatch(
            drafts=drafts,
            at=at,
            expected=expected,
            idempotency_key=idempotency_key,
            epoch=epoch,
            guard=guard,
            snapshot_position=snapshot_position,
        )
        (outcome,) = self.append_all([batch])
        if isinstance(outcome, GangerError):
            raise outcome
        return outcome

    def append_all(
        self,
        batches: Sequence[EventBatch],
        *,
        expected: int | None = None,
        check: Check | None = None,
        catch_up: CatchUp | None = None,
        alongside: Alongside | None = None,
    ) -> list[AppendOutcome]:
        """Append independent batches in one transaction; each gets its own result or error.

        A refused batch does not affect the others. If the head is not `expected`, `catch_up` returns the
        batches to append instead; without it PositionConflict is raised. Raises StoreError if the transaction
        fails: then nothing is appended, except that after ConnectionLost this is unknown. An error raised by
        `check` cancels the transaction; after a lost connection `check` may be called again.
        """
        with self._appending:
            self._writing = None
            try:
                outcomes = None if check or alongside else self._append_unlocked(batches, expected)
                if outcomes is None:
                    outcomes = self._append_locked(batches, expected, check, alongside, catch_up=catch_up)
            except ConnectionLost:
                self._head = None
                outcomes = self._append_again(batches, expected, check, alongside)
            except BaseException:
                self._head = None
                raise
        newest = max((o.last for o in outcomes if isinstance(o, Appended)), default=0)
        if newest:
            self.store.change_feed.announce(self.stream, newest)
        return outcomes

    def read(self, after: int = 0, until: int | None = None) -> Iterator[StoredEvent]:
        """The events after `after` up to `until`, or up to the current head, in order; 0: from the first one.

        One page of events is in memory at a time. Raises CorruptLog where a position is missing, Expired if
        the log begins later.
        """
        seen = self.seen.head
        with self._noting_removal(), self._reading() as connection:
            base, head = self._reader.bounds(connection)
            self._check(connection, seen, head)
            after = after or base.position
            if after < base.position:
                raise before_beginning(after, base.position)
            stop = head.position if until is None else min(until, head.position)
            page = self._page(connection, after, stop)
        # Events below the head never change, so separate transactions read the same state of the log.
        while after < stop:
            gap = _first_gap(page, after, stop)
            if gap is not None:
                yield from page[: gap - after - 1]
                if gap <= (begins := self.begins_after()):  # it was pruned during this read
                    raise before_beginning(gap, begins)
                raise CorruptLog("the event is missing", position=gap)
            yield from page
            after = page[-1].position
            if after < stop:
                with self._reading() as connection:
                    page = self._page(connection, after, stop)

    def get(self, position: int) -> StoredEvent | None:
        """The event at `position`, None if there is none."""
        return next(iter(self.read_positions([min(position, BEYOND)])), None)

    def read_positions(self, positions: Sequence[int]) -> list[StoredEvent]:
        """The events at those of `positions` that exist, in the order of the log."""
        wanted = sorted(set(positions))
        with self._reading() as connection:
            return [
                event
                for start in range(0, len(wanted), PAGE)
                for event in self._reader.at_positions(connection, wanted[start : start + PAGE])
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
        """The events about `subject`, after `after` and up to `until`, at most `limit` of them.

        The cost depends on their number, not on the length of the log.
        """
        yield from self._pages({"subject": subject}, after, until, limit, newest_first)

    def histories(self, names: Sequence[str], *, until: int) -> Iterator[tuple[str, StoredEvent]]:
        """The `history` of many different subjects in few queries: each event with its subject.

        The events of one subject are in order.
        """
        for first in range(0, len(names), PAGE):
            about = self._subjects_by_position(names[first : first + PAGE], until)
            positions = sorted(about)
            for start in range(0, len(positions), PAGE):
                for event in self.read_positions(positions[start : start + PAGE]):
                    yield from ((name, event) for name in about[event.position])

    def keys_with(self, kind: str, part: str, *, page: int, newest_first: bool = False) -> Iterator[str]:
        """The keys with `part` in them of all objects of `kind` which events name.

        A key is `namespace/name`, or `name`. By default the shortest come first. Each query reads all objects
        of this kind. So only the first is for `page` keys, and each further one is for eight times as many.
        """
        known: set[str] = set()
        while True:
            with self.store.reading() as connection:
                keys = self._reader.keys_with(connection, kind, part, limit=page, newest_first=newest_first)
            yield from (each for each in keys if each not in known)
            if len(keys) < page:
                return
            known.update(keys)
            page *= 8

    def of_type(
        self,
        type: str,  # noqa: A002 — the word of the envelope
        *,
        after: int = 0,
        until: int | None = None,
        limit: int | None = None,
        newest_first: bool = False,
    ) -> Iterator[StoredEvent]:
        """The events of `type`; the other arguments are as for `history`.

        There is an index for `GroupAttempted` and `PodPlaced`. For any other type, the whole range is read.
        """
        yield from self._pages({"type": type}, after, until, limit, newest_first)

    def begins_after(self) -> int:
        """The position before the first event: 0, unless the log is a window of a longer one."""
        return self.before_first().position

    def before_first(self) -> Head:
        """The event before the first one, whose hash the log continues. It moves when the log is pruned."""
        with self._reading() as connection:
            return self._reader.bounds(connection)[0]

    def start(self) -> Start | None:
        """The State at the start of a window; None for a log from position 1."""
        with self.store.reading() as connection:
            return self._reader.start(connection)

    def carried(self) -> Iterator[StoredEvent]:
        """The older events at the start of a window, in order."""
        with self.store.reading() as connection:
            base, listed = self._reader.bounds(connection)[0], self._reader.checksums(connection)
        stored = self._pages({}, 0, base.position, None, newest_first=False)
        return (event for event in stored if listed is None or event.position in listed)

    def beginning(self) -> Beginning | None:
        """The State and the older events at the start of a window; None for a log from position 1."""
        with self.frozen() as now:
            start = now.start()
            if start is None:
                return None
            return Beginning(start.head, start.line, [event.line for event in now.carried()])

    def head(self) -> Head:
        """The newest event; position 0 if there is none."""
        seen = self.seen.head
        with self._noting_removal(), self.store.reading() as connection:
            head = self._reader.head(connection)
            self._check(connection, seen, head)
            return head

    def position_at(self, at: int) -> int:
        """The last position whose time is not after `at` (microseconds). If all events are later, the
        position before the first one: 0 in a whole log."""
        with self.store.reading() as connection:
            low, high = (each.position for each in self._reader.bounds(connection))
            while low < high:
                middle = (low + high + 1) // 2
                time = self._reader.time_at(connection, middle)
                if time is None:
                    raise CorruptLog("the event is missing", position=middle)
                if time <= at:
                    low = middle
                else:
                    high = middle - 1
            return low

    def _append_unlocked(
        self, batches: Sequence[EventBatch], expected: int | None
    ) -> list[AppendOutcome] | None:
        """Append, assuming that the head has not moved; None, and nothing appended, if it may have moved."""
        if self._head is None or expected not in (None, self._head.position):
            return None
        if self.seen.loss is not None or self.seen.head.position > self._head.position:
            return None
        if sum(len(b.drafts) for b in batches) > self.store.backend.unlocked_limit:
            return None
        pending, outcomes = self._plan(self._head, batches, self.store.reading)
        if not pending:
            return None
        self._writing = pending.head, outcomes
        if not self.store.write_unlocked(pending.rows()):
            return None
        self._remember(pending)
        return outcomes

    def _append_locked(
        self,
        batches: Sequence[EventBatch],
        expected: int | None,
        check: Check | None,
        alongside: Alongside | None,
        *,
        catch_up: CatchUp | None = None,
        lost: _Writing | None = None,
    ) -> list[AppendOutcome]:
        """Append while the stream is locked, unless the events that may have been `lost` are there."""
        with self.store.writing() as connection:
            head = self.store.backend.lock_stream(connection, self.stream)
            self._check(connection, self.seen.head, Head(head.position, head.hash, head.at_us))
            if lost is not None:
                last, outcomes = lost
                if [each.hash for each in self._reader.at_positions(connection, [last.position])] == [
                    last.hash
                ]:
                    return outcomes
            if expected is not None and expected != head.position:
                if catch_up is None:
                    raise PositionConflict(self.stream, expected=expected, head=head.position)
                with self._read_with(connection):
                    batches = catch_up()
            pending, outcomes = self._plan(head, batches, lambda: nullcontext(connection))
            if pending:
                self._writing = pending.head, outcomes
                self.store.backend.write(connection, pending.rows())
            if check is not None:
                check(outcomes)
            if alongside is not None:
                alongside(connection)
        self._remember(pending)
        return outcomes

    def _append_again(
        self,
        batches: Sequence[EventBatch],
        expected: int | None,
        check: Check | None,
        alongside: Alongside | None,
    ) -> list[AppendOutcome]:
        """Append the events of a lost connection, unless they are there.

        The stream can be locked once the lost transaction has ended, and the hash of its last event shows the
        result. If the server starts the lost statement later, it finds another head and writes nothing.
        """
        try:
            return self._append_locked(batches, expected, check, alongside, lost=self._writing)
        except StoreError as error:
            if self._writing is None or isinstance(error, StoreWentBack):
                raise
            raise ConnectionLost(
                f"{error}; check whether the change was made before you try again"
            ) from error

    def _check(self, connection: "Connection", seen: Head, found: Head) -> None:
        if self._is_followed:
            self.seen.check(seen, found, partial(self._reader.hash_at, connection))

    @contextmanager
    def _noting_removal(self) -> Iterator[None]:
        try:
            yield
        except StoreRemoved as error:
            raise self.seen.lose(str(error)) from error

    @contextmanager
    def _read_with(self, connection: "Connection") -> Iterator[None]:
        """Let this thread read with `connection`. While it holds this one, a second one may not be free."""
        self._locked = threading.get_ident(), connection
        try:
            yield
        finally:
            self._locked = None

    def _reading(self) -> AbstractContextManager["Connection"]:
        """A transaction for reading."""
        locked = self._locked
        if locked is None or locked[0] != threading.get_ident():
            return self.store.reading()
        return nullcontext(locked[1])

    def _plan(
        self, head: StreamRow, batches: Sequence[EventBatch], look: "Look"
    ) -> tuple[PendingAppends, list[AppendOutcome]]:
        """The rows for `batches` after `head`, and the result of each batch if they are written."""
        self._learn(head, batches, look)
        pending = PendingAppends(self.stream, head, self._known, _StoredHistory(self._reader, head.id, look))
        return pending, [outcome_of(pending, batch) for batch in batches]

    def _learn(self, head: StreamRow, batches: Sequence[EventBatch], look: "Look") -> None:
        """Load the ids of subjects that may have one in the stream and are not in memory."""
        if len(self._known) > KNOWN_OBJECTS or head.forgotten != self._forgotten:
            self._known, self._forgotten = {}, head.forgotten
        if len(self._known) >= head.objects - head.forgotten:
            return  # all ids are in memory, so any other subject is new
        named = {subject for batch in batches for draft in batch.drafts for subject in draft.subjects}
        unknown = sorted(named.difference(self._known))
        if unknown:
            with look() as connection:
                self._known.update(self.store.backend.object_ids(connection, head.id, unknown))

    def _remember(self, pending: PendingAppends) -> None:
        """Keep the new ids and the head after a commit, so that the next append need not read them."""
        self._head = pending.head
        self._known.update(pending.new_ids)
        self.seen.advance(Head(pending.head.position, pending.head.hash, pending.head.at_us))

    def _page(self, connection: "Connection", after: int, until: int) -> list[StoredEvent]:
        """The next events after `after`, at most `PAGE`, none after `until`."""
        return [] if after >= until else self._reader.between(connection, after, min(until, after + PAGE))

    def _subjects_by_position(self, names: Sequence[str], until: int) -> dict[int, list[str]]:
        about: dict[int, list[str]] = {}
        with self._reading() as connection:
            ids = self.store.backend.object_ids(connection, self._reader.stream_id(connection), names)
            named = {object_id: name for name, object_id in ids.items()}
            for position, object_id in self._reader.positions_of(connection, named, until):
                about.setdefault(position, []).append(named[object_id])
        return about

    def _pages(
        self, what: dict[str, str], after: int, until: int | None, limit: int | None, newest_first: bool
    ) -> Iterator[StoredEvent]:
        """The events with the `subject` or the `type` in `what`, or all events, page by page."""
        low, high = min(after, BEYOND), BEYOND if until is None else min(until, BEYOND)
        left = limit
        while left is None or left > 0:
            size = HISTORY_PAGE if left is None else min(HISTORY_PAGE, left)
            with self.store.reading() as connection:
                page = self._reader.matching(
                    connection, what, after=low, until=high, size=size, newest_first=newest_first
                )
            yield from page
            if len(page) < size:
                return
            if newest_first:
                high = page[-1].position - 1
            else:
                low = page[-1].position
            left = None if left is None else left - size


def before_beginning(position: int, begins: int) -> Expired:
    """The error for a `position` before a window, whose first event comes after `begins`."""
    return Expired(f"position {position} is not in the log, which begins after position {begins}")


Look = Callable[[], AbstractContextManager["Connection"]]
"""Opens a connection for look-ups."""


class _StoredHistory:
    """The stored events and keys of the stream `stream_id`."""

    def __init__(self, reader: "StreamReader", stream_id: int, look: Look) -> None:
        self._reader = reader
        self._stream_id = stream_id
        self._look = look

    def key_use(self, key: str) -> KeyUse | None:
        with self._look() as connection:
            return self._reader.key_use(connection, self._stream_id, key)

    def tail(self, after: int) -> Sequence[StoredEvent]:
        with self._look() as connection:
            return self._reader.tail(connection, self._stream_id, after)


def outcome_of(pending: PendingAppends, batch: EventBatch) -> AppendOutcome:
    """The result of `batch` as the next one of `pending`."""
    try:
        return pending.append(batch)
    except GangerError as refusal:
        return refusal


def _first_gap(page: Sequence[StoredEvent], after: int, until: int) -> int | None:
    """The first position that is missing in `page`, the events after `after`."""
    size = min(until - after, PAGE)
    if len(page) == size and page[-1].position == after + size:
        return None
    return next((n for n, event in enumerate(page, after + 1) if event.position != n), after + len(page) + 1)
