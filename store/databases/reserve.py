"""Sets disk space aside beside an SQLite store, so that a prune still works when the volume is full.

A prune has to write before it can delete: SQLite's write-ahead log, and the state at which the log will
begin. So on a volume with little space, writers keep a file `STORE-reserve`, which other programs cannot
take. A prune empties that file, and locks it so that no writer fills it again too early. Only a prune may
let the store grow into that space.
"""

import fcntl
import os
import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path
from typing import Final

from ganger.store.disks import size_of
from ganger.store.errors import StoreUnavailable
from ganger.store.location import parse_location, sqlite_path

LITTLE_SPACE_BYTES: Final = 1 << 30
"""A store gets its reserve once its volume has less free space."""

MAX_RESERVE_BYTES: Final = 256 << 20
"""Enough for the write-ahead log, and for three copies of the largest state."""

_BLOCK_BYTES: Final = 1 << 20

_is_released: Final = ContextVar("is_released", default=False)


class Reserve:
    """The reserve of the store at `store`. `wal_limit` is the most that the write-ahead log should hold."""

    def __init__(self, store: Path, wal_limit: int) -> None:
        self._store = store
        self._file = _reserve_file_of(store)
        self._most = MAX_RESERVE_BYTES
        with suppress(OSError):  # SQLite reports a folder that cannot be used
            self._most = min(self._most, shutil.disk_usage(store.parent).total // 4 or self._most)
        self.wal_limit = min(wal_limit, self._most // 8)
        self._has_seen_little_space = False

    def fill_if_needed(self) -> None:
        """Grow the reserve, but leave room for the write-ahead log. The store also works without it."""
        with suppress(OSError):
            volume = shutil.disk_usage(self._file.parent)
            if volume.total and volume.free < LITTLE_SPACE_BYTES:
                self._has_seen_little_space = True
                self._grow(self._wanted_bytes(), spare=volume.free - 2 * self.wal_limit)

    def limit_growth(self, writer: sqlite3.Connection) -> None:
        """Make a write fail if the store would need the reserve. It can still reuse the pages of old rows."""
        if self._has_seen_little_space:
            (page_bytes,) = writer.execute("PRAGMA page_size").fetchone()
            pages = max(1, self.max_store_bytes() // page_bytes)
            writer.execute(f"PRAGMA max_page_count = {pages}").fetchall()

    def has_room_to_overwrite(self) -> bool:
        """Return whether the write-ahead log has room for zeros in all pages that a write may free."""
        stored = size_of(str(self._store)) + size_of(f"{self._store}-wal")
        return _free_bytes(self._file.parent) >= min(LITTLE_SPACE_BYTES, 2 * stored)

    def max_store_bytes(self) -> int:
        """Return the size to which this thread may let the store's file grow. Raises StoreUnavailable."""
        own = sum(size_of(f"{self._store}{ending}") for ending in ("", "-wal", "-reserve"))
        room_for_wal = min(2 * self.wal_limit, size_of(str(self._store)))
        held_back = 0 if _is_released.get() else self._wanted_bytes() + room_for_wal
        return _free_bytes(self._file.parent) + own - held_back

    def _wanted_bytes(self) -> int:
        return min(self._most, 2 * size_of(str(self._store)) + _BLOCK_BYTES)

    def _grow(self, wanted: int, *, spare: int) -> None:
        with open(self._file, "ab", buffering=0, opener=_open_privately) as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            missing = min(spare, wanted - os.fstat(file.fileno()).st_size)
            while missing > 0:  # a file system may store zeros in no space
                missing -= file.write(os.urandom(min(missing, _BLOCK_BYTES)))


@contextmanager
def release_reserve(location: str) -> Iterator[None]:
    """Let this thread use the space of a store's reserve during the context."""
    url = parse_location(location)
    store = sqlite_path(url) if url.get_backend_name() == "sqlite" else None
    with ExitStack() as held:
        held.callback(_is_released.reset, _is_released.set(True))
        if store is not None:
            with suppress(OSError):  # the prune may not need it, and says so if it lacks space
                file = held.enter_context(open(_reserve_file_of(store), "r+b", opener=_open_privately))
                fcntl.flock(file, fcntl.LOCK_SH)
                file.truncate(0)
        yield


def _reserve_file_of(store: Path) -> Path:
    return Path(f"{os.path.realpath(store)}-reserve")


def _open_privately(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NOFOLLOW, 0o600)


def _free_bytes(folder: Path) -> int:
    try:
        return shutil.disk_usage(folder).free
    except OSError as error:
        raise StoreUnavailable(
            f"the folder {folder} of the store cannot be read: {error.strerror}"
        ) from error
