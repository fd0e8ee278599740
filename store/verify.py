"""Checks a whole log: its start, the hash and the order of each event, and its head."""

from collections.abc import Callable, Generator, Iterator
from contextlib import closing, suppress
from typing import Final

from sqlalchemy import func, select

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import Envelope, decode_line
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.store.beginning_rows import read_fork_origin, read_log_start
from ganger.store.beginnings import WRONG_START_HASH
from ganger.store.chain import EMPTY_HEAD, ChainChecker, LogHead, require_columns_of_line
from ganger.store.errors import DamagedEvent, StoreDamaged
from ganger.store.log_reader import LogReader
from ganger.store.subject_index import SubjectIndexChecker
from ganger.store.tables import events, streams

Progress = Callable[[int], None]
"""Called with the position reached, from time to time."""

OnEvent = Callable[[Envelope], None]
"""Called with each intact event."""

Faults = Generator[CorruptLog]

_REPORT_EVERY: Final = 10_000


def verify_log(log: LogReader, *, deep: bool = False) -> LogHead:
    """Verify the log as `find_damage` does, and return its head. Raises CorruptLog at the first damage.

    `deep` also checks that the index by subject has exactly the subjects of the lines.
    """
    with log.consistent_view() as now:
        index = SubjectIndexChecker(now)
        on_event = index.expect_subjects_of if deep else ignore_event
        try:
            _raise_first(find_damage(now, on_event=on_event))
        except StoreDamaged as error:
            raise _unreadable_event_error(log, error) from error
        if deep and (damage := index.find_damage()):
            raise damage.fault
        return now.head()


def verify_log_start(log: LogReader) -> None:
    """Verify the start State and the retained events of `log`, a consistent view. Raises CorruptLog."""
    _raise_first(_find_damage_of_start(log, ignore_event))


def verify_events_after(log: LogReader, position: int) -> None:
    """Verify the events after `position`, and the head. Raises CorruptLog."""
    with log.consistent_view() as now:
        _raise_first(_find_damage_of_events(now, position, None, ignore_event, None))


def ignore_event(_: Envelope) -> None:
    pass


def find_damage(
    log: LogReader,
    *,
    after: int = 0,
    until: int | None = None,
    on_event: OnEvent = ignore_event,
    progress: Progress | None = None,
) -> Faults:
    """Yield each fault in a range of positions. Raises StoreDamaged if the database cannot read its file.

    Each hash is computed again over the stored bytes. Positions, batches and times must be in order, the
    columns must agree with the lines, and the head must be the last event.

    A log that was cut short together with its head still passes. To detect that, compare the head hash with
    one that was noted before.
    """
    with log.consistent_view() as now:
        if after <= now.position_before_start():
            yield from _find_damage_of_start(now, on_event)
        yield from _find_damage_of_events(now, after, until, on_event, progress)
        yield from _find_wrong_fork_origin(now)


def _raise_first(faults: Faults) -> None:
    with closing(faults):
        for fault in faults:
            raise fault


def _find_damage_of_events(
    log: LogReader, after: int, until: int | None, on_event: OnEvent, progress: Progress | None
) -> Faults:
    base = log.head_before_start()
    claimed, last = _read_head_and_last_position(log)
    after = min(after, claimed.position - 1)  # the head is compared with the last event
    checker = ChainChecker(base) if after <= base.position else None
    for event in log.scan(max(after, base.position), until):
        try:
            if isinstance(event, DamagedEvent):
                raise event
            checker = checker or ChainChecker(LogHead(event.position - 1, b"", 0))
            on_event(checker.check_order_of_line(event.line, event.hash))
        except CorruptLog as fault:
            checker = None
            yield fault
        if progress is not None and event.position % _REPORT_EVERY == 0:
            progress(event.position)
    if checker is not None and (until is None or until >= claimed.position):
        yield from _find_wrong_head(checker.head, claimed, last)


def _find_damage_of_start(log: LogReader, on_event: OnEvent) -> Faults:
    with log.store.read_transaction() as connection:
        stored = read_log_start(connection, log.stream)
    if stored is None:
        return
    head, digest = stored.start.head, chained_hash(GENESIS, stored.start.line)
    is_state_intact, has_all_events = stored.line_hash in (None, digest), True
    try:
        for event in log.scan_retained_old_events():
            if isinstance(event, DamagedEvent):
                has_all_events = False
                yield event
            else:
                digest, envelope = chained_hash(digest, event.line), decode_line(event.line)
                require_columns_of_line(event, envelope)
                on_event(envelope)
        state = stored.start.state
    except CorruptLog as fault:
        yield fault
        return
    if (state.position, state.at) != (head.position, head.at):
        yield CorruptLog(
            f"the log begins at a state with position {state.position} and time {state.at}, the row has"
            f" position {head.position} and time {head.at}",
            position=head.position,
        )
    elif not is_state_intact or (has_all_events and digest != stored.start_hash):
        yield CorruptLog(WRONG_START_HASH, position=head.position)


def _read_head_and_last_position(log: LogReader) -> tuple[LogHead, int]:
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


def _find_wrong_fork_origin(log: LogReader) -> Iterator[CorruptLog]:
    """Check that a fork and its parent have the same event where it was forked."""
    with log.store.read_transaction() as connection:
        origin = read_fork_origin(connection, log.stream)
    if origin is None or origin.position == 0:
        return
    for stream in (log, LogReader(log.store, origin.parent)):
        base = stream.head_before_start()
        if base.position > origin.position:
            continue  # the event was pruned
        if base.position == origin.position:
            found = base.hash
        else:
            event = next(iter(stream.scan_positions([origin.position])), None)
            if isinstance(event, DamagedEvent):
                continue  # the check of that stream reports it
            found = b"" if event is None else event.hash
        if found != origin.hash:
            yield CorruptLog(
                f"this fork and its parent {origin.parent!r} must have the same event here, but"
                f" {stream.stream!r} has a different one",
                position=origin.position,
            )


def _find_wrong_head(reached: LogHead, claimed: LogHead, last: int) -> Iterator[CorruptLog]:
    if last > claimed.position:
        yield CorruptLog(
            f"there is an event after the head, which is at position {claimed.position}",
            position=claimed.position + 1,
        )
    elif reached.position != claimed.position:
        yield CorruptLog(
            f"the head is at position {claimed.position}, before the start of the check",
            position=claimed.position,
        )
    elif reached.hash != claimed.hash:
        yield CorruptLog(
            "the hash of the head differs from the hash of the last event", position=claimed.position
        )
    elif reached.at != claimed.at:
        yield CorruptLog(
            f"the head has time {claimed.at}, the last event has time {reached.at}", position=reached.position
        )


def _unreadable_event_error(log: LogReader, error: StoreDamaged) -> CorruptLog:
    """Return a CorruptLog for the position of the first event that the database cannot read.

    A normal read fetches a whole page of events, so its error does not show which event is damaged.
    """
    position, head = log.position_before_start(), log.head().position
    with suppress(StoreDamaged):
        for event in log.scan():
            position = event.position
    with suppress(StoreDamaged, DamagedEvent):
        while position < head and log.get(position + 1):
            position += 1
    return CorruptLog(f"cannot be read: {error}", position=position + 1 if position < head else None)
