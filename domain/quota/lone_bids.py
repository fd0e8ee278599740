"""What Workloads would get if each were alone in a cycle. Workloads that are alike share the search."""

from bisect import bisect_right
from collections.abc import Hashable
from functools import cached_property

import msgspec
from msgspec import structs

from ganger.domain.quota.answers import Admission, FlavorGrade, Grade, Protected, ResourceGrade
from ganger.domain.quota.bids import QuotaBid, bid_of
from ganger.domain.quota.draft import QuotaDraft
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload
from ganger.domain.quota.preemption import debtors
from ganger.domain.quota.protection import protected
from ganger.domain.quota.victims import QuotaNeed


class LoneBids:
    """Bids on `draft`, which must not change."""

    def __init__(self, draft: QuotaDraft) -> None:
        self.draft = draft
        self._bids: dict[Hashable, QuotaBid] = {}
        self._protected: dict[Hashable, tuple[Protected, ...]] = {}

    def of(self, workload: KueueWorkload, queue: ClusterQueue) -> QuotaBid:
        """The room in a topology is asked for each Workload, since its own Pods may use some."""
        alike = self._rank(workload, queue), msgspec.msgpack.encode(workload.pod_sets)
        if known := self._bids.get(alike):
            return known._replace(need=known.need._replace(workload=workload))
        bid = bid_of(self.draft, workload, queue)
        if not self._has_topology(queue):
            self._bids[alike] = bid
        return bid

    def refusal(self, bid: QuotaBid) -> Admission:
        """The answer for a bid that fails, with the rules that protect the holders."""

        def of_resource(one: ResourceGrade) -> ResourceGrade:
            if one.grade > Grade.NO_VICTIMS or one.request > one.most:
                return one
            need = QuotaNeed(bid.need.workload, bid.need.queue, {one.pair: one.request}, (one.pair,))
            return structs.replace(one, protected=self._protected_from(need))

        def of_flavor(one: FlavorGrade) -> FlavorGrade:
            return structs.replace(one, resources=tuple(map(of_resource, one.resources)))

        return structs.replace(
            bid.waits(),
            grades=tuple(map(of_flavor, bid.choice.grades)),
            protected=self._protected_from(bid.need) if bid.grade is Grade.NO_VICTIMS else (),
        )

    def _protected_from(self, need: QuotaNeed) -> tuple[Protected, ...]:
        tree = self.draft.tree
        rights = need.is_within_quota(tree), tuple(debtors(tree, need))
        alike = self._rank(need.workload, need.queue), need.short, rights
        if alike not in self._protected:
            self._protected[alike] = protected(self.draft, need)
        return self._protected[alike]

    def _rank(self, workload: KueueWorkload, queue: ClusterQueue) -> Hashable:
        """All that decides which holders it outranks: its queue, its priority, and how many are older."""
        policies = queue.within_cluster_queue, queue.reclaim_within_cohort, queue.borrow_within_cohort
        older = bisect_right(self._ages, workload.queued_us) if "LowerOrNewerEqualPriority" in policies else 0
        return queue.name, workload.priority, older

    @cached_property
    def _ages(self) -> list[int]:
        return sorted(each.queued_us for each in self.draft.objects.workloads.values() if each.reservation)

    def _has_topology(self, queue: ClusterQueue) -> bool:
        flavors = self.draft.objects.flavors
        return any(flavors[name].topology for group in queue.groups for name in group.flavors)
