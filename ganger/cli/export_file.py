"""The file that `log export` writes, and what becomes of an old file of that name.

`replay` reads the argument that `log export` writes, so the old file may be the only copy of an incident. It
is dropped only if it is an earlier export of the same history: the log has its last event, with its hash.

It is still kept if the log is a mere part of it: the log was pruned, and has no newer event.
"""

import shlex
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO, TypeAlias

from ganger.cli.atomic_write import keep_old_file, write_atomically
from ganger.questions.errors import CannotDo
from ganger.questions.notes import warn
from ganger.questions.settings import STDIO_PATH
from ganger.store.errors import BadArchive
from ganger.store.files.archive import ArchiveHeader, parse_header, read_archive
from ganger.store.files.compression import first_line_of, open_archive, read_lines
from ganger.store.log import EventLog

HashLookup: TypeAlias = Callable[[int], str | None]
"""Returns the hexadecimal hash at a position of the exported log; None if the log lacks that position."""


@contextmanager
def open_export_file(file: Path | None, hash_at: HashLookup) -> Iterator[BinaryIO]:
    """Open the stream to which an export is written. A file appears only when it is complete."""
    if file is None or file == STDIO_PATH:
        yield sys.stdout.buffer
        return
    with write_atomically(file) as part:
        with open_archive(part, "w") as out:
            yield out
        if reason := _reason_to_keep(file, part, hash_at):
            warn(f"the old {file} {reason}, so it is kept as {keep_old_file(file)}")


def hash_in_log(log: EventLog, position: int) -> str | None:
    start = log.head_before_start()
    if position < start.position:
        return None
    event = start if position == start.position else log.get(position)
    return None if event is None else event.hash.hex()


def protect_log_of_other_history(file: Path | None, log: EventLog) -> None:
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


def _reason_to_keep(old: Path, new: Path, hash_at: HashLookup) -> str | None:
    """Return the words that follow the name of the old file; None if the export may replace that file."""
    if not old.is_file() or old.stat().st_size == 0:
        return None
    header = read_header_if_log(old)
    if header is None:
        return "is not an exported log"
    own_hash = hash_at(header.last_position)
    if own_hash == header.head_hash:
        if header.last_position > 1 and hash_at(header.last_position - 1) is None:
            return "ends before this log begins"
        # A regular export of a pruned record always loses old events, and must not fill the disk with copies.
        has_grown = hash_at(header.last_position + 1) is not None
        if has_grown or hash_at(max(header.first_position - 1, 1)) is not None:
            return None
        return "has all events of this log, and earlier events too"
    if header.redacted:  # it has a chain of hashes of its own
        return (
            None
            if _has_hash(new, header.head_hash)
            else "is a redacted log that this export does not continue"
        )
    if own_hash is None:
        return f"ends at position {header.last_position}, which this log does not have"
    return "contains a different log"


def _has_hash(file: Path, digest: str) -> bool:
    with open_archive(file, "r") as source:
        archive = read_archive(read_lines(source))
        return archive.header.head_hash == digest or any(each.hash.hex() == digest for each in archive.events)
