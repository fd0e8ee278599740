"""The SELECT statements of an event log. `log_reader.py` has its transactions, pages and checks."""

import sys
from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from operator import attrgetter, itemgetter
from typing import Any, Final, NamedTuple

from sqlalchemy import ColumnElement, Connection, Select, and_, bindparam, case, func, select

from ganger.store.beginning_rows import (
    StoredStart,
    read_carried_event_checksums,
    read_fork_origin,
    read_log_start,
)
from ganger.store.chain import EMPTY_HEAD, CheckedEvent, LogHead, StoredEvent
from ganger.store.damage_marks import DamageMark, read_mark
from ganger.store.databases.queries import Row, fetch_row, fetch_rows, fetch_value
from ganger.store.errors import MISSING_EVENT, DamagedEvent
from ganger.store.page_size import PAGE_BYTES, take_page
from ganger.store.retention.stored_lines import HEADER_BYTES, plain_size
from ganger.store.row_checks import HASH_BEFORE, RowChecker
from ganger.store.rows import IdempotentAppend
from ganger.store.tables import beginnings, events, idempotency, objects, recorder_pages, streams, subjects

# Frequent statements are built once, so they are compiled once.
_SHORT_LINE: Final = case((func.length(events.c.line) <= bindparam("longest"), events.c.line))
"""PostgreSQL's driver loads all rows of a query at once. So a query for a page leaves out the long lines."""
_EVENTS = select(events.c.position, events.c.type, events.c.at_us, _SHORT_LINE, events.c.hash).where(
    events.c.stream_id == bindparam("stream_id")
)
_PAGE = _EVENTS.order_by(events.c.position).where(
    events.c.position > bindparam("after"), events.c.position <= bindparam("until")
)
_SCATTERED = _EVENTS.add_columns(HASH_BEFORE)
_AT_POSITIONS = _SCATTERED.order_by(events.c.position).where(
    events.c.position.in_(bindparam("positions", expanding=True))
)
_LINES = _AT_POSITIONS.with_only_columns(events.c.position, events.c.line)
_SIZES = _AT_POSITIONS.with_only_columns(
    events.c.position, func.substr(events.c.line, 1, HEADER_BYTES), func.length(events.c.line)
)
_ANY_LENGTH: Final = 2**31 - 1
_LINE: Final = StoredEvent._fields.index("line")
_hash_in_row: Final = itemgetter(StoredEvent._fields.index("hash"))


class EventPage(NamedTuple):
    """A page of the events of a query. `last` is the position of its last row; None if no page follows."""

    events: list[CheckedEvent]
    last: int | None


class _PageQueries(NamedTuple):
    """Queries for a page of events that are not adjacent in the log, oldest or newest first."""

    forward: Select[*tuple[Any, ...]]
    backward: Select[*tuple[Any, ...]]


def _page_queries(query: Select[*tuple[Any, ...]], position: ColumnElement[int]) -> _PageQueries:
    """Build forward and backward page queries from `query`, ordered by the indexed `position`."""
    page = query.where(position > bindparam("after"), position <= bindparam("until")).limit(bindparam("size"))
    return _PageQueries(page.order_by(position), page.order_by(position.desc()))


_OF_SUBJECT: Final = _page_queries(
    select(subjects.c.position, events.c.type, events.c.at_us, _SHORT_LINE, events.c.hash, HASH_BEFORE)
    .join_from(
        objects,
        subjects,
        and_(subjects.c.stream_id == objects.c.stream_id, subjects.c.object_id == objects.c.id),
    )
    .outerjoin(  # so that a missing event is noticed
        events,
        and_(events.c.stream_id == subjects.c.stream_id, events.c.position == subjects.c.position),
    )
    .where(objects.c.stream_id == bindparam("stream_id"), objects.c.subject == bindparam("subject")),
    subjects.c.position,
)
# The type must be in the statement, or the database does not use the partial index.
_OF_TYPE: Final = _page_queries(
    _SCATTERED.where(events.c.type == bindparam("type", literal_execute=True)), events.c.position
)
_ANY: Final = _page_queries(_SCATTERED, events.c.position)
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
STREAM_ID: Final = _HEAD.with_only_columns(streams.c.id)
_LAST_COMMIT_TIME: Final = (
    select(recorder_pages.c.at_us)
    .where(recorder_pages.c.stream_id == STREAM_ID.scalar_subquery())
    .order_by(recorder_pages.c.number.desc())
    .limit(1)
)
_AT: Final = bindparam("position", type_=events.c.position.type)
_TIME_AT: Final = _EVENTS.with_only_columns(events.c.at_us).where(events.c.position == _AT)
_EVENTS_AT_A_PROBE: Final = 100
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
        self._checker = RowChecker(stream)

    def stream_id(self, connection: Connection) -> int:
        """The stream's id; 0, which is never used, if there is no such stream yet."""
        if self._id is None:
            self._id = fetch_value(connection, STREAM_ID, stream=self._stream)
        return self._id or 0

    def head(self, connection: Connection) -> LogHead:
        row = fetch_row(connection, _HEAD, stream=self._stream)
        if row is None:
            return EMPTY_HEAD
        self._id = row[0]
        return LogHead._make(row[1:])

    def start_and_head(self, connection: Connection) -> tuple[LogHead, LogHead]:
        """Return the position, hash and time just before the first event, and those of the newest."""
        row = fetch_row(connection, _BOUNDS, stream=self._stream)
        if row is None:
            return EMPTY_HEAD, EMPTY_HEAD
        return EMPTY_HEAD if row[3] is None else LogHead._make(row[3:]), LogHead._make(row[:3])

    def hash_at(self, connection: Connection, position: int) -> bytes | None:
        """Return the chain hash at `position`; None if it was pruned or does not exist."""
        found: bytes | None = fetch_value(connection, _HASH_AT, stream=self._stream, position=position)
        return found

    def position_at(self, connection: Connection, at: int) -> int:
        """Search the unchecked times first. The result is right if the events around it are intact."""
        begins, head = (each.position for each in self.start_and_head(connection))
        positions, stream_id = range(begins + 1, head + 1), self.stream_id(connection)

        def unchecked_time(position: int) -> int:
            time = fetch_value(connection, _TIME_AT, stream_id=stream_id, position=position)
            return time if isinstance(time, int) else 0

        def last_intact(position: int) -> LogHead:
            for until in range(position, begins, -_EVENTS_AT_A_PROBE):
                earlier = self.events_between(connection, max(begins, until - _EVENTS_AT_A_PROBE), until)
                for each in reversed(earlier):
                    if isinstance(each, StoredEvent):
                        return LogHead(each.position, each.hash, each.at)
            return EMPTY_HEAD

        found = begins + bisect_right(positions, at, key=unchecked_time)
        around = self.events_at(connection, [each for each in (found, found + 1) if each in positions])
        if all(isinstance(each, StoredEvent) for each in around):
            return found
        latest = begins + bisect_right(positions, at, key=lambda position: last_intact(position).at)
        return max(last_intact(latest).position, min(found, latest))

    def events_between(self, connection: Connection, after: int, until: int) -> list[CheckedEvent]:
        """Return what is at each position of a range, except at those that are not in the log."""
        found, last = self.page_between(connection, after, until)
        while last is not None:
            more, last = self.page_between(connection, last, until)
            found += more
        return found

    def page_between(self, connection: Connection, after: int, until: int) -> EventPage:
        """Return the first page of `events_between`."""
        bounds = {"stream_id": self.stream_id(connection), "after": after, "until": until}
        longest = PAGE_BYTES // max(until - after, 1)
        rows, last = self._fill_page(connection, fetch_rows(connection, _PAGE, longest=longest, **bounds))
        hashes_before = chain([self.hash_at(connection, after)], map(_hash_in_row, rows))
        found = self._checker.check(connection, zip(rows, hashes_before, strict=False))
        wanted = range(after + 1, (last or until) + 1)
        return EventPage(self._with_missing_events(connection, found, wanted), last)

    def events_at(self, connection: Connection, positions: Sequence[int]) -> list[CheckedEvent]:
        """Return what is at each of these distinct positions, except at those that are not in the log."""
        asked = {"stream_id": self.stream_id(connection), "positions": list(positions)}
        rows = fetch_rows(connection, _AT_POSITIONS, longest=_ANY_LENGTH, **asked)
        return self._with_missing_events(connection, self._check_scattered(connection, rows), positions)

    def line_sizes(self, connection: Connection, positions: Sequence[int]) -> dict[int, int]:
        """Return the bytes of the events at these positions, without loading them."""
        rows = fetch_rows(connection, _SIZES, stream_id=self.stream_id(connection), positions=positions)
        return {position: plain_size(beginning, size or 0) for position, beginning, size in rows}

    def _fill_page(self, connection: Connection, rows: Sequence[Row]) -> tuple[Sequence[Row], int | None]:
        """Return the rows that fit into a page, with their long lines, and its end unless all fit."""
        long = [row[0] for row in rows if row[_LINE] is None]
        sizes = self.line_sizes(connection, long) if long else {}

        def size_of(row: Row) -> int:
            line = row[_LINE]
            return plain_size(line, len(line)) if isinstance(line, bytes) else sizes.get(row[0], 0)

        page = take_page(rows, size_of)
        last = page[-1][0] if len(page) < len(rows) else None
        return self._with_long_lines(connection, page) if long else page, last

    def _with_long_lines(self, connection: Connection, rows: Sequence[Row]) -> list[Row]:
        """Add the lines that a query has left out. A row that a prune has deleted since then is dropped."""
        long = {row[0] for row in rows if row[_LINE] is None and _hash_in_row(row) is not None}
        found = fetch_rows(connection, _LINES, stream_id=self.stream_id(connection), positions=list(long))
        lines = {row[0]: row[1] for row in found}
        return [
            (*row[:_LINE], lines[row[0]], *row[_LINE + 1 :]) if row[0] in long else row
            for row in rows
            if row[0] in lines or row[0] not in long
        ]

    def _check_scattered(self, connection: Connection, rows: Sequence[Row]) -> list[CheckedEvent]:
        return self._checker.check(connection, ((row[:-1], row[-1]) for row in rows))

    def _with_missing_events(
        self, connection: Connection, found: list[CheckedEvent], wanted: Sequence[int]
    ) -> list[CheckedEvent]:
        if len(found) == len(wanted):
            return found
        begins, head = (each.position for each in self.start_and_head(connection))
        absent = set(wanted).difference(each.position for each in found)
        carried = self.retained_event_checksums(connection) if min(absent) <= begins else None
        found += (
            DamagedEvent(self._stream, position, MISSING_EVENT)
            for position in absent
            if begins < position <= head or position in (carried or ())
        )
        return sorted(found, key=attrgetter("position"))

    def matching_events(
        self,
        connection: Connection,
        what: Mapping[str, str],
        *,
        after: int,
        until: int,
        size: int,
        newest_first: bool,
    ) -> EventPage:
        """Return one page of the events that match a subject or type filter; an empty filter matches all."""
        query = _OF_SUBJECT if "subject" in what else _OF_TYPE if "type" in what else _ANY
        bounds = {"stream_id": self.stream_id(connection), "after": after, "until": until, "size": size}
        statement = query.backward if newest_first else query.forward
        found = fetch_rows(connection, statement, longest=PAGE_BYTES // size, **what, **bounds)
        rows, last = self._fill_page(connection, found)
        if last is None and len(found) == size:
            last = found[-1][0]
        return EventPage(self._check_scattered(connection, rows), last)

    def positions_and_object_ids(
        self, connection: Connection, ids: Iterable[int], after: int, until: int
    ) -> list[tuple[int, int]]:
        """Return (position, object id) for each event about the given objects in a range of positions."""
        asked = {"stream_id": self.stream_id(connection), "ids": list(ids), "after": after, "until": until}
        return [(row[0], row[1]) for row in fetch_rows(connection, _OF_OBJECTS, **asked)]

    def subjects_with_prefix(self, connection: Connection, prefix: str) -> list[str]:
        rows = fetch_rows(connection, _SUBJECTS, **self._prefix_range(connection, prefix))
        return sorted(subject for (subject,) in rows)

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
        is_ascii = " " <= prefix[-1:] <= "~"  # then the end is too, and so fits a database in any encoding
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1) if is_ascii else prefix + chr(sys.maxunicode)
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

    def read_start(self, connection: Connection) -> StoredStart | None:
        return read_log_start(connection, self._stream)

    def read_damage_mark(self, connection: Connection) -> DamageMark:
        return read_mark(connection, self._stream)

    def retained_event_checksums(self, connection: Connection) -> dict[int, int] | None:
        return read_carried_event_checksums(connection, self._stream)

    def last_recorder_commit_time(self, connection: Connection) -> int | None:
        newest: int | None = fetch_value(connection, _LAST_COMMIT_TIME, stream=self._stream)
        return newest
