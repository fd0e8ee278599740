"""Preemption with fair sharing. Source: Kueue 0.17, pkg/scheduler/preemption/fairsharing.

The share of a queue or cohort grows with what it borrows, and falls with its weight (`FairShares`).
Preemption moves quota from high shares to low shares. The request is counted in the preemptor's queue from
the start. Each victim is then sought by going down from the root, always to the child with the highest share.

A candidate of the preemptor's own queue needs no further test. Nor does any candidate if the request fits the
queue's own quota. Otherwise, two shares are compared: those of the two children of the lowest cohort that
contains both queues. The code calls the preemptor's side `ours`, and the candidate's side `theirs`. The
strategies are Kueue's default ones:

1. LessThanOrEqualToFinalShare: our share is at most what their share would be after the eviction.
2. LessThanInitialShare: our share is below their share before the eviction. This strategy gets the candidates
   that the first has refused, and only if the first has not freed enough.

So a Workload that must borrow never evicts from a side with a lower share than its own side would have. As in
`preemption.py`, needless victims are put back, and the usage is left as it was.

For example, the queues `a` and `b` have equal weights and no quota, and their cohort has 8 GPUs. A Workload
requests 2 in `a`, which has `reclaimWithinCohort: Any`. If `b` runs four Workloads of 2, the first strategy
evicts one of them, since 2 is at most 6. If `b` runs one Workload of 8, only the second strategy evicts it: 2
is above 0, but below 8. If each queue uses 4, nothing is evicted from `b`, since `a` would use 6.
"""

from collections import deque
from collections.abc import Iterator, Mapping
from itertools import pairwise

from ganger.interpreting.quota.answers import VictimReason
from ganger.interpreting.quota.draft import QuotaDraft, QuotaUser
from ganger.interpreting.quota.objects import FlavorResource, QuotaNode
from ganger.interpreting.quota.preemption import (
    QuotaNeed,
    Victims,
    preemption_candidates,
    reprieve_victims,
    restore_victim_usage,
    workload_fits,
)
from ganger.interpreting.quota.tree import NO_SHARE, DominantShare

type _Candidates = dict[QuotaNode, deque[QuotaUser]]

_STEPS_OF_A_CANDIDATE = 15
"""The cost of comparing shares for one candidate, relative to looking at one user of quota."""


def fair_sharing_victims(draft: QuotaDraft, need: QuotaNeed) -> Victims:
    """Return the Workloads to preempt under fair sharing; empty if preemption cannot free enough."""
    tree = draft.tree
    victims: Victims = []
    for holder, reason in _FairSearch(draft, need).propose_victims():
        tree.add_usage(holder.queue, holder.usage, -1)
        victims.append((holder, reason))
        if workload_fits(draft, need, victims):
            reprieve_victims(draft, need, victims)
            restore_victim_usage(draft, victims)
            return victims
    restore_victim_usage(draft, victims)
    return []


class _FairSearch:
    """Proposes fair sharing victims one at a time. The caller must subtract each one's usage in between."""

    def __init__(self, draft: QuotaDraft, need: QuotaNeed) -> None:
        self._draft, self._tree, self._need = draft, draft.tree, need
        self._own = need.queue.node
        self._own_path = draft.tree.path_to_root(self._own)
        self._shares: dict[QuotaNode, DominantShare | None] = {}
        self._within_quota = need.is_within_quota(draft.tree)

    def propose_victims(self) -> Iterator[tuple[QuotaUser, VictimReason]]:
        for holder, reason in self._victims_by_strategies(self._victim_candidates_by_queue()):
            yield holder, reason
            # The caller has now subtracted the victim's usage, so the shares above it are outdated.
            for node in self._tree.path_to_root(holder.queue):
                self._shares.pop(node, None)

    def _victim_candidates_by_queue(self) -> _Candidates:
        """Return the Workloads that may be preempted, by queue.

        A subtree is skipped if its share is lower than the preemptor's would be after all possible evictions
        on its side.
        """
        tree, need = self._tree, self._need
        by_queue = {self._own: preemption_candidates(self._draft, need, self._own)}
        for ours, parent in pairwise(self._own_path if need.queue.reclaim_within_cohort != "Never" else ()):
            lowest = NO_SHARE
            if not self._within_quota:
                with tree.without_usage_of(
                    [holder.workload for line in by_queue.values() for holder in line]
                ):
                    lowest = self._draft.shares.dominant_share(ours, self._request_seen_by_ancestor(ours))
            for theirs in tree.children(parent):
                if theirs != ours and self._dominant_share_with_request(theirs) >= lowest:
                    borrowers = (
                        queue for queue in tree.queues_under(theirs) if tree.borrows_any(queue, need.short)
                    )
                    by_queue |= {
                        queue: preemption_candidates(self._draft, need, queue) for queue in borrowers
                    }
        if not self._within_quota:
            self._draft.steps += _STEPS_OF_A_CANDIDATE * sum(map(len, by_queue.values()))
        return {queue: deque(line) for queue, line in by_queue.items() if line}

    def _victims_by_strategies(self, by_queue: _Candidates) -> Iterator[tuple[QuotaUser, VictimReason]]:
        # The first strategy. `again` collects the candidates that it refuses.
        again: _Candidates = {}
        for queue in self._queues_by_highest_share(by_queue):
            candidates = by_queue[queue]
            if queue == self._own or self._within_quota:
                yield candidates.popleft(), "InClusterQueue" if queue == self._own else "InCohortReclamation"
                continue
            ours, theirs = self._diverging_ancestors(queue)
            share = self._dominant_share_with_request(ours)
            # A share only falls when a victim goes, so none would pass.
            if share > self._dominant_share_with_request(theirs):
                again.setdefault(queue, deque()).extend(candidates)
                candidates.clear()
            # Workloads with the same usage get the same verdict.
            too_large: list[Mapping[FlavorResource, int]] = []
            while candidates:
                holder = candidates.popleft()
                if holder.usage not in too_large:
                    with self._tree.without_usage_of([holder.workload]):
                        passed = share <= self._draft.shares.dominant_share(theirs)
                    if passed:
                        yield holder, "InCohortFairSharing"
                        break
                    too_large.append(holder.usage)
                again.setdefault(queue, deque()).append(holder)
        # The second strategy.
        for queue in self._queues_by_highest_share(again):
            ours, theirs = self._diverging_ancestors(queue)
            if self._dominant_share_with_request(ours) < self._dominant_share_with_request(theirs):
                yield again[queue][0], "InCohortFairSharing"
            again[queue].clear()  # This strategy takes at most one victim from a queue.

    def _queues_by_highest_share(self, by_queue: _Candidates) -> Iterator[QuotaNode]:
        """Repeatedly yield the queue to take a victim from, following the highest share from the root."""
        # For each cohort, its open children and their shares; None is one to be looked at anew.
        below: dict[QuotaNode, dict[QuotaNode, DominantShare | None]] = {}
        for queue in by_queue:
            path = self._tree.path_to_root(queue)
            for child, parent in pairwise(path):
                below.setdefault(parent, {})[child] = None

        def has_candidates(node: QuotaNode) -> bool:
            return bool(by_queue.get(node) or below.get(node))

        def invalidate_shares(node: QuotaNode) -> None:
            for child, parent in pairwise(self._tree.path_to_root(node)):
                below[parent][child] = None

        def pick_queue_below(node: QuotaNode) -> QuotaNode | None:
            if node.kind == "ClusterQueue":
                return node
            shares = below[node]
            for child in [child for child, share in shares.items() if share is None]:
                if has_candidates(child) and (child in self._own_path or self._share_if_borrowing(child)):
                    shares[child] = self._dominant_share_with_request(child)
                else:
                    del shares[child]
            if not shares:
                invalidate_shares(node)
                return None
            highest = max(filter(None, shares.values()))
            equals = [child for child, share in shares.items() if share == highest]
            # Of equals a cohort goes first, then the queue with the first candidate.
            if cohorts := [child for child in equals if child.kind == "Cohort"]:
                return pick_queue_below(min(cohorts))
            return min(equals, key=lambda one: (by_queue[one][0].staying, one == self._own, by_queue[one][0]))

        while has_candidates(root := self._own_path[-1]):
            if next_queue := pick_queue_below(root):
                yield next_queue
                invalidate_shares(next_queue)

    def _diverging_ancestors(self, queue: QuotaNode) -> tuple[QuotaNode, QuotaNode]:
        """Return the sibling tree nodes that contain the preemptor's queue and the given queue."""
        paths = zip(reversed(self._own_path), reversed(self._tree.path_to_root(queue)), strict=False)
        return next((ours, theirs) for ours, theirs in paths if ours != theirs)

    def _dominant_share_with_request(self, node: QuotaNode) -> DominantShare:
        return self._share_if_borrowing(node) or NO_SHARE

    def _share_if_borrowing(self, node: QuotaNode) -> DominantShare | None:
        """Return a queue's or cohort's dominant share with the new request; None if it does not borrow."""
        if node not in self._shares:
            more = self._request_seen_by_ancestor(node) if node in self._own_path else {}
            borrows = self._tree.borrowed_with_extra_usage(node, more)
            self._shares[node] = self._draft.shares.dominant_share(node, more) if borrows else None
        return self._shares[node]

    def _request_seen_by_ancestor(self, node: QuotaNode) -> Mapping[FlavorResource, int]:
        more = self._need.request
        for lower in self._own_path[: self._own_path.index(node)]:
            more = self._tree.usage_above_guarantee(lower, more)
        return more
