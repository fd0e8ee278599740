"""Compares the index by subject with the events, and rebuilds the parts that differ while writers go on."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import closing
from itertools import chain
from typing import Final, NamedTuple

from sqlalchemy import (
    Connection,
    ScalarSelect,
    bindparam,
    delete,
    func,
    insert,
    literal,
    null,
    select,
    update,
)

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import Envelope, decode_line
from ganger.store.beginning_rows import read_carried_event_checksums
from ganger.store.brief_lock import lock_stream_briefly
from ganger.store.chain import StoredEvent
from ganger.store.errors import StoreError
from ganger.store.log import MAX_POSITION, PAGE, EventLog
from ganger.store.tables import objects, streams, subjects

_SPAN: Final = 10_000
"""The positions that share a balance in the check, and that are rebuilt together."""


class IndexDamage(NamedTuple):
    """The first fault of an index, and the numbers of its wrong spans, as of the position `head`."""

    fault: CorruptLog
    spans: Sequence[int]
    head: int
    ignored: Collection[int]


class _Difference(NamedTuple):
    """The entries of one span that the index lacks, by subject, and that it must not have, by object id."""

    missing: list[tuple[int, str]]
    surplus: list[tuple[int, int]]


class SubjectIndexChecker:
    """Verifies that the index of `log`, a consistent view, has exactly the subjects that the events name.

    The events come by position and the index by object, and neither fits into memory. So each span of
    positions has a balance: the events add the hashes of their entries, and the index subtracts its own.
    A span whose balance is not zero is read again, to find the position.
    """

    def __init__(self, log: EventLog) -> None:
        self._log = log
        self._balances: defaultdict[int, int] = defaultdict(int)

    def expect_subjects_of(self, envelope: Envelope) -> None:
        for subject in envelope.subjects:
            self._balances[envelope.position // _SPAN] += _entry_hash(envelope.position, subject)

    def find_damage(self, *, ignored: Collection[int] = ()) -> IndexDamage | None:
        """Compare the index with the expected subjects, except at the `ignored` positions."""
        head = self._log.head().position
        for position, subject, _ in _read_entries(self._log, 0, MAX_POSITION):
            if position not in ignored:
                self._balances[position // _SPAN] -= _entry_hash(position, subject)
        spans = sorted(span for span, balance in self._balances.items() if balance)
        fault = self._find_wrong_entry(spans, ignored) or self._find_wrong_object_count(head)
        return None if fault is None else IndexDamage(fault, spans, head, ignored)

    def _find_wrong_entry(self, spans: Sequence[int], ignored: Collection[int]) -> CorruptLog | None:
        for span in spans:
            missing, surplus = _compare_span(self._log, span, ignored)
            if wrong := [entry[0] for entry in missing] + [entry[0] for entry in surplus]:
                message = "the index by subject differs from the subjects of the line"
                return CorruptLog(message, position=min(wrong))
        return None

    def _find_wrong_object_count(self, head: int) -> CorruptLog | None:
        claimed = select(streams.c.objects, streams.c.forgotten).where(streams.c.name == self._log.stream)
        with self._log.store.read_transaction() as connection:
            named, forgotten = connection.execute(claimed).one_or_none() or (0, 0)
            count, highest_id = _count_objects(connection, self._log)
        indexed = max(count + forgotten if forgotten else 0, highest_id)
        if named == indexed:
            return None
        return CorruptLog(f"the stream has {named} objects, the index has {indexed}", position=head)


def rebuild_subject_index(log: EventLog, damage: IndexDamage) -> None:
    """Make the index agree with the events. Raises CorruptLog if the store does not allow that."""
    try:
        with closing(log.store.open_writable_twin()) as store:
            writable = EventLog(store, log.stream)
            spans = {*damage.spans, *_reset_object_ids(writable)}
            # Until then, writers may have used wrong ids.
            spans.update(range(damage.head // _SPAN, writable.head().position // _SPAN + 1))
            for span in sorted(spans):
                _rebuild_span(writable, span, damage.ignored)
    except StoreError as refusal:
        message = f"{damage.fault.fault}. The events are intact, but the index was not rebuilt: {refusal}"
        raise CorruptLog(message, position=damage.fault.position) from refusal


def _reset_object_ids(log: EventLog) -> set[int]:
    """Delete the objects that share an id, and correct the stream's counts. Return those objects' spans.

    One id is skipped and counts as forgotten, which makes the writers clear their caches of ids.
    """
    own = objects.c.stream_id == _stream_id(log)
    with lock_stream_briefly(log) as connection:
        shared = select(objects.c.id).where(own).group_by(objects.c.id).having(func.count() > 1)
        ids = connection.scalars(shared).all()
        entries = select(subjects.c.position).where(subjects.c.stream_id == _stream_id(log))
        spans = {each // _SPAN for each in connection.scalars(entries.where(subjects.c.object_id.in_(ids)))}
        connection.execute(delete(objects).where(own, objects.c.id.in_(ids)))
        count, highest_id = _count_objects(connection, log)
        highest_used = connection.scalar(entries.with_only_columns(func.max(subjects.c.object_id))) or 0
        row = log.store.backend.lock_stream(connection, log.stream)
        named = max(row.objects, highest_id, highest_used, row.forgotten + count) + 1
        stream = update(streams).where(streams.c.id == row.id)
        connection.execute(stream.values(objects=named, forgotten=named - count))
    return spans


def _rebuild_span(log: EventLog, span: int, ignored: Collection[int]) -> None:
    with log.consistent_view() as now:
        missing, surplus = _compare_span(now, span, ignored)
    with lock_stream_briefly(log) as connection:
        row = log.store.backend.lock_stream(connection, log.stream)
        named = sorted({subject for _, subject in missing})
        ids = log.store.backend.object_ids_by_subject(connection, row.id, named)
        unknown = [subject for subject in named if subject not in ids]
        if new_ids := {subject: number for number, subject in enumerate(unknown, row.objects + 1)}:
            rows = [{"subject": subject, "id": number} for subject, number in new_ids.items()]
            connection.execute(insert(objects).values(stream_id=row.id), rows)
            stream = update(streams).where(streams.c.id == row.id)
            connection.execute(stream.values(objects=row.objects + len(new_ids)))
        ids |= new_ids
        added = [(position, ids[subject]) for position, subject in missing]
        delete_index_entries(connection, row.id, surplus + added)  # another rebuild may have been faster
        if added:
            connection.execute(insert(subjects), _entry_rows(row.id, added))


def delete_index_entries(connection: Connection, stream_id: int, entries: Sequence[tuple[int, int]]) -> None:
    """Delete the entries with these positions and object ids."""
    if entries:
        statement = delete(subjects).where(*(column == bindparam(column.name) for column in subjects.c))
        connection.execute(statement, _entry_rows(stream_id, entries))


def _entry_rows(stream_id: int, entries: Sequence[tuple[int, int]]) -> list[dict[str, int]]:
    return [{"stream_id": stream_id, "position": position, "object_id": each} for position, each in entries]


def _compare_span(log: EventLog, span: int, ignored: Collection[int]) -> _Difference:
    positions = range(span * _SPAN, min((span + 1) * _SPAN, MAX_POSITION))
    begins = log.position_before_start()
    carried = log.scan_retained_old_events() if positions.start <= begins else ()
    expected = {
        (event.position, subject)
        for event in chain(carried, log.scan(max(positions.start - 1, begins), positions[-1]))
        if isinstance(event, StoredEvent) and event.position in positions and event.position not in ignored
        for subject in decode_line(event.line).subjects
    }
    surplus = []
    for position, subject, object_id in _read_entries(log, positions[0], positions[-1]):
        if (position, subject) in expected:
            expected.remove((position, subject))
        elif position not in ignored:
            surplus.append((position, object_id))
    return _Difference(sorted(expected), surplus)


def _read_entries(log: EventLog, first: int, last: int) -> Iterator[tuple[int, str, int]]:
    """Yield position, subject and object id of the entries, except those that a prune has yet to delete.

    The subject is empty if no object has the id. The database sorts each object's name before its entries. A
    join would take quadratic time on a PostgreSQL that has no statistics yet, as after a restore.
    """
    names = select(objects.c.id, literal(-1).label("position"), objects.c.subject).where(
        objects.c.stream_id == _stream_id(log)
    )
    entries = select(subjects.c.object_id, subjects.c.position, null()).where(
        subjects.c.stream_id == _stream_id(log), subjects.c.position.between(first, last)
    )
    query = names.union_all(entries).order_by("id", "position").execution_options(yield_per=PAGE)
    begins = log.position_before_start()
    last_name: dict[int, str] = {}
    with log.store.read_transaction() as connection:
        carried = read_carried_event_checksums(connection, log.stream)
        for object_id, position, name in connection.execute(query):
            if name is not None:
                last_name = {object_id: name}
            elif position > begins or carried is None or position in carried:
                yield position, last_name.get(object_id, ""), object_id


def _count_objects(connection: Connection, log: EventLog) -> tuple[int, int]:
    """Return the number of the stored objects, and their highest id."""
    query = select(func.count(), func.max(objects.c.id)).where(objects.c.stream_id == _stream_id(log))
    count, highest_id = connection.execute(query).one()
    return count, highest_id or 0


def _stream_id(log: EventLog) -> ScalarSelect[int]:
    return select(streams.c.id).where(streams.c.name == log.stream).scalar_subquery()


def _entry_hash(position: int, subject: str) -> int:
    # Not of a tuple: sums of those hashes often stay equal when two entries swap their subjects.
    return hash(f"{position} {subject}")
