"""The limits of what one `-f` may hold. They are checked before the first object is decoded."""

from io import BytesIO
from typing import IO, Final

from ganger.store.errors import TooLarge
from ganger.store.files.compression import MOST_WHOLE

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


class Allowance:
    """How much more may be read of the file, folder or archive `name`. Raises TooLarge at a limit."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._bytes = self._objects = self._files = 0

    def read(self, file: IO[bytes]) -> bytes:
        """The rest of `file`."""
        content = BytesIO()  # hands out its bytes without a copy
        while piece := file.read(_PIECE):
            self._bytes += content.write(piece)
            if self._bytes > MOST_WHOLE:
                limit = f"{MOST_WHOLE >> 20} MiB, the limit for JSON and YAML"
                raise TooLarge(f"{self._name} is larger than {limit}: give a part of it")
        return content.getvalue()

    def count_objects(self, count: int = 1) -> None:
        self._objects += count
        if self._objects > MOST_OBJECTS:
            raise TooLarge(f"{self._name} has more than {MOST_OBJECTS:,} objects, the limit: split it")

    def count_file(self) -> None:
        self._files += 1
        if self._files > MOST_FILES:
            raise TooLarge(f"{self._name} has more than {MOST_FILES:,} files, the limit: give a part of it")
