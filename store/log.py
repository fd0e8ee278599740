"""The event log of one stream: append, read, history by subject."""

import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from copy import copy
from functools import partial
from typing import Final, NamedTuple, Self

from sqlalchemy import ColumnElement, Connection, Select, and_, bindparam, select

from ganger.domain.errors import CorruptLog, Expired, GangerError, PositionConflict
from ganger.domain.log.envelope import Draft
from ganger.store.append import Appended, EventBatch, Guard, KeyUse, PendingAppends
from ganger.store.beginnings import Beginning, Start, read_checksums, read_start
from ganger.store.catalog import keys_with
from ganger.store.chain import EMPTY_HEAD, Head, StoredEvent
from ganger.store.databases.backend import StreamRow
from ganger.store.engine import Store
from ganger.store.errors import ConnectionLost, StoreError, StoreRemoved, StoreWentBack
from ganger.store.fork_origins import read_origin
from ganger.store.retention.stored_lines import unpacked
from ganger.store.seen_head import SeenHead
from ganger.store.tables import beginnings, events, idempotency, objects, streams, subjects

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

Alongside = Callable[[Connection], None]
"""Writes more rows in the transaction of an append, while the stream is locked; raises an error to cancel."""

CatchUp = Callable[[], Sequence[EventBatch]]
"""Returns the batches of an append again, based on all events of the log, while no other process can
append."""

# Frequent statements are built once, so SQLAlchemy computes their cache keys once.
_EVENTS = select(events.c.position, events.c.type, events.c.at_us, events.c.line, events.c.hash).where(
    events.c.stream_id == bindparam("stream_id")
)
_IN_ORDER = _EVENTS.order_by(events.c.position)
_TAIL = _IN_ORDER.where(events.c.position > bindparam("after"))
_PAGE = _TAIL.where(events.c.position <= bindparam("until"))
_AT_POSITIONS = _IN_ORDER.where(events.c.position.in_(bindparam("positions", expanding=True)))


class _Scattered(NamedTuple):
    """A page of events that are not next to each other in the log, oldest or newest first."""

    forward: Select[int, str, int, bytes, bytes]
    backward: Select[int, str, int, bytes, bytes]


def _scattered(query: Select[int, str, int, bytes, bytes], position: ColumnElement[int]) -> _Scattered:
    """The pages of `query`, for which an index has the order of `position`."""
    page = query.where(position > bindparam("after"), position <= bindparam("until")).limit(bindparam("size"))
    return _Scattered(page.order_by(position), page.order_by(position.desc()))


_OF_SUBJECT: Final = _scattered(
    _EVENTS.join_from(
        objects,
        subjects,
        and_(subjects.c.stream_id == objects.c.stream_id, subjects.c.object_id == objects.c.id),
    )
    .join(
        events,
        and_(events.c.stream_id == subjects.c.stream_id, events.c.position == subjects.c.position),
    )
    .where(objects.c.subject == bindparam("subject")),
    subjects.c.position,
)
# The type must be in the statement, or the database does not use the partial index.
_OF_TYPE: Final = _scattered(
    _EVENTS.where(events.c.type == bindparam("type", literal_execute=True)), events.c.position
)
_ANY: Final = _scattered(_EVENTS, events.c.position)
_OF_OBJECTS = select(subjects.c.position, subjects.c.object_id).where(
    subjects.c.stream_id == bindparam("stream_id"),
    subjects.c.object_id.in_(bindparam("ids", expanding=True)),
    subjects.c.position <= bindparam("until"),
)
_BOUNDS = (
    select(streams.c.position, streams.c.hash, streams.c.at_us)
    .add_columns(beginnings.c.position, beginnings.c.chain_hash, beginnings.c.at_us)
    .outerjoin_from(streams, beginnings, beginnings.c.stream_id == streams.c.id)
    .where(streams.c.name == bindparam("stream"))
)
_HEAD = select(streams.c.id, streams.c.position, streams.c.hash, streams.c.at_us).where(
    streams.c.name == bindparam("stream")
)


def stream_names(store: Store) -> list[str]:
    """The streams that have events, by name."""
    with store.reading() as connection:
        found = connection.execute(
            select(streams.c.name).where(streams.c.position > 0).order_by(streams.c.name)
        )
        return [name for (name,) in found]


class EventLog:
    """The log of `stream` in `store`, which may not exist yet. Safe to share between threads.

    If it `is_followed`, then `head`, `read` and appends raise StoreWentBack from the moment at which the
    store lacks an event that was seen through this object.
    """

    may_have_recorder = True
    _is_followed = False

    def __init__(self, store: Store, stream: str, *, is_followed: bool = False) -> None:
        self.store = store
        self._is_followed = is_followed
        self._begin(stream)

    def _begin(self, stream: str) -> None:
        self.stream = stream
        self.seen = SeenHead(stream)
        self._id: int | None = None
        self._appending = threading.Lock()
        self._writing: _Writing | None = None
        self._locked: tuple[int, Connection] | None = None  # see _read_with
        self._head: StreamRow | None = None  # as last seen; checked when it is used
        self._known: dict[str, int] = {}
        self._forgotten = 0  # of the head for which `_known` is right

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
            return read_origin(connection, self.stream) is not None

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
            base, head = self._bounds(connection)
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
                for event in self._at_positions(connection, wanted[start : start + PAGE])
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
        yield from self._pages(_OF_SUBJECT, {"subject": subject}, after, until, limit, newest_first)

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
        """The keys with `part` in them of all objects of `kind` which events name."""
        return keys_with(self.store, self.stream, kind, part, page=page, newest_first=newest_first)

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
        yield from self._pages(_OF_TYPE, {"type": type}, after, until, limit, newest_first)

    def begins_after(self) -> int:
        """The position before the first event: 0, unless the log is a window of a longer one."""
        return self.before_first().position

    def before_first(self) -> Head:
        """The event before the first one, whose hash the log continues. It moves when the log is pruned."""
        with self._reading() as connection:
            return self._bounds(connection)[0]

    def start(self) -> Start | None:
        """The State at the start of a window; None for a log from position 1."""
        with self.store.reading() as connection:
            found = read_start(connection, self.stream)
        return None if found is None else found[0]

    def carried(self) -> Iterator[StoredEvent]:
        """The older events at the start of a window, in order."""
        with self.store.reading() as connection:
            base, listed = self._bounds(connection)[0], read_checksums(connection, self.stream)
        stored = self._pages(_ANY, {}, 0, base.position, None, newest_first=False)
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
            head = self._head_in(connection)
            self._check(connection, seen, head)
            return head

    def position_at(self, at: int) -> int:
        """The last position whose time is not after `at` (microseconds). If all events are later, the
        position before the first one: 0 in a whole log."""
        with self.store.reading() as connection:
            stream_id = self._stream_id(connection)
            low, high = (each.position for each in self._bounds(connection))
            while low < high:
                middle = (low + high + 1) // 2
                time = connection.execute(
                    select(events.c.at_us).where(events.c.stream_id == stream_id, events.c.position == middle)
                ).scalar()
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
                if [each.hash for each in self._at_positions(connection, [last.position])] == [last.hash]:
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

    def _check(self, connection: Connection, seen: Head, found: Head) -> None:
        if self._is_followed:
            self.seen.check(connection, seen, found)

    @contextmanager
    def _noting_removal(self) -> Iterator[None]:
        try:
            yield
        except StoreRemoved as error:
            raise self.seen.lose(str(error)) from error

    @contextmanager
    def _read_with(self, connection: Connection) -> Iterator[None]:
        """Let this thread read with `connection`. While it holds this one, a second one may not be free."""
        self._locked = threading.get_ident(), connection
        try:
            yield
        finally:
            self._locked = None

    def _reading(self) -> AbstractContextManager[Connection]:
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
        pending = PendingAppends(self.stream, head, self._known, _StoredHistory(head.id, look))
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

    def _stream_id(self, connection: Connection) -> int:
        """The stream's id; 0, which is never used, if there is no such stream yet."""
        if self._id is None:
            self._id = connection.execute(select(streams.c.id).where(streams.c.name == self.stream)).scalar()
        return self._id or 0

    def _bounds(self, connection: Connection) -> tuple[Head, Head]:
        """The event before the first one, and the newest."""
        row = connection.execute(_BOUNDS, {"stream": self.stream}).one_or_none()
        if row is None:
            return EMPTY_HEAD, EMPTY_HEAD
        return EMPTY_HEAD if row[3] is None else Head._make(row[3:]), Head._make(row[:3])

    def _head_in(self, connection: Connection) -> Head:
        row = connection.execute(_HEAD, {"stream": self.stream}).one_or_none()
        if row is None:
            return EMPTY_HEAD
        self._id = row.id
        return Head(row.position, row.hash, row.at_us)

    def _page(self, connection: Connection, after: int, until: int) -> list[StoredEvent]:
        """The next events after `after`, at most `PAGE`, none after `until`."""
        if after >= until:
            return []
        stop = min(until, after + PAGE)
        return _fetch(connection, _PAGE, stream_id=self._stream_id(connection), after=after, until=stop)

    def _at_positions(self, connection: Connection, positions: Sequence[int]) -> list[StoredEvent]:
        return _fetch(
            connection, _AT_POSITIONS, stream_id=self._stream_id(connection), positions=list(positions)
        )

    def _subjects_by_position(self, names: Sequence[str], until: int) -> dict[int, list[str]]:
        about: dict[int, list[str]] = {}
        with self._reading() as connection:
            stream_id = self._stream_id(connection)
            ids = self.store.backend.object_ids(connection, stream_id, names)
            named = {object_id: name for name, object_id in ids.items()}
            asked = {"stream_id": stream_id, "ids": list(named), "until": until}
            for position, object_id in connection.execute(_OF_OBJECTS, asked):
                about.setdefault(position, []).append(named[object_id])
        return about

    def _pages(
        self,
        query: _Scattered,
        what: dict[str, str],
        after: int,
        until: int | None,
        limit: int | None,
        newest_first: bool,
    ) -> Iterator[StoredEvent]:
        """The events of `query`, page by page; `what` are its parameters except bounds and size."""
        statement = query.backward if newest_first else query.forward
        low, high = min(after, BEYOND), BEYOND if until is None else min(until, BEYOND)
        left = limit
        while left is None or left > 0:
            size = HISTORY_PAGE if left is None else min(HISTORY_PAGE, left)
            with self.store.reading() as connection:
                bounds = {"stream_id": self._stream_id(connection), "after": low, "until": high, "size": size}
                page = _fetch(connection, statement, **what, **bounds)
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


Look = Callable[[], AbstractContextManager[Connection]]
"""Opens a connection for look-ups."""


class _StoredHistory:
    """The stored events and keys of the stream `stream_id`."""

    def __init__(self, stream_id: int, look: Look) -> None:
        self._stream_id = stream_id
        self._look = look

    def key_use(self, key: str) -> KeyUse | None:
        query = (
            select(idempotency.c.first, idempotency.c.last, idempotency.c.digest, events.c.hash)
            .join_from(
                idempotency,
                events,
                and_(events.c.stream_id == idempotency.c.stream_id, events.c.position == idempotency.c.last),
            )
            .where(idempotency.c.stream_id == self._stream_id, idempotency.c.key == key)
        )
        with self._look() as connection:
            row = connection.execute(query).one_or_none()
        return None if row is None else KeyUse._make(row)

    def tail(self, after: int) -> Sequence[StoredEvent]:
        with self._look() as connection:
            return _fetch(connection, _TAIL, stream_id=self._stream_id, after=after)


def _fetch(
    connection: Connection, query: Select[int, str, int, bytes, bytes], **parameters: object
) -> list[StoredEvent]:
    """The events of `query`.

    The time to read a log depends on the work per row. So events are made from the driver's tuples, without
    SQLAlchemy's rows.
    """
    result = connection.execute(query, parameters)
    rows = result.cursor.fetchall()
    result.close()
    return unpacked(list(map(_as_event, rows)))


_as_event: Callable[[Iterable[object]], StoredEvent] = partial(tuple.__new__, StoredEvent)
"""`StoredEvent._make` without its check of the length, which takes a third of the time."""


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
