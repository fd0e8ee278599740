"""Decides whether the present state of a log rests on its damage, and marks the log (decision 0069).

The present state is the newest snapshot, the events after it, and the events that `needed_positions` lists.
If one of these cannot be read, no process appends to the log, also after a restart. A process that only reads
writes the mark too, if the database allows it: in a cluster, the read-only servers verify the log.
"""

import logging
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from typing import Final

from ganger.domain.errors import CorruptLog
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, decode_state
from ganger.domain.state.state import State
from ganger.store.damage_marks import (
    Damage,
    DamageMark,
    join_adjacent,
    read_mark,
    write_found_damage,
    write_harm,
)
from ganger.store.engine import Store
from ganger.store.errors import DamagedEvent, DamageFound, MarkedAsDamaged, StoreDamaged, StoreError
from ganger.store.log_reader import PAGE, LogReader
from ganger.store.snapshots import Snapshots
from ganger.store.verify import OnEvent, find_damage, ignore_event, verify_events_after

_NOT_MARKED: Final = (
    "cluster %r could not be marked as damaged, so its writers may continue. Marking it needs the "
    "permission to update the columns damage and found_damage of the table streams: %s"
)

logger = logging.getLogger("ganger.store")


def require_no_harm(log: LogReader) -> None:
    """Raise MarkedAsDamaged if the log is marked to refuse writes."""
    harm = log.read_harm()
    if harm is not None:
        raise MarkedAsDamaged(log.stream, harm)


@contextmanager
def remember_damage(log: LogReader) -> Iterator[None]:
    """Mark `log` if the block finds it damaged, and raise DamageFound, which names the way out."""
    try:
        yield
    except DamageFound:
        raise
    except (CorruptLog, StoreDamaged) as error:
        position = error.position if isinstance(error, CorruptLog) else None
        mark = mark_damage(log, None if position is None else [position])
        if mark.is_damaged:
            message = mark.describe(log.stream)
            if isinstance(error, DamagedEvent) and error.span is not None:
                message += f". {error.span.describe_readable_moments()}"
            raise DamageFound(message, position) from error
        if not isinstance(error, DamagedEvent | StoreDamaged):
            raise  # the event is as it was written
        fault = error.describe() if isinstance(error, DamagedEvent) else error
        raise StoreError(
            f"a read of cluster {log.stream!r} failed ({fault}), but its log is intact now: try again"
        ) from error


def mark_damage_in(
    log: LogReader, *, after: int = 0, until: int | None = None, on_event: OnEvent = ignore_event
) -> DamageMark:
    """Verify a part of the log, by default all of it. Return the mark if the part is damaged."""
    try:
        found = damage_of(log, find_damage(log, after=after, until=until, on_event=on_event))
    except StoreDamaged:
        return mark_damage(log, None)
    positions = [position for each in found for position in each.positions]
    return mark_damage(log, positions) if positions else DamageMark()


def mark_suspected_damage(
    store: Store, *, known: Mapping[str, DamageMark] = frozendict()
) -> dict[str, DamageMark]:
    """Mark the new damage that reads of `store` have met. Return these marks, by the name of the cluster."""
    suspected = store.suspected_damage.copy()
    store.suspected_damage.difference_update(suspected)
    marks = {}
    for name in sorted({stream for stream, _ in suspected}):
        log = LogReader(store, name)
        mark = known.get(name) or log.read_damage_mark()
        if new := [each for stream, each in suspected if stream == name and not mark.has_position(each)]:
            marks[name] = mark_damage(log, new)
    return marks


def mark_damage(log: LogReader, positions: Collection[int] | None) -> DamageMark:
    """Check suspected positions, or the whole log for None, and add their damage to the log's mark.

    A new connection checks them: the first read may have been wrong, or from before a repair or a failover.
    Returns the mark, also if the store does not allow to write it.
    """
    mark = _assess_and_store(log, positions)
    log.store.suspected_damage.difference_update((log.stream, each) for each in positions or ())
    return mark


def _assess_and_store(log: LogReader, positions: Collection[int] | None) -> DamageMark:
    if log.store.older_revision is None:  # older tables have no place for the mark
        try:
            with closing(log.store.open_writable_twin()) as store:
                current = LogReader(store, log.stream)
                mark = _assess(current, positions)
                _add_to_stored_mark(current, mark)
                return mark
        except StoreError as refusal:
            logger.warning(_NOT_MARKED, log.stream, refusal)
    return _assess(log, positions)


def damage_of(log: LogReader, faults: Iterable[CorruptLog]) -> tuple[Damage, ...]:
    """Return the damage that is found now. A fault without a position is one of the log's start."""
    now = time.time_ns() // 1000
    found = []
    for each in faults:
        position = log.position_before_start() if each.position is None else each.position
        found.append(Damage(position, position, now, each.fault))
    return join_adjacent(found)


def find_harm(log: LogReader) -> str | None:
    """Return the fault that keeps the present state from being built of intact events; None if none does."""
    try:
        with log.consistent_view() as now:
            state = _load_newest_state(now)
            verify_events_after(now, state.position)
            fold(
                state, (EVENT_READER.decode_event(each.type, each.line) for each in now.read(state.position))
            )
            require_intact_events(now, state.needed_positions())
    except (CorruptLog, StoreDamaged) as error:
        return error.describe() if isinstance(error, DamagedEvent) else str(error)
    return None


def require_intact_events(log: LogReader, positions: Iterable[int]) -> None:
    """Raise DamagedEvent for the first of these events that is damaged."""
    wanted = sorted(positions)
    for first in range(0, len(wanted), PAGE):
        log.events_at_positions(wanted[first : first + PAGE])


def _load_newest_state(log: LogReader) -> State:
    snapshots = Snapshots(log.store, log.stream, format=SNAPSHOT_FORMAT)
    for position in snapshots.positions():  # `load` would delete snapshots that a salvage can use
        body, _ = snapshots.read_body_or_fault(position)
        if body is not None:
            return decode_state(body)
    start = log.read_start()
    return State() if start is None else decode_state(start.state.state)


def _assess(log: LogReader, positions: Collection[int] | None) -> DamageMark:
    known = log.read_damage_mark()
    try:
        found = damage_of(log, _find_damage_at(log, positions))
    except StoreDamaged as error:  # a write to a damaged file can destroy more of it
        return known.joined_with(DamageMark(str(error)))
    if not found:
        return known
    return known.joined_with(DamageMark(known.harm or find_harm(log), found))


def _find_damage_at(log: LogReader, positions: Collection[int] | None) -> Iterator[CorruptLog]:
    if positions is None:
        yield from find_damage(log)
        return
    checked = -1
    for position in sorted(positions):
        if position > checked:  # its neighbours are checked too, since damage seldom comes alone
            checked = max(position, log.position_before_start()) + PAGE
            yield from find_damage(log, after=max(0, position - 2), until=checked)


def _add_to_stored_mark(log: LogReader, new: DamageMark) -> None:
    if new == log.read_damage_mark():
        return
    if new.harm is not None:  # by itself, since a role may have the right to this column alone
        with log.store.write_transaction() as connection:
            write_harm(connection, log.stream, new.harm)
    with log.store.write_transaction() as connection:
        log.store.backend.lock_stream(connection, log.stream)
        known = read_mark(connection, log.stream)
        just_pruned = {each.first for each in known.removed if each not in new.removed}
        found = [each for each in new.found if each.first not in just_pruned]
        write_found_damage(connection, log.stream, join_adjacent([*known.found, *found]))
