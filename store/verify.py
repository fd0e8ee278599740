"""Checks a whole log: the hash chain, the columns beside the lines, the head, the indexes."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from typing import Final

from sqlalchemy import Connection, func, literal, null, select

from ganger.domain.errors import CorruptLog
from ganger.domain.log.envelope import Envelope, decode_line
from ganger.domain.log.hash_chain import GENESIS, chained_hash
from ganger.store.beginning_rows import read_carried_event_checksums, read_fork_origin, read_log_start
from ganger.store.beginnings import event_checksum
from ganger.store.chain import EMPTY_HEAD, ChainChecker, LogHead, StoredEvent
from ganger.store.errors import StoreDamaged
from ganger.store.log import PAGE, EventLog
from ganger.store.tables import events, objects, streams, subjects

Progress = Callable[[int], None]
"""Called with the position reached, from time to time."""

_REPORT_EVERY: Final = 10_000

_SPAN: Final = 10_000
"""The positions that share a balance in the check of the index by subject."""


def verify_log(
    log: EventLog, *, after: int = 0, deep: bool = False, progress: Progress | None = None
) -> LogHead:
    """Verify the integrity of the log's start and of every event, and return the log's head.

    Each hash is computed again over the stored bytes. Positions, batches and times must be in order, the
    columns must agree with the lines, and the head must be the last event. `deep` also checks that the index
    by subject has exactly the subjects of the lines. Raises CorruptLog at the first wrong position.

    With `after`, which excludes `deep`, the events up to that position are trusted.

    A log that was cut short together with its head still passes. To detect that, compare the head hash with
    one that was noted before.
    """
    with log.consistent_view() as now:
        claimed, last = _read_head_and_last_position(now)
        index = _SubjectIndexChecker(now) if deep else None
        if index is None:
            start = _head_to_continue_from(now, after)
        else:
            start = verify_log_start(now, index.expect_subjects_of)
        checker = ChainChecker(start)
        try:
            for event in now.read(checker.head.position, claimed.position):
                envelope = checker.check(event)
                if index is not None:
                    index.expect_subjects_of(envelope)
                if progress is not None and event.position % _REPORT_EVERY == 0:
                    progress(event.position)
        except StoreDamaged as error:
            raise _unreadable_event_error(log, checker.head.position, claimed.position, error) from error
        _check_head(checker.head, claimed, last)
        _check_fork_origin(now)
        if index is not None:
            index.check(claimed.position)
    return claimed


def verify_up_to(log: EventLog, position: int, *, after: int = 0) -> LogHead:
    """Verify the hash chain from `after` up to `position`, and return the head there. Raises CorruptLog."""
    with log.consistent_view() as now:
        checker = ChainChecker(_head_to_continue_from(now, after))
        for event in now.read(checker.head.position, position):
            checker.check(event)
    return checker.head


def _head_to_continue_from(log: EventLog, position: int) -> LogHead:
    """Return the stored head at `position`, or the verified start of the log if that is not earlier."""
    position = min(position, log.head().position)  # the store may have gone back
    if position <= log.position_before_start():
        return verify_log_start(log)
    event = log.get(position)
    if event is None:
        raise CorruptLog("the event is missing", position=position)
    return LogHead(position, event.hash, event.at)


def _read_head_and_last_position(log: EventLog) -> tuple[LogHead, int]:
    """Return the head that the stream's row records, and the highest event position actually stored."""
    stream = select(streams.c.id, streams.c.position, streams.c.hash, streams.c.at_us).where(
        streams.c.name == log.stream
    )
    with log.store.read_transaction() as connection:
        row = connection.execute(stream).one_or_none()
        if row is None:
            return EMPTY_HEAD, 0
        last = select(func.max(events.c.position)).where(events.c.stream_id == row.id)
        return LogHead(row.position, row.hash, row.at_us), connection.execute(last).scalar() or 0


def _check_fork_origin(log: EventLog) -> None:
    """Check that a fork and its parent have the same event where it was forked. Raises CorruptLog."""
    with log.store.read_transaction() as connection:
        origin = read_fork_origin(connection, log.stream)
    if origin is None or origin.position == 0:
        return
    for stream in (log, EventLog(log.store, origin.parent)):
        base = stream.head_before_start()
        if base.position > origin.position:
            continue  # the event was pruned
        if base.position == origin.position:
            found = base.hash
        else:
            event = stream.get(origin.position)
            found = b"" if event is None else event.hash
        if found != origin.hash:
            raise CorruptLog(
                f"this fork and its parent {origin.parent!r} must have the same event here, but"
                f" {stream.stream!r} has a different one",
                position=origin.position,
            )


def verify_log_start(log: EventLog, on_carried: Callable[[Envelope], None] | None = None) -> LogHead:
    """Verify a partial log's start State and retained events; return the head before its first event.

    `log` must be a consistent view. `on_carried` is called with each retained event. Raises CorruptLog.
    """
    with log.store.read_transaction() as connection:
        stored, checksums = (
            read_log_start(connection, log.stream),
            read_carried_event_checksums(connection, log.stream),
        )
    if stored is None:
        return EMPTY_HEAD
    start, start_hash = stored
    head, state = start.head, start.state
    if (state.position, state.at) != (head.position, head.at):
        raise CorruptLog(
            f"the log begins at a state with position {state.position} and time {state.at}, the row has"
            f" position {head.position} and time {head.at}",
            position=head.position,
        )
    digest = chained_hash(GENESIS, start.line)
    for event in log.retained_old_events():
        digest = chained_hash(digest, event.line)
        intact = (
            digest == event.hash
            if checksums is None
            else checksums.pop(event.position) == event_checksum(event)
        )
        if not intact:
            raise CorruptLog(
                "the hash does not match the line and the hash before it", position=event.position
            )
        envelope = _decode_and_compare_with_row(event)
        if on_carried is not None:
            on_carried(envelope)
    if checksums:
        raise CorruptLog("the event is missing", position=min(checksums))
    if digest != start_hash:
        raise CorruptLog("the state at which the log begins does not match its hash", position=head.position)
    return head


def verify_events_at(log: EventLog, positions: Sequence[int]) -> None:
    """Verify single events of `log`, a consistent view, also carried ones. Raises CorruptLog."""
    base = log.head_before_start()
    with log.store.read_transaction() as connection:
        checksums = read_carried_event_checksums(connection, log.stream)
    if checksums is None and any(position <= base.position for position in positions):
        verify_log_start(log)  # imported events have only their common hash chain
    for position in positions:
        event = log.get(position)
        if event is None:
            raise CorruptLog("the event is missing", position=position)
        if position > base.position:
            before = base if position == base.position + 1 else _head_to_continue_from(log, position - 1)
            ChainChecker(before).check(event)
        elif checksums is not None and checksums.get(position) != event_checksum(event):
            raise CorruptLog("the event does not match its checksum", position=position)


def _decode_and_compare_with_row(event: StoredEvent) -> Envelope:
    """Decode the event's line. Raises CorruptLog if its position, type or time differs from the row."""
    envelope = decode_line(event.line)
    if (envelope.position, envelope.kind, envelope.at) != (event.position, event.type, event.at):
        raise CorruptLog("the row differs from the line", position=event.position)
    return envelope


def _check_head(reached: LogHead, claimed: LogHead, last: int) -> None:
    if last > claimed.position:
        raise CorruptLog(
            f"there is an event after the head, which is at position {claimed.position}",
            position=claimed.position + 1,
        )
    if reached.position != claimed.position:
        raise CorruptLog(
            f"the head is at position {claimed.position}, before the start of the check",
            position=claimed.position,
        )
    if reached.hash != claimed.hash:
        raise CorruptLog(
            "the hash of the head differs from the hash of the last event", position=claimed.position
        )
    if reached.at != claimed.at:
        raise CorruptLog(
            f"the head has time {claimed.at}, the last event has time {reached.at}", position=reached.position
        )


def _unreadable_event_error(log: EventLog, after: int, until: int, error: StoreDamaged) -> CorruptLog:
    """Read events one by one to locate the damaged one, and return a CorruptLog for its position.

    A normal read fetches a whole page of events, so its error does not show which event is damaged.
    """
    for position in range(after + 1, until + 1):
        try:
            if log.get(position) is not None:
                continue
        except StoreDamaged:
            pass
        return CorruptLog(f"cannot be read: {error}", position=position)
    return CorruptLog(f"cannot be read: {error}", position=after + 1)


class _SubjectIndexChecker:
    """Verifies that the subject index has exactly the subjects that the events name.

    The events come by position and the index by object, and neither fits into memory. So each span of
    positions has a balance: the events add the hashes of their entries, and the index subtracts its own.
    A span whose balance is not zero is read again, to find the position.
    """

    def __init__(self, log: EventLog) -> None:
        self._log = log
        self._stream_id = select(streams.c.id).where(streams.c.name == log.stream).scalar_subquery()
        self._balances: defaultdict[int, int] = defaultdict(int)

    def expect_subjects_of(self, envelope: Envelope) -> None:
        for subject in envelope.subjects:
            self._balances[envelope.position // _SPAN] += _entry_hash(envelope.position, subject)

    def check(self, until: int) -> None:
        """Compare the stored index with the expected subjects up to `until`. Raises CorruptLog."""
        for position, subject in self._read_entries(until):
            self._balances[position // _SPAN] -= _entry_hash(position, subject)
        wrong_spans = [span for span, balance in self._balances.items() if balance]
        if wrong_spans:
            first = min(wrong_spans) * _SPAN
            position = self._first_wrong_position(range(first, min(first + _SPAN, until + 1)))
            raise CorruptLog("the index by subject differs from the subjects of the line", position=position)
        self._check_object_count(until)

    def _first_wrong_position(self, span: range) -> int:
        surplus = Counter(entry for entry in self._read_entries(span[-1]) if entry[0] in span)
        after = max(span.start - 1, self._log.position_before_start())
        for event in chain(self._log.retained_old_events(), self._log.read(after, span[-1])):
            if event.position in span:
                surplus.subtract((event.position, subject) for subject in decode_line(event.line).subjects)
        return min(position for (position, _), count in surplus.items() if count)

    def _check_object_count(self, until: int) -> None:
        claimed = select(streams.c.objects, streams.c.forgotten).where(streams.c.name == self._log.stream)
        stored = select(func.count(), func.max(objects.c.id)).where(objects.c.stream_id == self._stream_id)
        with self._log.store.read_transaction() as connection:
            named, forgotten = connection.execute(claimed).one_or_none() or (0, 0)
            count, highest_id = connection.execute(stored).one()
        indexed = max(count + forgotten if forgotten else 0, highest_id or 0)
        if named != indexed:
            raise CorruptLog(f"the stream has {named} objects, the index has {indexed}", position=until)

    def _read_entries(self, until: int) -> Iterator[tuple[int, str]]:
        """Yield position and subject of the entries, except those that a prune has yet to delete."""
        begins = self._log.position_before_start()
        with self._log.store.read_transaction() as connection:
            carried = read_carried_event_checksums(connection, self._log.stream)
            for position, subject in self._read_rows(connection, until):
                if position > begins or carried is None or position in carried:
                    yield position, subject

    def _read_rows(self, connection: Connection, until: int) -> Iterator[tuple[int, str]]:
        """Yield position and subject of each row. The subject is empty if no object has the row's id.

        The database sorts each object's name before its rows. A join would take quadratic time on a
        PostgreSQL that has no statistics yet, as after a restore.
        """
        names = select(objects.c.id, literal(0).label("position"), objects.c.subject).where(
            objects.c.stream_id == self._stream_id
        )
        rows = select(subjects.c.object_id, subjects.c.position, null()).where(
            subjects.c.stream_id == self._stream_id, subjects.c.position <= until
        )
        query = names.union_all(rows).order_by("id", "position").execution_options(yield_per=PAGE)
        last_name: dict[int, str] = {}
        for object_id, position, name in connection.execute(query):
            if name is None:
                yield position, last_name.get(object_id, "")
            else:
                last_name = {object_id: name}


def _entry_hash(position: int, subject: str) -> int:
    # Not of a tuple: sums of those hashes often stay equal when two entries swap their subjects.
    return hash(f"{position} {subject}")
