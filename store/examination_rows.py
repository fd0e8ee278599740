"""The rows in which the audit keeps what it has found. `audit/kept_results.py` says when one is valid."""

from collections.abc import Iterable, Mapping
from itertools import batched
from typing import Final, NamedTuple

from sqlalchemy import bindparam, delete, insert, select

from ganger.store.brief_lock import lock_stream_briefly
from ganger.store.databases.queries import fetch_value
from ganger.store.log_reader import LogReader
from ganger.store.stream_reader import STREAM_ID
from ganger.store.tables import beginnings, examinations, streams

_KEYS_AT_ONCE: Final = 500

_HAS_KEY: Final = examinations.c.key.in_(bindparam("keys", expanding=True))
_ROWS: Final = (
    select(examinations.c.key, examinations.c.position, examinations.c.body)
    .join_from(examinations, streams, streams.c.id == examinations.c.stream_id)
    .where(streams.c.name == bindparam("stream"), _HAS_KEY)
)


class ExaminationRow(NamedTuple):
    """`body` rests on the events up to `position`."""

    position: int
    body: bytes


def read_examinations(log: LogReader, keys: Iterable[bytes]) -> dict[bytes, ExaminationRow]:
    """Return the rows that have one of the keys. Raises StoreError."""
    rows = {}
    for some in batched(keys, _KEYS_AT_ONCE, strict=False):
        with log.store.read_transaction() as connection:
            for key, position, body in connection.execute(_ROWS, {"stream": log.stream, "keys": some}):
                rows[bytes(key)] = ExaminationRow(position, bytes(body))
    return rows


def write_examinations(log: LogReader, rows: Mapping[bytes, ExaminationRow], *, begins: int) -> None:
    """Replace the rows with these keys, unless a prune has moved the log's start. Raises StoreError."""
    for some in batched(rows, _KEYS_AT_ONCE, strict=False):
        with lock_stream_briefly(log) as connection:
            stream_id = fetch_value(connection, STREAM_ID, stream=log.stream)
            start = select(beginnings.c.position).where(beginnings.c.stream_id == stream_id)
            if stream_id is None or (connection.scalar(start) or 0) != begins:
                return
            old = delete(examinations).where(examinations.c.stream_id == stream_id, _HAS_KEY)
            connection.execute(old, {"keys": some})
            new = [{"stream_id": stream_id, "key": key, **rows[key]._asdict()} for key in some]
            connection.execute(insert(examinations), new)
