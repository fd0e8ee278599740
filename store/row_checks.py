"""Turns the rows of the table `events` into events, and checks each one. No read returns an unchecked event.

An event is intact if its hash follows from its line and from the hash before it, and if the row's type and
time are those of the line. Nearly all rows pass a quick test of that. The others are examined: they are
damaged, or follow a damaged hash, or are older than the log's start, where the chain has gaps.
"""

from collections.abc import Callable, Iterable
from functools import cached_property, lru_cache, partial
from hashlib import sha256
from typing import Final

import msgspec
from sqlalchemy import Connection, ScalarSelect, exists, select

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.store.beginning_rows import read_carried_event_checksums
from ganger.store.beginnings import event_checksum
from ganger.store.chain import WRONG_HASH, CheckedEvent, StoredEvent, require_columns_of_line
from ganger.store.databases.queries import Row
from ganger.store.errors import MISSING_EVENT, DamagedEvent
from ganger.store.retention.stored_lines import decompress_line
from ganger.store.tables import beginnings, events, streams

_earlier: Final = events.alias("earlier")
HASH_BEFORE: Final = (
    select(_earlier.c.hash)
    .where(_earlier.c.stream_id == events.c.stream_id, _earlier.c.position < events.c.position)
    .order_by(_earlier.c.position.desc())
    .limit(1)
    .correlate(events)
    .scalar_subquery()
)
"""For a query of `events`: the hash of the row before each row."""

_UNCHECKED: Final = "the event cannot be checked, since the event at position {} is missing"
_UNREADABLE: Final = (CorruptLog, AttributeError, TypeError)

_as_event: Callable[[Row], StoredEvent] = partial(tuple.__new__, StoredEvent)
"""`StoredEvent._make` without its check of the length, which takes a third of the time."""


@lru_cache(maxsize=256)
def _type_field(kind: str) -> bytes:
    return b'"type":"%b"' % kind.encode()


@lru_cache(maxsize=1)  # the events of a batch have one time
def _time_field(at: int) -> bytes:
    return b'"at":%d,' % at


class RowChecker:
    """Checks the rows of one stream. Safe to share between threads."""

    def __init__(self, stream: str) -> None:
        self.stream = stream
        self.carried_checksums: dict[int, int] = {}
        """As last read. A prune changes the list, but not the checksum of an event."""

    def check(self, connection: Connection, rows: Iterable[tuple[Row, bytes | None]]) -> list[CheckedEvent]:
        """Return the event or the damage of each row, which is given with the hash before it.

        A row that a prune has yet to delete is left out if it cannot be checked any more.
        """
        examiner = _Examiner(self, connection)
        checked: list[CheckedEvent] = []
        for row, before in rows:
            position, kind, at, stored, digest = row
            try:
                line = stored if stored >= b"{" else decompress_line(stored, position)
                event = _as_event((position, kind, at, line, digest))
                has_right_hash = sha256((before or GENESIS) + line).digest() == digest
                has_right_columns = line.find(_time_field(at)) > 0 and line.rfind(_type_field(kind)) > 0
                if has_right_columns and (has_right_hash or self._has_listed_checksum(event)):
                    checked.append(event)
                    continue
            except _UNREADABLE:
                pass  # the examiner names the fault
            if (examined := examiner.examine(row)) is not None:
                checked.append(examined)
        return checked

    def _has_listed_checksum(self, event: StoredEvent) -> bool:
        return self.carried_checksums.get(event.position) == event_checksum(event)


class _Examiner:
    """Examines the rows that have failed the quick test, in the transaction that has read them."""

    def __init__(self, checker: RowChecker, connection: Connection) -> None:
        self._checker = checker
        self._connection = connection

    def examine(self, row: Row) -> CheckedEvent | None:
        position = row[0]
        if position <= self._begins and self._checksums is not None and position not in self._checksums:
            return None
        try:
            return self._require_intact(row)
        except CorruptLog as error:
            return DamagedEvent(self._checker.stream, position, error.fault)

    def _require_intact(self, row: Row) -> StoredEvent:
        position, kind, at, stored, digest = row
        if stored is None:
            raise CorruptLog(MISSING_EVENT)
        event = StoredEvent(position, kind, at, decompress_line(stored, position), digest)
        if not (isinstance(digest, bytes) and self._has_right_hash(event)):
            raise CorruptLog(
                _UNCHECKED.format(position - 1) if self._is_missing(position - 1) else WRONG_HASH
            )
        try:
            require_columns_of_line(event, decode_line(event.line))
        except msgspec.DecodeError as error:
            raise CorruptLog(f"the line is not an event: {error}") from error
        return event

    def _is_missing(self, position: int) -> bool:
        stored = exists().where(events.c.stream_id == self._stream_id, events.c.position == position)
        return position > self._begins and not self._connection.scalar(select(stored))

    def _has_right_hash(self, event: StoredEvent) -> bool:
        if event.position <= self._begins and self._checksums is not None:
            return self._checksums[event.position] == event_checksum(event)
        hashes = self._possible_hashes_before(event.position)
        return any(chained_hash(before, event.line) == event.hash for before in hashes)

    def _possible_hashes_before(self, position: int, *, recompute: bool = True) -> list[bytes]:
        """Return the stored hash before `position` and, in case that is damaged, the one of its line."""
        if position == self._begins + 1:
            return [self._read_from_beginning("chain_hash") or GENESIS]
        earlier = select(events).where(events.c.stream_id == self._stream_id, events.c.position < position)
        result = self._connection.execute(earlier.order_by(events.c.position.desc()).limit(1))
        row = result.one_or_none()
        if row is None:  # the chain of an import's carried events begins with its State
            return [chained_hash(GENESIS, self._read_from_beginning("line") or b"")]
        hashes = [row.hash] if isinstance(row.hash, bytes) else []
        if recompute:
            try:
                line = decompress_line(row.line, row.position)
            except CorruptLog:
                return hashes
            older = self._possible_hashes_before(row.position, recompute=False)
            hashes += [chained_hash(before, line) for before in older]
        return hashes

    @cached_property
    def _stream_id(self) -> ScalarSelect[int]:
        """Built on demand: most reads examine no row, and it would cost more than a short read."""
        return select(streams.c.id).where(streams.c.name == self._checker.stream).scalar_subquery()

    @cached_property
    def _begins(self) -> int:
        query = select(beginnings.c.position).where(beginnings.c.stream_id == self._stream_id)
        return self._connection.scalar(query) or 0

    @cached_property
    def _checksums(self) -> dict[int, int] | None:
        listed = read_carried_event_checksums(self._connection, self._checker.stream)
        self._checker.carried_checksums = listed or {}
        return listed

    def _read_from_beginning(self, column: str) -> bytes | None:
        query = select(beginnings.c[column]).where(beginnings.c.stream_id == self._stream_id)
        value: bytes | None = self._connection.scalar(query)
        return value
