"""The `Backend` for an SQLite file."""

import logging
import os
import sqlite3
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager

from sqlalchemy import URL, Connection, Engine, create_engine, event
from sqlalchemy.exc import SQLAlchemyError
from sqlalchemy.pool import ConnectionPoolEntry

from ganger.store import errors
from ganger.store.databases.backend import DiskUsage
from ganger.store.databases.delayed_call import DelayedCall
from ganger.store.databases.reserve import Reserve
from ganger.store.databases.sqlite import appending
from ganger.store.databases.sqlite.driver import BEGIN_OPTION, begin_transaction, driver_of
from ganger.store.databases.sqlite.error_codes import NOT_UTF8, translate_error
from ganger.store.databases.sqlite.kept_connection import KeptConnection
from ganger.store.databases.sqlite.poller import FilePoller
from ganger.store.databases.sqlite.replaced_file import ReplacedFileGuard
from ganger.store.databases.sqlite.unwritable_file import fail_if_file_changes, uri_options_if_unwritable
from ganger.store.databases.sqlite.write_ahead_log import (
    CHECKPOINT_DELAY_S,
    WAL_LIMIT,
    WAL_LIMIT_KEY,
    WAL_PATH_KEY,
    copy_wal_into_file,
    restart_wal,
)
from ganger.store.databases.sqlite.write_queue import write_queue_of
from ganger.store.disks import unsafe_file_system_of
from ganger.store.errors import StoreLocked, StoreRemoved
from ganger.store.location import ONE_HOST, sqlite_path
from ganger.store.requirement_rows import UNMET_REQUIREMENTS
from ganger.store.rows import RowsToWrite, StreamRow

log = logging.getLogger("ganger.store")

BUSY_TIMEOUT_S = 5.0
"""How long to wait for another writer; a URL's `?timeout=` overrides it."""
_RESTART_PAUSE_S = 0.05
_NOT_OVERWRITTEN = (
    "the volume is too full to overwrite deleted data, which stays in the store's file until new events "
    "replace it"
)
_STILL_READ = (
    "deleted data is still in the store's files, because a long read such as a backup needs it, or the "
    "volume is full: prune again later to erase it"
)
_TABLE_SIZES = "SELECT tbl_name, sum(pgsize) AS size FROM dbstat JOIN sqlite_master USING (name) GROUP BY 1"


class SQLite:
    clock: str | None = None

    def __init__(self, url: URL, *, durable: bool, read_only: bool = False) -> None:
        path = sqlite_path(url)
        self._where = url.database or ""
        self.lock_timeout_s = float(str(url.query.get("timeout", BUSY_TIMEOUT_S)))
        self._write_queue = write_queue_of(self._where)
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
        self._has_skipped_overwriting = False
        unwritten = self._path if read_only else None
        uri_options = {} if unwritten is None else uri_options_if_unwritable(unwritten)
        if unwritten and uri_options:
            url = url.set(database=unwritten.as_uri()).update_query_dict({"uri": "true", **uri_options})
        self.engine = create_engine(
            url,
            # sqlite3 does not begin transactions itself: `begin_transaction` does, with the right kind.
            connect_args={"isolation_level": None, "timeout": self.lock_timeout_s},
            pool_size=8,
            max_overflow=56,
        )
        self.file = None if path is None else ReplacedFileGuard(self.engine, path)
        self.reader = self.engine
        self.writer: Engine = self.engine.execution_options(**{BEGIN_OPTION: "BEGIN IMMEDIATE"})
        self._kept = KeptConnection(self.writer, self.file)
        event.listen(self.engine, "engine_disposed", lambda _engine: self._kept.close())
        self._kept_reader = KeptConnection(self.reader, self.file)
        event.listen(self.engine, "engine_disposed", lambda _engine: self._kept_reader.close())
        self._is_immutable = "immutable" in uri_options
        synchronous = "FULL" if durable else "OFF"

        @event.listens_for(self.engine, "connect")
        def _set_pragmas(connection: sqlite3.Connection, record: ConnectionPoolEntry) -> None:
            try:
                connection.execute(f"PRAGMA synchronous = {synchronous}")  # this reads the schema
            except UnicodeDecodeError as error:  # SQLite's message quotes the damaged part of the schema
                raise sqlite3.DatabaseError(f"{NOT_UTF8}: {error}") from error
            # On macOS, a plain fsync leaves the data in the drive's cache. Other systems ignore this.
            connection.execute("PRAGMA fullfsync = ON")
            connection.execute("PRAGMA foreign_keys = ON")
            connection.execute("PRAGMA secure_delete = ON")  # see _choose_overwriting
            (file,) = connection.execute("SELECT CAST(file AS BLOB) FROM pragma_database_list").fetchone()
            record.info[WAL_PATH_KEY] = f"{os.fsdecode(file)}-wal"
            record.info[WAL_LIMIT_KEY] = wal_limit
            connection.execute("PRAGMA wal_autocheckpoint = 0")  # see checkpoint_under_write_lock
            connection.execute(f"PRAGMA journal_size_limit = {wal_limit}")
            # Not `mode=ro`: such a connection cannot remove the -wal and -shm files when it closes.
            connection.execute(f"PRAGMA query_only = {read_only}")

        event.listen(self.engine, "begin", begin_transaction)
        event.listen(self.writer, "begin", self._choose_overwriting)
        if unwritten and self._is_immutable:
            fail_if_file_changes(self.engine, unwritten)

    def close(self) -> None:
        if self._upkeep is not None:
            self._upkeep.flush()  # SQLite does that only for the last connection of all processes
        self.engine.dispose()

    def read_transaction(self) -> AbstractContextManager[Connection]:
        # `fail_if_file_changes` checks only the transactions of SQLAlchemy.
        return self.reader.begin() if self._is_immutable else self._read_on_kept_connection()

    @contextmanager
    def _read_on_kept_connection(self) -> Iterator[Connection]:
        connection = self._kept_reader.take()
        try:
            driver = driver_of(connection)
            driver.execute("BEGIN")
            yield connection
            if connection.in_transaction():  # SQLAlchemy knows of it only if it has run a statement
                connection.commit()
            elif driver.in_transaction:
                driver.execute("COMMIT")
        except BaseException:
            with closing(connection):  # the pool rolls back what SQLAlchemy does not know of
                connection.rollback()
            raise
        self._kept_reader.put_back(connection)

    @contextmanager
    def write_transaction(self) -> Iterator[Connection]:
        with self._write_queue.write_transaction(self._kept, self._where, self.lock_timeout_s) as connection:
            if self.reserve is not None:
                self.reserve.limit_growth(driver_of(connection))
            yield connection
        if self._upkeep is not None:
            self._upkeep.request()

    def _choose_overwriting(self, writer: Connection) -> None:
        """Have freed pages overwritten, unless the volume is too full.

        The zeros pass through the write-ahead log, so a deletion needs as much space as it frees. `FAST`
        overwrites only within the pages that are written anyway. A plain append does not get here.
        """
        has_room = self.reserve is None or self.reserve.has_room_to_overwrite()
        driver_of(writer).execute(f"PRAGMA secure_delete = {'ON' if has_room else 'FAST'}")
        if not has_room:
            self._has_skipped_overwriting = True

    def erase_deleted_rows(self) -> str | None:
        """Bring the overwritten pages into the file, and drop their old versions in the write-ahead log."""
        if self._has_skipped_overwriting:
            self._has_skipped_overwriting = False
            return _NOT_OVERWRITTEN
        deadline = time.monotonic() + self.lock_timeout_s
        while True:
            with self.write_transaction() as writer:
                if restart_wal(writer):
                    return None
            if time.monotonic() >= deadline:
                return _STILL_READ
            time.sleep(_RESTART_PAUSE_S)

    def fill_reserve_if_needed(self) -> None:
        if self.reserve is not None:
            self.reserve.fill_if_needed()

    def _checkpoint_and_reserve(self) -> bool:
        """Return False if it should be tried again. The writes are committed, so a failure is only logged."""
        try:
            with self._write_queue.write_transaction(self._kept, self._where, self.lock_timeout_s) as writer:
                is_copied = copy_wal_into_file(writer)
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
        return appending.stream_row_of(connection, name)  # BEGIN IMMEDIATE has locked the file already

    def is_locked(self, name: str) -> bool:
        """The lock is that of the whole file. Only a try to take it shows it, which writes nothing."""
        with self.engine.connect() as connection:
            driver = driver_of(connection)
            try:
                driver.executescript(
                    "PRAGMA query_only = 0; PRAGMA busy_timeout = 0; BEGIN IMMEDIATE; ROLLBACK"
                )
            except sqlite3.OperationalError as error:
                code = error.sqlite_errorcode & 0xFF
                if code not in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_READONLY):
                    raise
                return code == sqlite3.SQLITE_BUSY  # a user who may not write the file cannot find out
            finally:
                driver.execute(f"PRAGMA query_only = {self._read_only}")
                driver.execute(f"PRAGMA busy_timeout = {round(self.lock_timeout_s * 1000)}")
        return False

    def object_ids_by_subject(
        self, connection: Connection, stream_id: int, subjects: Sequence[str]
    ) -> dict[str, int]:
        return appending.object_ids_by_subject(connection, stream_id, subjects)

    def write_rows(self, connection: Connection, rows: RowsToWrite) -> None:
        appending.write_rows(connection, rows)

    def needs_later_release(self, connection: Connection) -> bool:
        return bool(driver_of(connection).execute(UNMET_REQUIREMENTS).fetchall())

    def disk_usage(self, connection: Connection, *, by_table: bool = True) -> DiskUsage:
        run = connection.exec_driver_sql
        size, pages, free = run(
            "SELECT * FROM pragma_page_size, pragma_page_count, pragma_freelist_count"
        ).one()
        has_dbstat = by_table and run("SELECT sqlite_compileoption_used('ENABLE_DBSTAT_VTAB')").scalar()
        tables = {row.tbl_name: row.size for row in run(_TABLE_SIZES)} if has_dbstat else {}
        return DiskUsage(pages * size, free * size, tables)

    def translate_error(self, error: Exception, where: str) -> errors.StoreError:
        return translate_error(error, where, self._path, read_only=self._read_only)
