"""The SELECT statements of an event log. `log.py` has its transactions, pages and checks."""

import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from sqlalchemy import ColumnElement, Connection, Select, and_, bindparam, case, func, select

from ganger.store.beginning_rows import read_carried_event_checksums, read_fork_origin, read_log_start
from ganger.store.beginnings import LogStart
from ganger.store.chain import EMPTY_HEAD, LogHead, StoredEvent
from ganger.store.retention.stored_lines import decompress_events
from ganger.store.rows import IdempotentAppend
from ganger.store.tables import beginnings, events, idempotency, objects, recorder_pages, streams, subjects

# Frequent statements are built once, so SQLAlchemy computes their cache keys once.
_EVENTS = select(events.c.position, events.c.type, events.c.at_us, events.c.line, events.c.hash).where(
    events.c.stream_id == bindparam("stream_id")
)
_IN_ORDER = _EVENTS.order_by(events.c.position)
_TAIL = _IN_ORDER.where(events.c.position > bindparam("after"))
_PAGE = _TAIL.where(events.c.position <= bindparam("until"))
_AT_POSITIONS = _IN_ORDER.where(events.c.position.in_(bindparam("positions", expanding=True)))


class _PageQueries(NamedTuple):
    """Queries for a page of events that are not adjacent in the log, oldest or newest first."""

    forward: Select[int, str, int, bytes, bytes]
    backward: Select[int, str, int, bytes, bytes]


def _page_queries(query: Select[int, str, int, bytes, bytes], position: ColumnElement[int]) -> _PageQueries:
    """Build forward and backward page queries from `query`, ordered by the indexed `position`."""
    page = query.where(position > bindparam("after"), position <= bindparam("until")).limit(bindparam("size"))
    return _PageQueries(page.order_by(position), page.order_by(position.desc()))


_OF_SUBJECT: Final = _page_queries(
    _EVENTS.join_from(
        objects,
        subjects,
        and_(subjects.c.stream_id == objects.c.stream_id, subjects.c.object_id == objects.c.id),
    )
    .join(
        events,
        and_(events.c.stream_id == subjects.c.stream_id, events.c.position == subjects.c.position),
    )
    .where(objects.c.subject == bindparam("subject")),
    subjects.c.position,
)
# The type must be in the statement, or the database does not use the partial index.
_OF_TYPE: Final = _page_queries(
    _EVENTS.where(events.c.type == bindparam("type", literal_execute=True)), events.c.position
)
_ANY: Final = _page_queries(_EVENTS, events.c.position)
_OF_OBJECTS = select(subjects.c.position, subjects.c.object_id).where(
    subjects.c.stream_id == bindparam("stream_id"),
    subjects.c.object_id.in_(bindparam("ids", expanding=True)),
    subjects.c.position > bindparam("after"),
    subjects.c.position <= bindparam("until"),
)
_SUBJECTS = select(objects.c.subject).where(
    objects.c.stream_id == bindparam("stream_id"),
    objects.c.subject >= bindparam("first"),
    objects.c.subject < bindparam("end"),
)
_BOUNDS = (
    select(streams.c.position, streams.c.hash, streams.c.at_us)
    .add_columns(beginnings.c.position, beginnings.c.chain_hash, beginnings.c.at_us)
    .outerjoin_from(streams, beginnings, beginnings.c.stream_id == streams.c.id)
    .where(streams.c.name == bindparam("stream"))
)
_HEAD = select(streams.c.id, streams.c.position, streams.c.hash, streams.c.at_us).where(
    streams.c.name == bindparam("stream")
)
_AT: Final = bindparam("position", type_=events.c.position.type)
_HASH_AT: Final = (
    select(case((beginnings.c.position == _AT, beginnings.c.chain_hash), else_=events.c.hash))
    .select_from(streams)
    .outerjoin(beginnings, beginnings.c.stream_id == streams.c.id)
    .outerjoin(events, and_(events.c.stream_id == streams.c.id, events.c.position == _AT))
    .where(streams.c.name == bindparam("stream"))
)


class StreamReader:
    """Reads the rows of `stream`, in transactions of the caller. Safe to share between threads."""

    def __init__(self, stream: str) -> None:
        self._stream = stream
        self._id: int | None = None

    def stream_id(self, connection: Connection) -> int:
        """The stream's id; 0, which is never used, if there is no such stream yet."""
        if self._id is None:
            self._id = connection.scalar(select(streams.c.id).where(streams.c.name == self._stream))
        return self._id or 0

    def head(self, connection: Connection) -> LogHead:
        row = connection.execute(_HEAD, {"stream": self._stream}).one_or_none()
        if row is None:
            return EMPTY_HEAD
        self._id = row.id
        return LogHead(row.position, row.hash, row.at_us)

    def start_and_head(self, connection: Connection) -> tuple[LogHead, LogHead]:
        """Return the position, hash and time just before the first event, and those of the newest."""
        row = connection.execute(_BOUNDS, {"stream": self._stream}).one_or_none()
        if row is None:
            return EMPTY_HEAD, EMPTY_HEAD
        return EMPTY_HEAD if row[3] is None else LogHead._make(row[3:]), LogHead._make(row[:3])

    def hash_at(self, connection: Connection, position: int) -> bytes | None:
        """Return the chain hash at `position`; None if it was pruned or does not exist."""
        return connection.execute(_HASH_AT, {"stream": self._stream, "position": position}).scalar()

    def time_at(self, connection: Connection, position: int) -> int | None:
        """Return the event's time in microseconds; None if the event is missing."""
        own = events.c.stream_id == self.stream_id(connection)
        return connection.scalar(select(events.c.at_us).where(own, events.c.position == position))

    def events_between(self, connection: Connection, after: int, until: int) -> list[StoredEvent]:
        return _fetch_events(
            connection, _PAGE, stream_id=self.stream_id(connection), after=after, until=until
        )

    def events_after(self, connection: Connection, stream_id: int, after: int) -> list[StoredEvent]:
        return _fetch_events(connection, _TAIL, stream_id=stream_id, after=after)

    def events_at(self, connection: Connection, positions: Sequence[int]) -> list[StoredEvent]:
        stream_id = self.stream_id(connection)
        return _fetch_events(connection, _AT_POSITIONS, stream_id=stream_id, positions=list(positions))

    def matching_events(
        self,
        connection: Connection,
        what: Mapping[str, str],
        *,
        after: int,
        until: int,
        size: int,
        newest_first: bool,
    ) -> list[StoredEvent]:
        """Return one page of the events that match a subject or type filter; an empty filter matches all."""
        query = _OF_SUBJECT if "subject" in what else _OF_TYPE if "type" in what else _ANY
        bounds = {"stream_id": self.stream_id(connection), "after": after, "until": until, "size": size}
        return _fetch_events(connection, query.backward if newest_first else query.forward, **what, **bounds)

    def positions_and_object_ids(
        self, connection: Connection, ids: Iterable[int], after: int, until: int
    ) -> list[tuple[int, int]]:
        """Return (position, object id) for each event about the given objects in a range of positions."""
        asked = {"stream_id": self.stream_id(connection), "ids": list(ids), "after": after, "until": until}
        return [(position, object_id) for position, object_id in connection.execute(_OF_OBJECTS, asked)]

    def subjects_with_prefix(self, connection: Connection, prefix: str) -> list[str]:
        return sorted(connection.scalars(_SUBJECTS, self._prefix_range(connection, prefix)))

    def search_object_keys(
        self,
        connection: Connection,
        kind: str,
        part: str,
        *,
        namespace: str | None,
        limit: int,
        newest_first: bool,
    ) -> list[str]:
        """Return the keys of objects of a kind that contain a substring. None is each namespace."""
        key = func.substr(objects.c.subject, len(kind) + 2)
        query = (
            _SUBJECTS.with_only_columns(key)
            .where(key.contains(part, autoescape=True))
            .order_by(objects.c.id.desc() if newest_first else func.length(key), key)
        )
        prefix = f"{kind}/" if namespace is None else f"{kind}/{namespace}/"
        return list(connection.scalars(query.limit(limit), self._prefix_range(connection, prefix)))

    def _prefix_range(self, connection: Connection, prefix: str) -> dict[str, int | str]:
        end = prefix + chr(sys.maxunicode)
        return {"stream_id": self.stream_id(connection), "first": prefix, "end": end}

    def find_idempotency_key(
        self, connection: Connection, stream_id: int, key: str
    ) -> IdempotentAppend | None:
        query = (
            select(idempotency.c.first, idempotency.c.last, idempotency.c.digest, events.c.hash)
            .join_from(
                idempotency,
                events,
                and_(events.c.stream_id == idempotency.c.stream_id, events.c.position == idempotency.c.last),
            )
            .where(idempotency.c.stream_id == stream_id, idempotency.c.key == key)
        )
        row = connection.execute(query).one_or_none()
        return None if row is None else IdempotentAppend._make(row)

    def is_fork(self, connection: Connection) -> bool:
        return read_fork_origin(connection, self._stream) is not None

    def read_start(self, connection: Connection) -> LogStart | None:
        found = read_log_start(connection, self._stream)
        return None if found is None else found[0]

    def retained_event_checksums(self, connection: Connection) -> dict[int, int] | None:
        return read_carried_event_checksums(connection, self._stream)

    def last_recorder_commit_time(self, connection: Connection) -> int | None:
        stream_id = select(streams.c.id).where(streams.c.name == self._stream).scalar_subquery()
        times = select(recorder_pages.c.at_us).where(recorder_pages.c.stream_id == stream_id)
        return connection.scalar(times.order_by(recorder_pages.c.number.desc()).limit(1))


def _fetch_events(
    connection: Connection, query: Select[int, str, int, bytes, bytes], **parameters: object
) -> list[StoredEvent]:
    """Run a query, and return its events with their lines decompressed.

    The time to read a log depends on the work per row. So events are made from the driver's tuples, without
    SQLAlchemy's rows.
    """
    result = connection.execute(query, parameters)
    rows = result.cursor.fetchall()
    result.close()
    return decompress_events(rows)
