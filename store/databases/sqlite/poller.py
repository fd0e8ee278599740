"""Changes of an SQLite file, found by polling.

`PRAGMA data_version` costs a few microseconds. Its value changes when another connection has committed.
"""

import socket
import sqlite3
import time
from collections.abc import Callable
from typing import Final

from ganger.store.change_feed import HEADS_SQL, Positions, wait_until_readable
from ganger.store.errors import StoreRemoved

MIN_POLL_S: Final = 0.01
MAX_POLL_S: Final = 0.1
"""How often the file is checked: often after a change, then less and less often."""


class FilePoller:
    """Detects commits to an SQLite file, or its replacement, by polling on a dedicated connection."""

    def __init__(self, connection: sqlite3.Connection, file: Callable[[], object] = lambda: None) -> None:
        self._file, self._opened = file, file()
        self._connection = connection
        self._version: int | None = None
        self._pause_s = MIN_POLL_S
        self._due = 0.0

    def wait(self, woken: socket.socket) -> Positions:
        wait_until_readable([woken], self._due - time.monotonic())
        if time.monotonic() < self._due:
            return []
        if self._file() != self._opened:
            raise StoreRemoved("the file of the store was removed or replaced")
        (version,) = self._connection.execute("PRAGMA data_version").fetchone()
        changed = version != self._version
        self._version = version
        self._pause_s = MIN_POLL_S if changed else min(self._pause_s * 1.1, MAX_POLL_S)
        self._due = time.monotonic() + self._pause_s
        return self._connection.execute(HEADS_SQL).fetchall() if changed else []

    def close(self) -> None:
        self._connection.close()
