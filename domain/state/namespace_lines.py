"""The waiting entities of each namespace in their order, as the fair order of the policy `gpu` needs them."""

from bisect import bisect_left, insort

from ganger.domain.state.refused import NAMESPACE, Line, SortKey


class NamespaceLines:
    """Each entity stands in the line `lines[namespace]`. No line is empty."""

    def __init__(self) -> None:
        self.lines: dict[str, Line] = {}
        self._filed_under: dict[str, SortKey] = {}

    def copy(self) -> "NamespaceLines":
        other = NamespaceLines()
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
