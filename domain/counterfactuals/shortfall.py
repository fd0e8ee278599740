"""For how many of the waiting Pods there is no room, and which nodes are nearest to having it.

Only requests and the filters that read a node count here, and only for the most frequent shape. So these
answers choose what is tried first. A fork decides whether a change helps.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate

import numpy as np

from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.node_columns import LARGEST, Mask, Whole
from ganger.domain.nodes.pods_that_fit import pods_that_fit, pods_that_fit_each
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State


class RoomShortfall:
    """The room for `needed` of `pods` in `state`, within one domain of `topology_key` if there is one.

    `missing` is the number of Pods without room, at least 1. `resources` are all that nodes have.
    Arrays have one element for each node.
    """

    def __init__(self, state: State, pods: Sequence[Pod], needed: int, topology_key: str | None) -> None:
        usage = state.nodes.for_cycle()
        shapes = Counter(pod.spec.shape for pod in pods)
        ((shape, _),) = shapes.most_common(1)
        self._names, self._row, column = usage.columns.names, usage.columns.row, usage.columns.column
        self.resources = usage.columns.resources
        requests = ((name, min(int(amount), LARGEST)) for name, amount in shape.requests)
        self._asked = {PODS: 1} | {name: amount for name, amount in requests if amount and name in column}
        asked_by_any = [PODS, *(name for each in shapes for name, _ in each.requests if name in column)]
        self._free = {name: np.maximum(usage.free(column[name]), 0) for name in asked_by_any}
        self._whole = {name: usage.allocatable[column[name]] for name in asked_by_any}
        self._is_mixed = len(shapes) > 1
        self._room, self._room_if_empty = self._room_in(self._free), self._room_in(self._whole)
        self._allowed = self._preferred = eligibility(usage, shape).allowed
        if topology_key is not None:
            domains = [each.labels.get(topology_key) for each in usage.columns.facts]
            self._preferred = self._allowed & self._best_domain(domains, needed)
        self.missing = max(needed - int(self._room[self._preferred].sum()), 1)

    def room_on(self, node: str, freed: Mapping[str, int] = {}) -> int:
        """For how many Pods `node` has room, with `freed` more of its resources."""
        row = self._row[node]
        return pods_that_fit(
            (int(self._free[name][row]) + freed.get(name, 0), asked) for name, asked in self._asked.items()
        )

    def nodes_like(self, model: str) -> int:
        """How many empty nodes like `model` have room for the `missing` Pods."""
        return -(-self.missing // max(int(self._room_if_empty[self._row[model]]), 1))

    def roomiest(self, nodes: Iterable[str], most: int) -> tuple[list[str], int]:
        """`nodes`, those with the most room first, and how many of them have room for the `missing` Pods.

        No more than `most` are returned, unless more are needed.
        """
        room = {node: int(self._room[self._row[node]]) for node in nodes}
        ordered = sorted(room, key=lambda node: (-room[node], node))
        sums = enumerate(accumulate(room[node] for node in ordered), 1)
        enough = next((count for count, total in sums if total >= self.missing), 0)
        return ordered[: max(most, enough)], enough

    def is_preferred(self, node: str) -> bool:
        """Whether the Pods may use `node`, and it is in the topology domain that is nearest to enough."""
        return bool(self._preferred[self._row[node]])

    def nearest(self) -> Iterator[str]:
        """All nodes: first those that the Pods may use, and of these the nearest to room for one more Pod."""
        percent: Whole = np.zeros(len(self._names), dtype=np.int64)
        for name, asked in self._asked.items():
            left = np.minimum(self._free[name] - self._room * asked, asked)
            percent = np.maximum(percent, ((asked - left) * 100 // asked).astype(np.int64))
        order = np.lexsort((percent, ~self._allowed, ~self._preferred, self._room_if_empty <= self._room))
        return (self._names[row] for row in order.tolist())

    def lacking_on(self, node: str) -> list[str]:
        """The resources of which `node` has too little free for as many Pods as it could have if empty."""
        row = self._row[node]
        if self._is_mixed or not (most := int(self._room_if_empty[row])):
            return [name for name in self._free if name != PODS or not self._free[name][row]]
        return [name for name, asked in self._asked.items() if int(self._free[name][row]) < most * asked]

    def _room_in(self, amounts: Mapping[str, Whole]) -> Whole:
        resources = ((amounts[name], asked) for name, asked in self._asked.items())
        return pods_that_fit_each(resources, np.full(len(self._names), 2**31))

    def _best_domain(self, domains: Sequence[str | None], needed: int) -> Mask:
        """The nodes of the domain with the most room, among those that are large enough."""
        now: Counter[str] = Counter()
        if_empty: Counter[str] = Counter()
        for row in np.flatnonzero(self._allowed).tolist():
            if (domain := domains[row]) is not None:
                now[domain] += int(self._room[row])
                if_empty[domain] += int(self._room_if_empty[row])
        best = max(sorted(now), key=lambda each: (min(if_empty[each], needed), now[each]), default=None)
        return np.array([each == best for each in domains], dtype=np.bool_)
