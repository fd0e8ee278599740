"""Watches how much room a store has left, and warns well before it is full."""

import logging
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from threading import Event, Thread
from typing import Final, NamedTuple

from ganger.store.databases.sqlite.backend import SQLite
from ganger.store.engine import Store
from ganger.store.errors import StoreError
from ganger.store.location import sqlite_path

LOW_SHARE: Final = 0.2
"""A store is low on space if less of its capacity is free. The alert rules have the same limit."""

SMALL_VOLUME_BYTES: Final = 5 << 30
"""Up to this size, a whole volume counts as the capacity, even if other files fill it."""

CHECK_INTERVAL_S: Final = 10.0
_CHECKS_PER_WARNING: Final = 360

log = logging.getLogger("ganger.store")


class StoreSpace(NamedTuple):
    """Bytes. `free` and `capacity` are None for a database whose disk ganger cannot see."""

    used: int
    free: int | None = None
    capacity: int | None = None

    @property
    def free_share(self) -> float | None:
        return None if self.free is None or not self.capacity else self.free / self.capacity


def measure_space(store: Store, limit: int | None = None) -> StoreSpace:
    """Return the room of a store that may grow to `limit` bytes. Raises StoreError and OSError."""
    with store.read_transaction() as connection:
        disk = store.backend.disk_usage(connection, by_table=False)
    reusable = disk.free or 0
    used = disk.total - reusable
    bounds = [] if limit is None else [StoreSpace(used, max(0, limit - used), limit)]
    if isinstance(store.backend, SQLite) and (path := sqlite_path(store.url)):
        volume, reserve = shutil.disk_usage(path), store.backend.reserve
        growth = volume.free if reserve is None else max(0, reserve.max_store_bytes() - disk.total)
        free = growth + reusable
        bounds.append(StoreSpace(used, free, max(used + free, min(volume.total, SMALL_VOLUME_BYTES))))
    return min(bounds, key=lambda each: each.free_share or 0, default=StoreSpace(used))


class SpaceWatch:
    """`latest` is the last measurement, so that metrics need not wait for the store."""

    def __init__(self, store: Store, limit: int | None = None) -> None:
        self.latest: StoreSpace | None = None
        self._store = store
        self._limit = limit
        self._low_checks = 0

    def check(self) -> None:
        """Measure the store. While it is low on space, warn once an hour."""
        try:
            space = self.latest = measure_space(self._store, self._limit)
        except (StoreError, OSError) as error:  # the writer reports a store that fails
            log.debug("the store was not measured: %s", error)
            return
        if space.free is None or space.free_share is None or space.free_share >= LOW_SHARE:
            self._low_checks = 0
            return
        if self._low_checks % _CHECKS_PER_WARNING == 0:
            log.warning(
                "the store %s has only %s MB left (%d%%). When it is full, ganger cannot record or bind: "
                "enlarge its volume, or delete old events with `ganger log prune` or --retain",
                *(self._store.where, f"{space.free / 1e6:,.1f}", 100 * space.free_share),
            )
        self._low_checks += 1


@contextmanager
def watch_space(store: Store, limit: int | None = None) -> Iterator[SpaceWatch]:
    """Check the store's room at once, and then regularly in a thread."""
    watch, stopping = SpaceWatch(store, limit), Event()

    def check_regularly() -> None:
        while not stopping.wait(CHECK_INTERVAL_S):
            watch.check()

    watch.check()
    thread = Thread(target=check_regularly, name="store-space", daemon=True)
    thread.start()
    try:
        yield watch
    finally:
        stopping.set()
        thread.join(timeout=1)  # a store that hangs must not delay the end
