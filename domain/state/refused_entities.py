"""The queue's indexes for the policy `gpu`: refused entities by what they need, waiting ones by namespace.

No queueing hint wakes a refused entity. Instead, the cycle checks once for each distinct demand whether the
free capacity could meet it (`scheduling/gpu/retry`). So a thousand entities with the same demand cost as much
as one.
"""

from bisect import bisect_left, insort
from typing import Final, NamedTuple, TypeAlias

from ganger.domain.kube.pod_shape import PodShape

SortKey: TypeAlias = tuple[int, bool, int, int, int, str, str, str]
"""The order of the queue, as `Entity.sort_key` gives it."""
TIMESTAMP: Final = 3
NAMESPACE: Final = 5
"""Indexes in a SortKey."""
EntityQueue: TypeAlias = list[tuple[SortKey, str]]
"""Names of entities, in the order in which they are tried."""


class Demand(NamedTuple):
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


class RefusedEntities:
    """The queue entities found unschedulable, grouped into sorted lists by their resource demand.

    The bucket under None has the entities that have changed since their refusal, or that wait for victims.
    """

    def __init__(self) -> None:
        self.lines: dict[Demand | None, EntityQueue] = {}
        self._filed_under: dict[str, tuple[Demand | None, SortKey]] = {}

    def copy(self) -> "RefusedEntities":
        other = RefusedEntities()
        other.lines = {demand: line.copy() for demand, line in self.lines.items()}
        other._filed_under = self._filed_under.copy()
        return other

    def demand_of(self, name: str) -> Demand | None:
        return self._filed_under[name][0] if name in self._filed_under else None

    def add(self, name: str, order: SortKey, demand: Demand | None) -> None:
        self._filed_under[name] = demand, order
        insort(self.lines.setdefault(demand, []), (order, name))

    def discard(self, name: str) -> None:
        if (place := self._filed_under.pop(name, None)) is not None:
            demand, order = place
            line = self.lines[demand]
            del line[bisect_left(line, (order, name))]
            if not line:
                del self.lines[demand]


# The waiting entities of each namespace in their order, as the fair order of the policy `gpu` needs them.


class NamespaceQueues:
    """A sorted, non-empty queue of waiting entities for each namespace."""

    def __init__(self) -> None:
        self.lines: dict[str, EntityQueue] = {}
        self._filed_under: dict[str, SortKey] = {}

    def copy(self) -> "NamespaceQueues":
        other = NamespaceQueues()
        other.lines = {namespace: line.copy() for namespace, line in self.lines.items()}
        other._filed_under = self._filed_under.copy()
        return other

    def add(self, name: str, order: SortKey) -> None:
        self._filed_under[name] = order
        insort(self.lines.setdefault(order[NAMESPACE], []), (order, name))

    def discard(self, name: str) -> None:
        if (order := self._filed_under.pop(name, None)) is not None:
            line = self.lines[order[NAMESPACE]]
            del line[bisect_left(line, (order, name))]
            if not line:
                del self.lines[order[NAMESPACE]]
