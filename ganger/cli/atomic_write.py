"""Writes files as a whole or not at all, and decides what becomes of an old file of the same name.

An input or a store is never written over. Any other file is dropped only if it is empty, or if it is of the
same kind and its writer sees no reason to keep it. Otherwise it gets another name.
"""

import errno
import fcntl
import filecmp
import os
import stat
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import Final

import click

from ganger.cli.file_kinds import FileKind, name_kind_of
from ganger.questions.errors import CannotDo
from ganger.questions.notes import warn
from ganger.questions.settings import STDIO_PATH, Settings
from ganger.store.disks import NO_SPACE_ERRNOS, is_disk_full
from ganger.store.location import is_sqlite_file
lazy from ganger.sources.api_server.kubeconfig import kubeconfig_files

_SQLITE_COMPANIONS: Final = ("-wal", "-shm", "-journal", "-reserve")
"""The endings of the files that belong to an SQLite store. They can have its newest events."""


@contextmanager
def write_atomically(
    file: Path, kind: FileKind, reason_to_keep: Callable[[Path], str | None] = lambda _new: None
) -> Iterator[Path]:
    """Yield a temporary path to write to; on success it is synced to disk and replaces `file`.

    If the old file is of this kind, `reason_to_keep` gets the complete new file. It returns the words that
    follow the old file's name in a warning, or None to drop that file. It may also raise an error to refuse.

    For a symlink, its target is replaced. A device or pipe is written directly. Raises CannotDo if `file` is
    a folder, is being written by another process, or fails `protect_inputs_and_stores`. Raises OSError with
    the file's name.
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
    protect_inputs_and_stores(file)
    target = _real_path(file)
    part = _part_file_of(file)
    try:
        descriptor = _create_with_exclusive_lock(part, _mode_of_new_file(file, kind))
        try:
            yield part
            os.fsync(descriptor)
            if file.exists():
                _succeed_old_file(file, part, kind, reason_to_keep)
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


def protect_inputs_and_stores(file: Path, inputs: Iterable[Path] = (), *, content: str = "output") -> None:
    """Raise CannotDo if writing `file` would destroy a store, or a file that the running command reads.

    The files of the shared options are known here. A command that reads other files or folders gives them as
    `inputs`, before it begins its work.
    """
    if file.exists() and not file.is_file():
        return
    sources = [*inputs, *_files_of_shared_options()]
    for written in (file, _part_file_of(file)):
        if _is_file_of_database(written):
            raise CannotDo(f"{written} is a database: give another file name")
        if any(_is_read_from(source, written) for source in sources):
            raise CannotDo(f"{written} is also the input: write the {content} to another file")


def _mode_of_new_file(file: Path, kind: FileKind) -> int:
    """Return the mode before the umask. It lets no one else read who cannot read the old file."""
    mode = 0o600 if kind.is_private else 0o666
    return mode & (file.stat().st_mode | 0o600) if file.exists() else mode


def _succeed_old_file(
    old: Path, new: Path, kind: FileKind, reason_to_keep: Callable[[Path], str | None]
) -> None:
    """Give `new` the permissions of an old file of its kind, and keep the old file if it is not outdated."""
    is_empty = old.stat().st_size == 0
    if is_empty or kind.includes(old):
        reason = None if is_empty else reason_to_keep(new)
        _copy_permissions(old.stat(), new)
    else:
        reason = f"is {name_kind_of(old)}"
    if reason is not None:
        warn(f"the old {old} {reason}, so it is kept as {_keep_old_file(old)}")


def _copy_permissions(old: os.stat_result, new: Path) -> None:
    for owner, group in ((-1, old.st_gid), (old.st_uid, -1)):
        with suppress(OSError):  # only root may give a file away, and a user only to the user's own groups
            os.chown(new, owner, group)
    now, mode = new.stat(), stat.S_IMODE(old.st_mode)
    if now.st_gid != old.st_gid:
        mode &= ~stat.S_IRWXG
    if stat.S_IMODE(now.st_mode) != mode:  # a file system without modes refuses any change
        new.chmod(mode)


def _keep_old_file(file: Path) -> Path:
    """Give a file that is about to be replaced the name `NAME~`, and return that path.

    If that name is taken by other content, the file gets `NAME.~2~`, `NAME.~3~` and so on.
    """
    old = _real_path(file) if file.is_symlink() else file
    kept = old.with_name(f"{old.name}~")
    numbers = count(2)
    while os.path.lexists(kept):
        with suppress(PermissionError):
            if not kept.is_symlink() and filecmp.cmp(old, kept, shallow=False):
                return kept
        kept = old.with_name(f"{old.name}.~{next(numbers)}~")
    try:
        kept.hardlink_to(old)  # so `file` exists at all times
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.ENOTSUP, errno.ENOSYS):
            raise
        old.rename(kept)  # the file system has no hard links
    return kept


def _files_of_shared_options() -> Iterator[Path]:
    context = click.get_current_context(silent=True)
    settings = None if context is None else context.find_object(Settings)
    if context is None or settings is None:
        return
    yield from map(Path, settings.kind_files)
    yield from (Path(settings.store),) if settings.observed is None else settings.observed.files
    if "kubeconfig" in context.params:
        yield from kubeconfig_files(context.params["kubeconfig"], os.environ)


def _is_file_of_database(file: Path) -> bool:
    name = str(_real_path(file))
    return any(is_sqlite_file(Path(name.removesuffix(ending))) for ending in ("", *_SQLITE_COMPANIONS))


def _is_read_from(source: Path, file: Path) -> bool:
    """Return whether `file` is `source` under any name, or is in that folder. ganger reads no chart."""
    if source == STDIO_PATH:
        return file.exists() and os.path.samestat(os.fstat(0), file.stat())
    if not (file.exists() and os.access(source, os.F_OK)):
        return _real_path(source) == _real_path(file)
    if source.is_dir():
        return any(
            each.suffix != ".svg" and each.is_file() and each.samefile(file) for each in source.rglob("*")
        )
    return source.samefile(file)


def _part_file_of(file: Path) -> Path:
    """Return the temporary name of `file`. It keeps the given name's ending, which decides on compression."""
    return _real_path(file).with_name(f".part-{file.name}")


def _real_path(file: Path) -> Path:
    return Path(os.path.realpath(file))  # `resolve` raises RuntimeError for a loop of links


def _create_with_exclusive_lock(part: Path, mode: int) -> int:
    """Create a temporary file, lock it against other processes, and return its descriptor.

    A file that a killed process has left is removed first, since others may have it open. Raises
    BlockingIOError if another process has the lock.
    """
    while True:
        is_left_over = os.path.lexists(part)
        flags = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | (0 if is_left_over else os.O_EXCL)
        try:
            descriptor = os.open(part, flags, mode)
        except FileExistsError:
            continue
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with suppress(FileNotFoundError):  # its writer has just finished and renamed it
                if os.path.samestat(part.stat(), os.fstat(descriptor)):
                    if not is_left_over:
                        return descriptor
                    part.unlink()
        except BaseException:
            os.close(descriptor)
            raise
        os.close(descriptor)


def _fsync_folder(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
