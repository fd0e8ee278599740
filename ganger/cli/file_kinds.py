"""The kinds of file that commands write, and how an existing file is recognized as one of them."""

from collections import deque
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from ganger.store.errors import BadArchive
from ganger.store.files.compression import first_line_of, is_backup, is_exported_log, open_archive, read_lines

_BEGINNING_BYTES: Final = 1024


class FileKind(NamedTuple):
    """`name` has its article. Only the owner can read a new file of a kind that `is_private`."""

    name: str
    is_private: bool
    recognizes: Callable[[Path], bool]

    def includes(self, file: Path) -> bool:
        try:
            return self.recognizes(file)
        except BadArchive, PermissionError:
            return False


def _is_unredacted_log(file: Path) -> bool:
    return is_exported_log(file) and b'"redacted":true' not in first_line_of(file)


def _is_dump(file: Path) -> bool:
    """Return whether `ganger dump` wrote the file. Other Lists may have fields that a dump lacks."""
    if first_line_of(file).rstrip() != b'{"apiVersion":"v1","kind":"List","items":[':
        return False
    with open_archive(file, "r") as content:
        (last,) = deque(read_lines(content), maxlen=1)
    return last.startswith(b'],"metadata":{},"ganger":')


def _has_near_beginning(mark: bytes, file: Path) -> bool:
    with file.open("rb") as content:
        return mark in content.read(_BEGINNING_BYTES)


BACKUP: Final = FileKind("a backup", True, is_backup)
LOG: Final = FileKind("an exported log", True, _is_unredacted_log)
REDACTED_LOG: Final = FileKind("a redacted log", False, is_exported_log)
DUMP: Final = FileKind("a dump of ganger", True, _is_dump)
PSEUDONYMS: Final = FileKind("a file of pseudonyms", True, partial(_has_near_beginning, b'"codes"'))
CHART: Final = FileKind(
    "a chart of a plan", False, partial(_has_near_beginning, b"<title>Waits against the number of nodes<")
)
TEST_REPORT: Final = FileKind(
    "a report of `ganger test`", False, partial(_has_near_beginning, b'<testsuite name="ganger" ')
)


def name_kind_of(file: Path) -> str:
    """Return what an existing file is, with its article."""
    kinds = (BACKUP, LOG, REDACTED_LOG, DUMP, PSEUDONYMS, CHART, TEST_REPORT)
    return next((each.name for each in kinds if each.includes(file)), "a file of another kind")
