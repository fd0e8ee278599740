"""`ganger log verify` of a store: checks all of a log, rebuilds its index, and brings its mark up to date."""

from contextlib import closing
from typing import NamedTuple

from msgspec.structs import replace
from sqlalchemy import Connection, delete, func

from ganger.store.audit_caches import drop_audit_caches
from ganger.store.chain import LogHead
from ganger.store.damage import damage_of, find_harm, mark_damage, remember_damage
from ganger.store.damage_marks import DamageMark, read_mark, write_found_damage, write_harm
from ganger.store.errors import StoreError
from ganger.store.log_reader import LogReader
from ganger.store.report_cache import replace_checkpoint
from ganger.store.subject_index import SubjectIndexChecker, rebuild_subject_index
from ganger.store.tables import samples, snapshots
from ganger.store.verify import Progress, find_damage


class Inspection(NamedTuple):
    """The result of `verify_and_update_mark`."""

    head: LogHead
    mark: DamageMark
    rebuilt_index: str | None
    """What was wrong with the index by subject, if it was rebuilt."""
    was_repaired: bool
    """Whether the log has lost its mark, and with it the caches that may have taken in the damage."""


def verify_and_update_mark(log: LogReader, progress: Progress | None = None) -> Inspection:
    """Verify the whole log with its index, and make the mark say what is damaged now.

    Raises DamageFound if the database cannot read its file, and CorruptLog for an index that stays damaged.
    """
    with remember_damage(log), log.consistent_view() as now:
        head, known = now.head(), now.read_damage_mark()
        index = SubjectIndexChecker(now)
        found = damage_of(now, find_damage(now, on_event=index.expect_subjects_of, progress=progress))
        damaged = {position for each in found for position in each.positions}
        harm = find_harm(now) if found else None
        index_damage = None if harm else index.find_damage()
    if index_damage is not None:
        rebuild_subject_index(log, index_damage)
    if known.is_damaged:
        times = {position: each.found_at for each in known.found for position in each.positions}
        dated = tuple(replace(each, found_at=times.get(each.first, each.found_at)) for each in found)
        mark = known._replace(harm=harm, found=dated)
        if mark != known:
            _replace_mark(log, known, mark)
    else:
        mark = mark_damage(log, damaged) if found else known
    rebuilt = None if index_damage is None else str(index_damage.fault)
    return Inspection(head, mark, rebuilt, was_repaired=known.is_damaged and not mark.is_damaged)


def _replace_mark(log: LogReader, old: DamageMark, new: DamageMark) -> None:
    if log.store.older_revision is not None:
        if new.is_damaged:
            return
        raise StoreError("the log is intact, but stays marked as damaged: run `ganger db upgrade` first")
    try:
        with closing(log.store.open_writable_twin()) as store, store.write_transaction() as connection:
            stream_id = store.backend.lock_stream(connection, log.stream).id
            if read_mark(connection, log.stream) != old:
                raise StoreError("another process has changed it meanwhile: try again")
            write_harm(connection, log.stream, new.harm)
            write_found_damage(connection, log.stream, new.found)
            if not new.is_damaged:
                _drop_caches(connection, stream_id, since=old.first_position or 0)
                drop_audit_caches(connection, stream_id, log.stream)
    except StoreError as refusal:
        state = "still damaged" if new.is_damaged else "intact"
        raise StoreError(f"the log is {state}, but its mark was not updated: {refusal}") from refusal


def _drop_caches(connection: Connection, stream_id: int, *, since: int) -> None:
    """Delete what was computed from the event at `since` or a later one, prepared snapshots included."""
    for table in (snapshots, samples):
        own = func.abs(table.c.stream_id) == stream_id
        connection.execute(delete(table).where(own, table.c.position >= since))
    replace_checkpoint(connection, stream_id, None)
