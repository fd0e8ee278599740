"""Checks in a thread whether a store can be used, so that health endpoints answer at once."""

import logging
import time
from collections.abc import Callable
from threading import Event, Thread
from typing import Final

from sqlalchemy import select

from ganger.store.databases.queries import fetch_rows
from ganger.store.engine import Store
from ganger.store.errors import StoreUnavailable
from ganger.store.stream_reader import STREAM_ID
from ganger.store.tables import streams

CHECK_INTERVAL_S: Final = 5.0

CHECK_TIMEOUT_S: Final = 15.0

log = logging.getLogger("ganger.store")


class HealthChecker:
    """Runs a health check periodically in a background thread, and remembers its latest error.

    `check` raises an error on failure. `steady` is a monotonic clock in seconds.
    """

    def __init__(self, check: Callable[[], None], *, steady: Callable[[], float] = time.monotonic) -> None:
        self._check = check
        self._steady = steady
        self._found: Exception | None = None
        self._checked = steady()
        self._closed = Event()
        self._thread = Thread(target=self._check_loop, name="store-health", daemon=True)
        self._thread.start()

    @property
    def current_error(self) -> Exception | None:
        """The current error, None if there is none. Never waits for the store."""
        silent = self._steady() - self._checked
        if self._found is None and silent > CHECK_TIMEOUT_S:
            return StoreUnavailable(f"the store has not answered for {silent:.0f} s")
        return self._found

    def close(self) -> None:
        """Stop the thread, after its current check."""
        self._closed.set()
        self._thread.join()

    def _check_loop(self) -> None:
        while True:
            before, self._found = self._found, self._run_check_and_catch_error()
            self._checked = self._steady()
            if self._found is not None and before is None:
                log.error("the store cannot be used: %s", self._found)
            elif self._found is None and before is not None:
                log.warning("the store can be used again")
            if self._closed.wait(CHECK_INTERVAL_S):
                return

    def _run_check_and_catch_error(self) -> Exception | None:
        try:
            self._check()
        except Exception as error:  # noqa: BLE001 — after any error, the store cannot be used
            return error
        return None


def check_readable(store: Store) -> None:
    with store.read_transaction() as connection:
        fetch_rows(connection, STREAM_ID, stream="")


def check_writable(store: Store) -> None:
    """Raise StoreError if `store` cannot be written now. Changes nothing."""
    with store.write_transaction() as connection:  # this changes no row, but needs the right to write
        connection.execute(select(streams.c.id).where(streams.c.id == 0).with_for_update())
