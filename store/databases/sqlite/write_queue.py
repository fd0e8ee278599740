"""The queue in which the threads of this process wait to write to an SQLite file.

SQLite has no queue: a writer that finds the file locked sleeps for up to 100 ms, and tries again. Among busy
threads, it can miss every chance until its timeout. Source: `sqliteDefaultBusyCallback` in SQLite's main.c.
"""

import os
import sqlite3
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Final
from weakref import WeakValueDictionary

from sqlalchemy import Connection

from ganger.store.databases.sqlite.driver import driver_of
from ganger.store.databases.sqlite.error_codes import LOCKED_MESSAGE
from ganger.store.databases.sqlite.kept_connection import KeptConnection
from ganger.store.databases.sqlite.write_ahead_log import (
    WAL_LIMIT_KEY,
    WAL_PATH_KEY,
    checkpoint_under_write_lock,
)
from ganger.store.disks import size_of
from ganger.store.errors import StoreLocked
from ganger.store.fair_lock import FairLock
from ganger.store.patience import MIN_WAIT_S, SLACK_S, current_patience

_APPENDS_PER_CHECK: Final = 8
"""To read the size of the write-ahead log before each append would make small appends a tenth slower."""


class WriteQueue:
    """A first-come, first-served queue for the threads that write to one SQLite file."""

    def __init__(self) -> None:
        self._lock = FairLock()
        self._last_begin = 0.0
        self._is_writing = False
        self._writes_until_check = 0

    @contextmanager
    def write_transaction(self, kept: KeptConnection, where: str, timeout_s: float) -> Iterator[Connection]:
        """Begin a transaction after those of earlier threads.

        A thread waits as long as the queue moves. Raises StoreLocked if no write has begun for `timeout_s`.
        """
        patience, earliest_end = current_patience(), time.monotonic() + MIN_WAIT_S

        def seconds_left() -> float:
            return max(patience.seconds_left(timeout_s, self._last_begin), earliest_end - time.monotonic())

        if not self._lock.acquire(seconds_left):
            reason = (
                "is busy with a long write of this process: try again" if self._is_writing else LOCKED_MESSAGE
            )
            raise StoreLocked(f"the store {where} {reason}")
        try:
            connection = kept.take()
            try:
                driver = driver_of(connection)
                _begin_within(driver, max(seconds_left(), MIN_WAIT_S), timeout_s)
                self._checkpoint_if_due(connection)
                self._last_begin, self._is_writing = time.monotonic(), True
                yield connection
                if connection.in_transaction():  # SQLAlchemy knows of it only if it has run a statement
                    self._writes_until_check = 0  # this is more than an append, and can be of any size
                    connection.commit()
                elif driver.in_transaction:
                    driver.execute("COMMIT")  # `commit` would compile this statement each time
            except BaseException:
                with closing(connection):  # the pool rolls back what SQLAlchemy does not know of
                    connection.rollback()
                raise
            kept.put_back(connection)
        finally:
            self._is_writing = False
            self._lock.release()

    def _checkpoint_if_due(self, writer: Connection) -> None:
        if self._writes_until_check == 0:
            self._writes_until_check = _APPENDS_PER_CHECK
            if size_of(writer.info[WAL_PATH_KEY]) > writer.info[WAL_LIMIT_KEY]:
                checkpoint_under_write_lock(writer)
        self._writes_until_check -= 1


def _begin_within(driver: sqlite3.Connection, wait_s: float, timeout_s: float) -> None:
    """Lock the file. Wait for `wait_s`, in place of the connection's `timeout_s`."""
    if wait_s > timeout_s - SLACK_S:
        driver.execute("BEGIN IMMEDIATE")
        return
    driver.execute(f"PRAGMA busy_timeout = {round(wait_s * 1000)}")
    try:
        driver.execute("BEGIN IMMEDIATE")
    finally:
        driver.execute(f"PRAGMA busy_timeout = {round(timeout_s * 1000)}")


_queues: WeakValueDictionary[tuple[int, str], WriteQueue] = WeakValueDictionary()
_queues_lock = threading.Lock()


def write_queue_of(file: str) -> WriteQueue:
    """Return the write queue that all of this process's connections to an SQLite file share."""
    with _queues_lock:
        return _queues.setdefault((os.getpid(), os.path.realpath(file)), WriteQueue())
