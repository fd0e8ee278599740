"""Opens a store, checks its tables, and runs transactions."""

import logging
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from copy import copy
from functools import partial
from os import PathLike, fspath
from pathlib import Path
from typing import Final, NamedTuple

from sqlalchemy import URL, Connection, Engine
from sqlalchemy.exc import DBAPIError
from sqlalchemy.exc import TimeoutError as PoolTimeout

from ganger.domain.errors import CorruptLog, GangerError
from ganger.store import schema_revision
from ganger.store.change_feed import HEADS_SQL, ChangeFeed, Positions
from ganger.store.clock_skew import ClockSkew
from ganger.store.databases.backend import Backend
from ganger.store.databases.lock_waits import run_when_unlocked
from ganger.store.databases.sqlite.backend import SQLite
from ganger.store.databases.sqlite.unwritable_file import is_write_protected
from ganger.store.databases.sqlite.write_ahead_log import use_write_ahead_log
from ganger.store.disks import is_disk_full, unsafe_file_system_of
from ganger.store.errors import (
    NotAStore,
    SchemaOutdated,
    StoreError,
    StoreFull,
    StoreLocked,
    StoreMissing,
    StoreReadOnly,
    StoreUnavailable,
    StoreUpgraded,
)
from ganger.store.location import parse_location, sqlite_path
from ganger.store.requirement_rows import read_requirements
from ganger.store.schema_revision import StoreVersion, emulate_current_schema
from ganger.store.stream_reader import StreamReader
from ganger.text.url_masking import mask_secrets
lazy from ganger.store.databases.postgres import PostgreSQL
lazy from ganger.store.files.compression import reject_log_or_backup

_LOCK_PROBES: Final = 10
_LOCK_PROBE_INTERVAL_S: Final = 0.005

log = logging.getLogger("ganger.store")


class Store:
    """An open store. Safe to share between threads; `close` it when done.

    `where` is its name in messages. `change_feed` reports new events. `clock_skew` checks this machine's
    clock before events are dated. Nothing is written to a `read_only` store, not even snapshots.
    """

    def __init__(self, location: str, *, create: bool, durable: bool = True, read_only: bool = False) -> None:
        self.location = location
        self.url = parse_location(location)
        self.read_only = read_only
        self._creates = create and not read_only
        self.backend = _create_backend(self.url, create=create, durable=durable, read_only=read_only)
        self.where = (
            (self.url.database or "") if self.url.get_backend_name() == "sqlite" else mask_secrets(location)
        )
        self.translated_errors = _TranslatedErrors(self.backend, self.where)
        self.older_revision: str | None = None
        """The schema of the tables, if they are older and are read as if they were upgraded."""
        self.suspected_damage: set[tuple[str, int]] = set()
        """The streams and positions at which reads have failed, until `damage.mark_damage` checks them."""
        self._frozen: Connection | None = None
        self._shared_by_thread: dict[int, Connection] = {}
        self.change_feed = ChangeFeed(self.backend.listen_for_appends, self._stream_positions)
        self.clock_skew = ClockSkew(
            None if self.backend.clock is None else partial(self._database_time, self.backend.clock)
        )

    @property
    def engine(self) -> Engine:
        """The engine, for code that needs a connection of its own."""
        return self.backend.engine

    @contextmanager
    def read_transaction(self, *, own_connection: bool = False) -> Iterator[Connection]:
        """Open a read transaction that sees a consistent snapshot. Raises StoreError.

        Its connection may serve another thread afterwards. An `own_connection` is closed instead.
        """
        given = self._frozen or self._shared_by_thread.get(threading.get_ident())
        begin = self.backend.reader.begin if own_connection else self.backend.read_transaction
        transaction = begin() if given is None else nullcontext(given)
        with self.translated_errors, transaction as connection:
            if given is None:
                self.require_not_upgraded(connection)
            yield connection

    @contextmanager
    def reading_on(self, connection: Connection) -> Iterator[None]:
        """Let all reads of this thread use its write transaction, and refuse its further transactions.

        The pool, or a pooler, may have no second connection before the first one has released its locks.
        """
        self._shared_by_thread[threading.get_ident()] = connection
        try:
            yield
        finally:
            del self._shared_by_thread[threading.get_ident()]

    @contextmanager
    def unchecked_read_transaction(self) -> Iterator[Connection]:
        """Open a read transaction, whichever release the store needs. Raises StoreError."""
        with self.translated_errors, self.backend.reader.begin() as connection:
            yield connection

    def require_not_upgraded(self, connection: Connection) -> None:
        """Raise StoreUpgraded if the store has changed so that this process could misread it."""
        if self.older_revision is not None:
            if self.older_revision != schema_revision.read_version_table(connection):
                raise StoreUpgraded(
                    f"the store {self.where} was upgraded while it was read: start ganger again"
                )
        elif self.backend.needs_later_release(connection):
            unmet = max(read_requirements(connection))
            raise StoreUpgraded(f"the store {self.where} now {unmet.describe()}: upgrade ganger")

    @contextmanager
    def consistent_view(self) -> Iterator[Store]:
        """Yield a view for one thread whose reads share one transaction, so a prune cannot affect them.

        Writers do not wait for it. But the database cannot reuse the space of deleted rows until it ends.
        """
        with self.read_transaction(own_connection=True) as connection:  # the view may outlive the block
            if connection.dialect.name == "postgresql":  # the reader may wait for a slow pipe
                connection.exec_driver_sql("SET LOCAL idle_in_transaction_session_timeout = '1h'")
            view = copy(self)
            view._frozen = connection
            yield view

    @contextmanager
    def write_transaction(self, *, checks_release: bool = True) -> Iterator[Connection]:
        """A transaction that writes: committed at the end, rolled back on any error. Raises StoreError.

        The release is checked last, since a later release may commit while this transaction waits for a lock.
        An append saves that statement, because `Backend.write_rows` includes the check.
        """
        self.require_writable()
        if threading.get_ident() in self._shared_by_thread:
            raise StoreLocked(f"the store {self.where} is busy with a write of this process: try again")
        try:
            with self.translated_errors, self.backend.write_transaction() as connection:
                yield connection
                if checks_release:
                    self.require_not_upgraded(connection)
        except GangerError as error:
            self._raise_if_caused_by_upgrade(error)
            raise

    def has_open_write(self, stream: str) -> bool:
        """Whether a write to `stream` that has begun by now may still be open. Raises StoreError.

        It waits a little, so that an ordinary write does not count.
        """
        with self.translated_errors:
            for _ in range(_LOCK_PROBES):
                if not self.backend.is_locked(stream):
                    return False
                time.sleep(_LOCK_PROBE_INTERVAL_S)
        return True

    def open_writable_twin(self) -> Store:
        """Open the same database again, for writing. Its tables are not upgraded. The caller closes it."""
        twin = Store(self.location, create=False)
        twin.older_revision = self.older_revision
        return twin

    def stream_reader(self, stream: str) -> StreamReader:
        """Return the stream's SQL reader, so that LogReader need not import SQLAlchemy."""
        return StreamReader(stream)

    def erase_deleted_rows(self) -> str | None:
        """Remove the copies of deleted rows from an SQLite store. Return a note if some of them stay."""
        self.require_writable()
        try:
            with self.translated_errors:
                return self.backend.erase_deleted_rows()
        except (StoreFull, StoreLocked) as error:  # the rows are deleted all the same
            return f"deleted data may still be in the store's files until the next prune: {error}"

    def recreate_file_if_removed(self) -> None:
        """Recreate a deleted SQLite file, if the store was opened with `create`. Raises StoreError."""
        file = self.backend.file if isinstance(self.backend, SQLite) else None
        if self._creates and file is not None and file.current_inode() is None:
            file.may_create = True
            _ensure_schema(self, create=True)

    def close(self) -> None:
        """Close every connection."""
        self.change_feed.close()
        self.backend.close()

    def require_writable(self) -> None:
        if self.read_only:
            raise StoreReadOnly(f"the store {self.where} was opened only for reading")

    def _raise_if_caused_by_upgrade(self, error: GangerError) -> None:
        """Raise StoreUpgraded if a write has failed on the tables or events of a later release."""
        if type(error) is StoreError or isinstance(error, (CorruptLog, SchemaOutdated)):
            with self.unchecked_read_transaction() as connection:
                self.require_not_upgraded(connection)

    def _database_time(self, query: str) -> int:
        with self.read_transaction() as connection:
            return int(connection.exec_driver_sql(query).scalar_one())

    def _stream_positions(self) -> Positions:
        with self.read_transaction() as connection:
            return [(name, position) for name, position in connection.exec_driver_sql(HEADS_SQL)]


class _TranslatedErrors:
    """Turns the database's errors into StoreError. A generator would slow down each transaction."""

    def __init__(self, backend: Backend, where: str) -> None:
        self._backend = backend
        self._where = where

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        if error is None:
            return
        if isinstance(error, PoolTimeout):
            raise StoreUnavailable(
                f"every connection of this process to the store {self._where} is in use: try again"
            ) from error
        if isinstance(error, (DBAPIError, self._backend.engine.dialect.loaded_dbapi.Error)):
            raise self._backend.translate_error(error, self._where) from error


class SchemaVersions(NamedTuple):
    """A store's schema revision (None if it has no tables), and the revision that ganger needs."""

    current: str | None
    wanted: str


def open_store(
    location: str | PathLike[str], *, create: bool, durable: bool = True, read_only: bool = False
) -> Store:
    """The store at `location`, ready for use.

    With `create`, a missing file is created. With `read_only`, nothing is changed, and tables of an older
    ganger are read as they are. Otherwise an older SQLite file is upgraded, which is logged, and older tables
    on a server are refused. `durable=False` is for data that can be computed again, such as a simulation: a
    power failure may lose the last commits. Raises StoreError if the store is missing, is not ganger's,
    needs a later release, or cannot be opened.
    """
    store = Store(fspath(location), create=create, durable=durable, read_only=read_only)
    try:
        _ensure_schema(store, create=create)
        if isinstance(store.backend, SQLite):
            store.backend.fill_reserve_if_needed()
    except BaseException:
        store.close()
        raise
    return store


def upgrade_store(location: str, *, timeout_s: float = 60) -> SchemaVersions:
    """Upgrade the tables at `location` and return the versions from before. Raises StoreError.

    Newer tables that this release may use stay as they are. `timeout_s` limits the wait for locks.
    """
    with closing(Store(location, create=True)) as store:
        version = _read_version(store)
        version.require_not_too_new(store.where)
        if version.is_outdated or _has_prepared_snapshots(store):
            _upgrade_schema(store, timeout_s=timeout_s)
        else:
            _ensure_write_ahead_log(store)
    return SchemaVersions(version.revision, schema_revision.REVISION)


def _has_prepared_snapshots(store: Store) -> bool:
    with store.read_transaction() as connection:
        return bool(schema_revision.streams_with_prepared_snapshots(connection))


def store_version(location: str) -> StoreVersion:
    """Return the schema and the requirements, also of a store that is too new. Raises StoreError."""
    with closing(Store(location, create=False, read_only=True)) as store:
        return _read_version(store)


def is_current_and_writable(location: str) -> bool:
    """Return whether the store can be used as it is, is not read-only, and its disk is local and not full.

    Raises StoreError.
    """
    with closing(Store(location, create=False, read_only=True)) as store:
        path = sqlite_path(store.url) if isinstance(store.backend, SQLite) else None
        is_unwritable = path is not None and (
            is_write_protected(path) or is_disk_full(path) or unsafe_file_system_of(store.url)
        )
        version = _read_version(store)
        return not (version.is_outdated or version.is_too_new or is_unwritable)


def _create_backend(url: URL, *, create: bool, durable: bool, read_only: bool) -> Backend:
    if url.get_backend_name() == "sqlite":
        _check_path_exists(sqlite_path(url), create=create)
        return SQLite(url, durable=durable, read_only=read_only)
    return PostgreSQL(url, durable=durable)


def _check_path_exists(path: Path | None, *, create: bool) -> None:
    if path is None or path.exists():
        return
    if not create:
        raise StoreMissing(
            f"store {path} does not exist: check the path, or create it with `ganger apply`; "
            "for your own cluster, use --context NAME; to read a file, use -f FILE (whatif: --from FILE)"
        )
    if not path.parent.exists():
        raise StoreMissing(f"folder {path.parent} does not exist: create it first")


def _ensure_schema(store: Store, *, create: bool) -> None:
    version = _read_version(store)
    version.require_not_too_new(store.where)
    if not version.is_outdated:
        _ensure_write_ahead_log(store)
        return
    revision = version.revision
    if store.read_only and revision is not None:
        with store.unchecked_read_transaction() as connection:
            emulate_current_schema(store.backend.reader, connection)
        store.older_revision = revision
        return
    if store.url.get_backend_name() != "sqlite":
        raise SchemaOutdated(f"the tables of {store.where} are outdated: run `ganger db upgrade`")
    if revision is None and not create:
        raise StoreMissing(f"the database {store.where} has no store: create one with `ganger apply`")
    _upgrade_schema(store, timeout_s=0)
    if revision is not None:
        oldest = max(_read_version(store).requirements).release
        log.warning(
            "upgraded the store %s from schema %s to %s: a ganger older than %s cannot open it",
            *(store.where, revision, schema_revision.REVISION, oldest),
        )


def _read_version(store: Store) -> StoreVersion:
    try:
        with store.unchecked_read_transaction() as connection:
            return schema_revision.read_store_version(connection, store.where)
    except NotAStore:
        if isinstance(store.backend, SQLite):
            reject_log_or_backup(Path(store.where), "a store")
        raise


def _ensure_write_ahead_log(store: Store) -> None:
    """Other tools, such as `alembic` and `VACUUM INTO`, make SQLite files in which a reader blocks writes."""
    if store.read_only or not isinstance(store.backend, SQLite):
        return
    path = sqlite_path(store.url)
    if path is not None and is_write_protected(path):
        return
    try:
        with store.translated_errors:
            use_write_ahead_log(store.engine)
    except (StoreFull, StoreLocked, StoreReadOnly) as error:  # it can still be read
        log.warning("the store was not switched to WAL mode, so its readers block writes: %s", error)


def _upgrade_schema(store: Store, *, timeout_s: float) -> None:
    store.require_writable()
    _ensure_write_ahead_log(store)
    schema_revision.import_for_upgrade()
    migrate = partial(schema_revision.upgrade, where=store.where)
    run_when_unlocked(store.backend, migrate, translated_errors=store.translated_errors, timeout_s=timeout_s)
