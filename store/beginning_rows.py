"""Reads and writes the rows that record where a stream begins: in a longer log, or as a fork.

`beginnings.py` defines a beginning.
"""

from collections.abc import Mapping
from typing import NamedTuple

import msgspec
from sqlalchemy import Connection, insert, select

from ganger.domain.errors import CorruptLog
from ganger.store.beginnings import Start
from ganger.store.chain import LogHead
from ganger.store.tables import beginnings, origins, streams

_WITH_STREAMS = beginnings.join(streams, streams.c.id == beginnings.c.stream_id)


def read_start(connection: Connection, stream: str) -> tuple[Start, bytes] | None:
    """Return the Start of `stream` and its start hash; None if it begins at position 1."""
    query = select(beginnings).select_from(_WITH_STREAMS).where(streams.c.name == stream)
    row = connection.execute(query).one_or_none()
    if row is None:
        return None
    return Start(LogHead(row.position, row.chain_hash, row.at_us), row.line), row.start_hash


def read_checksums(connection: Connection, stream: str) -> dict[int, int] | None:
    """The checksums of the carried events by position; None unless `stream` was pruned in this store.

    Other events before its beginning are about to be deleted. Raises CorruptLog.
    """
    query = select(beginnings.c.carried).select_from(_WITH_STREAMS).where(streams.c.name == stream)
    listed = connection.scalar(query)
    try:
        return None if listed is None else msgspec.msgpack.decode(listed, type=dict[int, int])
    except msgspec.DecodeError as error:
        raise CorruptLog(f"the list of carried events cannot be read: {error}") from error


def write_start(
    connection: Connection,
    stream_id: int,
    start: Start,
    start_hash: bytes,
    checksums: Mapping[int, int] | None = None,
) -> None:
    """Write where a stream begins. Its carried events are written like others, or have `checksums`."""
    connection.execute(
        insert(beginnings).values(
            stream_id=stream_id,
            position=start.head.position,
            at_us=start.head.at,
            chain_hash=start.head.hash,
            start_hash=start_hash,
            line=start.line,
            carried=None if checksums is None else msgspec.msgpack.encode(checksums),
        )
    )


class Origin(NamedTuple):
    """The last common event: its `position` in the stream `parent`, and its `hash` there."""

    parent: str
    position: int
    hash: bytes


def read_fork_origin(connection: Connection, stream: str) -> Origin | None:
    """The origin of `stream`; None if it is not a fork."""
    query = (
        select(origins.c.parent, origins.c.position, origins.c.hash)
        .join(streams, streams.c.id == origins.c.stream_id)
        .where(streams.c.name == stream)
    )
    row = connection.execute(query).one_or_none()
    return None if row is None else Origin._make(row)


def write_fork_origin(connection: Connection, stream_id: int, origin: Origin) -> None:
    connection.execute(insert(origins).values(stream_id=stream_id, **origin._asdict()))
