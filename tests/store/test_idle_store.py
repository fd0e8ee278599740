"""The file of an idle SQLite store has all its events, without its write-ahead log."""

import subprocess
from contextlib import closing

from ganger.store.databases import sqlite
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
    monkeypatch.setattr(sqlite, "CHECKPOINT_DELAY_S", 0.01)
    tries = []
    copy = sqlite._copy_wal_into_file
    monkeypatch.setattr(sqlite, "_copy_wal_into_file", lambda writer: tries.append(copy(writer)) or tries[-1])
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
