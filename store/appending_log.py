"""Appends batches of events to the log of one stream: each batch as a whole, or not at all.

An append is one transaction, which writes the events and moves the stream's head. There are two ways:

- `_append_locked` locks the stream, reads its head, checks each batch (`append.py`), and writes. Begin here.
- `_try_append_without_lock` checks the batches against the head of this object's last append, and sends one
  statement that does nothing if the head has moved. It only saves round trips, and falls back to the lock.

If the connection breaks during a commit, the batches may or may not be in the log. `_retry_lost_append` finds
out which, so that they are never appended twice.

Like `log.py`, this module must not load SQLAlchemy.
"""

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import cached_property, partial
from typing import Final, NamedTuple

lazy from sqlalchemy import Connection

from ganger.domain.errors import GangerError, PositionConflict
from ganger.domain.events.envelope import Draft
from ganger.store.append import (
    Appended,
    AppendOutcome,
    EventBatch,
    Guard,
    OutcomeCheck,
    PendingAppends,
    append_or_return_error,
)
from ganger.store.chain import CheckedEvent, LogHead, StoredEvent
from ganger.store.errors import ConnectionLost, MarkedAsDamaged, StoreError, StoreWentBack
from ganger.store.rows import IdempotentAppend, StreamRow
from ganger.store.seen_head import RewindDetector
lazy from ganger.store.engine import Store
lazy from ganger.store.stream_reader import StreamReader

MAX_CACHED_IDS: Final = 1 << 15
"""The most object ids in the cache, also of deleted objects: about 5 MB. Beyond that, it is cleared."""

_PendingWrite = tuple[StreamRow, list[AppendOutcome]]
"""The head after an append, and the results of its batches if it succeeds."""

ExtraWrite = Callable[["Connection"], None]
"""Writes more rows in the transaction of an append, while the stream is locked; raises an error to cancel."""

OpenConnection = Callable[[], AbstractContextManager["Connection"]]
"""Opens a connection for look-ups."""


class _HeldLock(NamedTuple):
    """The open transaction in which a thread has locked the stream for its next append."""

    transaction: ExitStack
    connection: "Connection"  # noqa: UP037 - or the class would load it
    head: StreamRow


class AppendingLog(ABC):
    """The appends of an EventLog, and the check for lost events that they share with reads. Thread-safe."""

    _is_followed = False
    """Whether to raise StoreWentBack once the store has lost an event that this object has seen."""

    def __init__(self, store: Store, stream: str, *, is_followed: bool = False) -> None:
        self.store = store
        self._is_followed = is_followed
        self._init_stream_state(stream)

    def _init_stream_state(self, stream: str) -> None:
        """A log in memory calls this in place of `__init__`, since it has no store yet."""
        self.stream = stream
        self.seen = RewindDetector(stream)
        self._appending = threading.RLock()
        """Guards the fields below."""
        self._writing: _PendingWrite | None = None
        """What the running append has sent, to find out after a lost connection whether it was committed."""
        self._held: _HeldLock | None = None
        self._head: StreamRow | None = None
        """The head after this object's last append. It may be outdated, so a write that uses it checks it."""
        self._object_ids: dict[str, int] = {}
        """A cache of the numbers under which the index has the subjects."""
        self._forgotten = 0
        """How many ids prunes had deleted (`StreamRow.forgotten`) when that cache was begun."""

    @cached_property
    def _reader(self) -> StreamReader:
        return self.store.stream_reader(self.stream)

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
        check: OutcomeCheck | None = None,
        alongside: ExtraWrite | None = None,
    ) -> list[AppendOutcome]:
        """Append independent batches in one transaction; each gets its own result or error.

        A refused batch does not affect the others. Raises PositionConflict if the head is not `expected`.
        Raises StoreError if the transaction fails: then nothing is appended, except that after ConnectionLost
        this is unknown. An error raised by `check` cancels the transaction; after a lost connection `check`
        may be called again.
        """
        with self._appending:
            self._writing = None
            try:
                outcomes = None
                # The callbacks must run before the commit, and a single statement commits at once.
                if check is None and alongside is None and self._held is None:
                    outcomes = self._try_append_without_lock(batches, expected)
                if outcomes is None:
                    outcomes = self._append_locked(batches, expected, check, alongside)
            except ConnectionLost:
                self._head = None
                outcomes = self._retry_lost_append(batches, expected, check, alongside)
            except BaseException:
                self._head = None  # it may be outdated, so the next append reads it under the lock
                raise
        newest = 0
        for outcome in outcomes:
            if isinstance(outcome, Appended) and outcome.last > newest:
                newest = outcome.last
        if newest:  # 0 if the log has refused all batches
            self.store.change_feed.announce_append(self.stream, newest)
        return outcomes

    @contextmanager
    def locked_until_append(self) -> Iterator[None]:
        """Make other processes wait until this thread's next append has committed, or the block has ended.

        Until then, the thread reads on the connection of the lock, and cannot write anything else.
        """
        with ExitStack() as transaction:  # the append closes it
            transaction.enter_context(self._appending)
            connection, head = transaction.enter_context(self._lock_stream())
            transaction.enter_context(self.store.reading_on(connection))
            self._held = _HeldLock(transaction, connection, head)
            transaction.callback(setattr, self, "_held", None)
            yield

    def _try_append_without_lock(
        self, batches: Sequence[EventBatch], expected: int | None
    ) -> list[AppendOutcome] | None:
        """Append optimistically at the cached head; None, with nothing written, if a lock is needed.

        This fast path takes one round trip to PostgreSQL. It never raises a conflict, since the cached head
        may be outdated: all doubtful cases are left to `_append_locked`.
        """
        limit = self.store.backend.unlocked_limit
        if not limit or self._head is None:
            return None
        if expected is not None and expected != self._head.position:
            return None
        if self.seen.loss is not None:  # the store went back, for which `_append_locked` raises the error
            return None
        if self.seen.head.position > self._head.position:  # a read has shown that the cached head is outdated
            return None
        if sum(len(batch.drafts) for batch in batches) > limit:
            return None
        look_up = self.store.unchecked_read_transaction  # the write checks that no later release is needed
        pending, outcomes = self._prepare_rows_and_outcomes(self._head, batches, look_up)
        if not pending:  # without a write, nothing would confirm the head on which these outcomes rest
            return None
        self._writing = pending.head, outcomes
        if not self.store.write_if_head_unchanged(pending.to_rows()):
            return None
        self._cache_head_and_ids(pending)
        return outcomes

    def _append_locked(
        self,
        batches: Sequence[EventBatch],
        expected: int | None,
        check: OutcomeCheck | None,
        alongside: ExtraWrite | None,
        *,
        lost: _PendingWrite | None = None,
    ) -> list[AppendOutcome]:
        """Append under the stream's lock, and return each batch's outcome.

        `lost` is an earlier try whose connection broke. If that try did commit, its outcomes are returned.
        """
        with self._lock_stream() as (connection, head):
            if lost is not None:
                last, outcomes = lost
                # A hash covers all events up to its own, so it shows that the whole append is there.
                if self._reader.hash_at(connection, last.position) == last.hash:
                    return outcomes
            if head.damage is not None:
                raise MarkedAsDamaged(self.stream, head.damage)
            if expected is not None and expected != head.position:
                raise PositionConflict(self.stream, expected=expected, head=head.position)
            pending, outcomes = self._prepare_rows_and_outcomes(
                head, batches, lambda: nullcontext(connection)
            )
            if pending:
                self._writing = pending.head, outcomes
                self.store.backend.write_rows(connection, pending.to_rows())
            else:
                self.store.require_not_upgraded(connection)  # `write_rows` would have checked it
            if check is not None:
                check(outcomes)
            if alongside is not None:
                alongside(connection)
        self._cache_head_and_ids(pending)
        return outcomes

    def _retry_lost_append(
        self,
        batches: Sequence[EventBatch],
        expected: int | None,
        check: OutcomeCheck | None,
        alongside: ExtraWrite | None,
    ) -> list[AppendOutcome]:
        """Retry an append whose connection was lost, unless it was committed.

        The stream can be locked once the lost transaction has ended, and the hash of its last event shows the
        result. If the server starts the lost statement later, it finds another head and writes nothing.
        """
        try:
            return self._append_locked(batches, expected, check, alongside, lost=self._writing)
        except StoreError as error:
            if self._writing is None or isinstance(error, StoreWentBack):
                raise
            # Rows were sent, and it is still unknown whether they were committed.
            raise ConnectionLost(
                f"{error}; check whether the change was made before you try again"
            ) from error

    @contextmanager
    def _lock_stream(self) -> Iterator[tuple[Connection, StreamRow]]:
        """Yield a transaction that has locked the stream, and the stream's head. Commit it at the end."""
        held, self._held = self._held, None  # a lock from `locked_until_append` serves one append
        if held is None:
            with self.store.write_transaction(checks_release=False) as connection:
                head = self.store.backend.lock_stream(connection, self.stream)
                stored = LogHead(head.position, head.hash, head.at_us)
                self._check_not_rewound(connection, self.seen.head, stored)
                yield connection, head
        else:
            with held.transaction:
                yield held.connection, held.head

    def _prepare_rows_and_outcomes(
        self, head: StreamRow, batches: Sequence[EventBatch], connect: OpenConnection
    ) -> tuple[PendingAppends, list[AppendOutcome]]:
        """Build the rows that append the batches, and each batch's result or error. Writes nothing."""
        self._load_object_ids(head, batches, connect)
        pending = PendingAppends(self.stream, head, self._object_ids, _StoredHistory(self, head, connect))
        return pending, [append_or_return_error(pending, batch) for batch in batches]

    def _load_object_ids(
        self, head: StreamRow, batches: Sequence[EventBatch], connect: OpenConnection
    ) -> None:
        """Fetch the stored ids of the objects that the batches name, unless they are already cached."""
        has_pruned_ids = head.forgotten != self._forgotten  # such an object needs a new id, not a cached one
        if has_pruned_ids or len(self._object_ids) > MAX_CACHED_IDS:
            self._object_ids, self._forgotten = {}, head.forgotten
        stored_ids = head.objects - head.forgotten  # all that were ever assigned, less the pruned ones
        if len(self._object_ids) >= stored_ids:
            return  # all ids are in memory, so any other subject is new
        named = {subject for batch in batches for draft in batch.drafts for subject in draft.subjects}
        unknown = sorted(named.difference(self._object_ids))
        if unknown:
            with connect() as connection:
                found = self.store.backend.object_ids_by_subject(connection, head.id, unknown)
                self._object_ids.update(found)

    def _cache_head_and_ids(self, pending: PendingAppends) -> None:
        """Cache the head and the new object ids after a commit, so the next append need not read them."""
        self._head = pending.head
        self._object_ids.update(pending.new_ids)
        self.seen.advance_head(LogHead(pending.head.position, pending.head.hash, pending.head.at_us))

    def _check_not_rewound(self, connection: Connection, seen: LogHead, stored: LogHead) -> None:
        """Raise StoreWentBack if the log is followed, ends with `stored`, and has lost the event `seen`."""
        if not self._is_followed:
            return
        if stored == seen:  # nothing is missing now, but a loss that was noticed earlier is final
            self.seen.raise_if_rewound()
        else:
            self.seen.check_not_rewound(seen, stored, partial(self._reader.hash_at, connection))

    @abstractmethod
    def _require_intact(self, found: Iterable[CheckedEvent]) -> Iterator[StoredEvent]:
        """Yield the events up to a damaged one, which is raised."""


class _StoredHistory:
    """What an append looks up in the log up to `head`, to check the conditions of its batches."""

    def __init__(self, log: AppendingLog, head: StreamRow, connect: OpenConnection) -> None:
        self._log = log
        self._head = head
        self._connect = connect

    def find_idempotency_key(self, key: str) -> IdempotentAppend | None:
        with self._connect() as connection:
            return self._log._reader.find_idempotency_key(connection, self._head.id, key)

    def events_after(self, after: int) -> Sequence[StoredEvent]:
        with self._connect() as connection:
            found = self._log._reader.events_between(connection, after, self._head.position)
        return list(self._log._require_intact(found))
