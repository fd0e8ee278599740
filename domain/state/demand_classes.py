"""The entities that wait for capacity under the policy `gpu`, in classes of similar demands.

Jobs often differ only in their cpu or memory, so a long queue can have as many demands as entities. It has
few classes: the demands of a class are equal once cpu, memory and storage are rounded down to a power of two.
Where that rounded demand cannot be met, no demand of the class can.

    class ──▶ demand ──▶ part ──▶ line of entities
    class ──▶ part ──▶ the head of each of those lines

Within a part, the order of the queue is the order of age. With the heads, a part can be read in that order
without a look at the demands that come later.
"""

from bisect import bisect_left, insort
from collections.abc import Callable, Iterator
from functools import lru_cache
from heapq import heappop, heappush
from typing import Final, NamedTuple, TypeAlias

from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import CPU, EPHEMERAL_STORAGE, MEMORY, at_rest
from ganger.domain.state.refused import NAMESPACE, Demand, Line, SortKey

_ROUNDED: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)

Head: TypeAlias = tuple[SortKey, str, Demand]
"""The first entry of a line, and the demand of that line."""


class Part(NamedTuple):
    """What sorts the entities of a class before their age does. Mostly, a namespace has one part."""

    namespace: str
    is_not_short: bool
    gpus: int


class DemandClass:
    """The lines of the demands that have the same `rounded` demand. No line is empty."""

    def __init__(self, rounded: Demand) -> None:
        self.rounded = rounded
        self.lines: dict[Demand, dict[Part, Line]] = {}
        self.heads: dict[Part, list[Head]] = {}

    def copy(self) -> "DemandClass":
        other = DemandClass(self.rounded)
        for demand, lines in self.lines.items():
            other.lines[demand] = {part: line.copy() for part, line in lines.items()}
        other.heads = {part: heads.copy() for part, heads in self.heads.items()}
        return other

    @property
    def least(self) -> Demand:
        """A demand that asks for no more than any demand of the class."""
        return next(iter(self.lines)) if len(self.lines) == 1 else self.rounded

    def names(self) -> Iterator[str]:
        return (name for lines in self.lines.values() for line in lines.values() for _, name in line)

    def in_order(
        self, part: Part, takes: Callable[[Demand], bool], as_long_as: Callable[[str], bool] | None = None
    ) -> Iterator[tuple[SortKey, str]]:
        """The entities of `part` whose demand it `takes`. A demand is asked about when its head is next.

        `as_long_as` gets the names of entities, and must be false for all after the first for which it is.
        """
        heads, reached = self.heads[part], 0
        begun: list[tuple[tuple[SortKey, str], int, Line]] = []
        while reached < len(heads) or begun:
            if begun and (reached == len(heads) or begun[0][0][0] < heads[reached][0]):
                _, index, line = heappop(begun)
                if as_long_as is not None and not as_long_as(line[index][1]):
                    return
            else:
                _, name, demand = heads[reached]
                reached += 1
                if as_long_as is not None and not as_long_as(name):
                    return
                if not takes(demand):
                    continue
                index, line = 0, self.lines[demand][part]
            yield line[index]
            if index + 1 < len(line):
                heappush(begun, (line[index + 1], index + 1, line))

    def add(self, name: str, order: SortKey, demand: Demand) -> None:
        part = _part_of(order)
        line = self.lines.setdefault(demand, {}).setdefault(part, [])
        line.insert(index := bisect_left(line, (order, name)), (order, name))
        if index == 0:
            heads = self.heads.setdefault(part, [])
            if len(line) > 1:
                del heads[bisect_left(heads, line[1])]
            insort(heads, (order, name, demand))

    def remove(self, name: str, order: SortKey, demand: Demand) -> None:
        part, lines = _part_of(order), self.lines[demand]
        line, heads = lines[part], self.heads[part]
        del line[index := bisect_left(line, (order, name))]
        if index == 0:
            del heads[bisect_left(heads, (order, name))]
            if line:
                insort(heads, (*line[0], demand))
        if not line:
            del lines[part]
        if not lines:
            del self.lines[demand]
        if not heads:
            del self.heads[part]


class DemandClasses:
    """`by_rounded` has the classes by their rounded demands. No class is empty."""

    def __init__(self) -> None:
        self.by_rounded: dict[Demand, DemandClass] = {}
        self._filed_under: dict[str, tuple[Demand, SortKey, Demand]] = {}

    def copy(self) -> "DemandClasses":
        other = DemandClasses()
        other.by_rounded = {rounded: each.copy() for rounded, each in self.by_rounded.items()}
        other._filed_under = self._filed_under.copy()
        return other

    def class_of(self, name: str) -> DemandClass | None:
        return self.by_rounded[self._filed_under[name][0]] if name in self._filed_under else None

    def add(self, name: str, order: SortKey, demand: Demand) -> None:
        rounded = demand._replace(counts=tuple((_rounded(shape), count) for shape, count in demand.counts))
        if (found := self.by_rounded.get(rounded)) is None:
            found = self.by_rounded[rounded] = DemandClass(rounded)
        found.add(name, order, demand)
        self._filed_under[name] = found.rounded, order, demand

    def discard(self, name: str) -> None:
        if (place := self._filed_under.pop(name, None)) is not None:
            rounded, order, demand = place
            found = self.by_rounded[rounded]
            found.remove(name, order, demand)
            if not found.lines:
                del self.by_rounded[rounded]


def _part_of(order: SortKey) -> Part:
    return Part(order[NAMESPACE], order[1], order[2])


@lru_cache(maxsize=1024)
def _rounded(shape: PodShape) -> PodShape:
    requests = tuple(
        (name, at_rest(1 << (int(amount).bit_length() - 1)) if name in _ROUNDED else amount)
        for name, amount in shape.requests
    )
    return replace(shape, requests=requests, scored_cpu=0, scored_memory=0)
