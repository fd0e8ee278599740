"""PostgreSQL: many machines, row locks, COPY for bulk and one statement for a few events.

Each append notifies the store's channel when it commits, and a `AppendListener` reports these changes.
"""

import logging
import math
import socket
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager
from typing import Any, Final

import psycopg
from sqlalchemy import URL, Connection, Engine, create_engine, event
from sqlalchemy.exc import DBAPIError, InvalidatePoolError
from sqlalchemy.exc import TimeoutError as PoolTimeout
from sqlalchemy.pool import ConnectionPoolEntry

from ganger.domain.events.hash_chain import GENESIS
from ganger.store import errors
from ganger.store.change_feed import HEADS_SQL, Positions, wait_until_readable
from ganger.store.databases.backend import DiskUsage
from ganger.store.patience import MIN_WAIT_S, SLACK_S, Patience, current_patience
from ganger.store.requirement_rows import UNMET_REQUIREMENTS, add_requirements
from ganger.store.retention.stored_lines import compress_rows
from ganger.store.rows import RowsToWrite, StreamRow
from ganger.store.tables import metadata

CHANNEL: Final = "ganger_growth"

_LISTEN: Final = f"LISTEN {CHANNEL}"

POLL_INTERVAL_S: Final = 10.0
"""How often all heads are read, which also shows whether the connection still works."""

STALLED_S: Final = 10
"""How long a process may block others while the server waits for it."""

APPLICATION_NAME: Final = "ganger"

SESSION_MARK: Final = int.from_bytes(b"gang")
"""The key of a shared advisory lock that marks a session as ganger's, whichever name the user gives it."""

_END_STALLED: Final = f"""
SELECT pid, coalesce(host(client_addr), 'a local socket'), pg_terminate_backend(pid) FROM pg_stat_activity
WHERE pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity WHERE wait_event_type = 'Lock')
AND datname = current_database() AND usename = current_user
AND state = 'active' AND wait_event_type = 'Client'
AND state_change < clock_timestamp() - make_interval(secs => %s)
AND pid IN (SELECT pid FROM pg_locks JOIN unnest(%s::text[]) AS name ON relation = to_regclass(name))
AND pid IN (
    SELECT pid FROM pg_locks WHERE (locktype, classid, objid, objsubid) = ('advisory', 0, {SESSION_MARK}, 1)
)
"""
"""Ends the paused sessions of ganger that have locked a table of this store, and block another session.

`idle_in_transaction_session_timeout` ends a transaction whose process was paused between two statements.
No timeout of the server ends one that was paused while it sent or received rows (COPY).
The name of a session proves nothing: PgBouncer leaves it there for the next client that gives no name."""

log = logging.getLogger("ganger.store")

MIN_COPY_EVENTS = 256
"""From this many events on, COPY is faster than arrays in one statement."""

POOL_SIZE: Final = 8
"""Connections for transactions, opened on demand. A thread waits while all are in use."""

MAX_WRITERS: Final = POOL_SIZE - 2
"""The other connections stay free for reads, however many writes wait for a lock."""

POOL_TIMEOUT_S: Final = 10

LOCK_TIMEOUT_S: Final = 12

LIBPQ_DEFAULTS: Final = {
    "fallback_application_name": APPLICATION_NAME,
    "connect_timeout": "5",
    "keepalives_idle": "5",
    "keepalives_interval": "5",
    "keepalives_count": "3",
    "tcp_user_timeout": "15000",
}
"""For libpq: how soon a lost server is noticed. docs/reference/storage.md explains the values."""

SESSION_SETTINGS: Final = {
    "idle_in_transaction_session_timeout": "10s",
    "lock_timeout": f"{LOCK_TIMEOUT_S}s",
    "statement_timeout": "0",
    "transaction_timeout": "0",
    "idle_session_timeout": "0",
    "tcp_keepalives_idle": "5",
    "tcp_keepalives_interval": "5",
    "tcp_keepalives_count": "3",
}
"""For the server: how soon it ends the transactions of a process that is paused or gone, and no others."""

_IS_CHOSEN: Final = "source IN ('client', 'user', 'database', 'database user')"

_SET_CONFIG: Final = f"""
SELECT set_config(name, wanted.value, %s)
FROM unnest(%s::text[], %s::text[]) AS wanted (name, value) JOIN pg_settings USING (name)
WHERE CASE name
    WHEN 'client_encoding' THEN setting <> 'UTF8'
    WHEN 'synchronous_commit' THEN source <> 'client' AND 'off' IN (setting, wanted.value)
    ELSE NOT {_IS_CHOSEN}
END
"""
"""A time-out of the URL, the role or the database stays. So does a commit that waits for a standby."""

_PID_AND_LOCK_TIMEOUT: Final = f"""
SELECT pg_backend_pid(), CASE WHEN {_IS_CHOSEN} THEN setting::int ELSE {LOCK_TIMEOUT_S * 1000} END
FROM pg_settings WHERE name = 'lock_timeout'
"""

_LOCKING_TRANSACTION: Final = (
    "SELECT 1 FROM streams JOIN pg_locks ON transactionid = streams.xmax WHERE name = %s LIMIT 1"
)
"""A row's `xmax` is the last transaction that has locked it. Unlike a try to lock, this needs no write."""

_LIMIT_STATEMENTS: Final = (
    "SELECT current_setting('statement_timeout'), set_config('statement_timeout', %s, true)"
)
"""Sets the time-out for this transaction, and returns the one from before."""

_CREATE_UTF8: Final = "create another database with `createdb --encoding UTF8 --template template0 NAME`"

_BEHIND_POOLER: Final = "ganger_behind_pooler"
"""Key in the `info` of a connection: whether each of its transactions may get another session."""

_PATIENCE: Final = "ganger_patience"
"""Key in the `info` of a connection: the Patience of its write transaction."""

_ERRORS: dict[str, tuple[type[errors.StoreError], str]] = {
    "08": (errors.StoreUnavailable, "lost the connection: try again"),
    "22P05": (errors.StoreError, f"has an encoding that lacks a character: {_CREATE_UTF8}"),
    "25P03": (errors.StoreUnavailable, "ended a transaction that was idle for too long: try again"),
    "25P04": (errors.StoreLocked, "took longer than its transaction timeout allows: try again"),
    "40001": (errors.StoreLocked, "was changed by another process at the same time: try again"),
    "53": (errors.StoreUnavailable, "is out of memory or connections: free some, then try again"),
    "55000": (errors.StoreUnavailable, "is not ready: try again later"),
    "57P": (errors.StoreUnavailable, "closed the connection, perhaps to restart: try again"),
    "58": (errors.StoreUnavailable, "reports a disk error: see the log of the database server"),
    "53100": (errors.StoreFull, "has no space left on its disk: free some space"),
    "25006": (
        errors.StoreReadOnly,
        "is read-only: if it is a standby, connect to the primary server",
    ),
    "42501": (errors.StoreReadOnly, "denies this user permission: grant the missing privileges"),
    "55P03": (errors.LockTimeout, "is locked by another process: try again"),
    "57014": (errors.StoreLocked, "is locked, or took longer than its statement timeout allows: try again"),
    "40P01": (errors.LockTimeout, "was in a deadlock with another process: try again"),
    "42P01": (errors.SchemaOutdated, "is missing some of ganger's tables: run `ganger db upgrade`"),
    "XX001": (errors.StoreDamaged, "is damaged: restore it from a backup or an exported log"),
    "XX002": (errors.StoreDamaged, "is damaged: restore it from a backup or an exported log"),
}
"""The error class and message for each SQLSTATE, or prefix of one."""

_MOVE_HEAD = f"""
UPDATE streams SET position = %b, hash = %b, at_us = %b, objects = %b
WHERE id = %b AND position = %b AND hash = %b AND objects = %b AND lease_epoch = %b AND forgotten = %b
AND damage IS NULL
AND NOT EXISTS ({UNMET_REQUIREMENTS})
RETURNING id
"""

_EVENT_ARRAYS = "unnest(%b::bigint[], %b::text[], %b::bigint[], %b::bytea[], %b::bytea[])"

_WRITE_EVENTS = f"""
WITH moved AS ({_MOVE_HEAD}),
added_objects AS (
    INSERT INTO objects (stream_id, subject, id)
    SELECT moved.id, new.* FROM moved, unnest(%b::text[], %b::bigint[]) AS new
),
added_events AS (
    INSERT INTO events (stream_id, position, type, at_us, line, hash)
    SELECT moved.id, new.* FROM moved, {_EVENT_ARRAYS} AS new
),
added_subjects AS (
    INSERT INTO subjects (stream_id, object_id, position)
    SELECT moved.id, new.* FROM moved, unnest(%b::bigint[], %b::bigint[]) AS new
)
"""

_WRITE_ONE_EVENT = _WRITE_EVENTS.replace(
    _EVENT_ARRAYS, "(VALUES (%b::bigint, %b::text, %b::bigint, %b::bytea, %b::bytea))"
)
"""Arrays of one element would slow down both the driver and the server."""

_WRITE_KEYS = """,
added_keys AS (
    INSERT INTO idempotency (stream_id, key, first, last, digest)
    SELECT moved.id, new.* FROM moved, unnest(%b::text[], %b::bigint[], %b::bigint[], %b::bytea[]) AS new
)
"""

_WRITE_REQUIREMENTS = """,
added_requirements AS (
    INSERT INTO requirements (feature, major, minor, patch)
    SELECT new.* FROM moved, unnest(%b::text[], %b::int[], %b::int[], %b::int[]) AS new ON CONFLICT DO NOTHING
)
"""

_NOTIFY = "SELECT pg_notify(%b::text, %b::text) FROM moved"

_MOVE_AND_NOTIFY = f"WITH moved AS ({_MOVE_HEAD}) {_NOTIFY}"

_COPIES = {
    "objects": ("stream_id, subject, id", ("int4", "text", "int8")),
    "events": (
        "stream_id, position, type, at_us, line, hash",
        ("int4", "int8", "text", "int8", "bytea", "bytea"),
    ),
    "subjects": ("stream_id, object_id, position", ("int4", "int8", "int8")),
    "idempotency": ("stream_id, key, first, last, digest", ("int4", "text", "int8", "int8", "bytea")),
}


class AppendListener:
    """Receives append notifications by LISTEN on `connection`, which no other code may use."""

    def __init__(self, connection: psycopg.Connection) -> None:
        self._connection = connection
        self._connection.execute(_LISTEN)
        self._due = 0.0

    def wait(self, woken: socket.socket) -> Positions:
        wait_until_readable([self._connection.fileno(), woken], self._due - time.monotonic())
        heads: list[tuple[str, int]] = []
        if time.monotonic() >= self._due:
            self._due = time.monotonic() + POLL_INTERVAL_S
            heads = self._connection.execute(HEADS_SQL).fetchall()
            self._end_stalled_sessions()
            self._connection.execute(_LISTEN)  # as `pg_stat_activity` is to show it
        # Last: psycopg buffers a notice that comes during a statement, and the socket then shows nothing of
        # it.
        return [
            _parse_notify_payload(notice.payload) for notice in self._connection.notifies(timeout=0)
        ] + heads

    def close(self) -> None:
        self._connection.close()

    def _end_stalled_sessions(self) -> None:
        sessions = self._connection.execute(_END_STALLED, [STALLED_S, list(metadata.tables)])
        for pid, client, was_ended in sessions:
            if was_ended:
                log.warning(
                    "ended the PostgreSQL session %s of ganger from %s: it blocked the store, and its"
                    " statement had waited for its process for over %s s",
                    *(pid, client, STALLED_S),
                )


def format_notify_payload(stream: str, position: int) -> str:
    return f"{position} {stream}"


def _parse_notify_payload(payload: str) -> tuple[str, int]:
    position, _, stream = payload.partition(" ")
    return stream, int(position)


class PostgreSQL:
    clock: str | None = "SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint"

    def __init__(self, url: URL, *, durable: bool) -> None:
        url = url.update_query_dict({**LIBPQ_DEFAULTS, **url.query})
        self.lock_timeout_s: float = LOCK_TIMEOUT_S
        self._writer_slots = threading.Semaphore(MAX_WRITERS)
        self._settings = {
            **SESSION_SETTINGS,
            "client_encoding": "UTF8",
            "synchronous_commit": "local" if durable else "off",
        }
        # A writer that has waited for the stream's lock must see what the last one has committed.
        self.engine = create_engine(
            url,
            isolation_level="READ COMMITTED",
            pool_size=POOL_SIZE,
            max_overflow=0,
            pool_timeout=POOL_TIMEOUT_S,
        )
        self.reader: Engine = self.engine.execution_options(isolation_level="REPEATABLE READ")
        self.writer = self.engine
        event.listen(self.engine, "connect", _check_encoding, insert=True)  # before SQLAlchemy's queries
        event.listen(self.engine, "connect", self._set_up_connection)
        event.listen(self.engine, "checkout", _invalidate_pool_if_closed)
        event.listen(self.engine, "begin", self._apply_settings_behind_pooler)

    def close(self) -> None:
        self.engine.dispose()

    def read_transaction(self) -> AbstractContextManager[Connection]:
        return self.reader.begin()

    @contextmanager
    def write_transaction(self) -> Iterator[Connection]:
        patience = current_patience()
        if not self._writer_slots.acquire(timeout=min(self._seconds_left(patience), POOL_TIMEOUT_S)):
            raise PoolTimeout
        try:
            with self.writer.begin() as connection:
                connection.info[_PATIENCE] = patience
                self._limit_lock_waits(connection)
                yield connection
        finally:
            self._writer_slots.release()

    def listen_for_appends(self) -> AppendListener:
        # Not from a pool: its connections may be broken like the one that this one replaces.
        arguments, options = self.engine.dialect.create_connect_args(self.engine.url)
        connection = psycopg.connect(*arguments, **options, autocommit=True)
        self._set_up_connection(connection)
        return AppendListener(connection)

    def lock_stream(self, connection: Connection, name: str) -> StreamRow:
        return _select_stream_for_update(connection, name, "SKIP LOCKED") or self._wait_for_stream(
            connection, name
        )

    def is_locked(self, name: str) -> bool:
        with self.reader.begin() as connection:
            return bool(connection.exec_driver_sql(_LOCKING_TRANSACTION, (name,)).all())

    def _wait_for_stream(self, connection: Connection, name: str) -> StreamRow:
        """`lock_timeout` alone begins again each time that a writer ahead of this one gives up."""
        left_s = self._seconds_left(connection.info[_PATIENCE])
        limit = str(_milliseconds(left_s + SLACK_S))
        before = connection.exec_driver_sql(_LIMIT_STATEMENTS, (limit,)).scalar_one()
        row = _select_stream_for_update(connection, name)
        if row is None:
            connection.exec_driver_sql(
                "INSERT INTO streams (name, position, hash, at_us, objects, lease_epoch)"
                " VALUES (%s, 0, %s, 0, 0, 0) ON CONFLICT (name) DO NOTHING",
                (name, GENESIS),
            )
            row = _select_stream_for_update(connection, name)
            assert row is not None
        connection.exec_driver_sql(_LIMIT_STATEMENTS, (before,))
        self._limit_lock_waits(connection)
        return row

    def _limit_lock_waits(self, connection: Connection) -> None:
        """Give each further lock of the transaction only the time that is left."""
        if (left_s := self._seconds_left(connection.info[_PATIENCE])) < self.lock_timeout_s - SLACK_S:
            connection.exec_driver_sql(f"SET LOCAL lock_timeout = {_milliseconds(left_s)}")

    def _seconds_left(self, patience: Patience) -> float:
        return max(patience.seconds_left(self.lock_timeout_s), MIN_WAIT_S)

    def object_ids_by_subject(
        self, connection: Connection, stream_id: int, subjects: Sequence[str]
    ) -> dict[str, int]:
        rows = connection.exec_driver_sql(
            "SELECT o.subject, o.id FROM unnest(%s::text[]) AS asked (subject)"
            " JOIN objects AS o ON o.stream_id = %s AND o.subject = asked.subject",
            (list(subjects), stream_id),
        )
        return {row.subject: row.id for row in rows}

    def write_rows(self, connection: Connection, rows: RowsToWrite) -> None:
        if len(rows.events) < MIN_COPY_EVENTS:
            moved = _write_in_one_statement(connection, rows)
        else:
            parameters = (*_head_update_sql_parameters(rows), *_notify_sql_parameters(rows))
            moved = bool(connection.exec_driver_sql(_MOVE_AND_NOTIFY, parameters).all())
            try:
                _copy_rows(connection, rows)
            except psycopg.OperationalError as error:
                if error.sqlstate is not None:
                    raise
                connection.invalidate()  # SQLAlchemy has not seen it break, and could not roll it back
                raise errors.ConnectionLost(f"the connection to the store was lost ({error})") from error
            add_requirements(connection, rows.requirements)
        if not moved:
            raise errors.StoreError(f"the store refused the events of cluster {rows.stream!r}")

    def needs_later_release(self, connection: Connection) -> bool:
        return bool(connection.exec_driver_sql(UNMET_REQUIREMENTS).all())

    def erase_deleted_rows(self) -> None:
        """Do nothing: only the administrator can rewrite the tables and remove the server's WAL."""

    def disk_usage(self, connection: Connection, *, by_table: bool = True) -> DiskUsage:
        rows = connection.exec_driver_sql(
            "SELECT name, pg_total_relation_size(name::regclass) AS size FROM unnest(%s::text[]) AS name"
            " WHERE to_regclass(name) IS NOT NULL",
            (list(metadata.tables),),
        )
        tables = {row.name: row.size for row in rows}
        return DiskUsage(sum(tables.values()), None, tables if by_table else {})

    def translate_error(self, error: Exception, where: str) -> errors.StoreError:
        cause = getattr(error, "orig", error)
        message = cause.diag.message_primary if isinstance(cause, psycopg.Error) else None
        answer = " ".join((message or str(cause)).split())
        state = getattr(cause, "sqlstate", None) or ""
        entry = next((_ERRORS[state[:end]] for end in (5, 3, 2) if state[:end] in _ERRORS), None)
        if entry is None and isinstance(cause, psycopg.OperationalError) and not state:
            entry = (
                errors.StoreUnavailable,
                "cannot be reached: check that the database server runs and accepts connections",
            )
        kind, text = entry or (errors.StoreError, "reported an error")
        if isinstance(error, DBAPIError) and error.connection_invalidated:
            kind = errors.ConnectionLost
        elif kind is errors.StoreReadOnly:
            self.close()  # the next call opens new connections, perhaps to the new primary server
        return kind(f"the store {where} {text} ({answer})")

    def _set_up_connection(
        self, connection: psycopg.Connection, record: ConnectionPoolEntry | None = None
    ) -> None:
        """Apply ganger's session settings and advisory lock to a new connection, unless behind a pooler.

        A pooler such as PgBouncer shares sessions among its clients, so no prepared statement, setting or
        lock may stay in a session. A pooler is detected by a process id that differs from the session's.
        """
        autocommit, connection.autocommit = connection.autocommit, True
        [(pid, lock_timeout_ms)] = connection.execute(_PID_AND_LOCK_TIMEOUT)
        self.lock_timeout_s = lock_timeout_ms / 1000 or math.inf
        pooled = pid != connection.info.backend_pid
        if pooled:
            connection.prepare_threshold = None
        else:
            connection.execute(_SET_CONFIG, self._session_settings_sql_args(local=False))
            connection.execute(f"SELECT pg_try_advisory_lock_shared({SESSION_MARK})")
        connection.autocommit = autocommit
        if record is not None:
            record.info[_BEHIND_POOLER] = pooled
            connection.add_notify_handler(lambda _: None)  # or psycopg buffers those of a shared session

    def _apply_settings_behind_pooler(self, connection: Connection) -> None:
        if connection.info[_BEHIND_POOLER]:
            connection.exec_driver_sql(_SET_CONFIG, self._session_settings_sql_args(local=True))
            connection.exec_driver_sql(f"SELECT pg_try_advisory_xact_lock_shared({SESSION_MARK})")

    def _session_settings_sql_args(self, *, local: bool) -> tuple[bool, list[str], list[str]]:
        return local, list(self._settings), list(self._settings.values())


def _milliseconds(seconds: float) -> int:
    """Return the value of a time-out, in which 0 means none."""
    return 0 if seconds * 1000 >= 2**31 else int(seconds * 1000)


def _check_encoding(connection: psycopg.Connection, _record: object) -> None:
    """Raise StoreError for SQL_ASCII, with which psycopg returns bytes instead of text."""
    status, database = connection.info.parameter_status, connection.info.dbname
    if status("client_encoding") != "SQL_ASCII":
        return
    with closing(connection):
        if status("server_encoding") != "SQL_ASCII":
            raise errors.StoreError("PostgreSQL's client_encoding is SQL_ASCII: set it to UTF8 in the URL")
        raise errors.StoreError(
            f"the database {database!r} has the encoding SQL_ASCII, but ganger needs UTF8: {_CREATE_UTF8}"
        )


def _invalidate_pool_if_closed(connection: psycopg.Connection, _record: object, _proxy: object) -> None:
    """Replace the connections of the pool if the server has closed this one since it was last used.

    The socket of an idle connection becomes readable only when the server closes it.
    """
    if connection.closed or wait_until_readable([connection.fileno()], 0):
        raise InvalidatePoolError


def _select_stream_for_update(connection: Connection, name: str, option: str = "") -> StreamRow | None:
    row = connection.exec_driver_sql(
        "SELECT id, position, hash, at_us, objects, lease_epoch, forgotten, damage"
        f" FROM streams WHERE name = %s FOR UPDATE {option}",
        (name,),
    ).one_or_none()
    return None if row is None else StreamRow(*row)


def _write_in_one_statement(connection: Connection, rows: RowsToWrite) -> bool:
    """Insert the rows and advance the stream's head in one statement; False if the head had changed."""
    events = compress_rows(rows.events)
    is_single = len(events) == 1
    parameters = [
        *_head_update_sql_parameters(rows),
        *_rows_to_columns(rows.objects, 3),
        *(events[0][1:] if is_single else _rows_to_columns(events, 6)),
        *_rows_to_columns(rows.subjects, 3),
    ]
    statement = _WRITE_ONE_EVENT if is_single else _WRITE_EVENTS
    if rows.keys:  # rare, and a part without rows costs time, too
        statement += _WRITE_KEYS
        parameters += _rows_to_columns(rows.keys, 5)
    if rows.requirements:
        statement += _WRITE_REQUIREMENTS
        parameters += map(list, zip(*(each.row for each in rows.requirements), strict=True))
    statement += _NOTIFY
    return bool(connection.exec_driver_sql(statement, (*parameters, *_notify_sql_parameters(rows))).all())


def _head_update_sql_parameters(rows: RowsToWrite) -> tuple[Any, ...]:
    before, after = rows.before, rows.after
    return (
        *(after.position, after.hash, after.at_us, after.objects),
        *(before.id, before.position, before.hash, before.objects, before.lease_epoch, before.forgotten),
    )


def _notify_sql_parameters(rows: RowsToWrite) -> tuple[str, str]:
    return CHANNEL, format_notify_payload(rows.stream, rows.after.position)


def _rows_to_columns(rows: Sequence[tuple[Any, ...]], width: int) -> list[list[Any]]:
    """Transpose `rows`, without the first column, which is the same stream id in all of them."""
    return (
        [list(column) for column in zip(*rows, strict=True)][1:] if rows else [[] for _ in range(width - 1)]
    )


def _copy_rows(connection: Connection, rows: RowsToWrite) -> None:
    driver = connection.connection.driver_connection
    assert isinstance(driver, psycopg.Connection)
    with driver.cursor() as cursor:
        for table, content in (
            ("objects", rows.objects),
            ("events", compress_rows(rows.events)),
            ("subjects", rows.subjects),
            ("idempotency", rows.keys),
        ):
            if content:
                columns, types = _COPIES[table]
                with cursor.copy(f"COPY {table} ({columns}) FROM STDIN (FORMAT BINARY)") as copy:
                    copy.set_types(types)
                    for row in content:
                        copy.write_row(row)
