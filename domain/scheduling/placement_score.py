"""The score of a topology domain for a group: better if more members fit, and if it is fuller with them.

Source: kube-scheduler 1.37, PodGroupPodsCount and NodeResourcesFit as scores of placements; KEP-5732.
"""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.resources import CPU, EPHEMERAL_STORAGE, MEMORY, PODS
from ganger.domain.nodes.node_columns import MAX_INT64_AMOUNT, NO_DOMAIN, AmountArray, Mask, Rows
from ganger.domain.nodes.node_usage import NodeCache, NodeUsage

_ROWS_WITH_DEFAULTS = {CPU: -2, MEMORY: -1}
"""The rows of `NodeUsage.used` with the defaults for containers that request no cpu or memory."""

_ALWAYS_SCORED = (CPU, MEMORY, EPHEMERAL_STORAGE)
"""Other resources count only for groups that request them."""

_PARTIAL_UPDATE_RATIO = 8
"""If changed domains have less than one node in so many, it is faster to add up only these."""


class ScoredResources(NamedTuple):
    """The resources used to score topology domains: those in the scheduler profile that some node offers.

    `allocatable` and `used` are their row indexes in the arrays of `NodeUsage`. `weights` and `always` are
    column vectors: each resource's weight, and whether it counts even for groups that do not request it.
    """

    allocatable: list[int]
    used: list[int]
    weights: NDArray[np.int64]
    always: Mask


def scored_resources(usage: NodeUsage) -> ScoredResources:
    column = usage.columns.column
    resources = [each for each in usage.profile.resources if each.name in column and each.name != PODS]
    return ScoredResources(
        [column[each.name] for each in resources],
        [_ROWS_WITH_DEFAULTS.get(each.name, column[each.name]) for each in resources],
        np.array([[each.weight] for each in resources], dtype=np.int64).reshape(-1, 1),
        np.array([[each.name in _ALWAYS_SCORED] for each in resources], dtype=np.bool_).reshape(-1, 1),
    )


def best_domain(
    usage: NodeUsage,
    key: str,
    numbers: Sequence[int],
    placed: Sequence[int] | NDArray[np.int64],
    asked: AmountArray,
) -> int:
    """Return the index of the best-scoring candidate topology domain for a group; the first in a tie.

    For each candidate in `numbers`, `placed` has how many members fit, and `asked` has a column with their
    total usage, laid out like `NodeUsage.used`. Running members are ignored: with any, there is only one
    candidate.
    """
    if len(numbers) == 1:
        return numbers[0]
    counts = np.array(placed, dtype=np.int64)
    full = domain_utilization(usage, key, numbers, asked)
    weights = usage.profile.unranked or usage.profile.weights
    totals = counts * 100 // max(*placed, 1) + full * weights.node_resources_fit
    return numbers[int(totals.argmax())]


def domain_utilization(usage: NodeUsage, key: str, numbers: Sequence[int], asked: AmountArray) -> AmountArray:
    """Return each topology domain's utilization in percent after adding the group's requests.

    It is a weighted mean over the resources that the domain has. Each is capped at 100, since the defaults
    for containers without requests can exceed the capacity.
    """
    by = scored_resources(usage)
    allocatable = usage.columns.allocatable_by_domain(key)[by.allocatable][:, numbers]
    used = usage.cached(DomainUsage, key).used[:, numbers] + asked[by.used]
    points = np.minimum(used, allocatable) * 100 // np.maximum(allocatable, 1)
    weights = by.weights * ((allocatable > 0) & (by.always | (asked[by.used] > 0)))
    mean: AmountArray = (points * weights).sum(axis=0) // np.maximum(weights.sum(axis=0), 1)
    return mean


class DomainUsage(NodeCache):
    """A cache of the used resources, summed for each topology domain of one node label.

    As in Kubernetes, a node that has none of a resource does not count for it, whatever runs there.
    """

    def __init__(self, usage: NodeUsage, key: str) -> None:
        super().__init__(usage)
        self._domains = usage.columns.domains(key)
        self._by = scored_resources(usage)
        self.used = self._sum_all_domains(usage)
        """By the resources that are `scored_resources`, shape (S, D); to be read only."""

    def _recompute_rows(self, usage: NodeUsage, touched: list[int]) -> None:
        numbers = sorted({int(self._domains.of[row]) for row in touched} - {NO_DOMAIN})
        domains = {number: self._domains.rows_of(number) for number in numbers}
        if sum(map(len, domains.values())) * _PARTIAL_UPDATE_RATIO > len(usage):
            self.used = self._sum_all_domains(usage)
            return
        for number, rows in domains.items():
            used = [sum(column.tolist()) for column in self._used_by_resource(usage, rows)]
            if max(used, default=0) > MAX_INT64_AMOUNT:
                self.used = self._sum_all_domains(usage)
                return
            self.used[:, number] = used

    def _unshare_arrays(self) -> None:
        self.used = self.used.copy()

    def _sum_all_domains(self, usage: NodeUsage) -> AmountArray:
        sums = [self._domains.sum_by_domain(column) for column in self._used_by_resource(usage, slice(None))]
        return np.array(sums, dtype=None if sums else np.int64).reshape(-1, len(self._domains))

    def _used_by_resource(self, usage: NodeUsage, rows: Rows | slice) -> list[AmountArray]:
        return [
            np.where(usage.allocatable[has][rows] > 0, usage.used[used][rows], 0)
            for has, used in zip(self._by.allocatable, self._by.used, strict=True)
        ]
