"""Facts about the disk of a file: whether it is full, and whether it is on the network."""

import errno
import logging
import os
from functools import cache
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

NO_SPACE_ERRNOS: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
"""The errors of a write for which the disk, the quota or a limit of the process has no space."""

_NEEDED_BYTES: Final = 32 << 10
"""The size of the -shm file, which SQLite creates even to read."""

_MOUNTS: Final = Path("/proc/self/mountinfo")
_NETWORK_TYPES: Final = frozenset({
    "9p", "afs", "beegfs", "ceph", "ceph-fuse", "cifs", "gcsfuse", "glusterfs", "gpfs", "juicefs", "lustre",
    "nfs", "nfs4", "rclone", "s3fs", "smb3", "sshfs", "wekafs",
})  # fmt: skip

log = logging.getLogger("ganger.store")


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


@cache
def warn_once_of_network_disk(folder: Path) -> None:
    """Log a warning if `folder`, which has an SQLite store, is on a network file system."""
    if (kind := _file_system_type(folder)) in _NETWORK_TYPES:
        log.warning(
            "the store in %s is on a network file system (%s), where SQLite's locks are not safe and the"
            " store can be damaged: move it to a local disk, or use PostgreSQL",
            *(folder, kind),
        )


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
