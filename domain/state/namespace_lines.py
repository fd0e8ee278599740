"""The waiting entities of each namespace in their order, as the fair order of the policy `gpu` needs them."""

from bisect import bisect_left, insort

from ganger.domain.state.refused import NAMESPACE, Demand, Line, SortKey


class NamespaceLines:
    """Each entity stands in the line `lines[demand][namespace]`. No line is empty."""

    def __init__(self) -> None:
        self.lines: dict[Demand | None, dict[str, Line]] = {}
        self._filed_under: dict[str, tuple[Demand | None, SortKey]] = {}

    def copy(self) -> "NamespaceLines":
        other = NamespaceLines()
        for demand, lines in self.lines.items():
            other.lines[demand] = {namespace: line.copy() for namespace, line in lines.items()}
        other._filed_under = self._filed_under.copy()
        return other

    def add(self, name: str, order: SortKey, demand: Demand | None = None) -> None:
        self._filed_under[name] = demand, order
        insort(self.lines.setdefault(demand, {}).setdefault(order[NAMESPACE], []), (order, name))

    def discard(self, name: str) -> None:
        if (place := self._filed_under.pop(name, None)) is not None:
            demand, order = place
            lines = self.lines[demand]
            line = lines[order[NAMESPACE]]
            del line[bisect_left(line, (order, name))]
            if not line:
                del lines[order[NAMESPACE]]
            if not lines:
                del self.lines[demand]
