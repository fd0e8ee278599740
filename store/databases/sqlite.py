"""SQLite: one file in WAL mode, every commit on disk, one writer at a time."""

import json
import logging
import os
import socket
import sqlite3
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import cache
from itertools import chain
from pathlib import Path
from typing import Final
from weakref import WeakValueDictionary

from sqlalchemy import URL, Connection, Engine, create_engine, event
from sqlalchemy.exc import InvalidatePoolError, OperationalError, SQLAlchemyError
from sqlalchemy.pool import ConnectionPoolEntry

from ganger.domain.events.hash_chain import GENESIS
from ganger.store import errors
from ganger.store.change_feed import HEADS_SQL, Positions, wait_until_readable
from ganger.store.databases.backend import DiskUsage
from ganger.store.databases.delayed_call import DelayedCall
from ganger.store.databases.reserve import Reserve
from ganger.store.disks import is_disk_full, size_of, unsafe_file_system_of
from ganger.store.errors import NotAStore, StoreLocked, StoreRemoved
from ganger.store.fair_lock import FairLock
from ganger.store.location import ONE_HOST, sqlite_path
from ganger.store.patience import MIN_WAIT_S, SLACK_S, current_patience
from ganger.store.requirement_rows import UNMET_REQUIREMENTS
from ganger.store.retention.stored_lines import compress_rows
from ganger.store.rows import RowsToWrite, StreamRow

log = logging.getLogger("ganger.store")

LOCKED_MESSAGE: Final = "is locked by another process or connection: try again"
"""SQLite does not report who has the lock."""

MIN_POLL_S: Final = 0.01
MAX_POLL_S: Final = 0.1
"""How often the file is checked: often after a change, then less and less often."""

PAGE_SIZE = 8192
"""Bytes. With 4096, lines of more than a kilobyte cost twice the writes; larger gains nothing."""

WAL_LIMIT = 8 << 20
"""A write-ahead log of more bytes is copied into the file, and then shrinks to this size. It goes on growing
during a long read, such as a backup."""
CHECKPOINT_DELAY_S = 2.0
"""So long after a write, it is copied into the file itself. So the file of an idle store has all events."""
_APPENDS_PER_CHECK: Final = 8
"""To read the size of the write-ahead log before each append would make small appends a tenth slower."""

BUSY_TIMEOUT_S = 5.0
"""How long to wait for another writer; a URL's `?timeout=` overrides it."""
_RETRY_S = 0.01

_ROWS_PER_STATEMENT = 32
"""One statement for so many rows takes half the time of one for each, and yields to other threads once."""

_NOT_UTF8 = "Could not decode to UTF-8"
_BEGIN = "ganger_begin"
"""Execution option: the statement that begins a transaction, empty for none."""

_WAL_PATH = "ganger_wal_path"
"""Key in the `info` of a connection: the path of its write-ahead log."""
_WAL_LIMIT = "ganger_wal_limit"
"""Key in the `info` of a connection: WAL_LIMIT, or less on a small volume."""

_STREAM_ROW = (
    "SELECT id, position, hash, at_us, objects, lease_epoch, forgotten, damage FROM streams WHERE name = ?"
)
_MOVE_HEAD = (
    "UPDATE OR FAIL streams SET position = ?, hash = ?, at_us = ?, objects = ?"
    f" WHERE id = ? AND NOT EXISTS ({UNMET_REQUIREMENTS})"
)
_ADD_REQUIREMENT = "INSERT OR IGNORE INTO requirements (feature, major, minor, patch) VALUES (?, ?, ?, ?)"
_TABLE_SIZES = "SELECT tbl_name, sum(pgsize) AS size FROM dbstat JOIN sqlite_master USING (name) GROUP BY 1"

_ERRORS: dict[int, tuple[type[errors.StoreError], str]] = {
    sqlite3.SQLITE_BUSY: (errors.LockTimeout, LOCKED_MESSAGE),
    sqlite3.SQLITE_LOCKED: (errors.StoreLocked, "is locked by another connection: try again"),
    sqlite3.SQLITE_READONLY: (
        errors.StoreReadOnly,
        "is read-only: check the permissions of the file and its folder",
    ),
    sqlite3.SQLITE_FULL: (errors.StoreFull, "has no space left: the disk or quota is full, free some space"),
    sqlite3.SQLITE_CANTOPEN: (
        errors.StoreUnavailable,
        (
            "cannot be opened: check that its folder exists, and the permissions of both; if it has a"
            " -wal file in a read-only folder, copy both files to another folder"
        ),
    ),
    sqlite3.SQLITE_PERM: (errors.StoreUnavailable, "cannot be opened: check its permissions"),
    sqlite3.SQLITE_NOTADB: (
        errors.NotAStore,
        "is not an SQLite database: check the path",
    ),
    sqlite3.SQLITE_CORRUPT: (errors.StoreDamaged, "is damaged: restore it from a backup or an exported log"),
    sqlite3.SQLITE_IOERR: (
        errors.StoreUnavailable,
        "cannot be read or written: check the disk, it reports an error",
    ),
}
_MAYBE_DISK_FULL = (sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN)
"""The errors that SQLite reports if it cannot create or extend the -shm or -wal file."""


# The queue in which the threads of this process wait to write to an SQLite file.
#
# SQLite has no queue: a writer that finds the file locked sleeps for up to 100 ms, and tries again. Among
# busy threads, it can miss every chance until its timeout. Source: `sqliteDefaultBusyCallback` in SQLite's
# main.c.


class WriteQueue:
    """A first-come, first-served queue for the threads that write to one SQLite file."""

    def __init__(self) -> None:
        self._lock = FairLock()
        self._last_begin = 0.0
        self._is_writing = False
        self._writes_until_check = 0

    @contextmanager
    def write_transaction(self, kept: "KeptConnection", where: str, timeout_s: float) -> Iterator[Connection]:
        """Begin a transaction after those of earlier threads.

        A thread waits as long as the queue moves. Raises StoreLocked if no write has begun for `timeout_s`.
        """
        patience, earliest_end = current_patience(), time.monotonic() + MIN_WAIT_S

        def seconds_left() -> float:
            return max(patience.seconds_left(timeout_s, self._last_begin), earliest_end - time.monotonic())

        if not self._lock.acquire(seconds_left):
            reason = (
                "is busy with a long write of this process: try again" if self._is_writing else LOCKED_MESSAGE
            )
            raise StoreLocked(f"the store {where} {reason}")
        try:
            connection = kept.take()
            try:
                driver = _driver_of(connection)
                _begin_within(driver, max(seconds_left(), MIN_WAIT_S), timeout_s)
                self._checkpoint_if_due(connection)
                self._last_begin, self._is_writing = time.monotonic(), True
                yield connection
                if connection.in_transaction():  # SQLAlchemy knows of it only if it has run a statement
                    self._writes_until_check = 0  # this is more than an append, and can be of any size
                    connection.commit()
                elif driver.in_transaction:
                    driver.execute("COMMIT")  # `commit` would compile this statement each time
            except BaseException:
                with closing(connection):  # the pool rolls back what SQLAlchemy does not know of
                    connection.rollback()
                raise
            kept.put_back(connection)
        finally:
            self._is_writing = False
            self._lock.release()

    def _checkpoint_if_due(self, writer: Connection) -> None:
        if self._writes_until_check == 0:
            self._writes_until_check = _APPENDS_PER_CHECK
            if size_of(writer.info[_WAL_PATH]) > writer.info[_WAL_LIMIT]:
                _checkpoint_under_write_lock(writer)
        self._writes_until_check -= 1


def _begin_within(driver: sqlite3.Connection, wait_s: float, timeout_s: float) -> None:
    """Lock the file. Wait for `wait_s`, in place of the connection's `timeout_s`."""
    if wait_s > timeout_s - SLACK_S:
        driver.execute("BEGIN IMMEDIATE")
        return
    driver.execute(f"PRAGMA busy_timeout = {round(wait_s * 1000)}")
    try:
        driver.execute("BEGIN IMMEDIATE")
    finally:
        driver.execute(f"PRAGMA busy_timeout = {round(timeout_s * 1000)}")


def _checkpoint_under_write_lock(writer: Connection) -> None:
    """Copy the write-ahead log into the file, while `writer` keeps other writers out. Then begin again.

    SQLite's automatic checkpoint runs without that lock. Up to 3.51.2, it can miss that another process has
    just started the log again, and later skip committed pages. Source: sqlite.org/wal.html, "The WAL-Reset
    Bug". Only a transaction that begins after the checkpoint can start the log again.

    If the file cannot grow, the log keeps the pages, and may still have room for a prune.
    """
    with suppress(sqlite3.OperationalError):  # `_checkpoint_and_reserve` reports it after the write
        _copy_wal_into_file(writer)
    _driver_of(writer).execute("ROLLBACK")
    _driver_of(writer).execute("BEGIN IMMEDIATE")


def _copy_wal_into_file(writer: Connection) -> bool:
    """Return whether all was copied. Readers of an older state can prevent that."""
    with writer.engine.connect() as other:
        is_busy, pages, copied = _driver_of(other).execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
        return not is_busy and pages == copied


_queues: WeakValueDictionary[tuple[int, str], WriteQueue] = WeakValueDictionary()
_queues_lock = threading.Lock()


def _write_queue_of(file: str) -> WriteQueue:
    """Return the write queue that all of this process's connections to an SQLite file share."""
    with _queues_lock:
        return _queues.setdefault((os.getpid(), os.path.realpath(file)), WriteQueue())


class KeptConnection:
    """Keeps the connection of a write for the next write.

    That saves the way through the pool. Also, a connection loses its cache of pages when another one writes.
    """

    def __init__(self, engine: Engine, file: "ReplacedFileGuard | None") -> None:
        self._engine = engine
        self._file = file
        self._idle: list[Connection] = []  # at most one; `pop` is atomic, so any thread may close

    def take(self) -> Connection:
        """Return the kept connection. If there is none, or its file was replaced, ask the pool."""
        try:
            connection = self._idle.pop()
        except IndexError:
            return self._engine.connect()
        if self._file is None or self._file.has_current_file(connection):
            return connection
        connection.close()
        return self._engine.connect()

    def put_back(self, connection: Connection) -> None:
        self._idle.append(connection)

    def close(self) -> None:
        with suppress(IndexError), closing(self._idle.pop()) as connection:
            connection.detach()  # its pool is gone


# Changes of an SQLite file, found by polling.
#
# `PRAGMA data_version` costs a few microseconds. Its value changes when another connection has committed.


class FilePoller:
    """Detects commits to an SQLite file, or its replacement, by polling on a dedicated connection."""

    def __init__(self, connection: sqlite3.Connection, file: Callable[[], object] = lambda: None) -> None:
        self._file, self._opened = file, file()
        self._connection = connection
        self._version: int | None = None
        self._pause_s = MIN_POLL_S
        self._due = 0.0

    def wait(self, woken: socket.socket) -> Positions:
        wait_until_readable([woken], self._due - time.monotonic())
        if time.monotonic() < self._due:
            return []
        if self._file() != self._opened:
            raise StoreRemoved("the file of the store was removed or replaced")
        (version,) = self._connection.execute("PRAGMA data_version").fetchone()
        changed = version != self._version
        self._version = version
        self._pause_s = MIN_POLL_S if changed else min(self._pause_s * 1.1, MAX_POLL_S)
        self._due = time.monotonic() + self._pause_s
        return self._connection.execute(HEADS_SQL).fetchall() if changed else []

    def close(self) -> None:
        self._connection.close()


class SQLite:
    unlocked_limit = 0  # there are no round trips to save
    clock: str | None = None

    def __init__(self, url: URL, *, durable: bool, read_only: bool = False) -> None:
        path = sqlite_path(url)
        self._where = url.database or ""
        self.lock_timeout_s = float(str(url.query.get("timeout", BUSY_TIMEOUT_S)))
        self._write_queue = _write_queue_of(self._where)
        self._path, self._read_only = path and path.resolve(), read_only
        is_lasting = durable and not read_only
        if is_lasting and (kind := unsafe_file_system_of(url)):
            raise errors.StoreReadOnly(
                f"the store {self._where} is on a network file system ({kind}), where a second machine could "
                "damage it: use a local disk or PostgreSQL. If only this machine uses it, give the store as "
                f"'sqlite:///{self._where}?{ONE_HOST}=true'"
            )
        url = url.difference_update_query([ONE_HOST])
        self.reserve = Reserve(self._path, WAL_LIMIT) if self._path and is_lasting else None
        wal_limit = WAL_LIMIT if self.reserve is None else self.reserve.wal_limit
        self._upkeep = DelayedCall(self._checkpoint_and_reserve, CHECKPOINT_DELAY_S) if is_lasting else None
        self._checkpoint_failure: str | None = None
        unwritten = self._path if read_only else None
        uri_options = {} if unwritten is None else _uri_options_if_unwritable(unwritten)
        if unwritten and uri_options:
            url = url.set(database=unwritten.as_uri()).update_query_dict({"uri": "true", **uri_options})
        self.engine = create_engine(
            url,
            # sqlite3 does not begin transactions itself: `_begin_transaction` does, with the right kind.
            connect_args={"isolation_level": None, "timeout": self.lock_timeout_s},
            pool_size=8,
            max_overflow=56,
        )
        self.file = None if path is None else ReplacedFileGuard(self.engine, path)
        self.reader = self.engine
        self.writer: Engine = self.engine.execution_options(**{_BEGIN: "BEGIN IMMEDIATE"})
        self._kept = KeptConnection(self.writer, self.file)
        event.listen(self.engine, "engine_disposed", lambda _engine: self._kept.close())
        synchronous = "FULL" if durable else "OFF"

        @event.listens_for(self.engine, "connect")
        def _set_pragmas(connection: sqlite3.Connection, record: ConnectionPoolEntry) -> None:
            try:
                connection.execute(f"PRAGMA synchronous = {synchronous}")  # this reads the schema
            except UnicodeDecodeError as error:  # SQLite's message quotes the damaged part of the schema
                raise sqlite3.DatabaseError(f"{_NOT_UTF8}: {error}") from error
            # On macOS, a plain fsync leaves the data in the drive's cache. Other systems ignore this.
            connection.execute("PRAGMA fullfsync = ON")
            connection.execute("PRAGMA foreign_keys = ON")
            # Some builds zero each freed page, so that a prune would need as much space as it frees.
            connection.execute("PRAGMA secure_delete = FAST")
            (file,) = connection.execute("SELECT CAST(file AS BLOB) FROM pragma_database_list").fetchone()
            record.info[_WAL_PATH] = f"{os.fsdecode(file)}-wal"
            record.info[_WAL_LIMIT] = wal_limit
            connection.execute("PRAGMA wal_autocheckpoint = 0")  # see _checkpoint_under_write_lock
            connection.execute(f"PRAGMA journal_size_limit = {wal_limit}")
            # Not `mode=ro`: such a connection cannot remove the -wal and -shm files when it closes.
            connection.execute(f"PRAGMA query_only = {read_only}")

        event.listen(self.engine, "begin", _begin_transaction)
        if unwritten and "immutable" in uri_options:
            _fail_if_file_changes(self.engine, unwritten)

    def close(self) -> None:
        if self._upkeep is not None:
            self._upkeep.flush()  # SQLite does that only for the last connection of all processes
        self.engine.dispose()

    @contextmanager
    def write_transaction(self) -> Iterator[Connection]:
        with self._write_queue.write_transaction(self._kept, self._where, self.lock_timeout_s) as connection:
            if self.reserve is not None:
                self.reserve.limit_growth(_driver_of(connection))
            yield connection
        if self._upkeep is not None:
            self._upkeep.request()

    def fill_reserve_if_needed(self) -> None:
        if self.reserve is not None:
            self.reserve.fill_if_needed()

    def _checkpoint_and_reserve(self) -> bool:
        """Return False if it should be tried again. The writes are committed, so a failure is only logged."""
        try:
            with self._write_queue.write_transaction(self._kept, self._where, self.lock_timeout_s) as writer:
                is_copied = _copy_wal_into_file(writer)
        except (errors.StoreError, sqlite3.Error, SQLAlchemyError) as error:
            cause = getattr(error, "orig", error)
            code = getattr(cause, "sqlite_errorcode", 0) & 0xFF
            if isinstance(error, StoreLocked) or code == sqlite3.SQLITE_BUSY:
                return False
            if str(cause) != self._checkpoint_failure:
                self._checkpoint_failure = str(cause)
                log.warning(
                    "the newest events could not be copied from %s-wal into the store's file: %s",
                    self._where,
                    cause,
                )
            return isinstance(error, StoreRemoved)
        self._checkpoint_failure = None
        if is_copied:
            self.fill_reserve_if_needed()
        return is_copied

    def listen_for_appends(self) -> FilePoller:
        pooled = self.engine.raw_connection()
        connection = pooled.driver_connection
        assert isinstance(connection, sqlite3.Connection)
        pooled.detach()
        return FilePoller(connection, lambda: self.file and self.file.current_inode())

    def lock_stream(self, connection: Connection, name: str) -> StreamRow:
        # BEGIN IMMEDIATE has locked the file already.
        row = _select_stream_row(connection, name)
        if row is None:
            connection.exec_driver_sql(
                "INSERT INTO streams (name, position, hash, at_us, objects, lease_epoch)"
                " VALUES (?, 0, ?, 0, 0, 0)",
                (name, GENESIS),
            )
            row = _select_stream_row(connection, name)
            assert row is not None
        return row

    def object_ids_by_subject(
        self, connection: Connection, stream_id: int, subjects: Sequence[str]
    ) -> dict[str, int]:
        rows = _driver_of(connection).execute(
            "SELECT o.subject, o.id FROM json_each(?) AS asked"
            " CROSS JOIN objects AS o ON o.stream_id = ? AND o.subject = asked.value",
            (json.dumps(subjects), stream_id),
        )
        return dict(rows)

    def write_rows(self, connection: Connection, rows: RowsToWrite) -> None:
        after = rows.after
        # sqlite3 binds a bytearray at once. For bytes, it first searches for an adapter.
        events = [
            (stream, position, kind, at, bytearray(line), bytearray(digest))
            for stream, position, kind, at, line, digest in compress_rows(rows.events)
        ]
        cursor = _driver_of(connection).cursor()
        _bulk_insert(cursor, "objects (stream_id, subject, id)", rows.objects)
        _bulk_insert(cursor, "events (stream_id, position, type, at_us, line, hash)", events)
        _bulk_insert(cursor, "subjects (stream_id, object_id, position)", rows.subjects)
        _bulk_insert(cursor, 'idempotency (stream_id, "key", "first", "last", digest)', rows.keys)
        for requirement in rows.requirements:
            cursor.execute(_ADD_REQUIREMENT, requirement.row)
        cursor.execute(
            _MOVE_HEAD, (after.position, bytearray(after.hash), after.at_us, after.objects, after.id)
        )
        if not cursor.rowcount:
            raise errors.StoreError(f"the store refused the events of cluster {rows.stream!r}")

    def needs_later_release(self, connection: Connection) -> bool:
        return bool(_driver_of(connection).execute(UNMET_REQUIREMENTS).fetchall())

    def write_if_head_unchanged(self, rows: RowsToWrite) -> bool:
        raise NotImplementedError("SQLite appends under its lock")

    def disk_usage(self, connection: Connection, *, by_table: bool = True) -> DiskUsage:
        run = connection.exec_driver_sql
        size, pages, free = run(
            "SELECT * FROM pragma_page_size, pragma_page_count, pragma_freelist_count"
        ).one()
        has_dbstat = by_table and run("SELECT sqlite_compileoption_used('ENABLE_DBSTAT_VTAB')").scalar()
        tables = {row.tbl_name: row.size for row in run(_TABLE_SIZES)} if has_dbstat else {}
        return DiskUsage(pages * size, free * size, tables)

    def translate_error(self, error: Exception, where: str) -> errors.StoreError:
        cause = getattr(error, "orig", error)
        code = getattr(cause, "sqlite_errorcode", 0) & 0xFF  # the low byte is the primary result code
        if code in _MAYBE_DISK_FULL and self._path and is_disk_full(self._path):
            code = sqlite3.SQLITE_FULL
        if code in _ERRORS:
            kind, text = _ERRORS[code]
            if (
                kind is errors.StoreFull
                and self._read_only
                and self._path
                and _has_commits_in_wal(self._path)
            ):
                text += f", or read a copy of it and of {self._path}-wal on another disk"
            return kind(f"the store {where} {text} ({cause})")
        if _NOT_UTF8 in str(cause):  # raised by sqlite3 itself, without a code
            return errors.StoreDamaged(f"the store {where} is damaged: it contains text that is not UTF-8")
        return errors.StoreError(f"the store {where} reported an error: {cause}")


def use_write_ahead_log(engine: Engine) -> None:
    """Switch an SQLite file to WAL mode, in which readers do not block writers. A new file gets PAGE_SIZE."""
    with engine.execution_options(**{_BEGIN: ""}).connect() as connection:
        if connection.exec_driver_sql("PRAGMA journal_mode").scalar_one() == "wal":
            return
        connection.exec_driver_sql(f"PRAGMA page_size = {PAGE_SIZE}")
        waits_ms = connection.exec_driver_sql("PRAGMA busy_timeout").scalar_one()
        until = time.monotonic() + waits_ms / 1000
        while True:  # SQLite does not wait for another writer here, as it does in other statements
            try:
                connection.exec_driver_sql("PRAGMA journal_mode = WAL")
                return
            except OperationalError as error:
                is_busy = getattr(error.orig, "sqlite_errorcode", 0) & 0xFF == sqlite3.SQLITE_BUSY
                if not is_busy or time.monotonic() >= until:
                    raise
            time.sleep(_RETRY_S)


def is_write_protected(path: Path) -> bool:
    """Return whether the file or its folder is read-only for this user, or has no write bit at all."""
    file = path.resolve()
    return not all(os.access(each, os.W_OK) and each.stat().st_mode & 0o222 for each in (file, file.parent))


def _uri_options_if_unwritable(path: Path) -> dict[str, str]:
    """Return the SQLite URI options to read a file on a read-only or full disk; empty if not needed.

    A reader in WAL mode needs the -wal and -shm files. If there are no commits in a -wal file, `path` has all
    events, and can be read without locks. Source: sqlite.org/wal.html, "Read-Only Databases".
    """
    has_commits = _has_commits_in_wal(path)
    if is_write_protected(path):
        is_open = Path(f"{path}-wal").exists() and Path(f"{path}-shm").exists()
        return {"mode": "ro"} if has_commits or is_open else {"immutable": "1"}
    return {"immutable": "1"} if not has_commits and is_disk_full(path) else {}


def _has_commits_in_wal(path: Path) -> bool:
    return size_of(f"{path}-wal") > 0


def _fail_if_file_changes(engine: Engine, path: Path) -> None:
    """Make transactions raise StoreLocked if a file that was opened as immutable has changed since.

    Such a file is read without locks and without its WAL, so a change makes the results wrong or stale.
    """
    opened = path.stat().st_mtime_ns
    message = f"the store {path} was changed while it was read: start ganger again"

    @event.listens_for(engine, "begin")
    def _check_wal_is_empty(_connection: Connection) -> None:
        if _has_commits_in_wal(path):
            raise errors.StoreLocked(message)

    @event.listens_for(engine, "commit")
    def _check_mtime_unchanged(_connection: Connection) -> None:
        if path.stat().st_mtime_ns != opened:
            raise errors.StoreLocked(message)


def _driver_of(connection: Connection) -> sqlite3.Connection:
    """Return the connection of sqlite3, for the statements of each append.

    SQLAlchemy takes several times as long to pass on such a statement as SQLite takes to run it.
    """
    driver: object = connection.connection.dbapi_connection
    assert isinstance(driver, sqlite3.Connection)
    return driver


def _bulk_insert(cursor: sqlite3.Cursor, into: str, rows: Sequence[tuple[object, ...]]) -> None:
    if not rows:
        return
    size = _ROWS_PER_STATEMENT
    columns = len(rows[0])
    in_parts = len(rows) - len(rows) % size
    if in_parts:
        parts = [tuple(chain(*rows[start : start + size])) for start in range(0, in_parts, size)]
        cursor.executemany(_insert_statement(into, size, columns), parts)
    cursor.executemany(_insert_statement(into, 1, columns), rows[in_parts:])


@cache
def _insert_statement(into: str, rows: int, columns: int) -> str:
    marks = f"({', '.join('?' * columns)})"
    # OR FAIL needs no journal for the statement: an error rolls back the whole transaction.
    return f"INSERT OR FAIL INTO {into} VALUES {', '.join([marks] * rows)}"


def _begin_transaction(connection: Connection) -> None:
    statement = connection.get_execution_options().get(_BEGIN, "BEGIN")
    driver = _driver_of(connection)
    if statement and not driver.in_transaction:  # WriteQueue begins its own
        driver.execute(statement)


def _select_stream_row(connection: Connection, name: str) -> StreamRow | None:
    row = _driver_of(connection).execute(_STREAM_ROW, (name,)).fetchone()
    return None if row is None else StreamRow(*row)


# Notices that an SQLite file was removed or replaced. An open connection goes on with the old file.
#
# SQLite finds the write-ahead log by the name of the database. The log of the old file would damage a new
# one, and it has the last commits of the old one, so ganger neither uses nor deletes it. Source:
# sqlite.org/howtocorrupt.html, "Unlinking or renaming a database file while in use".


class ReplacedFileGuard:
    """Stops pooled connections from using an SQLite file that was deleted or replaced."""

    def __init__(self, engine: Engine, path: Path) -> None:
        self.may_create = True
        self._path = str(path.resolve())
        self._wal_path = f"{self._path}-wal"
        self._file: int | None = None
        self._wal: int | None = None
        event.listen(engine, "do_connect", self._check_file_on_connect)
        event.listen(engine, "checkout", self._check_file_on_checkout)

    def current_inode(self) -> int | None:
        """Return the inode of the database file; None if the file is gone."""
        return _inode(self._path)

    def has_current_file(self, connection: Connection) -> bool:
        """Return whether the connection can be used again without the checks of a checkout."""
        opened: int = connection.info["file"]
        return self._wal is not None and opened == self.current_inode()

    def _check_file_on_connect(self, _dialect: object, record: ConnectionPoolEntry, *_: object) -> None:
        inode = self.current_inode()
        if inode != self._file and self._wal is not None:
            if self._wal == _inode(self._wal_path):
                raise NotAStore(
                    f"the store {self._path} was removed or replaced while in use, but not its -wal file: "
                    "stop ganger, move the -wal and -shm files away, and start it again"
                )
            self._wal = None
        if inode is None and not self.may_create:
            raise StoreRemoved(f"the store {self._path} was removed")
        if inode is None:
            # SQLite gives its other files the same mode, and reports a file that cannot be created.
            with suppress(OSError):
                Path(self._path).touch(0o600, exist_ok=False)
        record.info["file"] = inode

    def _check_file_on_checkout(
        self, _connection: object, record: ConnectionPoolEntry, _proxy: object
    ) -> None:
        inode = self.current_inode()
        if inode is None or record.info["file"] not in (None, inode):
            raise InvalidatePoolError
        record.info["file"], self.may_create = inode, False
        if inode != self._file or self._wal is None:
            self._file, self._wal = inode, _inode(self._wal_path)


def _inode(path: str) -> int | None:
    try:
        return os.stat(path).st_ino  # noqa: PTH116 — each write asks, and Path takes twice as long
    except OSError:
        return None
