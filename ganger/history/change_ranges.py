"""The changes of a cluster between two positions, for many questions about one part of a log."""

from bisect import bisect
from collections.abc import Iterator
from heapq import merge
from operator import attrgetter
from typing import Final

from ganger.history.lasting_changes import read_single_changes
from ganger.history.recent_versions import RecentVersions
from ganger.interpreting.findings.changes import Change
from ganger.worker.cluster_view import ClusterView

_FIRST_BLOCK: Final = 2_000
_POSITION: Final = attrgetter("position")


class ChangeRanges:
    """Reads the log on demand, in blocks that grow with their distance from the position `last`."""

    def __init__(self, cluster: ClusterView, last: int) -> None:
        self._cluster = cluster
        self._last = last
        self._blocks: dict[tuple[range, str | None], list[Change]] = {}

    def between(self, after: int, before: int, namespace: str) -> Iterator[Change]:
        """Yield the changes of cluster-wide objects and of a namespace, in order, without both ends."""
        for block in reversed(list(self._blocks_with(range(after + 1, before)))):
            scopes = (self._read(block, scope) for scope in (None, namespace))
            yield from merge(*(_between(each, after, before) for each in scopes), key=_POSITION)

    def _blocks_with(self, positions: range) -> Iterator[range]:
        stop = self._last + 1
        size = _FIRST_BLOCK
        while positions and stop > positions.start:
            if stop - size < positions.stop:
                yield range(max(stop - size, 1), stop)
            stop -= size
            size *= 2

    def _read(self, block: range, namespace: str | None) -> list[Change]:
        if (block, namespace) not in self._blocks:
            state = self._cluster.state
            versions = RecentVersions(self._cluster.log, state, state.at, lambda: None, positions=block)
            self._blocks[block, namespace] = sorted(read_single_changes(versions, namespace), key=_POSITION)
        return self._blocks[block, namespace]


def _between(changes: list[Change], after: int, before: int) -> list[Change]:
    return changes[bisect(changes, after, key=_POSITION) : bisect(changes, before - 1, key=_POSITION)]
