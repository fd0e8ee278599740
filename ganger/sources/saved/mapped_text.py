"""A large text in a temporary file, of which little is in memory at a time.

The file is mapped, so its objects are views like those of a small text. Pages that were read count as memory
of the process until they are released. So whoever goes through the text releases them now and then.

The original is not mapped: it may be compressed, and a process is killed if a mapped file shrinks. One
streaming pass is not enough, since groups must come before their Pods, and the newer of two copies counts.
"""

import mmap
from collections.abc import Iterable, Iterator
from typing import Final
from weakref import WeakSet

WINDOW: Final = 16 << 20
"""Bytes that are gone through between two releases."""

_RELEASE_EVERY_OBJECTS: Final = 500


class MappedText(mmap.mmap):
    """A mapped file with the methods of bytes that the reader needs."""

    def __init__(self, *_: object, **__: object) -> None:
        _MAPPED.add(self)

    def startswith(self, prefix: bytes, start: int) -> bool:
        return self[start : start + len(prefix)] == prefix

    def count(self, sought: bytes, start: int, end: int) -> int:
        """Count the occurrences of `sought`, which cannot overlap itself."""
        return sum(window.count(sought) for _, window in self._overlapping_chunks(sought, start, end))

    def find(self, sought: bytes, start: int = 0, end: int | None = None) -> int:  # type: ignore[override]
        end = len(self) if end is None else end
        if (near := super().find(sought, start, min(end, start + WINDOW))) >= 0:
            return near
        found = (
            at + window.find(sought)
            for at, window in self._overlapping_chunks(sought, start, end)
            if sought in window
        )
        return next(found, -1)

    def _overlapping_chunks(self, sought: bytes, start: int, end: int) -> Iterator[tuple[int, bytes]]:
        for at in range(start, end, WINDOW):
            if at > start:
                release_mapped_pages()
            yield at, self[at : min(end, at + WINDOW + len(sought) - 1)]


Text = bytes | MappedText

_MAPPED: Final[WeakSet[MappedText]] = WeakSet()


def release_mapped_pages() -> None:
    """Give the pages of all mapped texts back to the system. They are read again when they are needed."""
    for text in _MAPPED:
        text.madvise(mmap.MADV_DONTNEED)


def iter_releasing_mapped_pages[Item](objects: Iterable[Item]) -> Iterator[Item]:
    """Yield `objects`, and release the mapped pages now and then. For a loop that reads their texts."""
    for number, each in enumerate(objects, 1):
        if number % _RELEASE_EVERY_OBJECTS == 0:
            release_mapped_pages()
        yield each
