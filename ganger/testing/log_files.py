"""Writes the log of a test as a `ganger-log` file."""

from pathlib import Path
from typing import Final

from ganger.library.arguments import StrPath, silence_cli_output
from ganger.questions.errors import CannotDo
from ganger.replay.sources import ReplaySource, StoredLog
from ganger.store.chain import EMPTY_HEAD, LogHead
from ganger.store.errors import BadArchive
from ganger.store.files.archive import format_event_line, format_header_line, format_start_lines, parse_header
from ganger.store.files.compression import first_line_of, open_archive
from ganger.store.location import is_store_location
from ganger.store.log_reader import LogReader

_STREAM: Final = "ganger-testing"
"""The cluster's name in the header. It tells the log of a test from one that cannot be made again."""


def format_log(source: ReplaySource) -> tuple[LogHead, bytes]:
    """Return the head of the log, and the content of its file."""
    beginning = source.log.read_start_with_events() if isinstance(source, StoredLog) else None
    events = list(source.events())
    head = EMPTY_HEAD if beginning is None else beginning.head
    head = LogHead(events[-1].position, events[-1].hash, events[-1].at) if events else head
    rows = (format_event_line(each.hash, each.line) for each in events)
    header = format_header_line(_STREAM, beginning, head)
    return head, b"".join((header, *format_start_lines(beginning), *rows))


def export_test_log(log: LogReader, path: StrPath) -> Path:
    """Write `log` to `path`, and return that path. Raises GangerError rather than replace other data."""
    file = Path(path)
    _, content = format_log(StoredLog(log))
    with silence_cli_output():
        if is_store_location(str(path)):
            raise CannotDo(f"{path} names a store: give another name, such as log.jsonl")
        if file.is_file() and file.stat().st_size and not _is_log_of_test(file):
            raise CannotDo(f"{path} exists, and is not the log of a test: remove it, or give another name")
        with open_archive(file, "w") as out:
            out.write(content)
    return file


def _is_log_of_test(file: Path) -> bool:
    try:
        return parse_header(first_line_of(file)).stream == _STREAM
    except BadArchive:
        return False
