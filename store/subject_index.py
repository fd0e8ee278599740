"""Compares the index by subject with the events, and rebuilds the parts that differ while writers go on.

The events come by position and the index by object, and neither fits into memory. So each span of positions
has a balance: the events add the hashes of their entries, and the index subtracts its own. A span whose
balance is zero is right. Any other is only a suspect, since a prune or a damaged event also upsets it.

The suspects are then compared exactly: one pass over their events finds the missing entries, and one pass
over the index finds the surplus ones. Each page of a pass has a transaction of its own.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import closing
from itertools import batched
from typing import Final, NamedTuple

from sqlalchemy import Connection, bindparam, delete, func, insert, select, tuple_, update

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import Envelope, decode_line
from ganger.store.brief_lock import lock_stream_briefly
from ganger.store.chain import StoredEvent
from ganger.store.errors import StoreError
from ganger.store.log_reader import MAX_POSITION, PAGE, LogReader
from ganger.store.tables import objects, streams, subjects

Rest = Callable[[], None]
"""Called between pages, outside of their transactions. It can slow the work down, or raise to end it."""

_Entry = tuple[int, int]
"""A position, and the id of an object that its event names."""

_Mention = tuple[int, str]
"""A position, and a subject of its event."""

_SPAN: Final = 10_000
"""The positions that share a balance."""

_NO_ID: Final = 0
"""Stands for the id of a subject that the table of objects lacks. Ids begin at 1."""


class IndexDamage(NamedTuple):
    """The first fault of an index, and the numbers of its suspect spans, as of the position `head`."""

    fault: CorruptLog
    spans: Collection[int]
    head: int


class _Difference(NamedTuple):
    """What the index lacks, and what it must not have."""

    missing: Sequence[_Mention] = ()
    surplus: Sequence[_Entry] = ()


def _never_rest() -> None:
    pass


class SubjectIndexChecker:
    """Verifies that the index has exactly the subjects that the intact events name.

    Give it the events up to the log's present head, and then call `find_damage`. The log may grow meanwhile.
    """

    def __init__(self, log: LogReader) -> None:
        self._log = log
        self._head = log.head().position
        self._balances = Counter[int]()
        self._uncounted: list[_Mention] = []

    def expect_subjects_of(self, envelope: Envelope) -> None:
        self._uncounted += ((envelope.position, subject) for subject in envelope.subjects)
        if len(self._uncounted) >= PAGE:
            self._count_mentions()

    def find_damage(self, rest: Rest = _never_rest) -> IndexDamage | None:
        spans = self._find_suspect_spans(rest)
        fault = _find_wrong_entry(self._log, spans, rest) or _find_wrong_object_ids(self._log, self._head)
        return None if fault is None else IndexDamage(fault, spans, self._head)

    def _count_mentions(self) -> None:
        for entry in _entries_of(self._log, self._uncounted):
            self._balances[entry[0] // _SPAN] += _entry_hash(entry)
        self._uncounted.clear()

    def _find_suspect_spans(self, rest: Rest) -> set[int]:
        self._count_mentions()
        balances = self._balances.copy()  # the caller may try again after an error
        for page in _read_entry_pages(self._log, rest):
            appended_since = range(self._head + 1, self._log.head().position + 1)
            for entry in page:
                if entry[0] not in appended_since:
                    balances[entry[0] // _SPAN] -= _entry_hash(entry)
        return {span for span, balance in balances.items() if balance}


def rebuild_subject_index(log: LogReader, damage: IndexDamage, rest: Rest = _never_rest) -> None:
    """Make the index agree with the events. Raises CorruptLog if the store does not allow that."""
    try:
        with closing(log.store.open_writable_twin()) as store:
            writable = LogReader(store, log.stream)
            _correct_object_counts(writable)
            # Until now, writers may have used wrong ids. An object with a shared id can be in any span.
            since = 0 if _delete_objects_with_shared_ids(writable) else damage.head
            spans = {*damage.spans, *range(since // _SPAN, writable.head().position // _SPAN + 1)}
            for difference in _find_differences(writable, spans, rest):
                _remove_difference(writable, difference)
    except StoreError as refusal:
        message = f"{damage.fault.fault}. The events are intact, but the index was not rebuilt: {refusal}"
        raise CorruptLog(message, position=damage.fault.position) from refusal


def delete_index_entries(connection: Connection, stream_id: int, entries: Sequence[_Entry]) -> None:
    """Delete the entries with these positions and object ids."""
    if entries:
        statement = delete(subjects).where(*(column == bindparam(column.name) for column in subjects.c))
        connection.execute(statement, _entry_rows(stream_id, entries))


def _find_wrong_entry(log: LogReader, spans: Collection[int], rest: Rest) -> CorruptLog | None:
    positions = (
        position
        for missing, surplus in _find_differences(log, spans, rest)
        for position, _ in (*missing, *surplus)
    )
    first = min(positions, default=None)
    if first is None:
        return None
    return CorruptLog("the index by subject differs from the subjects of the line", position=first)


def _find_wrong_object_ids(log: LogReader, head: int) -> CorruptLog | None:
    claimed = select(streams.c.objects, streams.c.forgotten).where(streams.c.name == log.stream)
    with log.store.read_transaction() as connection:
        stream_id = _stream_id(connection, log)
        named, forgotten = connection.execute(claimed).one_or_none() or (0, 0)
        count, highest_id = _count_objects(connection, stream_id)
        shared = _read_shared_ids(connection, stream_id)
    if shared:
        return CorruptLog(f"several objects have the id {min(shared)} in the index", position=head)
    indexed = max(count + forgotten if forgotten else 0, highest_id)
    if named != indexed:
        return CorruptLog(f"the stream has {named} objects, the index has {indexed}", position=head)
    return None


def _find_differences(log: LogReader, spans: Collection[int], rest: Rest) -> Iterator[_Difference]:
    """Yield what is wrong in these spans, a page at a time."""
    if not spans:
        return
    for positions in _read_position_pages(log, spans, rest):
        with log.consistent_view() as now:
            missing = _find_missing(now, positions)
        if missing:
            yield _Difference(missing=missing)
    for page in _read_entry_pages(log, rest):
        suspects = [entry for entry in page if entry[0] // _SPAN in spans]
        with log.consistent_view() as now:
            surplus = _find_surplus(now, suspects)
        if surplus:
            yield _Difference(surplus=surplus)


def _find_missing(log: LogReader, positions: Sequence[int]) -> list[_Mention]:
    """Return the subjects of the events at these sorted positions for which the index has no entry."""
    mentions, _ = _read_mentions(log, positions)
    expected = _entries_of(log, mentions)
    reader, stored = log.store.stream_reader(log.stream), set[_Entry]()
    with log.store.read_transaction() as connection:
        for ids in batched({object_id for _, object_id in expected}, PAGE, strict=False):
            stored.update(reader.positions_and_object_ids(connection, ids, positions[0] - 1, positions[-1]))
    return [mention for mention, entry in zip(mentions, expected, strict=True) if entry not in stored]


def _find_surplus(log: LogReader, entries: Sequence[_Entry]) -> list[_Entry]:
    """Return the entries that are in the index, although there is no such event with such a subject."""
    surplus: list[_Entry] = []
    for positions in log.pages_of_positions(sorted({position for position, _ in entries})):
        mentions, unreadable = _read_mentions(log, positions)
        expected, compared = set(_entries_of(log, mentions)), set(positions) - unreadable
        surplus += (entry for entry in entries if entry[0] in compared and entry not in expected)
    return _still_stored(log, surplus)


def _still_stored(log: LogReader, entries: Sequence[_Entry]) -> list[_Entry]:
    """Leave out the entries that a prune has deleted since they were read."""
    if not entries:
        return []
    reader = log.store.stream_reader(log.stream)
    with log.store.read_transaction() as connection:
        return [
            (position, object_id)
            for position, object_id in entries
            if reader.positions_and_object_ids(connection, [object_id], position - 1, position)
        ]


def _read_mentions(log: LogReader, positions: Sequence[int]) -> tuple[list[_Mention], set[int]]:
    """Return the subjects of the intact events at these positions, and the positions of unreadable events.

    An event is unreadable if it is damaged, or if a prune has yet to delete it and it cannot be checked.
    """
    mentions: list[_Mention] = []
    unreadable = set(log.line_sizes(positions))
    for event in log.scan_positions(positions):
        if isinstance(event, StoredEvent):
            unreadable.discard(event.position)
            mentions += ((event.position, subject) for subject in set(decode_line(event.line).subjects))
        else:
            unreadable.add(event.position)
    return mentions, unreadable


def _entries_of(log: LogReader, mentions: Sequence[_Mention]) -> list[_Entry]:
    """Return the entry that the index should have for each mention."""
    named = sorted({subject for _, subject in mentions})
    with log.store.read_transaction() as connection:
        ids = log.store.backend.object_ids_by_subject(connection, _stream_id(connection, log), named)
    return [(position, ids.get(subject, _NO_ID)) for position, subject in mentions]


def _read_position_pages(log: LogReader, spans: Iterable[int], rest: Rest) -> Iterator[Sequence[int]]:
    """Yield the positions in these spans at which there are events, in order."""
    head = log.head().position
    for span in sorted(spans):
        positions = range(span * _SPAN, min((span + 1) * _SPAN, head + 1))
        for page in log.pages_of_positions(sorted(log.line_sizes(positions))):
            yield page
            rest()


def _read_entry_pages(log: LogReader, rest: Rest) -> Iterator[list[_Entry]]:
    """Yield the whole index of the stream, in the order of its key.

    The query also returns rows of later streams. With a filter for the stream, a PostgreSQL that has no
    statistics yet, as after a restore, may sort all of the stream's rows for each page.
    """
    with log.store.read_transaction() as connection:
        stream_id = _stream_id(connection, log)
    query = select(subjects).order_by(*subjects.c).limit(PAGE)
    last_key = (stream_id, -MAX_POSITION, -MAX_POSITION)
    while True:
        with log.store.read_transaction() as connection:
            rows = connection.execute(query.where(tuple_(*subjects.c) > last_key)).all()
        page = [(position, object_id) for stream, object_id, position in rows if stream == stream_id]
        yield page
        if len(page) < PAGE:
            return
        last_key = tuple(rows[-1])
        rest()


def _correct_object_counts(log: LogReader) -> None:
    """Make the stream's counts agree with its objects, so that a new object gets an id that nothing has.

    One id is skipped and counts as forgotten, which makes the writers clear their caches of ids.
    """
    with lock_stream_briefly(log) as connection:
        row = log.store.backend.lock_stream(connection, log.stream)
        count, highest_id = _count_objects(connection, row.id)
        used = select(func.max(subjects.c.object_id)).where(subjects.c.stream_id == row.id)
        named = max(row.objects, highest_id, connection.scalar(used) or 0, row.forgotten + count) + 1
        stream = update(streams).where(streams.c.id == row.id)
        connection.execute(stream.values(objects=named, forgotten=named - count))


def _delete_objects_with_shared_ids(log: LogReader) -> bool:
    """Return whether there were any."""
    with log.store.read_transaction() as connection:
        stream_id = _stream_id(connection, log)
        shared = _read_shared_ids(connection, stream_id)
    for ids in batched(shared, PAGE, strict=False):
        with lock_stream_briefly(log) as connection:
            sharing = delete(objects).where(objects.c.stream_id == stream_id, objects.c.id.in_(ids))
            count = connection.execute(sharing).rowcount
            stream = update(streams).where(streams.c.id == stream_id)
            connection.execute(stream.values(forgotten=streams.c.forgotten + count))
    return bool(shared)


def _remove_difference(log: LogReader, difference: _Difference) -> None:
    missing, surplus = difference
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
        delete_index_entries(connection, row.id, [*surplus, *added])  # another rebuild may have been faster
        if added:
            connection.execute(insert(subjects), _entry_rows(row.id, added))


def _entry_rows(stream_id: int, entries: Sequence[_Entry]) -> list[dict[str, int]]:
    return [{"stream_id": stream_id, "position": position, "object_id": each} for position, each in entries]


def _count_objects(connection: Connection, stream_id: int) -> tuple[int, int]:
    """Return the number of the stored objects, and their highest id."""
    query = select(func.count(), func.max(objects.c.id)).where(objects.c.stream_id == stream_id)
    count, highest_id = connection.execute(query).one()
    return count, highest_id or 0


def _read_shared_ids(connection: Connection, stream_id: int) -> Sequence[int]:
    ids = select(objects.c.id).where(objects.c.stream_id == stream_id)
    return connection.scalars(ids.group_by(objects.c.id).having(func.count() > 1)).all()


def _stream_id(connection: Connection, log: LogReader) -> int:
    return connection.scalar(select(streams.c.id).where(streams.c.name == log.stream)) or 0


def _entry_hash(entry: _Entry) -> int:
    # Not of the tuple: sums of those hashes often stay equal when two entries swap their objects.
    return hash(str(entry))
