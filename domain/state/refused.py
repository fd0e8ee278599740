"""The refused entities under the policy `gpu`, by what they need.

No hint wakes them. The cycle asks of each demand whether there is room for it now (`scheduling/gpu/retry`),
so that a thousand entities which need the same cost as much as one.
"""

from bisect import bisect_left, insort
from typing import Final, NamedTuple, TypeAlias

from ganger.domain.kube.pod_shape import PodShape

SortKey: TypeAlias = tuple[int, bool, int, int, int, str, str, str]
NAMESPACE: Final = 5
"""Where a SortKey has the namespace."""
Line: TypeAlias = list[tuple[SortKey, str]]
"""Names of entities, in the order in which they are tried."""


class Demand(NamedTuple):
    """An entity starts only if `needed` of its Pods get a place. `counts` are those of each shape.

    With a `topology_key`, the places must be in one domain of that label. Entities that Kueue has
    admitted stand in lines of their own, since they may hold nodes before older ones.
    """

    counts: tuple[tuple[PodShape, int], ...]
    needed: int
    priority: int
    scheduler: str
    topology_key: str | None = None
    is_admitted: bool = False


class Refused:
    """`lines` by demand. Under None are those that have changed since, or that wait for victims."""

    def __init__(self) -> None:
        self.lines: dict[Demand | None, Line] = {}
        self._places: dict[str, tuple[Demand | None, SortKey]] = {}

    def copy(self) -> "Refused":
        other = Refused()
        other.lines = {demand: line.copy() for demand, line in self.lines.items()}
        other._places = self._places.copy()
        return other

    def demand_of(self, name: str) -> Demand | None:
        return self._places[name][0] if name in self._places else None

    def add(self, name: str, order: SortKey, demand: Demand | None) -> None:
        self._places[name] = demand, order
        insort(self.lines.setdefault(demand, []), (order, name))

    def discard(self, name: str) -> None:
        if (place := self._places.pop(name, None)) is not None:
            demand, order = place
            line = self.lines[demand]
            del line[bisect_left(line, (order, name))]
            if not line:
                del self.lines[demand]
