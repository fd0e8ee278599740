"""Reads and writes the rows that record where a stream begins: in a longer log, or as a fork.

`beginnings.py` defines a beginning.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec
from sqlalchemy import Connection, bindparam, insert, select

from ganger.domain.errors import CorruptLog
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.store.beginnings import LogStart
from ganger.store.chain import LogHead
from ganger.store.databases.queries import fetch_row, fetch_value
from ganger.store.releases import BEGINNING_RELEASES, Requirement, beginning_feature
from ganger.store.requirement_rows import add_requirements
from ganger.store.tables import beginnings, origins, streams

_CARRIED: Final = (
    select(beginnings.c.carried)
    .join(streams, streams.c.id == beginnings.c.stream_id)
    .where(streams.c.name == bindparam("stream"))
)
_START: Final = _CARRIED.with_only_columns(
    *beginnings.c["position", "chain_hash", "at_us", "line", "start_hash", "line_hash"]
)
_ORIGIN: Final = (
    select(origins.c.parent, origins.c.position, origins.c.hash)
    .join(streams, streams.c.id == origins.c.stream_id)
    .where(streams.c.name == bindparam("stream"))
)


class StoredStart(NamedTuple):
    """The row of a beginning: the start, its hash with the carried events, and that of its State alone."""

    start: LogStart
    start_hash: bytes
    line_hash: bytes | None


def read_log_start(connection: Connection, stream: str) -> StoredStart | None:
    """Return where `stream` starts, unchecked; None if it starts at position 1."""
    row = fetch_row(connection, _START, stream=stream)
    if row is None:
        return None
    *head, line, start_hash, line_hash = row
    return StoredStart(LogStart(LogHead._make(head), line), start_hash, line_hash)


def read_carried_event_checksums(connection: Connection, stream: str) -> dict[int, int] | None:
    """Return the checksums of the old events that pruning retained, by position; None if never pruned.

    Any other event before the start of the log is about to be deleted. Raises CorruptLog.
    """
    listed = fetch_value(connection, _CARRIED, stream=stream)
    try:
        return None if listed is None else msgspec.msgpack.decode(listed, type=dict[int, int])
    except msgspec.DecodeError as error:
        raise CorruptLog(f"the list of carried events cannot be read: {error}") from error


def write_log_start(
    connection: Connection,
    stream_id: int,
    start: LogStart,
    start_hash: bytes,
    checksums: Mapping[int, int] | None = None,
) -> None:
    """Insert the row that records where a stream starts, with checksums of retained older events."""
    state_format = start.state_format
    if state_format in BEGINNING_RELEASES:
        requirement = Requirement(BEGINNING_RELEASES[state_format], beginning_feature(state_format))
        add_requirements(connection, [requirement])
    connection.execute(
        insert(beginnings).values(
            stream_id=stream_id,
            position=start.head.position,
            at_us=start.head.at,
            chain_hash=start.head.hash,
            start_hash=start_hash,
            line=start.line,
            line_hash=chained_hash(GENESIS, start.line),
            carried=None if checksums is None else msgspec.msgpack.encode(checksums),
        )
    )


class ForkOrigin(NamedTuple):
    """The point at which a fork left the stream `parent`: their last common event."""

    parent: str
    position: int
    hash: bytes


def read_fork_origin(connection: Connection, stream: str) -> ForkOrigin | None:
    """The origin of `stream`; None if it is not a fork."""
    row = fetch_row(connection, _ORIGIN, stream=stream)
    return None if row is None else ForkOrigin._make(row)


def write_fork_origin(connection: Connection, stream_id: int, origin: ForkOrigin) -> None:
    connection.execute(insert(origins).values(stream_id=stream_id, **origin._asdict()))
