"""The Workloads that wait in one queue, kept so that thousands cost no more than a few.

Workloads of one priority and the same pod sets are *alike*: if the oldest fails, all would. So they are put
aside and woken together. Most that are woken ask for more than the queue can get, which needs no bid to see.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from heapq import heappop, heappush
from itertools import pairwise

import msgspec

from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, QuotaNode
from ganger.domain.quota.order import Place, place_of
from ganger.domain.quota.tree import NO_SHARE, DominantShare, FairShares, QuotaTree


@dataclass(slots=True)
class _Alike:
    """`asks` has the request of each pod set for each resource."""

    priority: int
    asks: list[tuple[str, int]]
    heap: list[tuple[Place, KueueWorkload]] = field(default_factory=list)


class QueueBacklog:
    """`admit`, `put_aside` and `keep_head` say what came of the last `head`. No partial admission."""

    def __init__(self, tree: QuotaTree, queue: ClusterQueue) -> None:
        self.queue, self._tree = queue, tree
        self._shares = FairShares(tree)
        self._all: dict[bytes, _Alike] = {}
        self._awake: dict[bytes, _Alike] = {}
        self._head, self._is_head_kept = b"", False
        self._is_strict = queue.queueing_strategy == "StrictFIFO"

    def __iter__(self) -> Iterator[KueueWorkload]:
        return (workload for alike in self._all.values() for _, workload in alike.heap)

    def add(self, workload: KueueWorkload) -> None:
        key = msgspec.msgpack.encode((workload.priority, workload.pod_sets))
        if key not in self._all:
            asks = [(name, n * pods.count) for pods in workload.pod_sets for name, n in pods.requests.items()]
            self._all[key] = _Alike(workload.priority, asks)
        alike = self._awake[key] = self._all[key]
        heappush(alike.heap, (place_of(workload), workload))

    def wake(self) -> None:
        self._awake = dict(self._all)

    def head(self, lowest_priority: int) -> KueueWorkload | None:
        """The Workload that bids next. No holder of quota has a priority below `lowest_priority`."""
        if self._awake and not self._is_strict:  # a strict head blocks quota even if it fails
            reach, rivals = self._reach(), self._rivals()
            self._awake = {
                key: alike
                for key, alike in self._awake.items()
                if all(
                    amount <= reach.get(name, 0)
                    or self._may_displace(name, amount, alike.priority > lowest_priority, rivals)
                    for name, amount in alike.asks
                )
            }
        if not self._awake:
            return None
        if not (self._is_head_kept and self._head in self._awake):
            self._head = min(self._awake, key=lambda key: self._awake[key].heap[0][0])
        self._is_head_kept = False
        return self._awake[self._head].heap[0][1]

    def admit(self) -> None:
        heappop(heap := self._all[self._head].heap)
        if not heap:
            del self._all[self._head], self._awake[self._head]

    def put_aside(self) -> bool:
        """False in a StrictFIFO queue, where the head stays."""
        if not self._is_strict:
            del self._awake[self._head]
        return not self._is_strict

    def keep_head(self) -> None:
        """A preemptor stays the head while it waits for its victims."""
        self._is_head_kept = not self._is_strict

    def _reach(self) -> dict[str, int]:
        """For each resource, at least as much as one flavor has free or could take back from borrowers."""
        tree, node = self._tree, self.queue.node
        owners = () if self.queue.reclaim_within_cohort == "Never" else tree.path(node)[:-1]
        reach: dict[str, int] = {}
        for pair in self.queue.quotas:
            unused = sum(max(0, tree.total(each, pair) - tree.used(each, pair)) for each in owners)
            reach[pair.resource] = max(reach.get(pair.resource, 0), tree.free(node, pair), unused)
        return reach

    def _rivals(self) -> dict[QuotaNode, DominantShare]:
        """With fair sharing: for the queue and each cohort above it, the highest share of a sibling."""
        tree = self._tree
        if not tree.objects.fair_sharing or self.queue.reclaim_within_cohort == "Never":
            return {}
        return {
            ours: max(
                (self._shares.of(one) for one in tree.children(parent) if one != ours), default=NO_SHARE
            )
            for ours, parent in pairwise(tree.path(self.queue.node))
        }

    def _may_displace(
        self, resource: str, amount: int, outranks_some: bool, rivals: dict[QuotaNode, DominantShare]
    ) -> bool:
        """Whether a Workload may preempt for an `amount` beyond `_reach`, which it would have to borrow."""

        def allows(policy: str) -> bool:
            return policy != "Never" if outranks_some else policy in ("Any", "LowerOrNewerEqualPriority")

        queue, tree = self.queue, self._tree
        if allows(queue.within_cluster_queue):
            return True
        if not tree.objects.fair_sharing:
            return allows(queue.borrow_within_cohort)
        # A borrower takes victims only from a branch whose share is at least its own with the request.
        for pair in queue.quotas if allows(queue.reclaim_within_cohort) else ():
            more = {pair: amount}
            for ours, highest in rivals.items() if pair.resource == resource else ():
                if self._shares.of(ours, more) <= highest:
                    return True
                more = tree.beyond_kept(ours, more)
        return False
