"""Removes the oldest events of a stream while other processes read and append.

There are two steps. `move_log_start` replaces the stream's beginning, which is one row: from then on the log
begins later. `delete_pruned_rows` deletes what is before the beginning and is not carried, in short
transactions. The log is valid after each of them, so a sweep that was killed only leaves rows for the next
one.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

import msgspec
from sqlalchemy import Column, Connection, delete, exists, func, select, update

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.store.audit_caches import drop_audit_caches
from ganger.store.beginning_rows import read_carried_event_checksums, write_log_start
from ganger.store.beginnings import LogStart, event_checksum
from ganger.store.brief_lock import lock_stream_briefly
from ganger.store.damage_marks import Damage, mark_damage_as_removed
from ganger.store.errors import StoreLocked
from ganger.store.log_reader import PAGE, LogReader
from ganger.store.report_cache import CacheUpdate, replace_checkpoint
from ganger.store.retention.stored_lines import decompress_line
from ganger.store.subject_index import delete_index_entries
from ganger.store.tables import (
    beginnings,
    events,
    idempotency,
    objects,
    samples,
    snapshots,
    streams,
    subjects,
)
from ganger.store.verify import Progress

RECENT_EVENTS: Final = 100_000
"""Snapshots within so many events of the head all stay."""

OLD_SPACING: Final = 20_000
"""Of older snapshots, one stays for so many events. Folding them takes less than a second."""


def move_log_start(
    log: LogReader,
    start: LogStart,
    carried: Sequence[int],
    *,
    expected: int,
    damage: Sequence[Damage] = (),
    report_cache: CacheUpdate | None = None,
) -> None:
    """Advance the log's start, retaining the older events at the sorted positions in `carried`.

    `report_cache` is that of the shorter log, and takes effect in the same transaction. None drops the cache.
    So does the record of the removed `damage`.
    Raises StoreLocked, and changes nothing, if another process has moved the start away from `expected`.
    """
    start_hash, checksums = chained_hash(GENESIS, start.line), {}
    for first in range(0, len(carried), PAGE):
        for event in log.events_at_positions(carried[first : first + PAGE]):
            start_hash = chained_hash(start_hash, event.line)
            checksums[event.position] = event_checksum(event)
    with log.store.write_transaction() as connection:
        stream_id = log.store.backend.lock_stream(connection, log.stream).id
        own = beginnings.c.stream_id == stream_id
        if (connection.scalar(select(beginnings.c.position).where(own)) or 0) != expected:
            raise StoreLocked(f"another process has just pruned cluster {log.stream!r}: try again")
        if len(checksums) < len(carried):
            raise CorruptLog("the event is missing", position=min(set(carried) - set(checksums)))
        connection.execute(delete(beginnings).where(own))
        write_log_start(connection, stream_id, start, start_hash, checksums)
        mark_damage_as_removed(connection, log.stream, start.head.position, damage)
        replace_checkpoint(connection, stream_id, report_cache)
        drop_audit_caches(connection, stream_id, log.stream)


def delete_pruned_rows(
    log: LogReader, progress: Progress | None = None, *, damage: Sequence[Damage] = ()
) -> None:
    """Delete the rows left over from before the log's new start, and thin out its old snapshots."""
    with log.consistent_view() as now, now.store.read_transaction() as connection:
        stream_id = connection.scalar(select(streams.c.id).where(streams.c.name == log.stream)) or 0
        begins, carried = now.position_before_start(), read_carried_event_checksums(connection, log.stream)
    rows = _OldRows(log, stream_id, begins)
    if carried is not None:
        rows.delete_old_rows_of_table(idempotency.c.key, position=idempotency.c.last)
        rows.delete_old_rows_of_table(samples.c.position, position=samples.c.position)
        damaged = [position for each in damage for position in each.positions if position not in carried]
        for first in range(0, len(damaged), PAGE):
            rows.delete_events(damaged[first : first + PAGE], trusts_lines=False)
        for page in rows.event_position_pages():
            rows.delete_events([position for position in page if position not in carried])
            if progress is not None:
                progress(page[-1])
    rows.delete_surplus_snapshots()


def count_events_up_to(log: LogReader, position: int) -> int:
    query = (
        select(func.count())
        .join_from(streams, events, events.c.stream_id == streams.c.id)
        .where(streams.c.name == log.stream, events.c.position <= position)
    )
    with log.store.read_transaction() as connection:
        return connection.execute(query).scalar_one()


class _OldRows:
    """Deletes a stream's rows from before its start: finds them without a lock, then deletes by key."""

    def __init__(self, log: LogReader, stream_id: int, begins: int) -> None:
        self._log = log
        self._id = stream_id
        self._begins = begins

    def event_position_pages(self) -> Iterator[Sequence[int]]:
        return self._key_pages(events.c.position, events.c.position)

    def delete_old_rows_of_table[Key: (int, str)](self, key: Column[Key], *, position: Column[int]) -> None:
        """Delete one table's rows from before the log's start, in short transactions."""
        for page in self._key_pages(key, position):
            with lock_stream_briefly(self._log) as connection:
                self._delete_by_keys(connection, key, page)

    def delete_events(self, positions: Sequence[int], *, trusts_lines: bool = True) -> None:
        """Delete events, their entries in the index by subject, and the objects that no other event names."""
        if not positions:
            return
        entries = self._entries_in_lines(positions) if trusts_lines else None
        if entries is None:
            entries = self._entries_in_index(positions)
        named = sorted({subject for subject, _ in entries})
        with lock_stream_briefly(self._log) as connection:
            self._delete_by_keys(connection, events.c.position, positions)
            ids = self._log.store.backend.object_ids_by_subject(connection, self._id, named)
            # A subject has no id if another sweep was faster.
            keys = [(position, ids[subject]) for subject, position in entries if subject in ids]
            delete_index_entries(connection, self._id, keys)
            for first in range(0, len(named), PAGE):
                self._delete_unused_objects(connection, named[first : first + PAGE])

    def _entries_in_lines(self, positions: Sequence[int]) -> list[tuple[str, int]] | None:
        """Return the subjects that these events name, with their positions; None if one cannot be read.

        The hashes cannot be checked any more, since the events before them may be deleted.
        """
        query = select(events.c.position, events.c.line).where(
            events.c.stream_id == self._id, events.c.position.in_(positions)
        )
        with self._log.store.read_transaction() as connection, suppress(CorruptLog, msgspec.DecodeError):
            return [
                (subject, position)
                for position, line in connection.execute(query).all()
                for subject in decode_line(decompress_line(line, position)).subjects
            ]
        return None

    def _entries_in_index(self, positions: Sequence[int]) -> list[tuple[str, int]]:
        """Return the same from the index, which has to be read whole."""
        entries = select(subjects.c.object_id, subjects.c.position).where(
            subjects.c.stream_id == self._id, subjects.c.position.in_(positions)
        )
        names = select(objects.c.id, objects.c.subject).where(objects.c.stream_id == self._id)
        with self._log.store.read_transaction() as connection:
            found = connection.execute(entries).all()
            rows = connection.execute(names.where(objects.c.id.in_({each.object_id for each in found})))
            name_of = {row.id: row.subject for row in rows}
        return [(name_of[object_id], position) for object_id, position in found if object_id in name_of]

    def delete_surplus_snapshots(self) -> None:
        """Delete the snapshots from before the log's start, and thin out the other old ones."""
        old = max(self._begins, self._log.head().position - RECENT_EVENTS)
        query = select(snapshots.c.position).where(
            snapshots.c.stream_id == self._id, snapshots.c.position <= old
        )
        with self._log.store.read_transaction() as connection:
            positions = sorted(connection.scalars(query), reverse=True)
        first_of_span = {each // OLD_SPACING: each for each in positions if each > self._begins}
        for position in set(positions) - set(first_of_span.values()):
            with lock_stream_briefly(self._log) as connection:  # one at a time, since they are large
                self._delete_by_keys(connection, snapshots.c.position, [position])

    def _delete_unused_objects(self, connection: Connection, named: Sequence[str]) -> None:
        """Delete the ids of the named objects that no event refers to any more.

        The stream counts these deletions, which makes writers clear their id caches.
        """
        used = exists().where(subjects.c.stream_id == self._id, subjects.c.object_id == objects.c.id)
        unused = delete(objects).where(objects.c.stream_id == self._id, objects.c.subject.in_(named), ~used)
        count = connection.execute(unused).rowcount
        connection.execute(
            update(streams).where(streams.c.id == self._id).values(forgotten=streams.c.forgotten + count)
        )

    def _key_pages[Key: (int, str)](self, key: Column[Key], position: Column[int]) -> Iterator[Sequence[Key]]:
        own = key.table.c.stream_id == self._id
        rest = first = select(key).where(own, position <= self._begins).order_by(key).limit(PAGE)
        while True:
            with self._log.store.read_transaction() as connection:
                page = connection.scalars(rest).all()
            if not page:
                return
            yield page
            rest = first.where(key > page[-1])

    def _delete_by_keys[Key: (int, str)](
        self, connection: Connection, key: Column[Key], values: Sequence[Key]
    ) -> None:
        connection.execute(delete(key.table).where(key.table.c.stream_id == self._id, key.in_(values)))
