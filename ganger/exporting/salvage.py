"""Chooses the part of a damaged log that a backup can still save.

The better part is the end, which has the present state. It begins at a snapshot after the last damaged event,
as if the log had been pruned there. Such a window needs the manifests of the objects that still exist, so
a damaged event can rule out some snapshots, or all. Then only the events before the first damage are left.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import READABLE_FORMATS, SNAPSHOT_FORMAT, decode_state
from ganger.domain.state.state import State
from ganger.exporting.log_window import (
    batch_boundary_after,
    build_window_start,
    intact_older_event_positions,
)
from ganger.store.beginnings import LogStartWithEvents
from ganger.store.damage import damage_of, mark_damage_in
from ganger.store.damage_marks import Damage
from ganger.store.errors import StoreDamaged, StoreError
from ganger.store.files.backup import IntactPart
from ganger.store.log_reader import LogReader
from ganger.store.saved_states import with_reread_manifests
from ganger.store.snapshots import Snapshots
from ganger.store.verify import verify_events_after, verify_log

_FIRST_CHECKED_FORMAT: Final = 22
_DAMAGE: Final = (CorruptLog, StoreDamaged, msgspec.DecodeError)


def find_intact_part(log: LogReader) -> IntactPart | None:
    """Return the part of `log` that can be saved; None if it is not damaged. `log` is a consistent view."""
    mark = mark_damage_in(log)
    if not mark.is_damaged:
        return None
    damage = mark.found or _find_unreadable_event(log)
    for snapshot in _with_doubling_steps(_snapshots_after_all_damage(log, damage[-1].last)):
        with suppress(*_DAMAGE):  # at a later snapshot, the damaged event's object may be gone
            state, version = _load_snapshot(log, snapshot)
            start = _build_verified_start(log, state)
            return IntactPart(damage, start, log.head().position, version < _FIRST_CHECKED_FORMAT)
    return IntactPart(damage, None, _last_whole_batch_before(log, damage[0].first))


def _find_unreadable_event(log: LogReader) -> tuple[Damage, ...]:
    """Return the first damage of a log whose file the database cannot read."""
    try:
        verify_log(log)
    except CorruptLog as error:
        return damage_of(log, [error])
    raise StoreError(f"cluster {log.stream!r} could be read only at the second try: try again")


def _snapshots_after_all_damage(log: LogReader, damage: int) -> list[int]:
    """Return the positions of the snapshots after which the log is intact, oldest first."""
    positions = sorted(Snapshots(log.store, log.stream, format=SNAPSHOT_FORMAT).positions())
    while positions := [each for each in positions if each > damage]:
        with suppress(*_DAMAGE):  # the mark has only the first page that the database cannot read
            verify_events_after(log, positions[0])
            break
        damage = positions[0]
    return positions


def _with_doubling_steps(positions: Sequence[int]) -> Iterator[int]:
    """Yield the 1st, 2nd, 4th … and the last position, since each try reads the history of all objects."""
    number = 1
    while number < len(positions):
        yield positions[number - 1]
        number *= 2
    yield from positions[-1:]


def _build_verified_start(log: LogReader, state: State) -> LogStartWithEvents:
    """Build the start of a window at a snapshot. Raises CorruptLog if it would rest on damaged data."""
    snapshot = state.position
    cut = batch_boundary_after(log, snapshot)
    rest_of_batch = (EVENT_READER.decode_event(each.type, each.line) for each in log.read(snapshot, cut))
    fold(state, rest_of_batch)
    needed = intact_older_event_positions(log, state)
    (last,) = log.events_at_positions([cut])
    start = build_window_start(state, last.hash)
    return LogStartWithEvents(start.head, start.line, [each.line for each in log.events_at_positions(needed)])


def _load_snapshot(log: LogReader, position: int) -> tuple[State, int]:
    """Load a snapshot with its format, also of an earlier release: a damaged log cannot be folded again."""
    for version in reversed(range(min(READABLE_FORMATS), SNAPSHOT_FORMAT + 1)):
        body, _ = Snapshots(log.store, log.stream, format=version).read_body_or_fault(position)
        if body is not None:
            return with_reread_manifests(decode_state(body), log.search_in_pages), version
    raise CorruptLog("the snapshot cannot be used", position=position)


def _last_whole_batch_before(log: LogReader, damage: int) -> int:
    """Return the end of the last batch that surely ends before `damage`; 0 if there is none."""
    if damage <= log.position_before_start() + 1:
        return 0
    (before,) = log.events_at_positions([damage - 1])
    return decode_line(before.line).batch - 1  # the damaged event may belong to that batch
