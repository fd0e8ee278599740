"""Estimates how many waiting Pods have no room, and which nodes are nearest to having it.

Only requests and the filters that read a node count here, and only for the most frequent shape. So these
answers choose what is tried first. A fork decides whether a change helps.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import NamedTuple

import numpy as np

from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.node_columns import MAX_INT64_AMOUNT, AmountArray, Mask
from ganger.domain.nodes.pods_that_fit import count_pods_that_fit, count_pods_that_fit_per_node
from ganger.domain.objects import Pod
from ganger.domain.state.state import State


class DomainLack(NamedTuple):
    """At least `amount` of `resource` must be freed on `nodes`, so that the job fits on these."""

    nodes: list[str]
    resource: str
    amount: int


class RoomShortfall:
    """Estimates how many of a job's needed Pods lack room, in the cluster or the best topology domain.

    `missing` is the number of Pods without room, at least 1. `resources` names every resource that a node
    offers. Arrays have one element for each node.

    If the running jobs were removed from `state`, the shortfall of `today` breaks ties of nodes and domains.
    """

    def __init__(
        self,
        state: State,
        pods: Sequence[Pod],
        needed: int,
        topology_key: str | None,
        today: RoomShortfall | None = None,
    ) -> None:
        self._today = today
        usage = state.nodes.usage_for_cycle()
        shapes = Counter(pod.spec.shape for pod in pods)
        ((shape, count),) = shapes.most_common(1)
        self._names, self._row, column = usage.columns.names, usage.columns.row, usage.columns.column
        requests = ((name, min(int(amount), MAX_INT64_AMOUNT)) for name, amount in shape.requests)
        self._asked = {PODS: 1} | {name: amount for name, amount in requests if amount and name in column}
        asked_by_any = [PODS, *(name for each in shapes for name, _ in each.requests if name in column)]
        self._free = {name: np.maximum(usage.free(column[name]), 0) for name in asked_by_any}
        self._whole = {name: usage.allocatable[column[name]] for name in asked_by_any}
        self._is_mixed = len(shapes) > 1
        self._room, self._room_if_empty = self._room_per_node(self._free), self._room_per_node(self._whole)
        self._allowed = self._preferred = node_eligibility(usage, shape).allowed
        self._needed, self._needed_of_shape = needed, needed - (len(pods) - count)
        self._domains = [
            each.labels.get(topology_key) if topology_key else "" for each in usage.columns.facts
        ]
        self._room_by_domain = self._sum_by_domain(self._room)
        if topology_key is not None:
            self._preferred = self._allowed & self._best_domain_mask()
        self.missing = max(needed - int(self._room[self._preferred].sum()), 1)

    def count_fitting_on(self, node: str, freed: Mapping[str, int] = {}) -> int:
        """Count the waiting Pods that would fit on `node` if the amounts in `freed` were released."""
        row = self._row[node]
        return count_pods_that_fit(
            (int(self._free[name][row]) + freed.get(name, 0), asked) for name, asked in self._asked.items()
        )

    def new_nodes_needed(self, model: str) -> int:
        """Return how many copies of node `model` its topology domain needs for the job; 0 if none."""
        row = self._row[model]
        missing = max(self._needed - self._room_by_domain[self._domains[row]], 0)
        return -(-missing // max(int(self._room_if_empty[row]), 1))

    def add_freed_resources(self, freed: dict[str, Counter[str]], pods: Iterable[Pod], times: int = 1) -> int:
        """Add the Pods' requests to the per-node totals `freed`; return how many more Pods then fit."""
        more = 0
        for pod in pods:
            if pod.node in self._row and not pod.terminal:
                there = freed.setdefault(node := str(pod.node), Counter())
                before = self.count_fitting_on(node, there)
                for name, amount in ((PODS, 1), *pod.spec.shape.requests):
                    there[name] += times * int(amount)
                more += (self.count_fitting_on(node, there) - before) * bool(self._allowed[self._row[node]])
        return more

    def has_room_without(self, pods: Iterable[Pod]) -> bool:
        """Return True if a topology domain has room for the waiting Pods once `pods` have ended."""
        freed: dict[str, Counter[str]] = {}
        gained: Counter[str | None] = Counter()
        for pod in pods:
            if pod.node in self._row:
                gained[self._domains[self._row[str(pod.node)]]] += self.add_freed_resources(freed, [pod])
        rooms = (self._room_by_domain[domain] + more for domain, more in gained.items() if domain is not None)
        return max(rooms, default=0) >= self._needed_of_shape

    def lack_by_domain(self) -> Iterator[DomainLack]:
        """Yield what each topology domain lacks most, if it is large enough for the waiting Pods."""
        rows_of: dict[str | None, list[int]] = {}
        for row in np.flatnonzero(self._allowed).tolist():
            rows_of.setdefault(self._domains[row], []).append(row)
        for domain, rows in rows_of.items():
            if domain is None or int(self._room_if_empty[rows].sum()) < self._needed_of_shape:
                continue
            missing = max(self._needed_of_shape - self._room_by_domain[domain], 0)
            amounts = {}
            for name, asked in self._asked.items():
                # Each missing Pod can use at best what is left over on one node.
                left_over = np.sort(self._free[name][rows] - self._room[rows] * asked)[::-1]
                amounts[name] = max(missing * asked - sum(left_over[:missing].tolist()), 0)
            resource = max(amounts, key=lambda name: amounts[name] / self._asked[name])
            yield DomainLack([self._names[row] for row in rows], resource, amounts[resource])

    def which_jobs_must_end(self, jobs: Sequence[Sequence[Pod]]) -> list[bool]:
        """Return for each running job whether the waiting Pods lack room unless that job ends."""
        freed: dict[str, Counter[str]] = {}
        room = Counter(self._room_by_domain)

        def add_freed_room(pods: Sequence[Pod], times: int) -> None:
            for pod in pods:
                if more := self.add_freed_resources(freed, [pod], times):
                    room[self._domains[self._row[str(pod.node)]]] += more

        for pods in jobs:
            add_freed_room(pods, 1)
        enough = [domain for domain in room if domain is not None and room[domain] >= self._needed_of_shape]
        needed = []
        for pods in jobs:
            add_freed_room(pods, -1)
            needed.append(bool(enough) and all(room[domain] < self._needed_of_shape for domain in enough))
            add_freed_room(pods, 1)
        return needed

    def nodes_by_room(self, nodes: Iterable[str], most: int) -> tuple[list[str], int]:
        """Return `nodes` sorted by most room, and how many are needed for the Pods that lack room.

        The nodes of a topology domain stay together. Of the domains that they make large enough, the one
        that lacks least comes first. Ties keep their order. Over `most` are returned only if they are needed.
        """
        room = {node: int(self._room[self._row[node]]) for node in nodes}
        added: Counter[str | None] = Counter()
        for node, pods in room.items():
            added[self._domains[self._row[node]]] += pods
        lacking = {domain: self._needed_of_shape - self._room_by_domain[domain] for domain in added}
        rank = {
            domain: (domain is None or added[domain] < pods, pods, index)
            for index, (domain, pods) in enumerate(lacking.items())
        }
        ordered = sorted(
            room, key=lambda node: (not room[node], rank[self._domains[self._row[node]]], -room[node])
        )
        sums = enumerate(accumulate(room[node] for node in ordered), 1)
        enough = next((count for count, total in sums if total >= self.missing), 0)
        return ordered[: max(most, enough)], enough

    def is_in_best_domain(self, node: str) -> bool:
        """Return True if the Pods may use `node`, and it is in the most promising topology domain."""
        return bool(self._preferred[self._row[node]])

    def nodes_nearest_to_fitting(self) -> Iterator[str]:
        """Yield all node names: usable nodes first, ordered by how little they lack for one more Pod."""
        percent = self._lacking_percent()
        percent_today = percent
        if self._today is not None and self._today._names == self._names:
            percent_today = self._today._lacking_percent()
        cannot_gain = self._room_if_empty <= self._room
        order = np.lexsort((percent_today, percent, ~self._allowed, ~self._preferred, cannot_gain))
        return (self._names[row] for row in order.tolist())

    def _lacking_percent(self) -> AmountArray:
        """Return how much of a request each node lacks for one more Pod, by its scarcest resource."""
        percent: AmountArray = np.zeros(len(self._names), dtype=np.int64)
        for name, asked in self._asked.items():
            left = np.minimum(self._free[name] - self._room * asked, asked)
            percent = np.maximum(percent, ((asked - left) * 100 // asked).astype(np.int64))
        return percent

    def lacking_resources(self, node: str) -> list[str]:
        """Return the resources whose current use limits how many waiting Pods fit on `node`."""
        row = self._row[node]
        if self._is_mixed or not (most := int(self._room_if_empty[row])):
            return [name for name in self._free if name != PODS or not self._free[name][row]]
        return [name for name, asked in self._asked.items() if int(self._free[name][row]) < most * asked]

    def _room_per_node(self, amounts: Mapping[str, AmountArray]) -> AmountArray:
        resources = ((amounts[name], asked) for name, asked in self._asked.items())
        return count_pods_that_fit_per_node(resources, np.full(len(self._names), 2**31))

    def _sum_by_domain(self, room: AmountArray) -> Counter[str | None]:
        sums: Counter[str | None] = Counter()
        for row in np.flatnonzero(self._allowed).tolist():
            sums[self._domains[row]] += int(room[row])
        return sums

    def _best_domain_mask(self) -> Mask:
        """The nodes of the domain with the most room, among those that are large enough."""
        now, if_empty = self._room_by_domain, self._sum_by_domain(self._room_if_empty)
        domains = sorted(each for each in now if each is not None)
        today = (self._today or self)._room_by_domain
        best = max(
            domains,
            key=lambda each: (min(if_empty[each], self._needed), now[each], today[each]),
            default=None,
        )
        return np.array([each == best for each in self._domains], dtype=np.bool_)
