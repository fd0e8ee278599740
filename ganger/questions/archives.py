"""Exported logs: reading one from a file, a pipe or standard input, and importing one into a store."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import IO

from ganger.domain.errors import CorruptLog
from ganger.questions.errors import CannotDo
from ganger.questions.notes import progress_bar
from ganger.questions.settings import STDIO_PATH, Settings
from ganger.store.errors import BadArchive
lazy from ganger.exporting.validate_log import validate_log
lazy from ganger.questions.open_cluster import build_caches_or_warn, open_configured_store
lazy from ganger.replay.sources import ArchivedLog
lazy from ganger.store.chain import LogHead
lazy from ganger.store.errors import StoreMissing, StreamNotEmpty
lazy from ganger.store.files.archive import may_be_archive
lazy from ganger.store.files.compression import first_line_of, open_archive, read_lines, reject_backup
lazy from ganger.store.files.importing import import_log
lazy from ganger.store.log_reader import LogReader

_CHUNK_BYTES = 1 << 20


@contextmanager
def rereadable_path(file: Path, *, folders: bool = False, backups: bool = False) -> Iterator[Path]:
    """Yield a path from which `file` can be read repeatedly; a pipe is first copied to a temporary file.

    Errors in the file's content become CannotDo with its name. A folder raises CannotDo unless `folders` is
    set. That flag is for the inputs of `-f`, which need not be logs or backups, even in a pipe.
    A backup raises WrongKindOfFile unless `backups` is set.
    """
    if file.is_dir() and not folders:
        raise CannotDo(f"{file} is a folder: give a file in it")
    with add_file_name_to_errors(file), _copy_if_pipe(file, any_content=folders) as path:
        if not backups:
            reject_backup(path, file)
        yield path


@contextmanager
def _copy_if_pipe(file: Path, *, any_content: bool) -> Iterator[Path]:
    if file != STDIO_PATH and (file.is_file() or file.is_dir() or not file.exists()):
        yield file
        return
    with NamedTemporaryFile() as copy:
        with nullcontext(sys.stdin.buffer) if file == STDIO_PATH else file.open("rb") as source:
            is_long = copy.write(source.read(_CHUNK_BYTES)) == _CHUNK_BYTES
            if is_long and not any_content:
                copy.flush()
                _require_log_or_backup(Path(copy.name), display_name_of(file))
            _copy_with_size_limit(source, copy, display_name_of(file))
        copy.flush()
        yield Path(copy.name)


def _require_log_or_backup(beginning: Path, name: str) -> None:
    if not may_be_archive(first_line_of(beginning)):
        raise CannotDo(f"{name} is neither an exported log nor a backup")


def _copy_with_size_limit(source: IO[bytes], copy: IO[bytes], name: str) -> None:
    from ganger.sources.saved.limits import MOST_OF_DUMP

    while piece := source.read(_CHUNK_BYTES):
        if copy.tell() + len(piece) > MOST_OF_DUMP:
            limit = f"{MOST_OF_DUMP >> 30} GiB, the limit for a pipe"
            raise CannotDo(
                f"{name} is larger than {limit}: give a log or a backup as a file, and a cluster with"
                " --context"
            )
        copy.write(piece)


@contextmanager
def add_file_name_to_errors(file: Path) -> Iterator[None]:
    """Re-raise BadArchive and CorruptLog as CannotDo with the name of `file`."""
    try:
        yield
    except (BadArchive, CorruptLog) as error:
        raise CannotDo(f"{display_name_of(file)}, {error}") from error


def display_name_of(file: Path) -> str:
    return "standard input" if file == STDIO_PATH else str(file)


def require_empty_cluster_log(settings: Settings) -> None:
    """Raise StreamNotEmpty if the cluster has events. Call it before reading a long file."""
    with suppress(StoreMissing), open_configured_store(settings, create=False) as store:
        newest = LogReader(store, settings.cluster).head().position
        if newest:
            raise StreamNotEmpty(settings.cluster, newest)


def import_exported_log(settings: Settings, path: Path) -> LogHead:
    """Import an exported log, after all its events were validated."""
    log = ArchivedLog(path)
    log.beginning()  # first of all, whether it is a log
    require_empty_cluster_log(settings)
    with progress_bar("checking") as bar:
        validate_log(log, bar)
    with (
        open_archive(path, "r") as source,
        open_configured_store(settings, create=True) as store,
    ):
        with progress_bar("importing") as bar:
            head = import_log(store, settings.cluster, read_lines(source), progress=bar, settled=True)
        build_caches_or_warn(store, [settings.cluster])
    return head
