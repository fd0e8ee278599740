"""The newest changes of a cluster's objects, which all its watches share."""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

import msgspec

from ganger.history.changes import ObjectVersions

BUFFERED_CHANGES: Final = 4_000
BUFFERED_BYTES: Final = 64 * 2**20
"""The memory of the buffered changes. Those of the newest read stay in any case."""

BATCH_BYTES: Final = 256 * 2**10
"""The memory of the changes that a client takes at once, and so keeps alive while it does not read."""

EVENT_BYTES: Final = 16 * 2**20
"""Up to this size, a batch has all changes of an event. They have one resourceVersion, so a client whose
watch ends between them would miss the rest."""

_BYTES_OF_A_VALUE: Final = 100
"""What Python needs for a value of JSON, besides its text."""


class WeighedChange(NamedTuple):
    """A change, and about how many bytes of memory it takes."""

    change: ObjectVersions
    size: int


def weigh_changes(changes: Iterable[ObjectVersions]) -> list[WeighedChange]:
    return [WeighedChange(each, _estimate_memory((each.before, each.after))) for each in changes]


def _estimate_memory(value: object) -> int:
    text = msgspec.json.encode(value)
    return len(text) + _BYTES_OF_A_VALUE * sum(map(text.count, (b",", b"{", b"[")))


class ChangeBuffer:
    """Has all changes after the position `begins`, up to `ends`. It drops the oldest when it is full."""

    def __init__(self, position: int) -> None:
        self.begins = self.ends = position
        self._kept: list[WeighedChange] = []
        self._size = 0

    def add(self, new: Sequence[WeighedChange], ends: int) -> None:
        """Add the next changes, which are complete up to `ends`."""
        old, dropped = len(self._kept), 0
        self._kept += new
        self._size += sum(each.size for each in new)
        self.ends = ends
        while dropped < old and (self._size > BUFFERED_BYTES or len(self._kept) - dropped > BUFFERED_CHANGES):
            change, size = self._kept[dropped]
            self.begins = change.position
            self._size -= size
            dropped += 1
        del self._kept[:dropped]

    def batch_after(self, position: int, further: int) -> tuple[list[ObjectVersions], int]:
        """Return the next changes for a client that has all up to `position`, and `further` ones.

        Also returns the position up to which it then has all.
        """
        first = bisect_right(self._kept, position, key=lambda each: each.change.position) + further
        batch: list[ObjectVersions] = []
        total = 0
        for index in range(first, len(self._kept)):
            change, size = self._kept[index]
            is_same_event = bool(batch) and batch[-1].position == change.position
            if total >= (EVENT_BYTES if is_same_event else BATCH_BYTES) or change.position > self.ends:
                return batch, change.position - 1
            batch.append(change)
            total += size
        return batch, self.ends
