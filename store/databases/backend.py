"""The interface to both databases: what they do differently."""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from typing import Protocol

import msgspec
from sqlalchemy import Connection, Engine

from ganger.store.change_feed import ChangeConnection
from ganger.store.errors import StoreError
from ganger.store.rows import RowsToWrite, StreamRow


class DiskUsage(msgspec.Struct, frozen=True):
    """The size of a store in bytes: in total, free for reuse, and per table including its indexes.

    A size that the database does not report is None, or is left out of `tables`.
    """

    total: int
    free: int | None
    tables: dict[str, int]


class Backend(Protocol):
    """The operations that SQLite and PostgreSQL implement differently. Callers begin the transactions.

    `reader` is the engine for snapshot reads, `writer` the one for writes. `clock` is the SQL query for the
    database's time in microseconds; None if the database uses the local clock. `lock_timeout_s` is how long a
    write waits for a lock.
    """

    engine: Engine
    reader: Engine
    writer: Engine
    clock: str | None
    lock_timeout_s: float

    def close(self) -> None: ...

    def read_transaction(self) -> AbstractContextManager[Connection]:
        """Begin a transaction of `reader`. Its connection may serve another thread afterwards."""
        ...

    def write_transaction(self) -> AbstractContextManager[Connection]:
        """Begin a write transaction, waiting for earlier threads as long as `current_patience` allows."""
        ...

    def listen_for_appends(self) -> ChangeConnection:
        """Open a separate connection that reports the appends of all processes."""
        ...

    def lock_stream(self, connection: Connection, name: str) -> StreamRow:
        """Lock the stream until the transaction ends, and return its row, which is added if it is missing."""
        ...

    def is_locked(self, name: str) -> bool:
        """Return whether a transaction of any process has locked the stream. Waits for none."""
        ...

    def object_ids_by_subject(
        self, connection: Connection, stream_id: int, subjects: Sequence[str]
    ) -> dict[str, int]:
        """Return the numeric id of each of `subjects` that the stream already has."""
        ...

    def write_rows(self, connection: Connection, rows: RowsToWrite) -> None:
        """Write `rows` under the lock of `lock_stream`, and notify the other processes at commit.

        Raises StoreError if the store needs a later release.
        """
        ...

    def needs_later_release(self, connection: Connection) -> bool:
        """Return whether a row of the table `requirements` forbids this program to use the store."""
        ...

    def erase_deleted_rows(self) -> str | None:
        """Remove the copies of deleted rows, as far as this database allows. Return a note if that fails."""
        ...

    def disk_usage(self, connection: Connection, *, by_table: bool = True) -> DiskUsage:
        """Return the size of the store on disk, without the write-ahead log. `by_table` can be slow."""
        ...

    def translate_error(self, error: Exception, where: str) -> StoreError:
        """Convert a SQLAlchemy or driver error to a StoreError that names the store's location."""
        ...
