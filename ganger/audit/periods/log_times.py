"""Finds the positions of times, for a pass that asks about many moments near each other."""

from bisect import bisect, insort
from typing import Final

from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader

_BLOCK: Final = 256
_SEARCHES_FOR_A_READ: Final = 3
"""Reading the times of a block costs about as much as so many searches of the log."""


class LogTimes:
    """Answers as the log does. It keeps the times of the blocks of events in which several answers lay."""

    def __init__(self, log: LogReader) -> None:
        self._log = log
        self._searches: dict[int, int] = {}
        self._blocks: list[tuple[int, list[int]]] = []
        """The first position of each block and its times, in order. The last is that of the next block."""

    def position_at(self, at: int) -> int:
        begun = bisect(self._blocks, at, key=lambda block: block[1][0])
        if begun:
            first, times = self._blocks[begun - 1]
            if at < times[-1]:
                return first + bisect(times, at) - 1
        position = self._log.position_at(at)
        block = position - position % _BLOCK
        self._searches[block] = self._searches.get(block, 0) + 1
        if self._searches[block] == _SEARCHES_FOR_A_READ:
            self._read(block)
        return position

    def _read(self, block: int) -> None:
        """Keep the times of a block, unless one of its events is damaged."""
        after = max(block - 1, self._log.position_before_start())
        events = list(self._log.scan(after, block + _BLOCK))
        times = [each.at for each in events if isinstance(each, StoredEvent)]
        if times and len(times) == len(events):
            insort(self._blocks, (after + 1, times))
