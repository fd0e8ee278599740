"""The file of an idle SQLite store has all its events, without its write-ahead log."""

import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

from ganger.store.databases.sqlite import backend
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from support.stores.drafts import drafts
from support.stores.waiting import wait_for


def events_in_copy(path):
    copy = path.with_name("copy.db")
    subprocess.run(["cp", path, copy], check=True)  # to close the file in this process would drop its locks
    with closing(open_store(copy, create=False, read_only=True)) as store:
        return EventLog(store, "default").head().position


def test_an_open_store_fills_its_file_once_no_reader_needs_the_old_state(sqlite_path, monkeypatch):
    monkeypatch.setattr(backend, "CHECKPOINT_DELAY_S", 0.01)
    tries = []
    copy = backend.copy_wal_into_file
    monkeypatch.setattr(backend, "copy_wal_into_file", lambda writer: tries.append(copy(writer)) or tries[-1])
    with closing(open_store(sqlite_path, create=False)) as store:
        log = EventLog(store, "default")
        with log.consistent_view() as old:
            assert old.head().position == 0
            log.append(drafts(21), at=1)
            wait_for(lambda: False in tries)
        wait_for(lambda: tries[-1])
        assert events_in_copy(sqlite_path) == 21


def test_a_writer_that_ends_beside_a_reader_fills_the_file(sqlite_path):
    with closing(open_store(sqlite_path, create=False, read_only=True)):
        with closing(open_store(sqlite_path, create=False)) as writer:
            EventLog(writer, "default").append(drafts(21), at=1)
        assert events_in_copy(sqlite_path) == 21


def test_a_failed_checkpoint_is_logged_once_and_tried_again(sqlite_path, monkeypatch, caplog):
    monkeypatch.setattr(backend, "CHECKPOINT_DELAY_S", 0.01)
    failures, tries, copy = [sqlite3.OperationalError("disk I/O error")] * 3, [], backend.copy_wal_into_file

    def copy_on_bad_disk(writer):
        if failures:
            raise failures.pop()
        tries.append(copy(writer))
        return tries[-1]

    monkeypatch.setattr(backend, "copy_wal_into_file", copy_on_bad_disk)
    with closing(open_store(sqlite_path, create=False)) as store:
        EventLog(store, "default").append(drafts(21), at=1)
        wait_for(lambda: True in tries)
        assert events_in_copy(sqlite_path) == 21
    (message,) = caplog.messages
    assert "disk I/O error" in message
    assert f"{sqlite_path}-wal" in message


def test_a_writer_whose_file_cannot_grow_says_so_when_it_ends(sqlite_path):
    with closing(open_store(sqlite_path, create=False)) as store:
        EventLog(store, "default").append(drafts(2000), at=1)
    program = f"""
import os, resource, signal
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from support.stores.drafts import drafts
signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
resource.setrlimit(resource.RLIMIT_FSIZE, (os.path.getsize({str(sqlite_path)!r}),) * 2)
store = open_store({str(sqlite_path)!r}, create=False)
EventLog(store, "other").append(drafts(200), at=1)
store.close()
"""
    tests = Path(__file__).parents[1]
    ended = subprocess.run(
        [sys.executable, "-c", program], cwd=tests, capture_output=True, text=True, check=True
    )

    assert f"{sqlite_path}-wal" in ended.stderr
    with closing(open_store(sqlite_path, create=False)) as store:
        assert EventLog(store, "other").head().position == 200


def test_a_checkpoint_waits_for_another_writer_without_a_warning(sqlite_path, caplog):
    with closing(open_store(f"sqlite:///{sqlite_path}?timeout=0.01", create=False)) as store:
        EventLog(store, "default").append(drafts(21), at=1)
        with closing(sqlite3.connect(sqlite_path, isolation_level=None)) as other:
            other.execute("BEGIN IMMEDIATE")
            store.close()
    assert not caplog.messages
