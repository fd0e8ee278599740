"""Room on the nodes by requests, taints and node selectors alone. Other rules can only make it less."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.node_columns import Whole
from ganger.domain.nodes.pods_that_fit import pods_that_fit_each
from ganger.domain.state.objects import Pod
from ganger.domain.state.refused import Demand
from ganger.domain.state.state import State


class FreeRoom:
    """What is free on each node. `give` and `take` change it, and leave the State as it is.

    With `on_all_nodes`, no taint or selector counts.
    """

    def __init__(self, state: State, *, is_empty: bool = False, on_all_nodes: bool = False) -> None:
        self._on_all_nodes = on_all_nodes
        self._nodes = state.nodes
        self._usage = state.nodes.for_cycle()
        self._is_empty = is_empty
        self._free: dict[str, Whole] = {}
        self._rows = {name: row for row, name in enumerate(self._usage.names)}

    def nodes_for(self, pod: Pod) -> list[str]:
        """The nodes that the taints and selectors allow."""
        names = self._usage.names
        return [names[row] for row in np.flatnonzero(eligibility(self._usage, pod.spec.shape).allowed)]

    def give(self, node: str, resource: str, amount: int) -> None:
        if node in self._rows:
            self._of(resource)[self._rows[node]] += amount

    def take(self, pods: Iterable[Pod], times: int = 1) -> None:
        """Count bound `pods` on their nodes; with -1, no longer."""
        for pod in pods:
            for resource, amount in ((PODS, 1), *pod.spec.shape.requests):
                self.give(str(pod.node), resource, -times * int(amount))

    def leave_out(self, nodes: Iterable[str]) -> None:
        """Let no Pod fit on `nodes`."""
        self._of(PODS)[[self._rows[node] for node in nodes]] = 0

    def places(self, pods: Iterable[Pod], only: str | None = None) -> int:
        """At most how many of `pods` fit, by all resources or by `only` one. Each shape is counted alone."""
        return sum(min(int(fits.sum()), count) for fits, count in self._fits(_by_shape(pods), only))

    def places_in_one_domain(self, pods: Iterable[Pod], label: str) -> int:
        """As `places`, on the nodes with the best value of `label`."""
        return self._places_in_one_domain(_by_shape(pods), label)

    def may_hold(self, demand: Demand) -> bool:
        """Return False if there are too few places for `demand`."""
        counts = dict(demand.counts)
        if demand.topology_key is not None:
            return self._places_in_one_domain(counts, demand.topology_key) >= demand.needed
        return sum(min(int(fits.sum()), count) for fits, count in self._fits(counts, None)) >= demand.needed

    def _places_in_one_domain(self, counts: Mapping[PodShape, int], label: str) -> int:
        total: Counter[str] = Counter()
        for fits, count in self._fits(counts, None):
            of_shape: Counter[str] = Counter()
            for row in np.flatnonzero(fits):
                if (domain := self._nodes.facts(self._usage.names[row]).labels.get(label)) is not None:
                    of_shape[domain] = min(of_shape[domain] + int(fits[row]), count)
            total += of_shape
        return max(total.values(), default=0)

    def _fits(self, counts: Mapping[PodShape, int], only: str | None) -> Iterator[tuple[Whole, int]]:
        """For each shape: how many of its Pods fit on each node, and how many there are."""
        for shape, count in counts.items():
            asked = ((PODS, 1), *shape.requests)
            resources = ((self._of(name), int(amount)) for name, amount in asked if only in (None, name))
            allowed = eligibility(self._usage, shape).allowed | self._on_all_nodes
            yield pods_that_fit_each(resources, np.where(allowed, count, 0)), count

    def _of(self, resource: str) -> Whole:
        """As Python's numbers, since a request can exceed 64 bits."""
        if resource not in self._free:
            usage, column = self._usage, self._usage.columns.column.get(resource)
            if column is None:
                self._free[resource] = np.zeros(len(usage), dtype=object)
            else:
                self._free[resource] = (
                    usage.allocatable[column] if self._is_empty else usage.free(column)
                ).astype(object)
        return self._free[resource]


def _by_shape(pods: Iterable[Pod]) -> Counter[PodShape]:
    return Counter(pod.spec.shape for pod in pods)
