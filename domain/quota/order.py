"""Who goes first: within a queue, and among the heads of all queues in a cycle."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple, TypeAlias

from ganger.domain.quota.bids import QuotaBid
from ganger.domain.quota.draft import QuotaDraft
from ganger.domain.quota.objects import KueueWorkload, Pair, QuotaNode
from ganger.domain.quota.tree import DominantShare

Place: TypeAlias = tuple[int, int, str, str]


def place_of(workload: KueueWorkload) -> Place:
    """The sort key within a queue: higher priority, then age."""
    return -workload.priority, workload.queued_us, workload.uid, workload.key


def in_turn(draft: QuotaDraft, bids: Sequence[QuotaBid]) -> Iterator[QuotaBid]:
    """The heads in the order in which a cycle handles them.

    With fair sharing the order follows the usage, which the caller may raise in the queue of each head.
    """
    if not draft.objects.fair_sharing:
        return iter(sorted(bids, key=lambda bid: (bid.choice.level, place_of(bid.need.workload))))
    return _tournament(draft, bids)


class _Finalist(NamedTuple):
    """The best head below a node, as the node's parent sees it. The first three fields are its rank."""

    borrows: bool
    share: DominantShare
    place: Place
    bid: QuotaBid
    usage: Mapping[Pair, int]


def _tournament(draft: QuotaDraft, bids: Sequence[QuotaBid]) -> Iterator[QuotaBid]:
    """Each cohort sends up the head of its child with the lowest share. A winner's path is played again."""
    tree = draft.tree
    heads = {bid.need.queue.node: bid for bid in bids}
    finalists: dict[QuotaNode, _Finalist | None] = {}

    def finalist(node: QuotaNode) -> _Finalist | None:
        if node not in finalists:
            finalists[node] = None
            if bid := heads.get(node):
                finalists[node] = ranked(node, bid, bid.choice.usage)
            elif best := min(filter(None, map(finalist, tree.children(node))), default=None):
                finalists[node] = ranked(node, best.bid, best.usage)
        return finalists[node]

    def ranked(node: QuotaNode, bid: QuotaBid, usage: Mapping[Pair, int]) -> _Finalist:
        borrows = any(bid.choice.usage.get(pair) for pair, _ in tree.overdrawn(node, usage))
        share = draft.shares.of(node, usage)
        return _Finalist(borrows, share, place_of(bid.need.workload), bid, tree.beyond_kept(node, usage))

    for root in sorted({tree.path(queue)[-1] for queue in heads}):
        while winner := finalist(root):
            yield heads.pop(queue := winner.bid.need.queue.node)
            for node in tree.path(queue):
                del finalists[node]
