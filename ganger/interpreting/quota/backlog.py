"""The Workloads that wait in one queue, stored so that thousands cost no more than a few.

Workloads of one priority and the same pod sets are *alike*: if the oldest fails, all would. So they are put
aside and woken together. Most that are woken ask for more than the queue can get, which needs no bid to see.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from heapq import heappop, heappush
from itertools import pairwise

import msgspec

from ganger.interpreting.quota.objects import ClusterQueue, KueueWorkload, QuotaNode
from ganger.interpreting.quota.order import QueueSortKey, queue_sort_key
from ganger.interpreting.quota.tree import NO_SHARE, DominantShare, FairShares, QuotaTree


@dataclass(slots=True)
class _Bucket:
    """Waiting Workloads with equal priority and pod sets. `asks` has their requests per pod set."""

    priority: int
    asks: list[tuple[str, int]]
    heap: list[tuple[QueueSortKey, KueueWorkload]] = field(default_factory=list)


class QueueBacklog:
    """One ClusterQueue's waiting Workloads, grouped by equal requests. Partial admission is not modelled.

    After `head`, report its outcome with `pop_admitted_head`, `set_head_aside` or `pin_preemptor_as_head`.
    """

    def __init__(self, tree: QuotaTree, queue: ClusterQueue) -> None:
        self.queue, self._tree = queue, tree
        self._shares = FairShares(tree)
        self._all: dict[bytes, _Bucket] = {}
        self._awake: dict[bytes, _Bucket] = {}
        self._head, self._is_head_kept = b"", False
        self._is_strict = queue.queueing_strategy == "StrictFIFO"

    def __iter__(self) -> Iterator[KueueWorkload]:
        return (workload for alike in self._all.values() for _, workload in alike.heap)

    def add(self, workload: KueueWorkload) -> None:
        key = msgspec.json.encode((workload.priority, workload.pod_sets))
        if key not in self._all:
            asks = [(name, n * pods.count) for pods in workload.pod_sets for name, n in pods.requests.items()]
            self._all[key] = _Bucket(workload.priority, asks)
        alike = self._awake[key] = self._all[key]
        heappush(alike.heap, (queue_sort_key(workload), workload))

    def requeue_all(self) -> None:
        self._awake = dict(self._all)

    def head(self, lowest_priority: int) -> KueueWorkload | None:
        """Return the next Workload to try for admission, or None.

        `lowest_priority` is a lower bound on the priorities of the Workloads that use quota.
        """
        if self._awake and not self._is_strict:  # a strict head blocks quota even if it fails
            reach, rivals = self._max_obtainable_by_resource(), self._highest_sibling_shares()
            self._awake = {
                key: alike
                for key, alike in self._awake.items()
                if all(
                    amount <= reach.get(name, 0)
                    or self._may_preempt_over_nominal_quota(
                        name, amount, alike.priority > lowest_priority, rivals
                    )
                    for name, amount in alike.asks
                )
            }
        if not self._awake:
            return None
        if not (self._is_head_kept and self._head in self._awake):
            self._head = min(self._awake, key=lambda key: self._awake[key].heap[0][0])
        self._is_head_kept = False
        return self._awake[self._head].heap[0][1]

    def pop_admitted_head(self) -> None:
        heappop(heap := self._all[self._head].heap)
        if not heap:
            del self._all[self._head], self._awake[self._head]

    def set_head_aside(self) -> bool:
        """Skip the first Workload and its equals until `requeue_all`. In StrictFIFO, only return False."""
        if not self._is_strict:
            del self._awake[self._head]
        return not self._is_strict

    def pin_preemptor_as_head(self) -> None:
        self._is_head_kept = not self._is_strict

    def _max_obtainable_by_resource(self) -> dict[str, int]:
        """Return an upper bound per resource on the quota that the queue has free or could reclaim."""
        tree, node = self._tree, self.queue.node
        owners = () if self.queue.reclaim_within_cohort == "Never" else tree.path_to_root(node)[:-1]
        reach: dict[str, int] = {}
        for pair in self.queue.quotas:
            unused = sum(max(0, tree.subtree_quota(each, pair) - tree.used(each, pair)) for each in owners)
            reach[pair.resource] = max(reach.get(pair.resource, 0), tree.free(node, pair), unused)
        return reach

    def _highest_sibling_shares(self) -> dict[QuotaNode, DominantShare]:
        """With fair sharing: for the queue and each cohort above it, the highest share of a sibling."""
        tree = self._tree
        if not tree.objects.fair_sharing or self.queue.reclaim_within_cohort == "Never":
            return {}
        return {
            ours: max(
                (self._shares.dominant_share(one) for one in tree.children(parent) if one != ours),
                default=NO_SHARE,
            )
            for ours, parent in pairwise(tree.path_to_root(self.queue.node))
        }

    def _may_preempt_over_nominal_quota(
        self, resource: str, amount: int, outranks_some: bool, rivals: dict[QuotaNode, DominantShare]
    ) -> bool:
        """Whether a Workload may preempt for an `amount` that its queue would have to borrow."""

        def policy_allows(policy: str) -> bool:
            return policy != "Never" if outranks_some else policy in ("Any", "LowerOrNewerEqualPriority")

        queue, tree = self.queue, self._tree
        if policy_allows(queue.within_cluster_queue):
            return True
        if not tree.objects.fair_sharing:
            return policy_allows(queue.borrow_within_cohort)
        # A borrower takes victims only from a branch whose share is at least its own with the request.
        for pair in queue.quotas if policy_allows(queue.reclaim_within_cohort) else ():
            more = {pair: amount}
            for ours, highest in rivals.items() if pair.resource == resource else ():
                if self._shares.dominant_share(ours, more) <= highest:
                    return True
                more = tree.usage_above_guarantee(ours, more)
        return False
