"""Preemption without fair sharing. Source: Kueue 0.17, pkg/scheduler/preemption/classical.

Candidates come in three classes: borrowers of quota that is the waiting Workload's by right, other borrowers,
and Workloads of its own queue. A pass takes them in that order until the Workload fits.
"""

from collections.abc import Iterator
from heapq import merge
from itertools import pairwise
from typing import NamedTuple

from ganger.domain.quota.answers import VictimReason
from ganger.domain.quota.draft import QuotaDraft, QuotaHolder
from ganger.domain.quota.objects import QuotaNode
from ganger.domain.quota.tree import QuotaTree
from ganger.domain.quota.victims import QuotaNeed, Victims, candidates_in, is_met, restore, spare

_BY_RIGHT, _BORROWER, _OWN = range(3)


class Debtor(NamedTuple):
    """Another queue that borrows a short pair, as do all nodes of its `branch` below the common ancestor.

    `by_right`: the request is within the quota of the waiting Workload's own branch.
    """

    branch: tuple[QuotaNode, ...]
    by_right: bool


def debtors(tree: QuotaTree, need: QuotaNeed) -> Iterator[Debtor]:
    """The other queues of the tree from which quota could be taken back."""
    path, request, by_right = tree.path(need.queue.node), need.request, False
    for own, ancestor in pairwise(path):
        by_right = by_right or all(
            tree.used(own, pair) + amount <= tree.total(own, pair) for pair, amount in request.items()
        )
        request = tree.beyond_kept(own, request)
        branches: list[tuple[QuotaNode, ...]] = [(one,) for one in tree.children(ancestor) if one != own]
        while branches:
            branch = branches.pop()
            if tree.borrows(branch[0], need.short):
                if branch[0].kind == "ClusterQueue":
                    yield Debtor(branch, by_right)
                branches += [(child, *branch) for child in tree.children(branch[0])]


def yields_to_borrower(need: QuotaNeed, holder: QuotaHolder) -> bool:
    """Whether `borrowWithinCohort` lets a Workload that borrows preempt `holder`."""
    threshold = need.queue.max_priority_threshold
    return need.outranks(holder, need.queue.borrow_within_cohort) and (
        threshold is None or holder.priority <= threshold
    )


def classical_victims(draft: QuotaDraft, need: QuotaNeed) -> Victims:
    """The victims of the first pass that succeeds; none if none does."""
    tree, queue = draft.tree, need.queue
    others = list(debtors(tree, need)) if queue.reclaim_within_cohort != "Never" else []
    only_reclaims = queue.borrow_within_cohort == "Never"
    at_quota = any(tree.used(queue.node, pair) >= tree.nominal(queue.node, pair) for pair in need.short)
    if only_reclaims and at_quota:  # The one pass borrows, and so can use no other borrower.
        others = [debtor for debtor in others if debtor.by_right]
    found = [
        (debtor, holders) for debtor in others if (holders := candidates_in(draft, need, debtor.branch[0]))
    ]
    if not found or (only_reclaims and at_quota):
        passes = [True]
    elif only_reclaims and not any(debtor.by_right for debtor, _ in found):
        passes = [False, True]
    else:
        passes = [True, False]
    own = candidates_in(draft, need, queue.node)
    for borrowing in passes:
        if not borrowing and any(n > tree.nominal(queue.node, pair) for pair, n in need.request.items()):
            continue
        if victims := _pass(draft, need, found, own, borrowing):
            return victims
    return []


def _pass(
    draft: QuotaDraft,
    need: QuotaNeed,
    others: list[tuple[Debtor, list[QuotaHolder]]],
    own: list[QuotaHolder],
    borrowing: bool,
) -> Victims:
    def in_debt(debtor: Debtor) -> bool:
        return all(draft.tree.borrows(node, need.short) for node in debtor.branch)

    def offers(debtor: Debtor, holders: list[QuotaHolder]) -> Iterator[tuple[bool, int, QuotaHolder, Debtor]]:
        for holder in holders:
            if debtor.by_right or not borrowing or yields_to_borrower(need, holder):
                yield holder.staying, _BY_RIGHT if debtor.by_right else _BORROWER, holder, debtor
                if not in_debt(debtor):
                    return

    victims: Victims = []
    itself = Debtor((), by_right=False)
    lines = [offers(debtor, holders) for debtor, holders in others]
    for _, rank, holder, debtor in merge(*lines, ((one.staying, _OWN, one, itself) for one in own)):
        if not in_debt(debtor):
            continue
        reason: VictimReason = "InClusterQueue" if rank == _OWN else "InCohortReclamation"
        if rank == _BORROWER and yields_to_borrower(need, holder):
            reason = "InCohortReclaimWhileBorrowing"
        draft.tree.use(holder.queue, holder.usage, -1)
        victims.append((holder, reason))
        if is_met(draft, need, victims, borrowing=borrowing):
            spare(draft, need, victims, borrowing=borrowing)
            restore(draft, victims)
            return victims
    restore(draft, victims)
    return []
