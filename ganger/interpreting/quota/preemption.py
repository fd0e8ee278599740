"""Preemption without fair sharing. Source: Kueue 0.17, pkg/scheduler/preemption/classical.

Candidates come in three classes, in this order:

1. Workloads of queues that borrow what is the preemptor's by right. That is so if the request fits the quota
   of the preemptor's queue, or of a cohort above it that does not contain the borrower.
2. Workloads of other queues that borrow.
3. Workloads of the preemptor's own queue.

Workloads that are already being evicted come before all classes. Within a class, the lowest priority is
first, and then the newest reservation. A pass removes candidates until the preemptor fits. Then it puts back
each victim that was not needed, the latest first. So no victim is needless, though another set may be
smaller.

There are two kinds of pass. In a pass with borrowing, the preemptor's queue may end above its nominal quota,
but class 2 has only the Workloads that `borrowWithinCohort` allows. In a pass without borrowing, the queue
must end within its nominal quota, and `borrowWithinCohort` protects no Workload. The first pass that succeeds
gives the victims.

Another queue loses a Workload only while that queue still borrows. Each pass leaves the usage as it found it.

For example, in one cohort, queue `a` has a quota of 4 GPUs and runs a Workload of 2. Queue `b` has a quota of
2, and runs two Workloads of 2. A Workload of a higher priority requests 4 in `a`, which may reclaim, and may
preempt its own Workloads, but has no `borrowWithinCohort`. As 2 + 4 exceeds the quota of `a`, the Workloads
of `b` are in class 2. The pass without borrowing evicts the newer Workload of `b`. Now `b` no longer borrows,
so the second victim is the Workload of `a`.

`fair_preemption.py` takes from here which Workloads are candidates, when the victims are enough, and which
are spared.
"""

from collections.abc import Iterator, Mapping
from heapq import merge
from itertools import pairwise
from typing import NamedTuple

from ganger.interpreting.quota.answers import TopologyQuestion, VictimReason
from ganger.interpreting.quota.draft import QuotaDraft, QuotaUser
from ganger.interpreting.quota.objects import ClusterQueue, FlavorResource, KueueWorkload, QuotaNode
from ganger.interpreting.quota.tree import QuotaTree

Victims = list[tuple[QuotaUser, VictimReason]]

_BY_RIGHT, _BORROWER, _OWN = range(3)


class QuotaNeed(NamedTuple):
    """A waiting Workload's quota request. `short` lists the flavor resources with too little free."""

    workload: KueueWorkload
    queue: ClusterQueue
    request: Mapping[FlavorResource, int]
    short: tuple[FlavorResource, ...]
    topology: TopologyQuestion | None = None

    def preemption_policy_toward(self, other: QuotaNode) -> str:
        own = other.name == self.queue.name
        return self.queue.within_cluster_queue if own else self.queue.reclaim_within_cohort

    def is_within_quota(self, tree: QuotaTree) -> bool:
        """Return whether the queue can serve the request without borrowing any of the lacking resources."""
        return not any(
            pair in self.short for pair, _ in tree.borrowed_with_extra_usage(self.queue.node, self.request)
        )

    def may_preempt(self, user: QuotaUser, policy: str) -> bool:
        if policy == "LowerOrNewerEqualPriority" and user.priority == self.workload.priority:
            return self.workload.queue_order_time_us < user.workload.queue_order_time_us
        return policy == "Any" or (policy != "Never" and user.priority < self.workload.priority)


def preemption_candidates(draft: QuotaDraft, need: QuotaNeed, queue: QuotaNode) -> list[QuotaUser]:
    """Return a queue's Workloads that use the needed quota and may be preempted, in victim order."""
    policy = need.preemption_policy_toward(queue)
    if policy == "Never" or draft.is_queue_inactive(queue):
        return []
    holders = draft.workloads_using_quota(queue, need.short)
    return holders if policy == "Any" else [one for one in holders if need.may_preempt(one, policy)]


def workload_fits(draft: QuotaDraft, need: QuotaNeed, victims: Victims, *, borrowing: bool = True) -> bool:
    """Return whether a Workload fits its quota and topology. Subtract the victims' usage beforehand."""
    tree, queue = draft.tree, need.queue.node
    for pair, amount in need.request.items():
        if not borrowing and tree.used(queue, pair) + amount > tree.nominal_quota(queue, pair):
            return False
        if amount > tree.free(queue, pair):
            return False
    return draft.has_topology_room(need.topology, (holder for holder, _ in victims))


def reprieve_victims(draft: QuotaDraft, need: QuotaNeed, victims: Victims, *, borrowing: bool = True) -> None:
    """Remove from `victims` each one that need not be preempted, latest first, and restore its usage."""
    # The last victim is needed: the Workload did not fit before that victim was removed.
    for at in range(len(victims) - 2, -1, -1):
        holder, _ = victim = victims.pop(at)
        draft.tree.add_usage(holder.queue, holder.usage)
        if not workload_fits(draft, need, victims, borrowing=borrowing):
            draft.tree.add_usage(holder.queue, holder.usage, -1)
            victims.insert(at, victim)


def restore_victim_usage(draft: QuotaDraft, victims: Victims) -> None:
    for holder, _ in victims:
        draft.tree.add_usage(holder.queue, holder.usage)


class BorrowingQueue(NamedTuple):
    """A queue that borrows quota which a waiting Workload of another queue needs.

    `branch` is the queue and its cohorts below the common ancestor, all of which borrow. `by_right` means
    that the request fits the quota of the waiting Workload's own side of the tree.
    """

    branch: tuple[QuotaNode, ...]
    by_right: bool


def borrowing_queues(tree: QuotaTree, need: QuotaNeed) -> Iterator[BorrowingQueue]:
    """Yield the other queues in the cohort tree that borrow quota which the waiting Workload needs."""
    path, request, by_right = tree.path_to_root(need.queue.node), need.request, False
    for own, ancestor in pairwise(path):
        by_right = by_right or all(
            tree.used(own, pair) + amount <= tree.subtree_quota(own, pair) for pair, amount in request.items()
        )
        # The next cohort sees only the part of the request that exceeds the quota which is never lent.
        request = tree.usage_above_guarantee(own, request)
        branches: list[tuple[QuotaNode, ...]] = [(one,) for one in tree.children(ancestor) if one != own]
        while branches:
            branch = branches.pop()
            if tree.borrows_any(branch[0], need.short):
                if branch[0].kind == "ClusterQueue":
                    yield BorrowingQueue(branch, by_right)
                branches += [(child, *branch) for child in tree.children(branch[0])]


def may_preempt_while_borrowing(need: QuotaNeed, holder: QuotaUser) -> bool:
    threshold = need.queue.max_priority_threshold
    return need.may_preempt(holder, need.queue.borrow_within_cohort) and (
        threshold is None or holder.priority <= threshold
    )


def victims_without_fair_sharing(draft: QuotaDraft, need: QuotaNeed) -> Victims:
    """Return the Workloads that Kueue's classical preemption evicts for `need`; none if it fails."""
    tree, queue = draft.tree, need.queue
    others = list(borrowing_queues(tree, need)) if queue.reclaim_within_cohort != "Never" else []
    only_reclaims = queue.borrow_within_cohort == "Never"
    at_quota = any(tree.used(queue.node, pair) >= tree.nominal_quota(queue.node, pair) for pair in need.short)
    if only_reclaims and at_quota:  # The one pass borrows, and so can use no other borrower.
        others = [debtor for debtor in others if debtor.by_right]
    borrowers = [
        (debtor, holders)
        for debtor in others
        if (holders := preemption_candidates(draft, need, debtor.branch[0]))
    ]
    # Each entry of `passes` says whether the queue may end above its nominal quota in that pass.
    if not borrowers or (only_reclaims and at_quota):
        # Without borrowers, a second pass would have the same candidates and a stricter goal. A queue that
        # only reclaims, and has used up its nominal quota, gets no second pass either.
        passes = [True]
    elif only_reclaims and not any(debtor.by_right for debtor, _ in borrowers):
        # A pass with borrowing could evict only the queue's own Workloads. So the queue first tries to take
        # its quota back from the borrowers.
        passes = [False, True]
    else:
        # Borrowing is the easier goal. If that pass fails, a pass without borrowing may still succeed, since
        # it can have more candidates of class 2.
        passes = [True, False]
    own = preemption_candidates(draft, need, queue.node)
    for borrowing in passes:
        if not borrowing and any(
            n > tree.nominal_quota(queue.node, pair) for pair, n in need.request.items()
        ):
            continue
        if victims := _run_preemption_pass(draft, need, borrowers, own, borrowing):
            return victims
    return []


def _run_preemption_pass(
    draft: QuotaDraft,
    need: QuotaNeed,
    others: list[tuple[BorrowingQueue, list[QuotaUser]]],
    own: list[QuotaUser],
    borrowing: bool,
) -> Victims:
    def still_borrows(debtor: BorrowingQueue) -> bool:
        return all(draft.tree.borrows_any(node, need.short) for node in debtor.branch)

    def ranked_candidates(
        debtor: BorrowingQueue, holders: list[QuotaUser]
    ) -> Iterator[tuple[bool, int, QuotaUser, BorrowingQueue]]:
        for holder in holders:
            if debtor.by_right or not borrowing or may_preempt_while_borrowing(need, holder):
                yield holder.staying, _BY_RIGHT if debtor.by_right else _BORROWER, holder, debtor
                if not still_borrows(debtor):
                    return

    victims: Victims = []
    itself = BorrowingQueue((), by_right=False)
    streams = [ranked_candidates(debtor, holders) for debtor, holders in others]
    # Each stream is sorted, so the merge has the module's order. The merge reads ahead, and a queue may have
    # stopped borrowing since its candidate was read.
    for _, rank, holder, debtor in merge(*streams, ((one.staying, _OWN, one, itself) for one in own)):
        if not still_borrows(debtor):
            continue
        reason: VictimReason = "InClusterQueue" if rank == _OWN else "InCohortReclamation"
        if rank == _BORROWER and may_preempt_while_borrowing(need, holder):
            reason = "InCohortReclaimWhileBorrowing"
        draft.tree.add_usage(holder.queue, holder.usage, -1)
        victims.append((holder, reason))
        if workload_fits(draft, need, victims, borrowing=borrowing):
            reprieve_victims(draft, need, victims, borrowing=borrowing)
            restore_victim_usage(draft, victims)
            return victims
    restore_victim_usage(draft, victims)
    return []
