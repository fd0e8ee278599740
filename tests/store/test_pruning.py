"""A pruned log is valid at every step, and writers and readers go on."""

import io
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from sqlalchemy import Table, delete, event, func, select, update

from ganger.domain.errors import CorruptLog, Expired
from ganger.domain.events.envelope import decode_line
from ganger.store import tables
from ganger.store.beginnings import LogStart, StateLine
from ganger.store.chain import LogHead, StoredEvent
from ganger.store.engine import Store, open_store
from ganger.store.errors import StoreLocked
from ganger.store.files.backup import restore_backup, write_backup
from ganger.store.log import EventLog
from ganger.store.log_reader import PAGE, LogReader
from ganger.store.retention import pruning
from ganger.store.retention.pruning import delete_pruned_rows, move_log_start
from ganger.store.rows import Sample
from ganger.store.samples import TimelineSampleCache
from ganger.store.snapshots import Snapshots
from ganger.store.verify import verify_log
from support.stores.drafts import SUBJECTS, any_draft, draft, drafts
from support.stores.migrating import down_and_up

NewLog = Callable[[], LogReader]


def start_at(log: LogReader, position: int) -> LogStart:
    event = log.get(position)
    head = LogHead(position, event.hash, event.at)
    return LogStart(head, StateLine(at=head.at, format=1, position=position, state=b"state").canonical_line)


def prune(log: LogReader, position: int, carried: Sequence[int] = (), *, swept: bool = True) -> None:
    """Prune as another process does: `log` is not notified."""
    other = EventLog(log.store, log.stream)
    move_log_start(other, start_at(other, position), carried, expected=other.position_before_start())
    if swept:
        delete_pruned_rows(other)


def rows_in(log: LogReader, table: Table) -> int:
    own = select(tables.streams.c.id).where(tables.streams.c.name == log.stream).scalar_subquery()
    with log.store.read_transaction() as connection:
        return connection.execute(select(func.count()).where(table.c.stream_id == own)).scalar_one()


@pytest.mark.slow
@given(st.data())
def test_appends_and_prunes_leave_exactly_the_carried_and_newer_events(
    new_log: NewLog, data: st.DataObject
) -> None:
    log = new_log()
    kept: list[StoredEvent] = []
    for at in range(data.draw(st.integers(1, 3))):
        kept += log.read(
            log.append(data.draw(st.lists(any_draft(), min_size=1, max_size=4)), at=at).first - 1
        )
        head = log.head()
        position = data.draw(st.integers(log.position_before_start() + 1, head.position))
        kept = [each for each in kept if each.position > position or data.draw(st.booleans())]
        carried = [each.position for each in kept if each.position <= position]
        prune(log, position, carried, swept=data.draw(st.booleans()))
        assert verify_log(log, deep=True) == head
        assert [*log.retained_old_events(), *log.read()] == kept
    delete_pruned_rows(log)
    about = {one: [each for each in kept if one in decode_line(each.line).subjects] for one in SUBJECTS}
    assert {one: list(log.history(one)) for one in SUBJECTS} == about
    assert rows_in(log, tables.events) == len(kept)
    assert rows_in(log, tables.subjects) == sum(map(len, about.values()))
    assert rows_in(log, tables.objects) == sum(map(bool, about.values()))


def test_event_about_a_pruned_object_appears_in_its_history(log: LogReader) -> None:
    log.append([draft("a"), draft("b")], at=1)
    prune(log, 1)
    log.append([draft("a")], at=2)
    assert [each.position for each in log.history("Pod/default/a")] == [3]


@pytest.mark.slow(one_in=2)
def test_prune_interrupted_at_any_commit_leaves_a_valid_log(store: Store) -> None:
    def commit(_connection: object) -> None:
        nonlocal left
        left -= 1
        if left == -1:
            raise InterruptedError

    left = -1
    event.listen(store.backend.writer, "commit", commit)
    for commits in range(100):
        log = EventLog(store, f"dies-{commits}")
        log.append(drafts(3), at=1, idempotency_key="key")
        head = log.append(drafts(2), at=2).head_hash
        start, left = start_at(log, 3), commits
        try:
            move_log_start(log, start, [2], expected=0)
            delete_pruned_rows(log)
        except InterruptedError:
            store.backend.close()
            assert verify_log(log, deep=True).hash == head
            delete_pruned_rows(log)
            assert (log.position_before_start(), rows_in(log, tables.events)) in [(0, 5), (3, 3)]
        else:
            break
    assert 3 <= commits < 99


@pytest.mark.slow
def test_daily_pruning_stops_growth_of_tables_and_sqlite_file(sqlite_store: Store) -> None:
    log = EventLog(sqlite_store, "default")
    rows, pages = [], []
    for day in range(10, 22):
        first, last, head_hash, _ = log.append(drafts(500, f"{day}-"), at=day, idempotency_key=str(day))
        Snapshots(sqlite_store, log.stream, format=1).save(last, head_hash, b"state")
        TimelineSampleCache(sqlite_store, log.stream, format=1).save([Sample(last, day, day + 1, b"totals")])
        prune(log, first)
        rows.append([rows_in(log, each) for each in tables.metadata.sorted_tables if "stream_id" in each.c])
        with sqlite_store.read_transaction() as connection:
            pages.append(connection.exec_driver_sql("PRAGMA page_count").scalar_one())
    assert rows[-1] == rows[1]
    assert pages[-1] <= pages[3] + 2


def test_sweep_thins_out_old_snapshots(log: LogReader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pruning, "RECENT_EVENTS", 3)
    monkeypatch.setattr(pruning, "OLD_SPACING", 5)
    log.append(drafts(16), at=1)
    saved = Snapshots(log.store, log.stream, format=1, spacing=1)
    for each in log.read():
        saved.save(each.position, each.hash, b"state")
    prune(log, 2, [1], swept=False)
    assert saved.load(2).snapshot is None
    delete_pruned_rows(log)
    assert saved.positions() == [16, 15, 14, 10, 5, 3]


@pytest.mark.slow(one_in=2)
def test_reader_overtaken_by_prune_raises_expired_with_new_start(log: LogReader) -> None:
    log.append(drafts(PAGE + 3), at=1)
    reader = log.read()
    next(reader)
    prune(log, PAGE + 2)
    with pytest.raises(Expired, match=f"begins after position {PAGE + 2}"):
        list(reader)


def test_slower_of_two_concurrent_prunes_fails_and_changes_nothing(log: LogReader) -> None:
    log.append(drafts(4), at=1)
    slower = start_at(log, 3)
    prune(log, 2, swept=False)
    with pytest.raises(StoreLocked, match="has just pruned"):
        move_log_start(log, slower, [1], expected=0)
    assert log.position_before_start() == 2


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("change", [{"line": b"{}"}, {"hash": bytes(32)}, {"at_us": 7}, None])
def test_damaged_event_retained_by_prune_fails_verify_and_backup(
    store: Store, change: dict[str, object] | None
) -> None:
    log = EventLog(store, "default")
    log.append(drafts(6), at=1)
    prune(log, 5, [1, 2, 4])
    damage = delete(tables.events) if change is None else update(tables.events).values(change)
    with store.write_transaction() as connection:
        connection.execute(damage.where(tables.events.c.position == 2))
    with pytest.raises(CorruptLog) as found:
        verify_log(log)
    assert found.value.position == 2
    with pytest.raises(CorruptLog):
        write_backup(store, io.BytesIO())


def test_backup_stays_complete_when_log_is_pruned_meanwhile(store: Store, tmp_path: Path) -> None:
    log = EventLog(store, "default")
    log.append(drafts(5), at=1, idempotency_key="key")
    prune(log, 2, [1])
    head = log.head()

    class Overtaken(io.BytesIO):
        def write(self, content: bytes) -> int:  # type: ignore[override]
            prune(log, log.append([draft()], at=2).first - 1)
            return super().write(content)

    write_backup(store, file := Overtaken())
    with closing(open_store(str(tmp_path / "new.db"), create=True)) as new:
        restore_backup(new, io.BytesIO(file.getvalue()))
        assert verify_log(EventLog(new, "default"), deep=True) == head


@pytest.mark.parametrize("swept", [True, False])
def test_pruned_log_survives_schema_downgrade_and_upgrade(store: Store, swept: bool) -> None:
    log = EventLog(store, "default")
    log.append([*drafts(4), *drafts(1)], at=1)
    prune(log, 4, [1, 3], swept=swept)
    before = log.read_start_with_events(), log.head()
    down_and_up(store, "0007")
    assert (log.read_start_with_events(), verify_log(log, deep=True)) == before


def test_ids_of_a_commit_that_a_prune_overtakes_are_not_cached(
    log: EventLog, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Between a commit and its return, another thread can prune and append."""
    lock_stream = log._lock_stream

    @contextmanager
    def overtaken() -> Iterator[object]:
        monkeypatch.undo()
        with lock_stream() as locked:
            yield locked
        log.append([draft("b")], at=1)
        prune(log, 1)
        log.append([draft("b")], at=1)

    monkeypatch.setattr(log, "_lock_stream", overtaken)
    log.append([draft("a")], at=1)
    log.append([draft("a")], at=1)

    assert [each.position for each in log.history("Pod/default/a")] == [4]
    verify_log(log, deep=True)
