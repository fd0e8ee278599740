"""How an SQLite file is read on a read-only or full disk."""

import os
from pathlib import Path

from sqlalchemy import Connection, Engine, event

from ganger.store import errors
from ganger.store.databases.sqlite.write_ahead_log import has_commits_in_wal
from ganger.store.disks import is_disk_full


def is_write_protected(path: Path) -> bool:
    """Return whether the file or its folder is read-only for this user, or has no write bit at all."""
    file = path.resolve()
    return not all(os.access(each, os.W_OK) and each.stat().st_mode & 0o222 for each in (file, file.parent))


def uri_options_if_unwritable(path: Path) -> dict[str, str]:
    """Return the SQLite URI options to read a file on a read-only or full disk; empty if not needed.

    A reader in WAL mode needs the -wal and -shm files. If there are no commits in a -wal file, `path` has all
    events, and can be read without locks. Source: sqlite.org/wal.html, "Read-Only Databases".
    """
    has_commits = has_commits_in_wal(path)
    if is_write_protected(path):
        is_open = Path(f"{path}-wal").exists() and Path(f"{path}-shm").exists()
        return {"mode": "ro"} if has_commits or is_open else {"immutable": "1"}
    return {"immutable": "1"} if not has_commits and is_disk_full(path) else {}


def fail_if_file_changes(engine: Engine, path: Path) -> None:
    """Make transactions raise StoreLocked if a file that was opened as immutable has changed since.

    Such a file is read without locks and without its WAL, so a change makes the results wrong or stale.
    """
    opened = path.stat().st_mtime_ns
    message = f"the store {path} was changed while it was read: start ganger again"

    @event.listens_for(engine, "begin")
    def _check_wal_is_empty(_connection: Connection) -> None:
        if has_commits_in_wal(path):
            raise errors.StoreLocked(message)

    @event.listens_for(engine, "commit")
    def _check_mtime_unchanged(_connection: Connection) -> None:
        if path.stat().st_mtime_ns != opened:
            raise errors.StoreLocked(message)
