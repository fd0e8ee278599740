"""Every writable SQLite store is in WAL mode, and no checkpoint runs while another process can write."""

import os
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from alembic.config import main as alembic
from sqlalchemy import event

from ganger.store.databases.sqlite import backend
from ganger.store.engine import open_store, upgrade_store
from ganger.store.log import EventLog
from support.stores.drafts import drafts


def journal_mode(path):
    with closing(sqlite3.connect(path)) as connection:
        return connection.execute("PRAGMA journal_mode").fetchone()[0]


@pytest.fixture
def copied(tmp_path):
    upgrade_store(str(tmp_path / "first.db"))
    with closing(sqlite3.connect(tmp_path / "first.db")) as connection:
        connection.execute("VACUUM INTO ?", [str(tmp_path / "copy.db")])
    assert journal_mode(tmp_path / "copy.db") == "delete"
    return tmp_path / "copy.db"


@pytest.mark.parametrize(("read_only", "expected"), [(False, "wal"), (True, "delete")])
def test_a_copy_is_switched_when_it_is_opened_for_writing(copied, read_only, expected):
    open_store(copied, create=False, read_only=read_only).close()
    assert journal_mode(copied) == expected


def test_a_copy_is_switched_by_an_upgrade_that_has_nothing_else_to_do(copied):
    upgrade_store(str(copied))
    assert journal_mode(copied) == "wal"


def test_a_copy_that_cannot_be_switched_opens_with_a_warning(copied, caplog):
    with closing(sqlite3.connect(copied, isolation_level=None)) as reader:
        reader.execute("BEGIN")
        reader.execute("SELECT * FROM events").fetchall()
        open_store(f"sqlite:///{copied}?timeout=0", create=False).close()
    assert "was not switched to WAL mode" in caplog.text


def test_a_store_from_alembic_is_switched_when_it_is_opened(tmp_path):
    configuration = Path(__file__).resolve().parents[2] / "alembic.ini"
    alembic(["-c", str(configuration), "-x", f"url={tmp_path}/g.db", "upgrade", "head"])
    open_store(tmp_path / "g.db", create=False).close()
    assert journal_mode(tmp_path / "g.db") == "wal"


@pytest.mark.skipif(os.uname().sysname != "Linux", reason="other systems refuse such a name")
def test_a_store_opens_under_a_path_that_is_not_utf8(tmp_path):
    path = tmp_path / os.fsdecode(b"caf\xe9.db")
    open_store(path, create=True).close()
    assert journal_mode(path) == "wal"


def write_pages(store, transactions):
    for _ in range(transactions):
        with store.write_transaction() as connection:
            connection.exec_driver_sql("CREATE TABLE IF NOT EXISTS filler (bytes)")
            connection.exec_driver_sql("INSERT INTO filler VALUES (zeroblob(1000000))")


@pytest.mark.parametrize("location", ["{}", "sqlite:///file:{}?uri=true"])
def test_the_write_ahead_log_stays_short(tmp_path, location):
    with closing(open_store(location.format(tmp_path / "g.db"), create=True, durable=False)) as store:
        write_pages(store, 30)
        assert 0 < Path(f"{tmp_path}/g.db-wal").stat().st_size < backend.WAL_LIMIT + 2_000_000


def test_the_write_ahead_log_stays_short_if_events_are_only_appended(tmp_path, monkeypatch):
    monkeypatch.setattr(backend, "WAL_LIMIT", 1_000_000)
    with closing(open_store(tmp_path / "g.db", create=True, durable=False)) as store:
        log = EventLog(store, "default", is_followed=True)
        for head, draft in enumerate(drafts(500)):
            log.append([draft], at=1, expected=head)
        assert 0 < Path(f"{tmp_path}/g.db-wal").stat().st_size < 2 * backend.WAL_LIMIT


def test_no_other_process_can_write_during_a_checkpoint(tmp_path):
    could_write = []

    def try_to_write(statement):
        if "wal_checkpoint" in statement:
            with closing(sqlite3.connect(tmp_path / "g.db", timeout=0)) as other:
                try:
                    could_write.append(bool(other.execute("BEGIN IMMEDIATE")))
                except sqlite3.OperationalError:
                    could_write.append(False)

    with closing(open_store(tmp_path / "g.db", create=True, durable=False)) as store:
        event.listen(store.engine, "checkout", lambda driver, *_: driver.set_trace_callback(try_to_write))
        write_pages(store, 12)
        with store.read_transaction() as connection:
            assert connection.exec_driver_sql("PRAGMA wal_autocheckpoint").scalar() == 0

    assert could_write == [False]
