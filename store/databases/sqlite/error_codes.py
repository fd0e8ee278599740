"""Turns the errors of SQLite into those of the store."""

import sqlite3
from pathlib import Path
from typing import Final

from ganger.store import errors
from ganger.store.databases.sqlite.write_ahead_log import has_commits_in_wal
from ganger.store.disks import is_disk_full

LOCKED_MESSAGE: Final = "is locked by another process or connection: try again"
"""SQLite does not report who has the lock."""

NOT_UTF8 = "Could not decode to UTF-8"

_ERRORS: dict[int, tuple[type[errors.StoreError], str]] = {
    sqlite3.SQLITE_BUSY: (errors.LockTimeout, LOCKED_MESSAGE),
    sqlite3.SQLITE_LOCKED: (errors.StoreLocked, "is locked by another connection: try again"),
    sqlite3.SQLITE_READONLY: (
        errors.StoreReadOnly,
        "is read-only: check the permissions of the file and its folder",
    ),
    sqlite3.SQLITE_FULL: (errors.StoreFull, "has no space left: the disk or quota is full, free some space"),
    sqlite3.SQLITE_CANTOPEN: (
        errors.StoreUnavailable,
        (
            "cannot be opened: check that its folder exists, and the permissions of both; if it has a"
            " -wal file in a read-only folder, copy both files to another folder"
        ),
    ),
    sqlite3.SQLITE_PERM: (errors.StoreUnavailable, "cannot be opened: check its permissions"),
    sqlite3.SQLITE_NOTADB: (
        errors.NotAStore,
        "is not an SQLite database: check the path",
    ),
    sqlite3.SQLITE_CORRUPT: (errors.StoreDamaged, "is damaged: restore it from a backup or an exported log"),
    sqlite3.SQLITE_IOERR: (
        errors.StoreUnavailable,
        "cannot be read or written: check the disk, it reports an error",
    ),
}
_MAYBE_DISK_FULL = (sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN)
"""The errors that SQLite reports if it cannot create or extend the -shm or -wal file."""


def translate_error(error: Exception, where: str, path: Path | None, *, read_only: bool) -> errors.StoreError:
    cause = getattr(error, "orig", error)
    code = getattr(cause, "sqlite_errorcode", 0) & 0xFF  # the low byte is the primary result code
    if code in _MAYBE_DISK_FULL and path and is_disk_full(path):
        code = sqlite3.SQLITE_FULL
    if code in _ERRORS:
        kind, text = _ERRORS[code]
        if kind is errors.StoreFull and read_only and path and has_commits_in_wal(path):
            text += f", or read a copy of it and of {path}-wal on another disk"
        return kind(f"the store {where} {text} ({cause})")
    if NOT_UTF8 in str(cause):  # raised by sqlite3 itself, without a code
        return errors.StoreDamaged(f"the store {where} is damaged: it contains text that is not UTF-8")
    return errors.StoreError(f"the store {where} reported an error: {cause}")
