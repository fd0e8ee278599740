"""The limits on the input of one `-f`. They are checked before the first object is decoded."""

import mmap
from functools import partial
from io import BytesIO
from itertools import chain
from tempfile import TemporaryFile
from typing import IO, Final

from ganger.sources.saved.mapped_text import WINDOW, MappedText, Text
from ganger.store.errors import TooLarge
from ganger.store.files.compression import MAX_FILE_BYTES

MOST_OF_DUMP: Final = 4 << 30
"""Bytes of a cluster in JSON. All other text has the limit MAX_FILE_BYTES."""

MOST_OBJECTS: Final = 500_000
"""Objects, empty documents and messages of kubectl. Kubernetes supports 150,000 Pods."""

MOST_OF_OBJECT: Final = 8 << 20
"""Bytes of one object. An API server takes 3 MiB, and kubectl adds blanks."""

MOST_FILES: Final = 50_000
"""Entries of a folder or an archive."""

MOST_UNPACKED: Final = 2 << 30
"""Bytes of a tar archive with its logs, which cannot be passed over without decompressing them."""

MOST_OF_INDEX: Final = 16 << 20
"""Bytes of the table of contents of a zip archive, or of a header in a tar archive."""

_PIECE: Final = 1 << 20
_LARGE_OBJECT: Final = 128 << 10
_MARK: Final = b'"metadata"'
_MARKS_OF_OBJECT: Final = 3
"""An object has `metadata`, and so have its templates. In YAML, the dashes of items count."""

_ASK_FOR_LESS: Final = "ask the cluster itself with --context, or save fewer namespaces with `kubectl get -n`"


class ReadBudget:
    """Counts the bytes, objects and files read from one `-f` input, and raises TooLarge at a limit."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._bytes = self._of_dump = self._of_others = self._objects = self._files = 0

    def read_all_within_limit(self, file: IO[bytes]) -> bytes:
        content = BytesIO()  # hands out its bytes without a copy
        while piece := file.read(_PIECE):
            self._bytes = self._check_text_size(self._bytes + content.write(piece), "give a part of it")
        return content.getvalue()

    def read_or_mmap_large_dump(self, file: IO[bytes]) -> Text:
        """Read the rest of `file`. A large text is copied to a temporary file and memory-mapped.

        Mapping the original would crash the process if the file were truncated meanwhile.
        """
        beginning = file.read(WINDOW)
        if len(beginning) < WINDOW:
            self._bytes = self._check_text_size(self._bytes + len(beginning))
            return beginning
        marks = 0
        with TemporaryFile(prefix="ganger-") as copy:
            for piece in chain([beginning], iter(partial(file.read, _PIECE), b"")):
                self._of_dump += copy.write(piece)
                self.check_dump_size(self._of_dump)
                # What has too many objects for a dump, or too few, is refused before its end.
                marks += piece.count(_MARK) or piece.count(b"\n- ")
                self.check_object_count(marks // _MARKS_OF_OBJECT)
                self._bytes = self._check_text_size(self._bytes + _estimate_non_object_bytes(piece))
            copy.flush()
            return MappedText(copy.fileno(), 0, access=mmap.ACCESS_READ)

    def check_dump_size(self, size: int) -> None:
        if size > MOST_OF_DUMP:
            raise TooLarge(
                f"{self._name} is larger than {MOST_OF_DUMP >> 30} GiB, the limit: {_ASK_FOR_LESS}"
            )

    def count_non_dump_bytes(self, size: int) -> None:
        """Count bytes of YAML and other text that is no JSON dump. Raises TooLarge at their limit."""
        self._of_others = self._check_text_size(self._of_others + size)

    def _check_text_size(self, size: int, advice: str = _ASK_FOR_LESS) -> int:
        if size > MAX_FILE_BYTES:
            limit = f"{MAX_FILE_BYTES >> 20} MiB, the limit for JSON and YAML other than a large dump in JSON"
            raise TooLarge(f"{self._name} is larger than {limit}: {advice}")
        return size

    def count_objects(self, count: int = 1) -> None:
        self.check_object_count(count)
        self._objects += count

    def check_object_count(self, more: int) -> None:
        """Raise TooLarge if `more` additional objects would exceed the limit. They are not counted."""
        if self._objects + more > MOST_OBJECTS:
            raise TooLarge(f"{self._name} has more than {MOST_OBJECTS:,} objects, the limit: {_ASK_FOR_LESS}")

    def count_file(self) -> None:
        self._files += 1
        if self._files > MOST_FILES:
            raise TooLarge(f"{self._name} has more than {MOST_FILES:,} files, the limit: give a part of it")


def _estimate_non_object_bytes(piece: bytes) -> int:
    """Estimate the bytes of a chunk that are no Kubernetes objects, allowing 128 KiB per distinct object."""
    enough = len(piece) // _LARGE_OBJECT + 1
    if len(set(piece.split(_MARK, enough + 1)[1:-1])) == enough:  # the first few show it for a real cluster
        return 0
    return max(len(piece) - len(set(piece.split(_MARK)[1:])) * _LARGE_OBJECT, 0)
