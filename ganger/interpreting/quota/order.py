"""The order of Workloads within a queue, and of the heads of all queues in a cycle."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from ganger.interpreting.quota.bids import QuotaBid
from ganger.interpreting.quota.draft import QuotaDraft
from ganger.interpreting.quota.objects import FlavorResource, KueueWorkload, QuotaNode
from ganger.interpreting.quota.tree import DominantShare

QueueSortKey = tuple[int, int, str, str]


def queue_sort_key(workload: KueueWorkload) -> QueueSortKey:
    return -workload.priority, workload.queue_order_time_us, workload.uid, workload.key


def heads_in_cycle_order(draft: QuotaDraft, bids: Sequence[QuotaBid]) -> Iterator[QuotaBid]:
    """Yield the first Workloads of all queues in the order in which a Kueue cycle handles them.

    With fair sharing the order is computed lazily, so it reflects usage that the caller adds for each yielded
    Workload.
    """
    if not draft.objects.fair_sharing:
        return iter(sorted(bids, key=lambda bid: (bid.choice.level, queue_sort_key(bid.need.workload))))
    return _fair_sharing_order(draft, bids)


class _Finalist(NamedTuple):
    """The best queue head of a subtree in the fair sharing tournament. Ranked by the first three fields."""

    borrows: bool
    share: DominantShare
    place: QueueSortKey
    bid: QuotaBid
    usage: Mapping[FlavorResource, int]


def _fair_sharing_order(draft: QuotaDraft, bids: Sequence[QuotaBid]) -> Iterator[QuotaBid]:
    """Yield the heads by a tournament, in which each cohort's child with the lowest share wins.

    After each winner, only the cohorts above its queue are recomputed.
    """
    tree = draft.tree
    heads = {bid.need.queue.node: bid for bid in bids}
    finalists: dict[QuotaNode, _Finalist | None] = {}

    def best_head_below(node: QuotaNode) -> _Finalist | None:
        if node not in finalists:
            finalists[node] = None
            if bid := heads.get(node):
                finalists[node] = rank_head(node, bid, bid.choice.usage)
            elif best := min(filter(None, map(best_head_below, tree.children(node))), default=None):
                finalists[node] = rank_head(node, best.bid, best.usage)
        return finalists[node]

    def rank_head(node: QuotaNode, bid: QuotaBid, usage: Mapping[FlavorResource, int]) -> _Finalist:
        borrows = any(bid.choice.usage.get(pair) for pair, _ in tree.borrowed_with_extra_usage(node, usage))
        share = draft.shares.dominant_share(node, usage)
        return _Finalist(
            borrows, share, queue_sort_key(bid.need.workload), bid, tree.usage_above_guarantee(node, usage)
        )

    for root in sorted({tree.path_to_root(queue)[-1] for queue in heads}):
        while winner := best_head_below(root):
            yield heads.pop(queue := winner.bid.need.queue.node)
            for node in tree.path_to_root(queue):
                del finalists[node]
