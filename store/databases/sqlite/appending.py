"""The statements of an append."""

import json
import sqlite3
from collections.abc import Sequence
from functools import cache
from itertools import chain

from sqlalchemy import Connection

from ganger.domain.events.hash_chain import GENESIS
from ganger.store import errors
from ganger.store.databases.sqlite.driver import driver_of
from ganger.store.requirement_rows import UNMET_REQUIREMENTS
from ganger.store.retention.stored_lines import compress_rows
from ganger.store.rows import RowsToWrite, StreamRow

_ROWS_PER_STATEMENT = 32
"""One statement for so many rows takes half the time of one for each, and yields to other threads once."""

_STREAM_ROW = (
    "SELECT id, position, hash, at_us, objects, lease_epoch, forgotten, damage FROM streams WHERE name = ?"
)
_MOVE_HEAD = (
    "UPDATE OR FAIL streams SET position = ?, hash = ?, at_us = ?, objects = ?"
    f" WHERE id = ? AND NOT EXISTS ({UNMET_REQUIREMENTS})"
)
_ADD_REQUIREMENT = "INSERT OR IGNORE INTO requirements (feature, major, minor, patch) VALUES (?, ?, ?, ?)"


def stream_row_of(connection: Connection, name: str) -> StreamRow:
    """Return the row of a stream. A new stream gets its row here."""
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


def object_ids_by_subject(connection: Connection, stream_id: int, subjects: Sequence[str]) -> dict[str, int]:
    rows = driver_of(connection).execute(
        "SELECT o.subject, o.id FROM json_each(?) AS asked"
        " CROSS JOIN objects AS o ON o.stream_id = ? AND o.subject = asked.value",
        (json.dumps(subjects), stream_id),
    )
    return dict(rows)


def write_rows(connection: Connection, rows: RowsToWrite) -> None:
    after = rows.after
    # sqlite3 binds a bytearray at once. For bytes, it first searches for an adapter.
    events = [
        (stream, position, kind, at, bytearray(line), bytearray(digest))
        for stream, position, kind, at, line, digest in compress_rows(rows.events)
    ]
    cursor = driver_of(connection).cursor()
    _bulk_insert(cursor, "objects (stream_id, subject, id)", rows.objects)
    _bulk_insert(cursor, "events (stream_id, position, type, at_us, line, hash)", events)
    _bulk_insert(cursor, "subjects (stream_id, object_id, position)", rows.subjects)
    _bulk_insert(cursor, 'idempotency (stream_id, "key", "first", "last", digest)', rows.keys)
    for requirement in rows.requirements:
        cursor.execute(_ADD_REQUIREMENT, requirement.row)
    cursor.execute(_MOVE_HEAD, (after.position, bytearray(after.hash), after.at_us, after.objects, after.id))
    if not cursor.rowcount:
        raise errors.StoreError(f"the store refused the events of cluster {rows.stream!r}")


def _select_stream_row(connection: Connection, name: str) -> StreamRow | None:
    row = driver_of(connection).execute(_STREAM_ROW, (name,)).fetchone()
    return None if row is None else StreamRow(*row)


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
