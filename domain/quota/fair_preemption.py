"""Preemption with fair sharing. Source: Kueue 0.17, pkg/scheduler/preemption/fairsharing.

The request is counted in its own queue. Each victim is then sought by going down from the root, always to the
child with the highest share. The strategies are the default ones: LessThanOrEqualToFinalShare, and then
LessThanInitialShare.
"""

from collections import deque
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import TypeAlias

from ganger.domain.quota.answers import VictimReason
from ganger.domain.quota.draft import QuotaDraft, QuotaHolder
from ganger.domain.quota.objects import Pair, QuotaNode
from ganger.domain.quota.preemption import QuotaNeed, Victims, candidates_in, is_met, restore, spare
from ganger.domain.quota.tree import NO_SHARE, DominantShare

_Lines: TypeAlias = dict[QuotaNode, deque[QuotaHolder]]

_STEPS_OF_A_CANDIDATE = 15
"""A borrower compares shares for each, which costs about so much more than to look at a holder."""


def fair_victims(draft: QuotaDraft, need: QuotaNeed) -> Victims:
    """The victims that let the Workload fit; none if the shares do not allow enough."""
    tree = draft.tree
    victims: Victims = []
    for holder, reason in _FairSearch(draft, need).offers():
        tree.use(holder.queue, holder.usage, -1)
        victims.append((holder, reason))
        if is_met(draft, need, victims):
            spare(draft, need, victims)
            restore(draft, victims)
            return victims
    restore(draft, victims)
    return []


class _FairSearch:
    """Offers one victim after the other. The caller takes each off the tree before it asks for the next."""

    def __init__(self, draft: QuotaDraft, need: QuotaNeed) -> None:
        self._draft, self._tree, self._need = draft, draft.tree, need
        self._own = need.queue.node
        self._own_path = draft.tree.path(self._own)
        self._shares: dict[QuotaNode, DominantShare | None] = {}
        self._within_quota = need.is_within_quota(draft.tree)

    def offers(self) -> Iterator[tuple[QuotaHolder, VictimReason]]:
        for holder, reason in self._by_strategies(self._candidates()):
            yield holder, reason
            for node in self._tree.path(holder.queue):
                self._shares.pop(node, None)

    def _candidates(self) -> _Lines:
        """The candidates of each queue, without the branches that both strategies would pass over.

        Such a branch has a lower share than the own one has even without all its candidates.
        """
        tree, need = self._tree, self._need
        lines = {self._own: candidates_in(self._draft, need, self._own)}
        for ours, parent in pairwise(self._own_path if need.queue.reclaim_within_cohort != "Never" else ()):
            lowest = NO_SHARE
            if not self._within_quota:
                with tree.without([holder.workload for line in lines.values() for holder in line]):
                    lowest = self._draft.shares.of(ours, self._request_at(ours))
            for theirs in tree.children(parent):
                if theirs != ours and self._share(theirs) >= lowest:
                    borrowers = (queue for queue in tree.queues(theirs) if tree.borrows(queue, need.short))
                    lines |= {queue: candidates_in(self._draft, need, queue) for queue in borrowers}
        if not self._within_quota:
            self._draft.steps += _STEPS_OF_A_CANDIDATE * sum(map(len, lines.values()))
        return {queue: deque(line) for queue, line in lines.items() if line}

    def _by_strategies(self, lines: _Lines) -> Iterator[tuple[QuotaHolder, VictimReason]]:
        again: _Lines = {}
        for queue in self._richest(lines):
            line = lines[queue]
            if queue == self._own or self._within_quota:
                yield line.popleft(), "InClusterQueue" if queue == self._own else "InCohortReclamation"
                continue
            ours, theirs = self._rivals(queue)
            share = self._share(ours)
            if share > self._share(theirs):  # A share only falls when a victim goes, so none would pass.
                again.setdefault(queue, deque()).extend(line)
                line.clear()
            too_large: list[Mapping[Pair, int]] = []  # Holders with the same usage get the same verdict.
            while line:
                holder = line.popleft()
                if holder.usage not in too_large:
                    with self._tree.without([holder.workload]):
                        passed = share <= self._draft.shares.of(theirs)
                    if passed:
                        yield holder, "InCohortFairSharing"
                        break
                    too_large.append(holder.usage)
                again.setdefault(queue, deque()).append(holder)
        for queue in self._richest(again):
            ours, theirs = self._rivals(queue)
            if self._share(ours) < self._share(theirs):
                yield again[queue][0], "InCohortFairSharing"
            again[queue].clear()  # This strategy takes at most one victim from a queue.

    def _richest(self, lines: _Lines) -> Iterator[QuotaNode]:
        """The queue to look at next, for as long as one has candidates and may lose them."""
        # For each cohort, its open children and their shares; None is one to be looked at anew.
        below: dict[QuotaNode, dict[QuotaNode, DominantShare | None]] = {}
        for queue in lines:
            path = self._tree.path(queue)
            for child, parent in pairwise(path):
                below.setdefault(parent, {})[child] = None

        def is_open(node: QuotaNode) -> bool:
            return bool(lines.get(node) or below.get(node))

        def reopen(node: QuotaNode) -> None:
            for child, parent in pairwise(self._tree.path(node)):
                below[parent][child] = None

        def descend(node: QuotaNode) -> QuotaNode | None:
            if node.kind == "ClusterQueue":
                return node
            shares = below[node]
            for child in [child for child, share in shares.items() if share is None]:
                if is_open(child) and (child in self._own_path or self._borrowers_share(child)):
                    shares[child] = self._share(child)
                else:
                    del shares[child]
            if not shares:
                reopen(node)
                return None
            highest = max(filter(None, shares.values()))
            equals = [child for child, share in shares.items() if share == highest]
            # Of equals a cohort goes first, then the queue with the first candidate.
            if cohorts := [child for child in equals if child.kind == "Cohort"]:
                return descend(min(cohorts))
            return min(equals, key=lambda one: (lines[one][0].staying, one == self._own, lines[one][0]))

        while is_open(root := self._own_path[-1]):
            if found := descend(root):
                yield found
                reopen(found)

    def _rivals(self, queue: QuotaNode) -> tuple[QuotaNode, QuotaNode]:
        """The two children of the common ancestor: above the own queue, and above `queue`."""
        paths = zip(reversed(self._own_path), reversed(self._tree.path(queue)), strict=False)
        return next((ours, theirs) for ours, theirs in paths if ours != theirs)

    def _share(self, node: QuotaNode) -> DominantShare:
        return self._borrowers_share(node) or NO_SHARE

    def _borrowers_share(self, node: QuotaNode) -> DominantShare | None:
        """The share of `node` with the request counted in; None if it borrows nothing."""
        if node not in self._shares:
            more = self._request_at(node) if node in self._own_path else {}
            borrows = self._tree.overdrawn(node, more)
            self._shares[node] = self._draft.shares.of(node, more) if borrows else None
        return self._shares[node]

    def _request_at(self, node: QuotaNode) -> Mapping[Pair, int]:
        """The part of the request that `node`, on the own path, would see."""
        more = self._need.request
        for lower in self._own_path[: self._own_path.index(node)]:
            more = self._tree.beyond_kept(lower, more)
        return more
