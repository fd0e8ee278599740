"""The file that `log export` writes, and what becomes of an old file of that name.

`replay` reads the argument that `log export` writes, so the old file may be the only copy of an incident. It
is dropped only if the exported log still has all its events.
"""

import shlex
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import chain
from pathlib import Path
from typing import BinaryIO, NamedTuple, Self

from ganger.cli.atomic_write import write_atomically
from ganger.cli.file_kinds import LOG, REDACTED_LOG
from ganger.questions.errors import CannotDo
from ganger.questions.settings import STDIO_PATH
from ganger.store.errors import BadArchive
from ganger.store.files.archive import ArchiveHeader, parse_header, read_archive
from ganger.store.files.compression import first_line_of, open_archive, read_lines
from ganger.store.files.lineage import hash_in_log
from ganger.store.log_reader import LogReader


class ExportedLog(NamedTuple):
    """Looks into the log that is exported, which may be on a server."""

    position_before_start: Callable[[], int]
    hash_at: Callable[[int], str | None]
    """Returns the hexadecimal hash at a position; None if the log lacks that position."""

    @classmethod
    def of(cls, log: LogReader) -> Self:
        return cls(log.position_before_start, partial(hash_in_log, log))


@contextmanager
def open_export_file(file: Path | None, log: ExportedLog, *, redacted: bool = False) -> Iterator[BinaryIO]:
    """Open the stream to which an export is written. A file appears only when it is complete."""
    if file is None or file == STDIO_PATH:
        yield sys.stdout.buffer
        return
    with (
        write_atomically(
            file, REDACTED_LOG if redacted else LOG, partial(_reason_to_keep, log, file)
        ) as part,
        open_archive(part, "w") as out,
    ):
        yield out


def protect_log_of_other_history(file: Path | None, log: LogReader) -> None:
    """Raise CannotDo if the output `file` is an unredacted log of another history: likely the input."""
    header = read_header_if_log(file)
    if header is None or header.redacted:
        return
    if header.last_position < log.position_before_start() and header.stream == log.stream:
        return  # there is no hash to compare, and the file will be kept
    if hash_in_log(log, header.last_position) != header.head_hash:
        raise CannotDo(
            f"{file} contains a different log, and would be overwritten. To redact it, run `ganger log "
            f"export --redact -f {shlex.quote(str(file))} NEW_FILE`. To replace it, delete it first"
        )


def read_header_if_log(file: Path | None) -> ArchiveHeader | None:
    if file is None or file == STDIO_PATH or not file.is_file():
        return None
    try:
        return parse_header(first_line_of(file))
    except BadArchive:
        return None


def _reason_to_keep(log: ExportedLog, old: Path, new: Path) -> str | None:
    """Return the words that follow the name of the old file; None if the export may replace that file."""
    header = read_header_if_log(old)
    if header is None:
        return "is a log that this ganger cannot read"
    if header.redacted:  # it has a chain of hashes of its own
        return None if _contains(new, header) else "is a redacted log that this export does not continue"
    pruned = log.position_before_start()
    if pruned and header.last_position <= pruned:
        return "ends before this log begins"
    own_hash = log.hash_at(header.last_position)
    if own_hash is None:
        return f"ends at position {header.last_position}, which this log does not have"
    if own_hash != header.head_hash:
        return "contains a different log"
    if header.first_position <= pruned:
        return f"has events from before position {pruned + 1}, which this log lacks"
    return None


def _contains(file: Path, part: ArchiveHeader) -> bool:
    """Return whether the exported log `file` has all events of the log with the header `part`."""
    with open_archive(file, "r") as source:
        archive = read_archive(read_lines(source))
        hashes = chain([archive.header.head_hash], (each.hash.hex() for each in archive.events))
        return archive.header.first_position <= part.first_position and part.head_hash in hashes
