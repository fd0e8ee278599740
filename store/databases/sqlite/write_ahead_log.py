"""The write-ahead log, which has each commit until a checkpoint copies it into the file."""

import sqlite3
import time
from contextlib import suppress
from pathlib import Path

from sqlalchemy import Connection, Engine
from sqlalchemy.exc import OperationalError

from ganger.store.databases.sqlite.driver import BEGIN_OPTION, driver_of
from ganger.store.disks import size_of

PAGE_SIZE = 8192
"""Bytes. With 4096, lines of more than a kilobyte cost twice the writes; larger gains nothing."""

WAL_LIMIT = 8 << 20
"""A write-ahead log of more bytes is copied into the file, and then shrinks to this size. It goes on growing
during a long read, such as a backup."""
CHECKPOINT_DELAY_S = 2.0
"""So long after a write, it is copied into the file itself. So the file of an idle store has all events."""
_RETRY_S = 0.01

WAL_PATH_KEY = "ganger_wal_path"
"""Key in the `info` of a connection: the path of its write-ahead log."""
WAL_LIMIT_KEY = "ganger_wal_limit"
"""Key in the `info` of a connection: WAL_LIMIT, or less on a small volume."""


def use_write_ahead_log(engine: Engine) -> None:
    """Switch an SQLite file to WAL mode, in which readers do not block writers. A new file gets PAGE_SIZE."""
    with engine.execution_options(**{BEGIN_OPTION: ""}).connect() as connection:
        if connection.exec_driver_sql("PRAGMA journal_mode").scalar_one() == "wal":
            return
        connection.exec_driver_sql(f"PRAGMA page_size = {PAGE_SIZE}")
        waits_ms = connection.exec_driver_sql("PRAGMA busy_timeout").scalar_one()
        until = time.monotonic() + waits_ms / 1000
        while True:  # SQLite does not wait for another writer here, as it does in other statements
            try:
                connection.exec_driver_sql("PRAGMA journal_mode = WAL")
                return
            except OperationalError as error:
                is_busy = getattr(error.orig, "sqlite_errorcode", 0) & 0xFF == sqlite3.SQLITE_BUSY
                if not is_busy or time.monotonic() >= until:
                    raise
            time.sleep(_RETRY_S)


def has_commits_in_wal(path: Path) -> bool:
    return size_of(f"{path}-wal") > 0


def checkpoint_under_write_lock(writer: Connection) -> None:
    """Copy the write-ahead log into the file, while `writer` keeps other writers out. Then begin again.

    SQLite's automatic checkpoint runs without that lock. Up to 3.51.2, it can miss that another process has
    just started the log again, and later skip committed pages. Source: sqlite.org/wal.html, "The WAL-Reset
    Bug". Only a transaction that begins after the checkpoint can start the log again.

    If the file cannot grow, the log keeps the pages, and may still have room for a prune.
    """
    with suppress(sqlite3.OperationalError):  # `SQLite._checkpoint_and_reserve` reports it after the write
        copy_wal_into_file(writer)
    driver_of(writer).execute("ROLLBACK")
    driver_of(writer).execute("BEGIN IMMEDIATE")


def restart_wal(writer: Connection) -> bool:
    """Try to leave only one page in the write-ahead log, and commit. Return whether that has worked.

    After a checkpoint, the next commit starts the log again, and cuts its file to `journal_size_limit`.
    A reader of the log prevents that. `wal_checkpoint(TRUNCATE)` would wait for readers while it blocks all
    writers, and can fall back to a checkpoint without the write lock.
    """
    checkpoint_under_write_lock(writer)
    driver = driver_of(writer)
    (page_bytes,) = driver.execute("PRAGMA page_size").fetchone()
    (version,) = driver.execute("PRAGMA user_version").fetchone()
    driver.execute("PRAGMA journal_size_limit = 0")
    try:
        driver.execute(f"PRAGMA user_version = {version}")  # a write that changes nothing
        driver.execute("COMMIT")
    finally:
        driver.execute(f"PRAGMA journal_size_limit = {writer.info[WAL_LIMIT_KEY]}")
    return size_of(writer.info[WAL_PATH_KEY]) < 2 * int(page_bytes)


def copy_wal_into_file(writer: Connection) -> bool:
    """Return whether all was copied. Readers of an older state can prevent that."""
    with writer.engine.connect() as other:
        is_busy, pages, copied = driver_of(other).execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
        return not is_busy and pages == copied
