"""The tree of queues and cohorts, its arithmetic and its shares. Source: Kueue 0.17, pkg/cache/scheduler.

A node is guaranteed what its lendingLimit does not let it lend. Its parent sees only the rest: the quota and
the usage above what is guaranteed. So a change of usage touches one path to the root.
"""

import copy
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from fractions import Fraction
from typing import NamedTuple

from ganger.interpreting.quota.answers import BindingLimit
from ganger.interpreting.quota.objects import (
    ClusterQueue,
    Cohort,
    FlavorResource,
    KueueWorkload,
    PairQuota,
    QuotaNode,
    QuotaObjects,
)

_NO_QUOTA = PairQuota()

_FRACTION_BITS = 512


class QuotaTree:
    """The tree of ClusterQueues and cohorts, with the quota and usage of each by flavor and resource.

    Usage is summed once; `add` and `remove` update it. A cohort whose parents form a cycle counts as a root
    here, and the figures at or below it are meaningless; see `cohort_cycle`.
    """

    def __init__(self, objects: QuotaObjects) -> None:
        self.objects = objects
        self._parent: dict[QuotaNode, QuotaNode] = {}
        self._quotas: dict[QuotaNode, Mapping[FlavorResource, PairQuota]] = {}
        self._weight: dict[QuotaNode, Fraction] = {}
        specs: list[ClusterQueue | Cohort] = [*objects.cluster_queues.values(), *objects.cohorts.values()]
        for spec in specs:
            self._quotas[spec.node], self._weight[spec.node] = spec.quotas, spec.weight
            if above := spec.parent if isinstance(spec, Cohort) else spec.cohort:
                self._parent[spec.node] = QuotaNode("Cohort", above)
                self._quotas.setdefault(QuotaNode("Cohort", above), {})
        self.nodes = tuple(sorted(self._quotas))
        self._cycles = self._break_cohort_cycles()
        self._children: dict[QuotaNode, list[QuotaNode]] = {node: [] for node in self.nodes}
        for node, parent in sorted(self._parent.items()):
            self._children[parent].append(node)
        self.roots = tuple(node for node in self.nodes if node not in self._parent)
        self._path = {node: tuple(self._walk_to_root(node)) for node in self.nodes}
        self._sum_quota()
        self._used: dict[QuotaNode, dict[FlavorResource, int]] = {node: {} for node in self.nodes}
        self._holders: dict[QuotaNode, dict[str, KueueWorkload]] = {node: {} for node in self.nodes}
        self._sum_usage()

    def _walk_to_root(self, node: QuotaNode | None) -> Iterator[QuotaNode]:
        while node is not None:
            yield node
            node = self._parent.get(node)

    def _break_cohort_cycles(self) -> dict[QuotaNode, tuple[str, ...]]:
        cycles: dict[QuotaNode, tuple[str, ...]] = {}
        for start in self.nodes:
            seen: dict[QuotaNode, int] = {}
            for node in self._walk_to_root(start):
                if node in seen:
                    ring = list(seen)[seen[node] :]
                    for at, member in enumerate(ring):
                        cycles[member] = tuple(one.name for one in ring[at:] + ring[:at])
                        del self._parent[member]
                    break
                seen[node] = len(seen)
        return cycles

    def _sum_quota(self) -> None:
        self._total = {
            node: {pair: quota.nominal for pair, quota in self._quotas[node].items()} for node in self.nodes
        }
        self._kept: dict[QuotaNode, dict[FlavorResource, int]] = {node: {} for node in self.nodes}
        self._height: dict[QuotaNode, int] = defaultdict(int)
        for node in sorted(self.nodes, key=lambda one: -len(self._path[one])):
            parent = self._parent.get(node)
            if parent is None:
                continue
            self._height[parent] = max(self._height[parent], self._height[node] + 1)
            for pair, total in self._total[node].items():
                limit = self.quota(node, pair).lending_limit
                kept = self._kept[node][pair] = 0 if limit is None else max(0, total - limit)
                self._total[parent][pair] = self.subtree_quota(parent, pair) + total - kept

    def _sum_usage(self) -> None:
        sums: dict[str, dict[FlavorResource, int]] = {
            name: defaultdict(int) for name in self.objects.cluster_queues
        }
        holders = {name: self._holders[queue.node] for name, queue in self.objects.cluster_queues.items()}
        for key, workload in self.objects.workloads.items():
            if (held := workload.reservation) and not workload.finished and held.cluster_queue in sums:
                holders[held.cluster_queue][key] = workload
                for pair, amount in held.usage.items():
                    sums[held.cluster_queue][pair] += amount
        for name, usage in sums.items():
            self.add_usage(QuotaNode("ClusterQueue", name), usage)

    def fork(self) -> QuotaTree:
        """Return a copy whose usage and Workloads can change independently."""
        fork = copy.copy(self)
        fork._used = {node: dict(used) for node, used in self._used.items()}
        fork._holders = {node: dict(holders) for node, holders in self._holders.items()}
        return fork

    def parent(self, node: QuotaNode) -> QuotaNode | None:
        return self._parent.get(node)

    def children(self, node: QuotaNode) -> tuple[QuotaNode, ...]:
        """Return the queues and cohorts directly below `node`, sorted by kind and name."""
        return tuple(self._children[node])

    def path_to_root(self, node: QuotaNode) -> tuple[QuotaNode, ...]:
        return self._path[node]

    def queues_under(self, node: QuotaNode) -> list[QuotaNode]:
        if node.kind == "ClusterQueue":
            return [node]
        return [queue for child in self._children[node] for queue in self.queues_under(child)]

    def cohort_cycle(self, node: QuotaNode) -> tuple[str, ...]:
        """Return the cohorts at or above `node` that form a cycle, child before parent; empty if none."""
        return self._cycles.get(self._path[node][-1], ())

    def flavor_resources(self, node: QuotaNode) -> list[FlavorResource]:
        """Return the sorted (flavor, resource) pairs for which a queue or cohort has quota or usage."""
        return sorted({*self._total[node], *(pair for pair, used in self._used[node].items() if used)})

    def weight(self, node: QuotaNode) -> Fraction:
        return self._weight.get(node, Fraction(1))

    def quota(self, node: QuotaNode, pair: FlavorResource) -> PairQuota:
        return self._quotas[node].get(pair, _NO_QUOTA)

    def nominal_quota(self, node: QuotaNode, pair: FlavorResource) -> int:
        return self.quota(node, pair).nominal

    def subtree_quota(self, node: QuotaNode, pair: FlavorResource) -> int:
        """Return the nominalQuota of `node`, plus what its children may lend."""
        return self._total[node].get(pair, 0)

    def unlendable_quota(self, node: QuotaNode, pair: FlavorResource) -> int:
        return self._kept[node].get(pair, 0)

    def used(self, node: QuotaNode, pair: FlavorResource) -> int:
        """Return the usage of a queue; for a cohort, that of its children above their guaranteed quota."""
        return self._used[node].get(pair, 0)

    def borrowed(self, node: QuotaNode, pair: FlavorResource) -> int:
        return max(0, self._used[node].get(pair, 0) - self._total[node].get(pair, 0))

    def borrows_any(self, node: QuotaNode, pairs: Iterable[FlavorResource]) -> bool:
        used, total = self._used[node], self._total[node]
        return any(used.get(pair, 0) > total.get(pair, 0) for pair in pairs)

    def borrowed_with_extra_usage(
        self, node: QuotaNode, more: Mapping[FlavorResource, int]
    ) -> list[tuple[FlavorResource, int]]:
        used = self._used[node]
        return [
            (pair, over)
            for pair, total in self._total[node].items()
            if (over := used.get(pair, 0) + more.get(pair, 0) - total) > 0
        ]

    def usage_above_guarantee(
        self, node: QuotaNode, more: Mapping[FlavorResource, int]
    ) -> dict[FlavorResource, int]:
        """Return the part of the extra usage that exceeds the node's unlendable quota: its parent's part."""
        return {
            pair: max(0, amount - max(0, self.unlendable_quota(node, pair) - self.used(node, pair)))
            for pair, amount in more.items()
        }

    def unused_quota_lent_out(self, node: QuotaNode, pair: FlavorResource) -> int:
        """Return how much of a queue's or cohort's unused quota it could get back only by preemption.

        Kueue does not record who lends to whom. So this is not a split of what others have borrowed.
        """
        return max(0, self.subtree_quota(node, pair) - self.used(node, pair) - self.free(node, pair))

    def free(self, node: QuotaNode, pair: FlavorResource) -> int:
        """Return how much more quota a queue or cohort can get now, borrowing included; at least 0."""
        free = 0
        for at, one in enumerate(reversed(self._path[node])):
            used, total = self.used(one, pair), self.subtree_quota(one, pair)
            if at == 0:
                free = total - used
                continue
            kept, limit = self.unlendable_quota(one, pair), self.quota(one, pair).borrowing_limit
            if limit is not None:
                free = min(free, total - max(kept, used) + limit)
            free += max(0, kept - used)
        return max(0, free)

    def potential_available(self, node: QuotaNode, pair: FlavorResource) -> int:
        """Return how much quota a queue or cohort could get if no Workload used any."""
        *below, root = self._path[node]
        most = self.subtree_quota(root, pair)
        for one in reversed(below):
            most += self.unlendable_quota(one, pair)
            if (limit := self.quota(one, pair).borrowing_limit) is not None:
                most = min(most, self.subtree_quota(one, pair) + limit)
        return most

    def tightest_limit(self, node: QuotaNode, pair: FlavorResource, *, idle: bool = False) -> BindingLimit:
        """Return the borrowingLimit or root nominalQuota that leaves `node` the least free quota.

        With `idle`, all usage counts as 0. In a tie, the limit nearest to `node` wins.
        """
        *below, root = self._path[node]
        tightest = BindingLimit(root, "nominalQuota", self.subtree_quota(root, pair))
        available = tightest.amount - (0 if idle else self.used(root, pair))
        for one in reversed(below):
            used, kept = 0 if idle else self.used(one, pair), self.unlendable_quota(one, pair)
            available += max(0, kept - used)
            limit = self.quota(one, pair).borrowing_limit
            if limit is not None and (allowed := self.subtree_quota(one, pair) + limit - used) <= available:
                available, tightest = allowed, BindingLimit(one, "borrowingLimit", limit)
        return tightest

    def borrowing_level(self, node: QuotaNode, pair: FlavorResource, amount: int) -> tuple[int, bool]:
        """Return the cohort height at which a queue borrows `amount`, and whether that is below the root.

        The height is 0 if the queue need not borrow, and the root's if no cohort has enough unused quota.
        """
        *below, root = self._path[node]
        for one in below:
            used = self.used(one, pair)
            if used + amount <= self.subtree_quota(one, pair):
                return self._height[one], True
            amount -= max(0, self.unlendable_quota(one, pair) - used)
        return self._height[root], False

    def workloads_with_quota(
        self, node: QuotaNode, pair: FlavorResource | None = None
    ) -> list[KueueWorkload]:
        """Return the Workloads at or below `node` that use quota, optionally of one flavor and resource.

        The Workloads of each queue are sorted by key.
        """
        return [
            workload
            for queue in self.queues_under(node)
            for _, workload in sorted(self._holders[queue].items())
            if pair is None or (workload.reservation and workload.reservation.usage.get(pair))
        ]

    def add(self, workload: KueueWorkload) -> None:
        """Count a Workload's reserved quota as used, unless it is finished or its queue is unknown."""
        if (held := workload.reservation) and not workload.finished:
            queue = QuotaNode("ClusterQueue", held.cluster_queue)
            if queue in self._holders:
                self._holders[queue][workload.key] = workload
                self.add_usage(queue, held.usage)

    def remove(self, workload: KueueWorkload) -> None:
        """Stop counting a Workload's reserved quota as used."""
        if held := workload.reservation:
            queue = QuotaNode("ClusterQueue", held.cluster_queue)
            if workload.key in self._holders.get(queue, ()):
                del self._holders[queue][workload.key]
                self.add_usage(queue, held.usage, -1)

    def add_usage(self, queue: QuotaNode, usage: Mapping[FlavorResource, int], sign: int = 1) -> None:
        for pair, amount in usage.items():
            change = sign * amount
            for node in self._path[queue]:
                used, kept = self._used[node], self._kept[node].get(pair, 0)
                before = used.get(pair, 0)
                used[pair] = before + change
                if kept:
                    change = max(kept, before + change) - max(kept, before)

    @contextmanager
    def without_usage_of(self, workloads: Collection[KueueWorkload]) -> Iterator[None]:
        """Take the usage of `workloads`, which have quota, off the tree for the time of the block."""
        for workload in workloads:
            self.add_workload_usage(workload, -1)
        try:
            yield
        finally:
            for workload in workloads:
                self.add_workload_usage(workload, 1)

    def add_workload_usage(self, workload: KueueWorkload, sign: int) -> None:
        """Add (`sign` 1) or subtract (-1) a Workload's usage, without changing `workloads_with_quota`."""
        if held := workload.reservation:
            self.add_usage(QuotaNode("ClusterQueue", held.cluster_queue), held.usage, sign)


# A node's share under fair sharing. Source: Kueue 0.17, dominantResourceShare.
#
# A share is a fraction, stored as an integer with 512 binary places because integers compare much faster. Two
# fractions with denominators below 2^256 differ by more than the last place, so their order is exact.


class DominantShare(NamedTuple):
    """A queue's or cohort's share under Kueue's fair sharing. Shares compare as tuples.

    A borrower with weight 0 sorts above all others, and its `value` is not divided by the weight.
    """

    weightless: bool
    value: int


NO_SHARE = DominantShare(False, 0)


class FairShares:
    """Computes Kueue's fair-sharing share of each queue and cohort from the current usage."""

    def __init__(self, tree: QuotaTree) -> None:
        self._tree = tree
        self._lendable: dict[QuotaNode, Counter[str]] = {}

    def dominant_share(
        self, node: QuotaNode, more: Mapping[FlavorResource, int] | None = None
    ) -> DominantShare:
        """Return the largest fraction of any lendable resource that `node` borrows, divided by its weight.

        `more` is extra usage to add first.
        """
        tree = self._tree
        if (parent := tree.parent(node)) is None:
            return NO_SHARE
        borrowed: dict[str, int] = {}
        for pair, over in tree.borrowed_with_extra_usage(node, more or {}):
            borrowed[pair.resource] = borrowed.get(pair.resource, 0) + over
        lendable = self._lendable_quota(parent)
        weight = tree.weight(node)
        above, below = weight.as_integer_ratio() if weight else (1, 1)
        parts = [
            (over * below << _FRACTION_BITS) // (lendable[name] * above)
            for name, over in borrowed.items()
            if lendable[name]
        ]
        return DominantShare(not weight, max(parts)) if parts else NO_SHARE

    def _lendable_quota(self, cohort: QuotaNode) -> Counter[str]:
        if cohort not in self._lendable:
            lendable = self._lendable[cohort] = Counter()
            for pair in self._tree.flavor_resources(self._tree.path_to_root(cohort)[-1]):
                lendable[pair.resource] += self._tree.potential_available(cohort, pair)
        return self._lendable[cohort]
