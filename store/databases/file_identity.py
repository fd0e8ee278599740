"""Notices that an SQLite file was removed or replaced. An open connection goes on with the old file.

SQLite finds the write-ahead log by the name of the database. The log of the old file would damage a new one,
and it has the last commits of the old one, so ganger neither uses nor deletes it.
Source: sqlite.org/howtocorrupt.html, "Unlinking or renaming a database file while in use".
"""

from pathlib import Path

from sqlalchemy import Engine, event
from sqlalchemy.exc import InvalidatePoolError
from sqlalchemy.pool import ConnectionPoolEntry

from ganger.store.errors import NotAStore, StoreRemoved


class FileIdentity:
    """Makes each transaction of `engine` use the file that is at `path` now."""

    def __init__(self, engine: Engine, path: Path) -> None:
        self.may_create = True
        self._path = path.resolve()
        self._wal_path = Path(f"{self._path}-wal")
        self._file: int | None = None
        self._wal: int | None = None
        event.listen(engine, "do_connect", self._connecting)
        event.listen(engine, "checkout", self._checked_out)

    def current(self) -> int | None:
        """The inode of the file; None if there is no file."""
        return _inode(self._path)

    def _connecting(self, _dialect: object, record: ConnectionPoolEntry, *_: object) -> None:
        found = self.current()
        if found != self._file and self._wal is not None:
            if self._wal == _inode(self._wal_path):
                raise NotAStore(
                    f"the store {self._path} was removed or replaced while in use, but not its -wal file: "
                    "stop ganger, move the -wal and -shm files away, and start it again"
                )
            self._wal = None
        if found is None and not self.may_create:
            raise StoreRemoved(f"the store {self._path} was removed")
        record.info["file"] = found

    def _checked_out(self, _connection: object, record: ConnectionPoolEntry, _proxy: object) -> None:
        found = self.current()
        if found is None or record.info["file"] not in (None, found):
            raise InvalidatePoolError
        record.info["file"], self.may_create = found, False
        if found != self._file or self._wal is None:
            self._file, self._wal = found, _inode(self._wal_path)


def _inode(path: Path) -> int | None:
    try:
        return path.stat().st_ino
    except OSError:
        return None
