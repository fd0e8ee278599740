"""Counts the room on nodes by requests, taints and node selectors. Other rules can only make it less."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.node_columns import AmountArray
from ganger.domain.nodes.pods_that_fit import count_pods_that_fit_per_node
from ganger.domain.objects import Pod
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.state.state import State


class FreeRoom:
    """The free capacity of each node, as a scratch copy that can change without touching the State."""

    def __init__(self, state: State, *, is_empty: bool = False) -> None:
        self._nodes = state.nodes
        self._usage = state.nodes.usage_for_cycle()
        self._is_empty = is_empty
        self._free: dict[str, AmountArray] = {}
        self._rows = {name: row for row, name in enumerate(self._usage.names)}

    def eligible_nodes(self, pod: Pod) -> list[str]:
        """Return the nodes that the tolerations and selectors of `pod` allow."""
        names = self._usage.names
        return [names[row] for row in np.flatnonzero(node_eligibility(self._usage, pod.spec.shape).allowed)]

    def nodes_with_room(self, pods: Iterable[Pod]) -> list[str]:
        """Return the nodes that have room for at least one of `pods`."""
        has_room = np.zeros(len(self._usage), dtype=np.bool_)
        for fits, _ in self._fit_counts_per_node(_count_by_shape(pods), None):
            has_room |= fits > 0
        return [self._usage.names[row] for row in np.flatnonzero(has_room)]

    def add_free_amount(self, node: str, resource: str, amount: int) -> None:
        if node in self._rows:
            self._free_per_node(resource)[self._rows[node]] += amount

    def subtract_pods(self, pods: Iterable[Pod], times: int = 1) -> None:
        """Subtract the requests of bound `pods` from their nodes; with `times=-1`, add them back."""
        for pod in pods:
            for resource, amount in ((PODS, 1), *pod.spec.shape.requests):
                self.add_free_amount(str(pod.node), resource, -times * int(amount))

    def exclude_nodes(self, nodes: Iterable[str]) -> None:
        self._free_per_node(PODS)[[self._rows[node] for node in nodes]] = 0

    def count_fitting_pods(self, pods: Iterable[Pod], only: str | None = None) -> int:
        """Return an upper bound on the Pods that fit. `only` limits the test to one resource.

        Each Pod shape is counted as if the other shapes used no capacity.
        """
        return self.count_fitting_shapes(_count_by_shape(pods), only)

    def count_fitting_shapes(self, counts: Mapping[PodShape, int], only: str | None = None) -> int:
        return sum(min(int(fits.sum()), count) for fits, count in self._fit_counts_per_node(counts, only))

    def may_fit_demand(self, demand: MinimumDemand) -> bool:
        """Return False if the needed number of Pods certainly does not fit on the nodes."""
        counts = dict(demand.counts)
        if demand.topology_key is not None:
            return self._count_shapes_in_best_domain(counts, demand.topology_key) >= demand.needed
        return self.count_fitting_shapes(counts) >= demand.needed

    def _count_shapes_in_best_domain(self, counts: Mapping[PodShape, int], label: str) -> int:
        total: Counter[str] = Counter()
        for fits, count in self._fit_counts_per_node(counts, None):
            of_shape: Counter[str] = Counter()
            for row in np.flatnonzero(fits):
                if (domain := self._nodes.facts(self._usage.names[row]).labels.get(label)) is not None:
                    of_shape[domain] = min(of_shape[domain] + int(fits[row]), count)
            total += of_shape
        return max(total.values(), default=0)

    def _fit_counts_per_node(
        self, counts: Mapping[PodShape, int], only: str | None
    ) -> Iterator[tuple[AmountArray, int]]:
        """Yield for each Pod shape how many such Pods fit on each node, and its number of Pods."""
        for shape, count in counts.items():
            asked = ((PODS, 1), *shape.requests)
            resources = (
                (self._free_per_node(name), int(amount)) for name, amount in asked if only in (None, name)
            )
            allowed = node_eligibility(self._usage, shape).allowed
            yield count_pods_that_fit_per_node(resources, np.where(allowed, count, 0)), count

    def _free_per_node(self, resource: str) -> AmountArray:
        """Return the free `resource` of each node as Python ints, since a request can exceed 64 bits."""
        if resource not in self._free:
            usage, column = self._usage, self._usage.columns.column.get(resource)
            if column is None:
                self._free[resource] = np.zeros(len(usage), dtype=object)
            else:
                self._free[resource] = (
                    usage.allocatable[column] if self._is_empty else usage.free(column)
                ).astype(object)
        return self._free[resource]


def _count_by_shape(pods: Iterable[Pod]) -> Counter[PodShape]:
    return Counter(pod.spec.shape for pod in pods)
