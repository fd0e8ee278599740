"""Writing files as a whole or not at all."""

import errno
import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from ganger.cli.errors import CannotDo
from ganger.store.disks import NO_SPACE_ERRNOS, is_disk_full
from ganger.store.location import is_sqlite_file


@contextmanager
def write_atomically(file: Path, *, private: bool = False) -> Iterator[Path]:
    """Yield a temporary path to write to; on success it is synced to disk and replaces `file`.

    If `private` is set, only the owner can read the file. For a symlink, its target is replaced. A device or
    pipe is written directly. Raises CannotDo if `file` is a folder, a database, or being written by another
    process, and OSError with the file's name.
    """
    if file.is_dir():
        raise CannotDo(f"{file} is a folder: give the name of a file")
    if file.exists() and not file.is_file():
        try:
            yield file
        except OSError as error:
            if error.errno == errno.ENOSPC and error.filename is None:
                error.filename = str(file)
            raise
        return
    if is_sqlite_file(file):  # a wrong argument must not destroy a store
        raise CannotDo(f"{file} is a database: give another file name")
    target = file.resolve()
    part = target.with_name(f".part-{file.name}")  # the ending of the given name decides on compression
    try:
        descriptor = _open_with_exclusive_lock(part)
        try:
            os.ftruncate(descriptor, 0)
            if private:
                os.fchmod(descriptor, 0o600)
            yield part
            os.fsync(descriptor)
            part.replace(target)
        except BaseException as error:
            # An error of `write` names no file, and may be that of a temporary file on another disk.
            if isinstance(error, OSError) and error.errno in NO_SPACE_ERRNOS and is_disk_full(part):
                error.filename = error.filename or str(file)
            part.unlink(missing_ok=True)
            raise
        finally:
            os.close(descriptor)
    except BlockingIOError as error:
        raise CannotDo(f"{file} is being written by another process") from error
    except OSError as error:
        if error.filename == str(part):
            error.filename = str(file)
        raise
    _fsync_folder(target.parent)


def _open_with_exclusive_lock(part: Path) -> int:
    """Open or create a temporary file, lock it against other processes, and return its descriptor.

    The file may be there from a process that was killed. Raises BlockingIOError if another process has the
    lock.
    """
    while True:
        descriptor = os.open(part, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o666)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with suppress(FileNotFoundError):
                if os.path.samestat(part.stat(), os.fstat(descriptor)):
                    return descriptor
        except BaseException:
            os.close(descriptor)
            raise
        os.close(descriptor)  # its writer has just finished and renamed it


def _fsync_folder(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
