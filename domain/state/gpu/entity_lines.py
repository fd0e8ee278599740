"""Lines of waiting entities in the order of the queue, by demand or by namespace. `backlog` fills them."""

from bisect import bisect_left, insort
from typing import Final, Self

from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import SortKey

TIMESTAMP: Final = 3
NAMESPACE: Final = 5
"""Indexes in a SortKey. The policy compares slices of it: `key[:TIMESTAMP]` is the rank without the age."""
type EntityQueue = list[tuple[SortKey, str]]
"""Names of entities, in the order in which they are tried."""


class _SortedLines[Line]:
    """Sorted, non-empty lists of entities. Each entity is in at most one of them."""

    def __init__(self) -> None:
        self.lines: dict[Line, EntityQueue] = {}
        self._filed_under: dict[str, tuple[Line, SortKey]] = {}

    def copy(self) -> Self:
        other = type(self)()
        other.lines = {key: line.copy() for key, line in self.lines.items()}
        other._filed_under = self._filed_under.copy()
        return other

    def add(self, name: str, order: SortKey, key: Line) -> None:
        self._filed_under[name] = key, order
        insort(self.lines.setdefault(key, []), (order, name))

    def discard(self, name: str) -> None:
        if (place := self._filed_under.pop(name, None)) is not None:
            key, order = place
            line = self.lines[key]
            del line[bisect_left(line, (order, name))]
            if not line:
                del self.lines[key]


class RefusedEntities(_SortedLines[MinimumDemand | None]):
    """The queue entities found unschedulable, grouped into sorted lists by their resource demand.

    The bucket under None has the entities that have changed since their refusal, or that wait for victims.
    """

    def demand_of(self, name: str) -> MinimumDemand | None:
        if name not in self._filed_under:
            return None
        demand, _ = self._filed_under[name]
        return demand


class NamespaceQueues(_SortedLines[str]):
    """The waiting entities of each namespace in their order, for the fair order of the policy `gpu`."""
