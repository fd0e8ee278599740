"""The queue in which the threads of this process wait to write to an SQLite file.

SQLite has no queue: a writer that finds the file locked sleeps for up to 100 ms, and tries again. Among busy
threads, it can miss every chance until its timeout. Source: `sqliteDefaultBusyCallback` in SQLite's main.c.
"""

import os
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final
from weakref import WeakValueDictionary

from sqlalchemy import Connection, Engine

from ganger.store.errors import StoreLocked
from ganger.store.fair_lock import FairLock

LOCKED: Final = "is locked by another process or connection: try again"
"""SQLite does not tell who has the lock."""


class WriteQueue:
    """Lets threads write in the order in which they came."""

    def __init__(self) -> None:
        self._lock = FairLock()
        self._last_begin = 0.0
        self._is_writing = False

    @contextmanager
    def writing(self, engine: Engine, where: str, timeout_s: float) -> Iterator[Connection]:
        """Begin a transaction of `engine` after those of earlier threads.

        A thread waits as long as the queue moves. Raises StoreLocked if no write has begun for `timeout_s`.
        """
        arrival = time.monotonic()
        if not self._lock.acquire(lambda: max(arrival, self._last_begin) + timeout_s - time.monotonic()):
            reason = "is busy with a long write of this process: try again" if self._is_writing else LOCKED
            raise StoreLocked(f"the store {where} {reason}")
        try:
            with engine.begin() as connection:
                self._last_begin, self._is_writing = time.monotonic(), True
                yield connection
        finally:
            self._is_writing = False
            self._lock.release()


_queues: WeakValueDictionary[tuple[int, str], WriteQueue] = WeakValueDictionary()
_queues_lock = threading.Lock()


def write_queue_of(file: str) -> WriteQueue:
    """Return this process's queue for `file`, which it may have opened several times."""
    with _queues_lock:
        return _queues.setdefault((os.getpid(), os.path.realpath(file)), WriteQueue())
