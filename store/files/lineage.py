"""Finds out whether the logs of a store continue those of a backup."""

from enum import Enum, auto
from itertools import chain
from typing import BinaryIO

from ganger.store.engine import Store
from ganger.store.files.archive import Archive
from ganger.store.files.backup import skim_backup
from ganger.store.log_reader import LogReader


class Lineage(Enum):
    CONTINUED = auto()
    OTHER = auto()
    """The backup has events that the log never had."""
    UNKNOWN = auto()
    """A prune has removed all events that could be compared."""


def compare_with_backup(store: Store, backup: BinaryIO) -> dict[str, Lineage]:
    """Return the lineage of each cluster in the backup. Raises BadBackup."""
    with store.consistent_view() as now:
        return skim_backup(backup, lambda name, archive: _lineage_of(LogReader(now, name), archive))


def hash_in_log(log: LogReader, position: int) -> str | None:
    """Return the hexadecimal hash at a position; None if the log lacks that position."""
    start = log.head_before_start()
    if position < start.position:
        return None
    event = start if position == start.position else log.get(position)
    return None if event is None else event.hash.hex()


def _lineage_of(log: LogReader, old: Archive) -> Lineage:
    last = old.header.last_position
    if last >= log.position_before_start():
        return Lineage.CONTINUED if hash_in_log(log, last) == old.header.head_hash else Lineage.OTHER
    # No hash is left to compare. But a prune keeps old events of the objects that still exist.
    kept = {event.position: event.line for event in log.retained_old_events()}
    matches = {
        event.line == kept[event.position]
        for event, _ in chain(old.carried, old.contents)
        if event.position in kept
    }
    if not matches:
        return Lineage.UNKNOWN
    return Lineage.CONTINUED if all(matches) else Lineage.OTHER
