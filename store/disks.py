"""Facts about the disk of a file: whether it is full, and whether it is on the network."""

import errno
import os
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

from sqlalchemy import URL

from ganger.store.location import ONE_HOST, sqlite_path

NO_SPACE_ERRNOS: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
"""The errors of a write for which the disk, the quota or a limit of the process has no space."""

_NEEDED_BYTES: Final = 32 << 10
"""The size of the -shm file, which SQLite creates even to read."""

_MOUNTS: Final = Path("/proc/self/mountinfo")
_NETWORK_TYPES: Final = frozenset({
    "9p", "afs", "beegfs", "ceph", "ceph-fuse", "cifs", "gcsfuse", "glusterfs", "gpfs", "juicefs", "lustre",
    "nfs", "nfs4", "rclone", "s3fs", "smb3", "sshfs", "wekafs",
})  # fmt: skip


def is_disk_full(file: Path) -> bool:
    """Return True if a small file does not fit beside `file`.

    It tries to write one, since the free space of a disk does not show quotas and limits of the process.
    """
    try:
        with TemporaryFile(dir=file.resolve().parent) as trial:
            trial.write(os.urandom(_NEEDED_BYTES))  # a file system may store zeros in no space
    except OSError as error:
        return error.errno in NO_SPACE_ERRNOS
    return False


def unsafe_file_system_of(url: URL) -> str | None:
    """Return the type of an SQLite store's file system if it is on the network, and may be shared.

    The processes of a store coordinate through shared memory, which does not reach other machines. Source:
    sqlite.org/wal.html, "Overview".
    """
    path = sqlite_path(url)
    if path is None or url.query.get(ONE_HOST) == "true":
        return None
    kind = _file_system_type(path.resolve().parent)
    return kind if kind in _NETWORK_TYPES else None


def _file_system_type(folder: Path) -> str | None:
    """Return the type of the mount that has `folder`; None if it is not known, as on macOS."""
    try:
        device, mounts = folder.stat().st_dev, _MOUNTS.read_text(errors="replace")
    except OSError:
        return None
    for line in mounts.splitlines():
        mount, _, file_system = line.partition(" - ")
        if f"{os.major(device)}:{os.minor(device)}" in mount.split()[2:3]:
            return file_system.split()[0].removeprefix("fuse.")
    return None


def size_of(path: str) -> int:
    try:
        return os.stat(path).st_size  # noqa: PTH116 — each write asks, and Path takes twice as long
    except FileNotFoundError:
        return 0
