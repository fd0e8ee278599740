"""Predicts what Kueue would do with one Workload now, and why.

The prediction asks two questions, the cheap question first:

1. What would the Workload get if it were alone in a cycle (`IsolatedBids`)? If it would get nothing, it
   waits. The answer then names the rules that protect the users of the quota from preemption, unless the
   request exceeds all that its queue could get.
2. What does it get among the other waiting Workloads of its cohort tree (`SimulatedCycles`)? Cycles are
   played only until it is granted quota, or its bid fails. If it loses, the answer names the Workloads that
   took the quota first, or the head of the queue that it waits behind.

Both run on drafts, so no prediction changes the tree. The predictions for many Workloads share bids and
cycles, but that sharing changes no answer.

For example, an idle queue has 4 GPUs, and an older Workload waits for 2 of them. A Workload of 5 GPUs fails
the first question. A Workload of 4 GPUs passes it, but the older Workload is admitted in the first cycle. So
the Workload of 4 waits, and `blocked_by` names the older Workload.
"""

from bisect import bisect_right
from collections.abc import Hashable, Iterable, Iterator
from functools import cached_property
from itertools import count
from typing import NamedTuple

import msgspec
from msgspec import structs

from ganger.interpreting.quota.answers import (
    Admission,
    FitGrade,
    FlavorGrade,
    ProtectedWorkloads,
    ProtectionRule,
    QueueStop,
    ResourceGrade,
)
from ganger.interpreting.quota.bids import QuotaBid, compute_flavors_and_victims
from ganger.interpreting.quota.cycles import (
    HeadTurn,
    QuotaCycles,
    run_cycles_and_yield_turns,
    waiting_workloads_by_root,
)
from ganger.interpreting.quota.draft import FitsTopology, QuotaDraft, QuotaUser
from ganger.interpreting.quota.objects import ClusterQueue, FlavorResource, KueueWorkload, QuotaNode
from ganger.interpreting.quota.preemption import QuotaNeed, borrowing_queues, may_preempt_while_borrowing
from ganger.interpreting.quota.stop_reasons import cluster_queue_of, due_eviction_reason
from ganger.interpreting.quota.tree import QuotaTree


class WorkloadTurn(NamedTuple):
    """A Workload's result in one simulated Kueue cycle, and how many quota grants preceded it."""

    turn: HeadTurn
    grants: int


class SimulatedCycles:
    """A lazy simulation of Kueue's scheduling cycles over the waiting Workloads.

    `first_heads` maps each queue to the key of the Workload that was first in it at the start.
    """

    def __init__(self, draft: QuotaDraft, waiting: Iterable[KueueWorkload]) -> None:
        self.cycles = cycles = QuotaCycles(draft, waiting)
        heads = ((name, cycles.head(queue)) for name, queue in draft.objects.cluster_queues.items())
        self.first_heads = {name: head.key for name, head in heads if head}
        self._unplayed = run_cycles_and_yield_turns(cycles)
        self._turns: dict[str, list[WorkloadTurn]] = {}
        self._grants: list[QuotaBid] = []
        self._takers: dict[tuple[int, frozenset[FlavorResource]], tuple[str, ...]] = {}

    def turns_of_workload(self, key: str) -> Iterator[WorkloadTurn]:
        """Yield a Workload's result from each cycle that tries it, simulating further cycles as needed."""
        own = self._turns.setdefault(key, [])
        for index in count():
            while index == len(own):
                if not self._run_next_turn():
                    return
            yield own[index]

    def workloads_granted_resources(self, grants: int, pairs: Iterable[FlavorResource]) -> tuple[str, ...]:
        """Return the keys of Workloads that got one of these resources in the first `grants` grants."""
        wanted = frozenset(pairs)
        if (grants, wanted) not in self._takers:
            needs = (bid.need for bid in self._grants[:grants])
            keys = (need.workload.key for need in needs if not wanted.isdisjoint(need.request))
            self._takers[grants, wanted] = tuple(dict.fromkeys(keys))
        return self._takers[grants, wanted]

    def _run_next_turn(self) -> bool:
        if (turn := next(self._unplayed, None)) is None:
            return False
        self._turns.setdefault(turn.bid.need.workload.key, []).append(WorkloadTurn(turn, len(self._grants)))
        if turn.granted:
            self._grants.append(turn.bid)
        return True


class IsolatedBids:
    """Caches the flavors and victims that each Workload would get with no rivals. Usage must not change."""

    def __init__(self, draft: QuotaDraft) -> None:
        self.draft = draft
        self._bids: dict[Hashable, QuotaBid] = {}
        self._protected: dict[Hashable, tuple[ProtectedWorkloads, ...]] = {}

    def bid_for(self, workload: KueueWorkload, queue: ClusterQueue) -> QuotaBid:
        """Return the flavors and preemption victims that a Workload would get with no rivals.

        The result is cached, except for queues with a topology flavor, where the Workload's own Pods may
        occupy nodes.
        """
        alike = self._preemption_rank_key(workload, queue), msgspec.json.encode(workload.pod_sets)
        if known := self._bids.get(alike):
            return known._replace(need=known.need._replace(workload=workload))
        bid = compute_flavors_and_victims(self.draft, workload, queue)
        if not self._has_topology_flavor(queue):
            self._bids[alike] = bid
        return bid

    def explain_refusal(self, bid: QuotaBid) -> Admission:
        """Return a "waits" Admission that includes why the current quota users cannot be preempted."""

        def add_protected_to_resource(one: ResourceGrade) -> ResourceGrade:
            if one.grade > FitGrade.NO_VICTIMS or one.request > one.most:
                return one
            need = QuotaNeed(bid.need.workload, bid.need.queue, {one.pair: one.request}, (one.pair,))
            return structs.replace(one, protected=self._cached_protected_workloads(need))

        def add_protected_to_flavor(one: FlavorGrade) -> FlavorGrade:
            return structs.replace(one, resources=tuple(map(add_protected_to_resource, one.resources)))

        return structs.replace(
            bid.to_waiting_admission(),
            grades=tuple(map(add_protected_to_flavor, bid.choice.grades)),
            protected=self._cached_protected_workloads(bid.need) if bid.grade is FitGrade.NO_VICTIMS else (),
        )

    def _cached_protected_workloads(self, need: QuotaNeed) -> tuple[ProtectedWorkloads, ...]:
        tree = self.draft.tree
        rights = need.is_within_quota(tree), tuple(borrowing_queues(tree, need))
        alike = self._preemption_rank_key(need.workload, need.queue), need.short, rights
        if alike not in self._protected:
            self._protected[alike] = find_protected_workloads(self.draft, need)
        return self._protected[alike]

    def _preemption_rank_key(self, workload: KueueWorkload, queue: ClusterQueue) -> Hashable:
        """Return a cache key that is equal for Workloads which may preempt the same victims."""
        policies = queue.within_cluster_queue, queue.reclaim_within_cohort, queue.borrow_within_cohort
        # The exact age does not matter, only how many Workloads with quota are not newer.
        older = (
            bisect_right(self._admitted_queue_times, workload.queue_order_time_us)
            if "LowerOrNewerEqualPriority" in policies
            else 0
        )
        return queue.name, workload.priority, older

    @cached_property
    def _admitted_queue_times(self) -> list[int]:
        return sorted(
            each.queue_order_time_us for each in self.draft.objects.workloads.values() if each.reservation
        )

    def _has_topology_flavor(self, queue: ClusterQueue) -> bool:
        flavors = self.draft.objects.flavors
        return any(flavors[name].topology for group in queue.groups for name in group.flavors)


# Why a Workload finds no victims: for each user of the quota that is short, the rule that protects it.


def find_protected_workloads(draft: QuotaDraft, need: QuotaNeed) -> tuple[ProtectedWorkloads, ...]:
    """Group the Workloads that use the missing quota by queue and by why they cannot be preempted."""
    tree, own = draft.tree, need.queue.node
    by_right = {debtor.branch[0]: debtor.by_right for debtor in borrowing_queues(tree, need)}
    fair = draft.objects.fair_sharing
    within_quota = need.is_within_quota(tree)

    def protection_rule(holder: QuotaUser) -> ProtectionRule:
        policy = need.preemption_policy_toward(holder.queue)
        if holder.queue != own and holder.queue not in by_right:
            return "withinQuota"
        if policy == "Never":
            return "withinClusterQueue" if holder.queue == own else "reclaimWithinCohort"
        if draft.is_queue_inactive(holder.queue):
            return "stopped"
        must_borrow = holder.queue != own and not (fair or by_right[holder.queue])
        if must_borrow and need.queue.borrow_within_cohort == "Never":
            return "mustBorrow"  # no priority would help
        if not need.may_preempt(holder, policy):
            return "priority"
        if holder.queue == own:
            return "notEnough"
        if fair:
            return "notEnough" if within_quota else "fairShare"
        return "mustBorrow" if must_borrow and not may_preempt_while_borrowing(need, holder) else "notEnough"

    keys_by_rule: dict[tuple[ProtectionRule, str], list[str]] = {}
    for queue in sorted(tree.queues_under(tree.path_to_root(own)[-1]), key=lambda one: (one != own, one)):
        for holder in draft.workloads_using_quota(queue, need.short):
            keys_by_rule.setdefault((protection_rule(holder), queue.name), []).append(holder.key)
    return tuple(
        ProtectedWorkloads(why, name, tuple(sorted(keys))) for (why, name), keys in keys_by_rule.items()
    )


class AdmissionPredictor:
    """Predicts Kueue's decisions on many Workloads of one tree; unchanged ones share one simulation.

    The quota of the Workload `released` is treated as free. `fits_topology` checks node placement for flavors
    with a topology; without it, their outcome is "unknown". `tree` is not modified.
    """

    def __init__(
        self, tree: QuotaTree, fits_topology: FitsTopology | None, released: KueueWorkload | None = None
    ) -> None:
        self._tree, self._fits_topology, self._released = tree, fits_topology, released
        self._played: dict[QuotaNode, SimulatedCycles] = {}

    def predict(self, workload: KueueWorkload) -> Admission:
        objects, reserved = self._tree.objects, workload.reservation
        if reserved and not (workload.finished or workload.evicted or due_eviction_reason(objects, workload)):
            return Admission(
                outcome="admitted",
                cluster_queue=reserved.cluster_queue,
                flavors=reserved.flavors,
                counts=reserved.counts,
                usage=reserved.usage,
                checks=tuple(name for name, state in sorted(workload.checks.items()) if state != "Ready"),
            )
        stored, workload = objects.workloads.get(workload.key), structs.replace(workload, reservation=None)
        # The Workload is judged as if it waited, so its own stored reservation must not be in its way.
        if stored and stored.reservation:
            return AdmissionPredictor(self._tree, self._fits_topology, stored)._predict_for_waiting_workload(
                workload
            )
        return self._predict_for_waiting_workload(workload)

    def _predict_for_waiting_workload(self, workload: KueueWorkload) -> Admission:
        queue, stops = (
            cluster_queue_of(self._tree.objects, workload),
            self._isolated_bids.draft.stop_reasons(workload),
        )
        if stops or queue is None:
            return _admission_from_stop_reasons(queue.name if queue else None, stops)
        alone = self._isolated_bids.bid_for(workload, queue)
        # Under StrictFIFO, a refusal also names the head of the queue, which only the simulation knows.
        if not alone.succeeds and queue.queueing_strategy != "StrictFIFO":
            return self._isolated_bids.explain_refusal(alone)
        played = self._shared_or_new_simulation(workload, queue)
        head = played.first_heads.get(queue.name)
        if not alone.succeeds:
            return structs.replace(
                self._isolated_bids.explain_refusal(alone), ahead=None if head == workload.key else head
            )
        if head == workload.key and (later := _skippable_queues(self._tree, alone)):
            played = self._new_simulation(workload, queue)
            played.cycles.skip_queues(later)
        return _predict_among_other_workloads(played, alone)

    def _shared_or_new_simulation(self, workload: KueueWorkload, queue: ClusterQueue) -> SimulatedCycles:
        # A new or edited Workload is not in the shared simulation, which has the stored Workloads.
        if workload != self._tree.objects.workloads.get(workload.key):
            return self._new_simulation(workload, queue)
        if (root := self._tree.path_to_root(queue.node)[-1]) not in self._played:
            self._played[root] = self._new_simulation(workload, queue)
        return self._played[root]

    def _new_simulation(self, workload: KueueWorkload, queue: ClusterQueue) -> SimulatedCycles:
        key, others = (
            workload.key,
            self._waiting_workloads_by_root.get(self._tree.path_to_root(queue.node)[-1], []),
        )
        return SimulatedCycles(
            self._new_quota_draft(), [workload, *(one for one in others if one.key != key)]
        )

    @cached_property
    def _waiting_workloads_by_root(self) -> dict[QuotaNode | None, list[KueueWorkload]]:
        return waiting_workloads_by_root(self._isolated_bids.draft)

    @cached_property
    def _isolated_bids(self) -> IsolatedBids:
        return IsolatedBids(self._new_quota_draft())

    def _new_quota_draft(self) -> QuotaDraft:
        draft = QuotaDraft(self._tree, self._fits_topology)
        if self._released:
            draft.release(self._released)
        return draft


def _skippable_queues(tree: QuotaTree, bid: QuotaBid) -> set[str]:
    """Return the borrowing queues that Kueue handles after this Workload, and so need no simulation."""
    need = bid.need._replace(short=tuple(bid.need.request))
    own_cohorts = tree.path_to_root(need.queue.node)[1:-1] if tree.objects.fair_sharing else ()
    if bid.choice.level or any(
        tree.borrowed_with_extra_usage(cohort, need.request) for cohort in own_cohorts
    ):
        return set()
    return {debtor.branch[0].name for debtor in borrowing_queues(tree, need)}


def _admission_from_stop_reasons(queue: str | None, stops: tuple[QueueStop, ...]) -> Admission:
    """Build the Admission of a stopped Workload: "waits" if one of `stops` is certain, else "unknown"."""
    unknown = all(stop.cannot_tell for stop in stops)
    return Admission(outcome="unknown" if unknown else "waits", cluster_queue=queue, stops=stops)


def _predict_among_other_workloads(played: SimulatedCycles, alone: QuotaBid) -> Admission:
    """Run cycles until a Workload that would succeed alone is granted quota, or no longer can be."""
    need, key, cycles = alone.need, alone.need.workload.key, played.cycles
    rivals: tuple[str, ...] = ()
    for turn, grants in played.turns_of_workload(key):
        bid = turn.bid
        if turn.granted:
            # A victim that only the model has admitted is preempted from nothing.
            real = [
                (one, why) for one, why in bid.victims if cycles.draft.objects.workloads[one.key].reservation
            ]
            return bid._replace(victims=real).to_granted_admission()
        if not bid.succeeds:
            return alone.to_waiting_admission(
                blocked_by=played.workloads_granted_resources(grants, need.request)
            )
        rivals = turn.rivals
    if key in cycles.unknown:
        return _admission_from_stop_reasons(need.queue.name, cycles.unknown[key])
    if (head := cycles.head(need.queue)) and head.key != key:
        return structs.replace(alone.to_waiting_admission(), ahead=head.key)
    return alone.to_waiting_admission(blocked_by=rivals)
