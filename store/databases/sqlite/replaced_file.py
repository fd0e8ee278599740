"""Notices that an SQLite file was removed or replaced. An open connection goes on with the old file.

SQLite finds the write-ahead log by the name of the database. The log of the old file would damage a new one,
and it has the last commits of the old one, so ganger neither uses nor deletes it. Source:
sqlite.org/howtocorrupt.html, "Unlinking or renaming a database file while in use".
"""

import os
from contextlib import suppress
from pathlib import Path

from sqlalchemy import Connection, Engine, event
from sqlalchemy.exc import InvalidatePoolError
from sqlalchemy.pool import ConnectionPoolEntry

from ganger.store.errors import NotAStore, StoreRemoved


class ReplacedFileGuard:
    """Stops pooled connections from using an SQLite file that was deleted or replaced."""

    def __init__(self, engine: Engine, path: Path) -> None:
        self.may_create = True
        self._path = str(path.resolve())
        self._wal_path = f"{self._path}-wal"
        self._file: int | None = None
        self._wal: int | None = None
        event.listen(engine, "do_connect", self._check_file_on_connect)
        event.listen(engine, "checkout", self._check_file_on_checkout)

    def current_inode(self) -> int | None:
        """Return the inode of the database file; None if the file is gone."""
        return _inode(self._path)

    def has_current_file(self, connection: Connection) -> bool:
        """Return whether the connection can be used again without the checks of a checkout."""
        opened: int = connection.info["file"]
        return self._wal is not None and opened == self.current_inode()

    def _check_file_on_connect(self, _dialect: object, record: ConnectionPoolEntry, *_: object) -> None:
        inode = self.current_inode()
        if inode != self._file and self._wal is not None:
            if self._wal == _inode(self._wal_path):
                raise NotAStore(
                    f"the store {self._path} was removed or replaced while in use, but not its -wal file: "
                    "stop ganger, move the -wal and -shm files away, and start it again"
                )
            self._wal = None
        if inode is None and not self.may_create:
            raise StoreRemoved(f"the store {self._path} was removed")
        if inode is None:
            # SQLite gives its other files the same mode, and reports a file that cannot be created.
            with suppress(OSError):
                Path(self._path).touch(0o600, exist_ok=False)
        record.info["file"] = inode

    def _check_file_on_checkout(
        self, _connection: object, record: ConnectionPoolEntry, _proxy: object
    ) -> None:
        inode = self.current_inode()
        if inode is None or record.info["file"] not in (None, inode):
            raise InvalidatePoolError
        record.info["file"], self.may_create = inode, False
        if inode != self._file or self._wal is None:
            self._file, self._wal = inode, _inode(self._wal_path)


def _inode(path: str) -> int | None:
    try:
        return os.stat(path).st_ino  # noqa: PTH116 — each read asks, and Path takes twice as long
    except OSError:
        return None
