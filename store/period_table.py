"""The table `job_periods`, and the mark in `job_periods_progress` that says what its rows are worth.

Rows are written in short transactions, and each of these also replaces the mark. So the mark always has the
number and the checksum of the rows, unless someone else has changed them.

A writer replaces only the mark that it has seen last. If another writer or a prune was faster, it stops. So
there is one writer at a time. On PostgreSQL, only its start locks the log.
"""

import hashlib
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime
from itertools import batched
from random import getrandbits
from typing import Any, Final

import msgspec
from msgspec.structs import replace
from sqlalchemy import ColumnElement, Connection, delete, func, insert, select, update

from ganger.domain.errors import GangerError
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import parse_rfc3339, rfc3339_micro
from ganger.store.log_reader import LogReader
from ganger.store.tables import beginnings
from ganger.store.tables import job_periods as periods
from ganger.store.tables import job_periods_progress as marks

_ROWS_AT_ONCE: Final = 100
_VALUE_COLUMNS: Final = [each for each in periods.columns if not each.primary_key]

type Values = Mapping[str, Any]
"""A row without `cluster` and `id`. Its times are in RFC 3339."""


class TableTaken(GangerError):
    """Raised if another process has written or emptied the table since this one has read its mark."""


class PeriodMark(msgspec.Struct, frozen=True, kw_only=True):
    """What the rows were computed from, and how far they are complete."""

    code: bytes
    begins: int
    """The position before the log's first event."""
    head: int
    chain_hash: bytes
    """The log's hash at the position `head`."""
    position: int
    now: int
    """There is a row for each period up to `position` and the time `now`."""
    settled: int
    """No period up to this position can be added or vanish."""
    provisional: frozenset[int] = frozenset()
    """The ids of the rows after `settled`."""
    count: int = 0
    checksum: int = 0
    writer: int = 0
    """A random number, so that the marks of two writers differ."""


class PeriodTable:
    """The rows of one cluster. All methods raise StoreError, and those that write raise TableTaken."""

    def __init__(self, log: LogReader) -> None:
        self._log = log
        self._own = periods.c.cluster == log.stream
        self._seen: bytes | None = None
        self._writer = getrandbits(62)

    def read_mark(self) -> PeriodMark | None:
        """Return the mark without checking it; None if there is none that this release can read."""
        with self._log.store.read_transaction() as connection:
            return self._read_mark(connection)

    def read_counted_mark(self) -> PeriodMark | None:
        """Return the mark, if it has the right number of rows."""
        with self._log.store.read_transaction() as connection:
            mark = self._read_mark(connection)
            count = connection.scalar(select(func.count()).where(self._own))
        return mark if mark is not None and mark.count == count else None

    def read_rows(self) -> tuple[PeriodMark, list[Values]] | None:
        """Return the mark and all rows, in no order; None unless the rows are those that were written."""
        with self._log.store.read_transaction() as connection:
            if (mark := self._read_mark(connection)) is None:
                return None
            try:
                rows = _select_rows(connection, self._own)
            except ValueError:  # SQLite lets a user write any text in place of JSON
                return None
        if mark.count != len(rows) or mark.checksum != _checksum(rows):
            return None
        return mark, list(rows.values())

    def lasting_jobs(self) -> dict[int, Ref]:
        """Return the job of each period that lasts, by the id of its row."""
        query = select(periods.c.id, periods.c.kind, periods.c.namespace, periods.c.name)
        with self._log.store.read_transaction() as connection:
            rows = connection.execute(query.where(self._own, periods.c.until.is_(None)))
            return {row_id: Ref(kind, namespace, name) for row_id, kind, namespace, name in rows}

    def start_again(self, mark: PeriodMark) -> PeriodMark:
        """Delete all rows, and return `mark` as it was stored."""
        log = self._log
        invalid = replace(mark, code=b"", writer=self._writer)
        with log.store.write_transaction() as connection:
            stream_id = log.store.backend.lock_stream(connection, log.stream).id  # as a prune does
            start = select(beginnings.c.position).where(beginnings.c.stream_id == stream_id)
            if (connection.scalar(start) or 0) != mark.begins:
                raise TableTaken(f"cluster {log.stream!r} was pruned while its periods were computed")
            connection.execute(delete(marks).where(marks.c.cluster == log.stream))
            connection.execute(insert(marks).values(cluster=log.stream, **_columns_of(invalid)))
        self._seen = msgspec.msgpack.encode(invalid)
        some = select(periods.c.id).where(self._own).limit(10 * _ROWS_AT_ONCE).correlate(None)
        while True:
            with self._replacing_mark(invalid) as connection:
                if not connection.execute(delete(periods).where(self._own, periods.c.id.in_(some))).rowcount:
                    break
        return self.write_mark(mark)

    def write_mark(self, mark: PeriodMark) -> PeriodMark:
        with self._replacing_mark(mark):
            return mark

    def write_rows(self, mark: PeriodMark, rows: Mapping[int, Values], *, may_add: bool) -> PeriodMark:
        """Write the rows that differ from the stored ones, and return `mark` with the new checksum."""
        for ids in batched(rows, _ROWS_AT_ONCE, strict=False):
            stored = self._read_some(ids)
            wanted = [each for each in ids if may_add or each in stored]
            new = {each: rows[each] for each in wanted if rows[each] != stored.get(each)}
            old = {each: stored[each] for each in new if each in stored}
            mark = self._exchange_rows(mark, old, new)
        return mark

    def delete_rows(self, mark: PeriodMark, ids: Collection[int]) -> PeriodMark:
        """Delete rows, and return `mark` with the new checksum."""
        for some in batched(ids, _ROWS_AT_ONCE, strict=False):
            mark = self._exchange_rows(mark, self._read_some(some), {})
        return mark

    def _read_mark(self, connection: Connection) -> PeriodMark | None:
        self._seen = connection.scalar(select(marks.c.body).where(marks.c.cluster == self._log.stream))
        if self._seen is None:
            return None
        try:
            return msgspec.msgpack.decode(self._seen, type=PeriodMark)
        except msgspec.DecodeError, TypeError:  # SQLite lets a user write text there
            return None

    def _read_some(self, ids: Collection[int]) -> dict[int, Values]:
        with self._log.store.read_transaction() as connection:
            return _select_rows(connection, self._own & periods.c.id.in_(ids))

    def _exchange_rows(
        self, mark: PeriodMark, old: Mapping[int, Values], new: Mapping[int, Values]
    ) -> PeriodMark:
        if not (old or new):
            return mark
        checksum = mark.checksum ^ _checksum(old) ^ _checksum(new)
        mark = replace(mark, count=mark.count - len(old) + len(new), checksum=checksum)
        with self._replacing_mark(mark) as connection:
            _replace_rows(connection, self._log.stream, old, new)
        return mark

    @contextmanager
    def _replacing_mark(self, mark: PeriodMark) -> Iterator[Connection]:
        """Write in one transaction with `mark`. Then rest, since SQLite does not queue other writers."""
        columns = _columns_of(replace(mark, writer=self._writer))
        is_as_seen = (marks.c.cluster == self._log.stream) & (marks.c.body == self._seen)
        with self._log.store.write_transaction() as connection:
            since = time.monotonic()
            if not connection.execute(update(marks).where(is_as_seen).values(columns)).rowcount:
                raise TableTaken(f"another process writes the periods of cluster {self._log.stream!r}")
            yield connection
        self._seen = columns["body"]
        time.sleep(time.monotonic() - since)


def _columns_of(mark: PeriodMark) -> dict[str, Any]:
    return {"position": mark.position, "time": rfc3339_micro(mark.now), "body": msgspec.msgpack.encode(mark)}


def _select_rows(connection: Connection, condition: ColumnElement[bool]) -> dict[int, Values]:
    rows: dict[int, Values] = {}
    names = [str(each.name) for each in _VALUE_COLUMNS]
    for row_id, *cells in connection.execute(select(periods.c.id, *_VALUE_COLUMNS).where(condition)):
        values = dict(zip(names, cells, strict=True))
        for name in ("since", "until"):
            if isinstance(values[name], datetime):
                values[name] = rfc3339_micro(parse_rfc3339(values[name].isoformat()))
        rows[row_id] = values
    return rows


def _replace_rows(
    connection: Connection, cluster: str, old: Collection[int], new: Mapping[int, Values]
) -> None:
    if old:
        connection.execute(delete(periods).where(periods.c.cluster == cluster, periods.c.id.in_(old)))
    if new:
        rows = [{"cluster": cluster, "id": each, **values} for each, values in new.items()]
        connection.execute(insert(periods), rows)


def _checksum(rows: Mapping[int, Values]) -> int:
    """Combine the rows' hashes by exclusive or, so that a row can be added or taken out in any order."""
    checksum = 0
    for each in rows.items():
        digest = hashlib.sha256(msgspec.json.encode(each, order="sorted")).digest()
        checksum ^= int.from_bytes(digest[:8])
    return checksum
