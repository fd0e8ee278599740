"""Kueue's cycles over the waiting Workloads. Source: Kueue 0.17, Scheduler.schedule and pkg/cache/queue.

A cycle takes the head of each queue. All heads bid on the same usage, and are then handled in turn. A head
that fails is put aside until quota is given back in its tree; in a StrictFIFO queue it stays. One that only
lost to an earlier head stays, too. Victims give back their quota when the cycle ends. They queue again one
cycle later: Kueue retries a preemptor without pause, so it normally sees the free quota first.

A bid is the flavors and victims that a head would get if it were alone (`bids.py`). The bids of one cycle can
contradict each other, so each is checked again in its turn, against what the earlier heads have claimed. Thus
a cycle grants no quota twice, and evicts no Workload for two preemptors. A preemptor's claim lasts only until
the cycle ends. It gets its reservation in a later cycle, by a new bid.

For example, queue `a` has 4 GPUs and may reclaim them. The Workload `guest` of queue `b` has borrowed all 4,
and `train` requests 4 in `a`. In cycle 1, `train` evicts `guest`. In cycle 2, `train` is admitted. In cycle
3, `guest` is the head of `b`, fails, and is put aside. Cycle 4 changes nothing, which ends the simulation.
`MOST_EVICTIONS` and `MOST_STEPS` end a simulation that does not come to rest.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from heapq import heapify, heappop, heappush
from typing import NamedTuple

import msgspec
from msgspec import structs

from ganger.interpreting.quota.answers import Admission, FitGrade, QueueStop, QuotaEviction, Settlement
from ganger.interpreting.quota.bids import QuotaBid, compute_flavors_and_victims
from ganger.interpreting.quota.draft import FitsTopology, QuotaDraft, QuotaUser
from ganger.interpreting.quota.objects import (
    ClusterQueue,
    FlavorResource,
    KueueWorkload,
    QuotaNode,
    QuotaObjects,
    QuotaReservation,
)
from ganger.interpreting.quota.order import QueueSortKey, heads_in_cycle_order, queue_sort_key
from ganger.interpreting.quota.stop_reasons import cluster_queue_of, due_eviction_reason
from ganger.interpreting.quota.tree import QuotaTree

MOST_STEPS = 3_000_000
"""No more cycles are played on a draft after so many steps. Unlike a time, that is the same anywhere."""

_STEPS_OF_A_BID = 100

MOST_EVICTIONS = 20
"""A Workload that is preempted more often than this is taken to be in a circle of preemptions."""


class HeadTurn(NamedTuple):
    """The outcome of one Kueue cycle for the first Workload of a queue.

    `rivals` are the Workloads that took the quota first, if it would have fit alone.
    """

    bid: QuotaBid
    granted: bool
    rivals: tuple[str, ...] = ()


class QuotaContest:
    """Decides which queue heads get quota in one Kueue cycle. Evictions are left to the caller."""

    def __init__(self, draft: QuotaDraft) -> None:
        self.draft = draft
        self._clock_us = draft.objects.now_us

    def grant_quota_in_cycle_order(self, bids: list[QuotaBid]) -> list[HeadTurn]:
        """Grant quota to the queue heads in Kueue's order, and return each one's outcome.

        Heads that must preempt, or that find no victims, block quota only until this cycle ends.
        """
        draft, tree = self.draft, self.draft.tree
        turns = []
        claims: list[tuple[QuotaBid, Mapping[FlavorResource, int]]] = []
        doomed: dict[str, QuotaUser] = {}
        for bid in heads_in_cycle_order(draft, bids):
            need, granted = bid.need, bid.succeeds and self._bid_still_fits(bid, doomed)
            if granted:
                claim = need.request
                doomed |= {holder.key: holder for holder, _ in bid.victims}
            else:
                claim = self._quota_blocked_by_failed_head(bid) if bid.grade is FitGrade.NO_VICTIMS else {}
            rivals = _workloads_claiming_same_quota(bid, claims) if bid.succeeds and not granted else ()
            turns.append(HeadTurn(bid, granted, rivals))
            if granted and not bid.victims:
                draft.reserve(need.workload, self._new_reservation(bid))
            else:
                tree.add_usage(need.queue.node, claim)
            claims.append((bid, claim))
        # Only the reservations outlast the cycle. All other claims are taken back.
        for turn, (bid, claim) in zip(turns, claims, strict=True):
            if bid.victims or not turn.granted:
                tree.add_usage(bid.need.queue.node, claim, -1)
        return turns

    def _bid_still_fits(self, bid: QuotaBid, doomed: Mapping[str, QuotaUser]) -> bool:
        if any(holder.key in doomed for holder, _ in bid.victims):
            return False
        tree, need = self.draft.tree, bid.need
        gone = [*doomed.values(), *(holder for holder, _ in bid.victims)]
        with tree.without_usage_of([holder.workload for holder in gone]):
            fits = all(amount <= tree.free(need.queue.node, pair) for pair, amount in need.request.items())
        return fits and self.draft.has_topology_room(need.topology, gone)

    def _quota_blocked_by_failed_head(self, bid: QuotaBid) -> dict[FlavorResource, int]:
        """Return the quota withheld from later Workloads for a queue head that found no victims.

        The quota is withheld because the head could not reclaim it from those Workloads by preemption.
        """
        tree, queue = self.draft.tree, bid.need.queue
        if queue.reclaim_within_cohort == "Any":
            return {}
        blocked = {}
        for pair, amount in bid.need.request.items():
            quota = tree.quota(queue.node, pair)
            above = quota.borrowing_limit if bid.choice.level else 0
            unused = amount if above is None else quota.nominal + above - tree.used(queue.node, pair)
            blocked[pair] = max(0, min(amount, unused))
        return blocked

    def _new_reservation(self, bid: QuotaBid) -> QuotaReservation:
        # No time passes here, but the order of victims needs to know which reservation is newer.
        self._clock_us += 1
        return QuotaReservation(
            cluster_queue=bid.need.queue.name,
            usage=bid.choice.usage,
            since_us=self._clock_us,
            flavors=bid.choice.flavors,
            counts=bid.choice.counts,
        )


def _workloads_claiming_same_quota(
    bid: QuotaBid, claims: Iterable[tuple[QuotaBid, Mapping[FlavorResource, int]]]
) -> tuple[str, ...]:
    return tuple(
        other.need.workload.key
        for other, claim in claims
        if any(claim.get(pair) for pair in bid.need.request)
    )


class _PendingQueue:
    """The Workloads that wait in one queue. A preemptor stays the head until it is admitted or fails."""

    def __init__(self, queue: ClusterQueue) -> None:
        self.queue = queue
        self.heap: list[tuple[QueueSortKey, KueueWorkload]] = []
        self.aside: list[tuple[QueueSortKey, KueueWorkload]] = []
        self.preemptor: KueueWorkload | None = None

    @property
    def head(self) -> KueueWorkload | None:
        return self.preemptor or (self.heap[0][1] if self.heap else None)

    def pop(self) -> None:
        if self.preemptor is None:
            heappop(self.heap)
        self.preemptor = None

    def requeue_all(self) -> None:
        self.heap += self.aside
        self.aside = []
        heapify(self.heap)


class QuotaCycles:
    """Simulates Kueue's scheduling cycles for the queues of one cohort tree.

    `unknown` has the Workloads whose outcome cannot be predicted, with the reasons. A preemptor of one of
    the Workloads in `unreleased` never gets their quota, and stays the head of its queue.
    """

    def __init__(
        self, draft: QuotaDraft, waiting: Iterable[KueueWorkload], unreleased: frozenset[str] = frozenset()
    ) -> None:
        self.draft = draft
        self._unreleased = unreleased
        self.unknown: dict[str, tuple[QueueStop, ...]] = {}
        self.moved = True
        self._lines: dict[str, _PendingQueue] = {}
        self._left_out: set[str] = set()
        self._returning: list[KueueWorkload] = []
        self._contest = QuotaContest(draft)
        self._failed: dict[tuple[object, ...], QuotaBid] = {}
        self._failed_at = draft.changes
        for workload in waiting:
            self._enqueue(workload)
        for pending in list(self._lines.values()):
            # Such a queue is ordered by the past usage of its LocalQueues, with weights that no object has.
            mode = pending.queue.admission_mode
            if (
                mode != "NoAdmissionFairSharing"
                and len({(one.namespace, one.queue) for _, one in pending.heap}) > 1
            ):
                field = "spec.admissionScope.admissionMode"
                self._mark_queued_workloads_unknown(
                    pending, QueueStop("notModelled", "ClusterQueue", pending.queue.name, field, mode)
                )

    def head(self, queue: ClusterQueue) -> KueueWorkload | None:
        return self._lines[queue.name].head if queue.name in self._lines else None

    def skip_queues(self, queues: set[str]) -> None:
        self._left_out |= queues

    def _enqueue(self, workload: KueueWorkload) -> None:
        if stops := self.draft.stop_reasons(workload):
            if all(stop.cannot_tell for stop in stops):
                self.unknown[workload.key] = stops
        elif queue := cluster_queue_of(self.draft.objects, workload):
            if queue.name not in self._lines:
                self._lines[queue.name] = _PendingQueue(queue)
            heappush(self._lines[queue.name].heap, (queue_sort_key(workload), workload))

    def _mark_queued_workloads_unknown(self, pending: _PendingQueue, stop: QueueStop) -> None:
        while workload := pending.head:
            self.unknown[workload.key] = (stop,)
            pending.pop()

    def _abort_at_step_limit(self) -> None:
        """Stop the simulation, and mark the outcome of all Workloads that still wait as unknown."""
        for workload in self._returning:
            self._enqueue(workload)
        for name, line in self._lines.items():
            line.requeue_all()
            self._mark_queued_workloads_unknown(line, QueueStop("cutOff", "ClusterQueue", name))
        self.moved = False

    def run_cycle(self) -> list[HeadTurn]:
        """Run one Kueue cycle and return each queue head's outcome. Sets `moved` if another is needed."""
        queues = (line for name, line in self._lines.items() if name not in self._left_out)
        bids = []
        for pending in queues:
            if head := pending.head:
                if self.draft.steps > MOST_STEPS:
                    self._abort_at_step_limit()
                    return []
                bid = self._compute_or_reuse_bid(head, pending.queue)
                if self._unreleased.isdisjoint(holder.key for holder, _ in bid.victims):
                    bids.append(bid)
        turns = self._contest.grant_quota_in_cycle_order(
            [bid for bid in bids if self._check_topology_modelled(bid)]
        )
        self.moved = bool(self._returning)
        for turn in turns:
            self._update_queue_after_turn(turn)
        victims = [holder for turn in turns if turn.granted for holder, _ in turn.bid.victims]
        for workload in self._returning:
            self._enqueue(workload)
        # The victims of the last cycle are queued again. Those of this cycle only give back their quota.
        self._returning = [self.draft.release(holder.workload) for holder in victims]
        if victims:
            for pending in self._lines.values():
                pending.requeue_all()
        return turns

    def _compute_or_reuse_bid(self, workload: KueueWorkload, queue: ClusterQueue) -> QuotaBid:
        """Compute a Workload's flavors and victims, reusing an equal one's failure at the same usage."""
        self.draft.steps += _STEPS_OF_A_BID
        if self._failed_at != self.draft.changes:
            self._failed, self._failed_at = {}, self.draft.changes
        # Under this policy, the age of a Workload decides which Workloads it may preempt.
        age = workload.queue_order_time_us if queue.within_cluster_queue == "LowerOrNewerEqualPriority" else 0
        alike = queue.name, workload.priority, age, msgspec.json.encode(workload.pod_sets)
        if failed := self._failed.get(alike):
            return failed._replace(need=failed.need._replace(workload=workload))
        bid = compute_flavors_and_victims(self.draft, workload, queue)
        if not bid.succeeds and not bid.need.topology:
            self._failed[alike] = bid
        return bid

    def _check_topology_modelled(self, bid: QuotaBid) -> bool:
        """Return False, and mark the queue unknown, if a needed topology check is not available."""
        if not (bid.succeeds and bid.need.topology and self.draft.fits_topology is None):
            return True
        flavor = self.draft.objects.flavors[min(bid.need.topology.flavors.values())]
        stop = QueueStop(
            "notModelled", "ResourceFlavor", flavor.name, "spec.topologyName", flavor.topology or ""
        )
        self._mark_queued_workloads_unknown(self._lines[bid.need.queue.name], stop)
        return False

    def _update_queue_after_turn(self, turn: HeadTurn) -> None:
        workload, pending = turn.bid.need.workload, self._lines[turn.bid.need.queue.name]
        strict = pending.queue.queueing_strategy == "StrictFIFO"
        if turn.granted:
            if not (strict and turn.bid.victims):
                pending.pop()
                pending.preemptor = workload if turn.bid.victims else None
            self.moved = True
        elif not strict and not turn.bid.succeeds:
            pending.pop()
            pending.aside.append((queue_sort_key(workload), workload))
            self.moved = True


# Where Kueue's cycles lead: who is admitted, and who is evicted by whom.


def run_until_settled(objects: QuotaObjects, fits_topology: FitsTopology | None = None) -> Settlement:
    """Simulate Kueue's cycles until nothing changes, and return the admissions and evictions.

    No job ends and no time passes. `fits_topology` is that of `AdmissionPredictor`.
    """
    draft = QuotaDraft(QuotaTree(objects), fits_topology)
    evicted = {one.workload: one for one in _apply_due_evictions(draft)}
    admitted: dict[str, Admission] = {}
    unknown: dict[str, tuple[QueueStop, ...]] = {}
    at_rest = True
    for _, waiting in sorted(waiting_workloads_by_root(draft).items(), key=lambda item: item[0] or ()):
        cycles = QuotaCycles(draft, waiting, objects.overdue_evictions)
        preempted: dict[str, Admission] = {}
        for turn in run_cycles_and_yield_turns(cycles):
            if not turn.granted:
                continue
            key, admission = turn.bid.need.workload.key, turn.bid.to_granted_admission()
            for victim in admission.victims:
                # One that the model itself had admitted loses nothing that it has now.
                if admitted.pop(victim.workload, None) is None:
                    evicted[victim.workload] = QuotaEviction(victim.workload, victim.reason, key)
            earlier = preempted.pop(key).victims if key in preempted else ()
            if victims := earlier + admission.victims:
                admission = structs.replace(admission, outcome="preempts", victims=victims)
            (preempted if turn.bid.victims else admitted)[key] = admission
        unknown |= cycles.unknown
        at_rest = at_rest and not cycles.moved
    return Settlement(
        objects=structs.replace(objects, workloads={**objects.workloads, **draft.changed}),
        admitted=admitted,
        evicted=tuple(evicted.values()),
        unknown=dict(sorted(unknown.items())),
        at_rest=at_rest,
    )


def run_cycles_and_yield_turns(cycles: QuotaCycles) -> Iterator[HeadTurn]:
    """Run Kueue cycles and yield each queue head's outcome, until nothing changes or preemptions loop."""
    evictions: Counter[str] = Counter()
    circling = False
    while cycles.moved and not circling:
        for turn in cycles.run_cycle():
            yield turn
            for holder, _ in turn.bid.victims if turn.granted else ():
                evictions[holder.key] += 1
                circling = circling or evictions[holder.key] > MOST_EVICTIONS


def waiting_workloads_by_root(draft: QuotaDraft) -> dict[QuotaNode | None, list[KueueWorkload]]:
    """The Workloads without quota, by the root of their queue's tree; None for those that reach no queue."""
    roots = {
        name: draft.tree.path_to_root(one.node)[-1] for name, one in draft.objects.cluster_queues.items()
    }
    waiting: dict[QuotaNode | None, list[KueueWorkload]] = {}
    for workload in {**draft.objects.workloads, **draft.changed}.values():
        if workload.reservation is None and not workload.finished:
            queue = cluster_queue_of(draft.objects, workload)
            waiting.setdefault(roots[queue.name] if queue else None, []).append(workload)
    return waiting


def _apply_due_evictions(draft: QuotaDraft) -> Iterable[QuotaEviction]:
    """Release the quota of Workloads that are evicted or due for it, and yield only the new evictions."""
    for key, workload in sorted(draft.objects.workloads.items()):
        if key in draft.objects.overdue_evictions:
            continue
        reason = due_eviction_reason(draft.objects, workload)
        if reason or (workload.evicted and not workload.finished):
            draft.release(workload)
        if reason and not workload.evicted:
            yield QuotaEviction(key, reason)
