"""Marks a log as damaged, so that no process appends to it, also after a restart.

The mark is in the stream's row, which each append reads. A process that only reads writes the mark too, if
the database allows it: in a cluster, the read-only servers are the processes that verify the log.
"""

import logging
from collections.abc import Iterator
from contextlib import closing, contextmanager

from sqlalchemy import select, update

from ganger.domain.errors import CorruptLog
from ganger.domain.state.snapshots.codec import FORMAT
from ganger.store.chain import LogHead
from ganger.store.engine import Store
from ganger.store.errors import DamageFound, MarkedAsDamaged, StoreDamaged, StoreError
from ganger.store.log import EventLog
from ganger.store.snapshots import Snapshots
from ganger.store.tables import streams
from ganger.store.verify import Progress, verify_log, verify_up_to

logger = logging.getLogger("ganger.store")


def read_damage_marks(store: Store) -> dict[str, str]:
    """Return what is wrong with each marked log, by the name of its cluster."""
    query = select(streams.c.name, streams.c.damage).where(streams.c.damage.is_not(None))
    with store.read_transaction() as connection:
        return {row.name: row.damage for row in connection.execute(query)}


def require_no_damage_mark(log: EventLog) -> None:
    fault = read_damage_marks(log.store).get(log.stream)
    if fault is not None:
        raise MarkedAsDamaged(log.stream, fault)


@contextmanager
def remember_damage(log: EventLog) -> Iterator[None]:
    """Mark `log` if the block finds it damaged, and raise DamageFound, which names the way out."""
    try:
        yield
    except (CorruptLog, StoreDamaged) as error:
        is_damaged = True
        if log.store.older_revision is None:  # older tables have no place for the mark
            try:
                is_damaged = _mark_if_confirmed(log, error)
            except StoreError as refusal:
                logger.warning("cluster %r could not be marked as damaged: %s", log.stream, refusal)
        if not is_damaged:
            raise StoreError(
                f"a read of cluster {log.stream!r} failed ({error}), but its log is intact now: try again"
            ) from error
        raise DamageFound(log.stream, error) from error


def _mark_if_confirmed(log: EventLog, fault: CorruptLog | StoreDamaged) -> bool:
    """Mark the log if a new connection finds damage too, and return whether it does. Raises StoreError.

    The first read may have been wrong, or from before a repair or a failover.
    """
    position = fault.position if isinstance(fault, CorruptLog) else None
    with closing(log.store.open_writable_twin()) as store:
        if log.stream in read_damage_marks(store):
            return True
        current = EventLog(store, log.stream)
        try:
            if position is not None:  # this finds most damage at once
                verify_up_to(current, position, after=position - 1)
            verify_log(current, deep=True)
        except (CorruptLog, StoreDamaged) as error:
            _replace_mark(log, old=None, new=str(error))
            return True
    return False


def verify_since_snapshot(log: EventLog, progress: Progress | None = None) -> int:
    """Verify the events that a start folds, and return the position before them. Raises DamageFound."""
    position = _newest_snapshot_position(log)
    with remember_damage(log):
        verify_log(log, after=position, progress=progress)
    return position


def _newest_snapshot_position(log: EventLog) -> int:
    snapshots = Snapshots(log.store, log.stream, format=FORMAT)
    for position in snapshots.positions():  # `load` would delete snapshots that a salvage can use
        body, _ = snapshots.read_body_or_fault(position)
        if body is not None:
            return position
    return 0


def verify_and_update_mark(log: EventLog, progress: Progress | None = None) -> LogHead:
    """Verify the whole log with its indexes, and remove its mark if it passes. Raises DamageFound."""
    fault = read_damage_marks(log.store).get(log.stream)
    with remember_damage(log):
        head = verify_log(log, deep=True, progress=progress)
    if fault is not None:
        try:
            _replace_mark(log, old=fault, new=None)
        except StoreError as refusal:
            raise StoreError(f"the log is intact, but stays marked as damaged: {refusal}") from refusal
        logger.warning("cluster %r is no longer marked as damaged, and accepts writes", log.stream)
    return head


def _replace_mark(log: EventLog, *, old: str | None, new: str | None) -> None:
    statement = update(streams).where(streams.c.name == log.stream, streams.c.damage == old)
    with closing(log.store.open_writable_twin()) as store, store.write_transaction() as connection:
        connection.execute(statement.values(damage=new))
