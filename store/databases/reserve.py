"""Sets disk space aside beside an SQLite store, so that a prune still works when the volume is full.

A prune has to write before it can delete: SQLite's write-ahead log, and the state at which the log will
begin. So on a volume with little space, writers keep a file `STORE-reserve`. A prune empties that file, and
locks it so that no writer fills it again too early.
"""

import fcntl
import os
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from ganger.store.location import parse_location, sqlite_path

LITTLE_SPACE_BYTES: Final = 1 << 30
"""A store gets its reserve once its volume has less free space."""

MAX_RESERVE_BYTES: Final = 256 << 20
"""Enough for the write-ahead log, and for three copies of the largest state."""

_BLOCK_BYTES: Final = 1 << 20


class Reserve:
    """The reserve of the store at `store`. `wal_limit` is the most that the write-ahead log should hold."""

    def __init__(self, store: Path, wal_limit: int) -> None:
        self._store = store
        self._file = _reserve_file_of(store)
        self._most = MAX_RESERVE_BYTES
        with suppress(OSError):  # SQLite reports a folder that cannot be used
            self._most = min(self._most, shutil.disk_usage(store.parent).total // 4 or self._most)
        self.wal_limit = min(wal_limit, self._most // 8)

    def fill_if_needed(self) -> None:
        """Grow the reserve, but leave room for the write-ahead log. The store also works without it."""
        with suppress(OSError):
            free = shutil.disk_usage(self._file.parent).free
            room_for_wal = 2 * self.wal_limit
            if room_for_wal < free < LITTLE_SPACE_BYTES:
                wanted = min(self._most, 2 * room_for_wal + self._store.stat().st_size)
                self._grow(wanted, spare=free - room_for_wal)

    def _grow(self, wanted: int, *, spare: int) -> None:
        with open(self._file, "ab", buffering=0, opener=_open_privately) as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            missing = min(spare, wanted - os.fstat(file.fileno()).st_size)
            while missing > 0:  # a file system may store zeros in no space
                missing -= file.write(os.urandom(min(missing, _BLOCK_BYTES)))


@contextmanager
def release_reserve(location: str) -> Iterator[None]:
    """Free the space of a store's reserve during the context, if it has one."""
    url = parse_location(location)
    store = sqlite_path(url) if url.get_backend_name() == "sqlite" else None
    with ExitStack() as held:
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
