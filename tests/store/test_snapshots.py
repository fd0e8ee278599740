"""Snapshots are a cache: a bad one is skipped, reported, and can be saved again."""

from collections.abc import Callable
from typing import Any

import pytest
from sqlalchemy import select, update

from ganger.domain.events.hash_chain import GENESIS
from ganger.store.engine import open_store
from ganger.store.errors import StoreError
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader
from ganger.store.snapshots import Snapshot, Snapshots
from ganger.store.tables import events, snapshots, streams
from support.stores.drafts import drafts
from tests.store.test_pruning import prune

NewLog = Callable[[], LogReader]


def save(kept: Snapshots, log: LogReader, *positions: int) -> None:
    """Save snapshots whose bodies contain their positions."""
    for position in positions:
        event = log.get(position)
        assert event is not None
        kept.save(position, event.hash, b"state at %d" % position)


def damage(log: LogReader, position: int, /, **values: Any) -> None:
    """Overwrite columns of a snapshot."""
    with log.store.write_transaction() as connection:
        stream_id = select(streams.c.id).where(streams.c.name == log.stream).scalar_subquery()
        where = (snapshots.c.stream_id == stream_id) & (snapshots.c.position == position)
        connection.execute(update(snapshots).where(where).values(**values))


@pytest.fixture
def kept(log: LogReader) -> Snapshots:
    """The snapshots of `log`, which has ten events."""
    log.append(drafts(10), at=1)
    return Snapshots(log.store, log.stream, format=1)


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("at_or_before", "expected"), [(None, 9), (100, 9), (9, 9), (8, 5), (5, 5), (4, 2), (1, None)]
)
def test_load_returns_newest_snapshot_at_or_before_position(
    kept: Snapshots, log: LogReader, at_or_before: int | None, expected: int | None
) -> None:
    save(kept, log, 5, 2, 9)
    loaded = kept.load(at_or_before)
    assert loaded.notes == []
    if expected is None:
        assert loaded.snapshot is None
    else:
        event = log.get(expected)
        assert event is not None
        assert loaded.snapshot == Snapshot(expected, event.hash, b"state at %d" % expected)


def test_empty_stream_has_no_snapshot_and_rejects_save(new_log: NewLog) -> None:
    log = new_log()
    kept = Snapshots(log.store, log.stream, format=1)
    assert (kept.load().snapshot, kept.positions()) == (None, [])
    with pytest.raises(StoreError, match="no events"):
        kept.save(0, GENESIS, b"")


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("values", "reason"),
    [
        pytest.param({"body": b"torn"}, "it is damaged", id="torn"),
        pytest.param({"body": b""}, "it is damaged", id="emptied"),
        pytest.param({"digest": bytes(32)}, "it is damaged", id="digest"),
        pytest.param({"chain_hash": bytes(32)}, "it belongs to another log", id="another log"),
        pytest.param({"position": 99}, "it belongs to another log", id="beyond the head"),
    ],
)
def test_bad_snapshot_is_skipped_reported_and_deleted(
    kept: Snapshots, log: LogReader, values: dict[str, Any], reason: str
) -> None:
    save(kept, log, 3, 7)
    damage(log, 7, **values)
    position = values.get("position", 7)
    loaded = kept.load()
    assert loaded.snapshot is not None
    assert loaded.snapshot.position == 3
    assert loaded.notes == [f"snapshot at position {position} ignored: {reason}"]
    assert kept.positions() == [3]
    assert kept.load().notes == []
    save(kept, log, 7)
    assert kept.load().snapshot == Snapshot(7, log.events_at_positions([7])[0].hash, b"state at 7")


def test_load_returns_no_snapshot_when_all_are_damaged(kept: Snapshots, log: LogReader) -> None:
    save(kept, log, 3, 7)
    for position in (3, 7):
        damage(log, position, body=b"?")
    loaded = kept.load()
    assert loaded.snapshot is None
    assert len(loaded.notes) == 2


def test_snapshot_is_ignored_when_its_event_hash_changed(kept: Snapshots, log: LogReader) -> None:
    save(kept, log, 7)
    with log.store.write_transaction() as connection:
        stream_id = select(streams.c.id).where(streams.c.name == log.stream).scalar_subquery()
        where = (events.c.stream_id == stream_id) & (events.c.position == 7)
        connection.execute(update(events).where(where).values(hash=bytes(32)))
    assert kept.load().snapshot is None


def test_save_replaces_snapshot_at_same_position(kept: Snapshots, log: LogReader) -> None:
    save(kept, log, 7)
    kept.save(7, log.events_at_positions([7])[0].hash, b"better")
    loaded = kept.load()
    assert loaded.snapshot is not None
    assert loaded.snapshot.body == b"better"


def test_damaged_snapshot_in_read_only_store_is_skipped_but_not_deleted(sqlite_store: Any) -> None:
    log = EventLog(sqlite_store, "default")
    log.append(drafts(10), at=1)
    save(Snapshots(sqlite_store, "default", format=1), log, 3, 7)
    damage(log, 7, body=b"torn")
    read_only = open_store(f"sqlite:///file:{sqlite_store.where}?mode=ro&uri=true", create=False)
    loaded = Snapshots(read_only, "default", format=1).load()
    read_only.close()
    assert loaded.snapshot is not None
    assert loaded.snapshot.position == 3
    assert loaded.notes[0] == "snapshot at position 7 ignored: it is damaged"
    assert loaded.notes[1].startswith("ignored snapshots were not deleted: ")


def test_snapshots_of_another_format_are_dropped_with_one_note(kept: Snapshots, log: LogReader) -> None:
    save(kept, log, 3, 5, 7)
    for position in (5, 7):
        damage(log, position, format=2)
    loaded = kept.load()
    assert loaded.snapshot is not None
    assert loaded.snapshot.position == 3
    assert loaded.notes == ["snapshots of another version of ganger were ignored"]
    assert kept.positions() == [3]


@pytest.mark.slow(one_in=2)
def test_save_retains_newest_snapshots_and_one_per_spacing_interval(log: LogReader) -> None:
    log.append(drafts(45), at=1)
    kept = Snapshots(log.store, log.stream, format=1, newest=2, spacing=10)
    save(kept, log, *range(1, 46))
    assert kept.positions() == [45, 44, 39, 29, 19, 9]


def test_delete_invalid_deletes_only_bad_snapshots_and_stops_when_told(
    kept: Snapshots, log: LogReader
) -> None:
    save(kept, log, 3, 5, 7)
    damage(log, 7, format=2)
    damage(log, 3, body=b"torn")
    assert (kept.delete_invalid(stop=lambda: True), kept.positions()) == (0, [7, 5, 3])
    assert (kept.delete_invalid(stop=lambda: False), kept.positions()) == (2, [5])


def test_damaged_log_keeps_its_invalid_snapshots_for_a_salvage(kept: Snapshots, log: LogReader) -> None:
    save(kept, log, 7)
    damage(log, 7, chain_hash=bytes(32))
    with log.store.write_transaction() as connection:
        connection.execute(
            update(streams).where(streams.c.name == log.stream).values(damage="found by verify")
        )
    assert kept.load().snapshot is None
    assert kept.positions() == [7]


def test_snapshots_up_to_the_start_of_a_pruned_log_do_not_count(kept: Snapshots, log: LogReader) -> None:
    save(kept, log, 3, 5, 7)
    prune(log, 5, swept=False)
    assert kept.positions() == [7]
