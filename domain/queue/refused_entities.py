"""The queue's indexes for the policy `gpu`: refused entities by what they need, waiting ones by namespace.

No queueing hint wakes a refused entity. Instead, the cycle checks once for each distinct demand whether the
free capacity could meet it (`scheduling/gpu/retry`). So a thousand entities with the same demand cost as much
as one.
"""

from bisect import bisect_left, insort
from typing import Final, Generic, NamedTuple, Self, TypeAlias, TypeVar

from ganger.domain.kube.pod_shape import PodShape

SortKey: TypeAlias = tuple[int, bool, int, int, int, str, str, str]
"""The order of the queue, as `Entity.sort_key` gives it."""
TIMESTAMP: Final = 3
NAMESPACE: Final = 5
"""Indexes in a SortKey."""
EntityQueue: TypeAlias = list[tuple[SortKey, str]]
"""Names of entities, in the order in which they are tried."""


class MinimumDemand(NamedTuple):
    """The minimum that a job needs to start: how many of its pending Pods must get nodes.

    `counts` gives the number of pending Pods of each shape. With a `topology_key`, all nodes must be in one
    topology domain. `is_admitted` separates the jobs that Kueue has admitted, since they may reserve nodes
    before older jobs do.
    """

    counts: tuple[tuple[PodShape, int], ...]
    needed: int
    priority: int
    scheduler: str
    topology_key: str | None = None
    is_admitted: bool = False


_Line = TypeVar("_Line")


class _SortedLines(Generic[_Line]):
    """Sorted, non-empty lists of entities. Each entity is in at most one of them."""

    def __init__(self) -> None:
        self.lines: dict[_Line, EntityQueue] = {}
        self._filed_under: dict[str, tuple[_Line, SortKey]] = {}

    def copy(self) -> Self:
        other = type(self)()
        other.lines = {key: line.copy() for key, line in self.lines.items()}
        other._filed_under = self._filed_under.copy()
        return other

    def add(self, name: str, order: SortKey, key: _Line) -> None:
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
        return self._filed_under[name][0] if name in self._filed_under else None


class NamespaceQueues(_SortedLines[str]):
    """The waiting entities of each namespace in their order, for the fair order of the policy `gpu`."""
