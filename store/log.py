"""The transaction in which events are appended to the log of one stream: all of them, or none.

It locks the stream's row, lets the caller add batches (`append.py`), writes their rows, and moves the head.

If the connection breaks during the commit, the batches may or may not be in the log. The transaction finds
out which, so that they are never appended twice.

Like `log_reader.py`, this module must not load SQLAlchemy.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final

lazy from sqlalchemy import Connection

from ganger.domain.events.envelope import Draft
from ganger.store.append import Appended, EventBatch, PendingAppends
from ganger.store.chain import LogHead
from ganger.store.errors import ConnectionLost, MarkedAsDamaged, RolledBack, StoreError, StoreWentBack
from ganger.store.log_reader import LogReader
from ganger.store.rows import StreamRow
lazy from ganger.store.engine import Store

MAX_CACHED_IDS: Final = 1 << 15
"""The most object ids in the cache, also of deleted objects: about 5 MB. Beyond that, it is cleared."""

ExtraWrite = Callable[["Connection"], None]
"""Writes more rows in the transaction of an append, while the stream is locked; raises an error to cancel."""


class EventLog(LogReader):
    """A LogReader to which this process can append. Thread-safe."""

    def __init__(self, store: Store, stream: str, *, is_followed: bool = False) -> None:
        super().__init__(store, stream, is_followed=is_followed)
        self._object_ids: dict[str, int] = {}
        """A cache of the numbers under which the index has the subjects."""
        self._forgotten = 0
        """How many ids prunes had deleted (`StreamRow.forgotten`) when that cache was begun."""

    @contextmanager
    def transaction(self, alongside: ExtraWrite | None = None) -> Iterator[PendingAppends]:
        """Lock the stream, and commit the batches that the block adds. An error in the block cancels all.

        Within the block, this thread reads on the connection of the lock, and cannot write anything else.
        Raises StoreError if the transaction fails. Then nothing is appended, except that after ConnectionLost
        this is unknown.
        """
        sent: PendingAppends | None = None
        ids: dict[str, int] = {}
        try:
            with self._lock_stream() as (connection, head), self.store.reading_on(connection):
                if head.damage is not None:
                    raise MarkedAsDamaged(self.stream, head.damage)
                find_key = partial(self._reader.find_idempotency_key, connection, head.id)
                ids = self._cached_ids(head)
                pending = PendingAppends(self.stream, head, ids, find_key)
                yield pending
                if pending:
                    self._load_object_ids(ids, connection, head, pending.subjects())
                    sent = pending
                    self.store.backend.write_rows(connection, pending.to_rows())
                else:
                    self.store.require_not_upgraded(connection)  # `write_rows` would have checked it
                if alongside is not None:
                    alongside(connection)
        except ConnectionLost as error:
            if sent is None or not self._was_committed(sent.head):
                raise RolledBack(str(error)) from error
        if sent is not None:
            ids.update(sent.new_ids)  # the lock is gone, so another thread may have begun a new cache
            self.seen.advance_head(LogHead(sent.head.position, sent.head.hash, sent.head.at_us))
            self.store.change_feed.announce_append(self.stream, sent.head.position)

    def append_all(self, batches: Iterable[EventBatch]) -> list[Appended]:
        """Append batches whose times are known in one transaction. Raises as `PendingAppends.append` does."""
        with self.transaction() as pending:
            return [pending.append(batch) for batch in batches]

    def append(
        self,
        drafts: Sequence[Draft],
        *,
        at: int,
        expected: int | None = None,
        idempotency_key: str | None = None,
        epoch: int | None = None,
    ) -> Appended:
        """Append one batch as `append_all` does. The arguments are the fields of EventBatch."""
        batch = EventBatch(
            drafts=drafts, at=at, expected=expected, idempotency_key=idempotency_key, epoch=epoch
        )
        return self.append_all([batch])[0]

    @contextmanager
    def _lock_stream(self) -> Iterator[tuple[Connection, StreamRow]]:
        """Yield a transaction that has locked the stream, and the stream's head. Commit it at the end."""
        with self.store.write_transaction(checks_release=False) as connection:
            head = self.store.backend.lock_stream(connection, self.stream)
            self._check_not_rewound(connection, self.seen.head, LogHead(head.position, head.hash, head.at_us))
            yield connection, head

    def _was_committed(self, sent: StreamRow) -> bool:
        """Whether a transaction whose connection broke has moved the head to `sent`.

        The stream can be locked once that transaction has ended. A hash covers all events up to its own.
        """
        try:
            with self._lock_stream() as (connection, _):
                return self._reader.hash_at(connection, sent.position) == sent.hash
        except StoreWentBack:
            raise
        except StoreError as error:
            raise ConnectionLost(
                f"{error}; check whether the change was made before you try again"
            ) from error

    def _cached_ids(self, head: StreamRow) -> dict[str, int]:
        has_pruned_ids = head.forgotten != self._forgotten  # such an object needs a new id, not a cached one
        if has_pruned_ids or len(self._object_ids) > MAX_CACHED_IDS:
            self._object_ids, self._forgotten = {}, head.forgotten
        return self._object_ids

    def _load_object_ids(
        self, ids: dict[str, int], connection: Connection, head: StreamRow, subjects: set[str]
    ) -> None:
        """Add the stored ids of `subjects` to the cache `ids`."""
        stored_ids = head.objects - head.forgotten  # all that were ever assigned, less the pruned ones
        if len(ids) >= stored_ids:
            return  # all ids are in memory, so any other subject is new
        if unknown := sorted(subjects.difference(ids)):
            ids.update(self.store.backend.object_ids_by_subject(connection, head.id, unknown))
