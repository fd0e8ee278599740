"""The threads of one process write to an SQLite file in turn, and an error says only what is known."""

import sqlite3
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from sqlalchemy import Connection, event

from ganger.store.append import EventBatch
from ganger.store.engine import Store, open_store
from ganger.store.errors import StoreLocked
from ganger.store.log import EventLog
from ganger.store.verify import verify_log
from support.stores.drafts import draft


def with_timeout(path: Path, timeout_s: float) -> closing[Store]:
    return closing(open_store(f"sqlite:///{path}?timeout={timeout_s}", create=False, durable=False))


@pytest.mark.slow
def test_short_writes_do_not_starve_each_other(sqlite_path: Path) -> None:
    """Together they take longer than the timeout. `record` and its server each open the store."""

    def write_slowly(store: Store) -> None:
        for _ in range(2):
            with store.write_transaction() as connection:
                connection.exec_driver_sql("UPDATE streams SET objects = objects + 1")
                time.sleep(0.02)  # a slow disk

    with with_timeout(sqlite_path, 0.5) as one, with_timeout(sqlite_path, 0.5) as other:
        with one.write_transaction() as connection:
            before = one.backend.lock_stream(connection, "default").objects
        with ThreadPoolExecutor(30) as threads:
            list(threads.map(write_slowly, [one, other] * 15))
        with one.write_transaction() as connection:
            assert one.backend.lock_stream(connection, "default").objects == before + 60


def test_lock_timeout_names_this_process_when_its_own_write_blocks(sqlite_path: Path) -> None:
    with with_timeout(sqlite_path, 0.05) as store, ThreadPoolExecutor(1) as thread:
        log = EventLog(store, "default")
        with (
            store.write_transaction(),
            pytest.raises(StoreLocked, match="busy with a long write of this process"),
        ):
            thread.submit(log.append, [draft()], at=1).result()
        assert log.append([draft()], at=1).last == 1
        assert thread.submit(log.append, [draft()], at=1).result().last == 2


def test_all_queued_writers_raise_store_locked_on_an_external_lock(sqlite_path: Path) -> None:
    with (
        with_timeout(sqlite_path, 0.05) as store,
        closing(sqlite3.connect(sqlite_path, isolation_level=None)) as other,
        ThreadPoolExecutor(8) as threads,
    ):
        other.execute("BEGIN IMMEDIATE")
        for append in [threads.submit(EventLog(store, f"s{n}").append, [draft()], at=1) for n in range(8)]:
            with pytest.raises(StoreLocked, match="locked by another process or connection: try again"):
                append.result()
        other.execute("ROLLBACK")
        assert EventLog(store, "s0").append([draft()], at=1).last == 1


@pytest.mark.parametrize("error", [KeyboardInterrupt, InterruptedError])
@pytest.mark.parametrize("moment", ["append", "do_execute", "commit"])
def test_an_interrupted_write_stores_nothing_and_frees_the_file(
    sqlite_path: Path, moment: str, error: type[BaseException]
) -> None:
    def interrupt(*_args: object) -> None:
        raise error

    def write_more(connection: Connection) -> None:
        if moment == "append":
            interrupt()
        event.listen(connection if moment == "commit" else store.engine, moment, interrupt, once=True)
        connection.exec_driver_sql("UPDATE streams SET settled = ?", (1,))

    with with_timeout(sqlite_path, 0.1) as store, with_timeout(sqlite_path, 0.1) as other:
        log = EventLog(store, "default")
        log.append([draft()], at=1)
        with pytest.raises(error), log.transaction(alongside=write_more) as pending:
            pending.append(EventBatch(drafts=[draft()], at=2))
        EventLog(other, "default").append([draft()], at=3)
        log.append([draft()], at=4)
        assert [each.at for each in log.read()] == [1, 3, 4]
        verify_log(log, deep=True)
    assert not Path(f"{sqlite_path}-wal").exists()  # each connection was closed
