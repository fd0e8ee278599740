"""Kueue's cycles over the waiting Workloads. Source: Kueue 0.17, Scheduler.schedule and pkg/cache/queue.

A cycle takes the head of each queue. All heads bid on the same usage, and are then handled in turn. A head
that fails is put aside until quota is given back in its tree; in a StrictFIFO queue it stays. One that only
lost to an earlier head stays, too. Victims give back their quota when the cycle ends. They queue again one
cycle later: Kueue retries a preemptor without pause, so it normally sees the free quota first.
"""

from collections.abc import Iterable, Mapping
from heapq import heapify, heappop, heappush
from typing import NamedTuple

import msgspec

from ganger.domain.quota.answers import Grade, QueueStop
from ganger.domain.quota.bids import QuotaBid, bid_of
from ganger.domain.quota.draft import QuotaDraft, QuotaHolder
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair, QuotaReservation
from ganger.domain.quota.order import Place, in_turn, place_of
from ganger.domain.quota.stops import queue_of

MOST_STEPS = 3_000_000
"""No more cycles are played on a draft after so many steps. Unlike a time, that is the same anywhere."""

_STEPS_OF_A_BID = 100


class HeadTurn(NamedTuple):
    """What a cycle did with a head. If a bid that succeeds is not `granted`, it lost to `rivals`."""

    bid: QuotaBid
    granted: bool
    rivals: tuple[str, ...] = ()


class _QueueLine:
    """The Workloads that wait in one queue. A preemptor stays the head until it is admitted or fails."""

    def __init__(self, queue: ClusterQueue) -> None:
        self.queue = queue
        self.heap: list[tuple[Place, KueueWorkload]] = []
        self.aside: list[tuple[Place, KueueWorkload]] = []
        self.preemptor: KueueWorkload | None = None

    @property
    def head(self) -> KueueWorkload | None:
        return self.preemptor or (self.heap[0][1] if self.heap else None)

    def pop(self) -> None:
        if self.preemptor is None:
            heappop(self.heap)
        self.preemptor = None

    def wake(self) -> None:
        self.heap += self.aside
        self.aside = []
        heapify(self.heap)


class QuotaCycles:
    """Runs cycles on a draft, for the queues of one tree. `unknown` has the Workloads that it leaves out."""

    def __init__(self, draft: QuotaDraft, waiting: Iterable[KueueWorkload]) -> None:
        self.draft = draft
        self.unknown: dict[str, tuple[QueueStop, ...]] = {}
        self.moved = True
        self._lines: dict[str, _QueueLine] = {}
        self._left_out: set[str] = set()
        self._returning: list[KueueWorkload] = []
        self._clock_us = draft.objects.now_us
        self._failed: dict[tuple[object, ...], QuotaBid] = {}
        self._failed_at = draft.changes
        for workload in waiting:
            self._enqueue(workload)
        for line in list(self._lines.values()):
            # Such a queue is ordered by the past usage of its LocalQueues, with weights that no object has.
            mode = line.queue.admission_mode
            if (
                mode != "NoAdmissionFairSharing"
                and len({(one.namespace, one.queue) for _, one in line.heap}) > 1
            ):
                field = "spec.admissionScope.admissionMode"
                self._give_up(line, QueueStop("notModelled", "ClusterQueue", line.queue.name, field, mode))

    def head(self, queue: ClusterQueue) -> KueueWorkload | None:
        return self._lines[queue.name].head if queue.name in self._lines else None

    def leave_out(self, queues: set[str]) -> None:
        """Give no more turns to the Workloads of `queues`."""
        self._left_out |= queues

    def _enqueue(self, workload: KueueWorkload) -> None:
        if stops := self.draft.stops(workload):
            if all(stop.cannot_tell for stop in stops):
                self.unknown[workload.key] = stops
        elif queue := queue_of(self.draft.objects, workload):
            if queue.name not in self._lines:
                self._lines[queue.name] = _QueueLine(queue)
            heappush(self._lines[queue.name].heap, (place_of(workload), workload))

    def _give_up(self, line: _QueueLine, stop: QueueStop) -> None:
        """Leave out all that still wait in `line`."""
        while workload := line.head:
            self.unknown[workload.key] = (stop,)
            line.pop()

    def _cut_off(self) -> None:
        """End the cycles. Nothing is known of those that still wait: a later eviction could wake any."""
        for workload in self._returning:
            self._enqueue(workload)
        for name, line in self._lines.items():
            line.wake()
            self._give_up(line, QueueStop("cutOff", "ClusterQueue", name))
        self.moved = False

    def run(self) -> list[HeadTurn]:
        """One cycle. Afterwards `moved` says whether the next one can differ."""
        lines = (line for name, line in self._lines.items() if name not in self._left_out)
        bids = []
        for line in lines:
            if head := line.head:
                if self.draft.steps > MOST_STEPS:
                    self._cut_off()
                    return []
                bids.append(self._bid(head, line.queue))
        turns = self._contend([bid for bid in bids if self._can_judge(bid)])
        self.moved = bool(self._returning)
        for turn in turns:
            self._follow(turn)
        victims = [holder for turn in turns if turn.granted for holder, _ in turn.bid.victims]
        for workload in self._returning:
            self._enqueue(workload)
        self._returning = [self.draft.release(holder.workload) for holder in victims]
        if victims:
            for line in self._lines.values():
                line.wake()
        return turns

    def _bid(self, workload: KueueWorkload, queue: ClusterQueue) -> QuotaBid:
        """Workloads that are alike fail alike, for as long as the usage stays."""
        self.draft.steps += _STEPS_OF_A_BID
        if self._failed_at != self.draft.changes:
            self._failed, self._failed_at = {}, self.draft.changes
        age = workload.queued_us if queue.within_cluster_queue == "LowerOrNewerEqualPriority" else 0
        alike = queue.name, workload.priority, age, msgspec.msgpack.encode(workload.pod_sets)
        if failed := self._failed.get(alike):
            return failed._replace(need=failed.need._replace(workload=workload))
        bid = bid_of(self.draft, workload, queue)
        if not bid.succeeds and not bid.need.topology:
            self._failed[alike] = bid
        return bid

    def _can_judge(self, bid: QuotaBid) -> bool:
        """Without the caller's function, nothing is known of the room in a topology."""
        if not (bid.succeeds and bid.need.topology and self.draft.fits_topology is None):
            return True
        flavor = self.draft.objects.flavors[min(bid.need.topology.flavors.values())]
        stop = QueueStop(
            "notModelled", "ResourceFlavor", flavor.name, "spec.topologyName", flavor.topology or ""
        )
        self._give_up(self._lines[bid.need.queue.name], stop)
        return False

    def _contend(self, bids: list[QuotaBid]) -> list[HeadTurn]:
        """Handle the heads in turn. What preemptors and heads without victims claim lasts for this cycle."""
        draft, tree = self.draft, self.draft.tree
        turns = []
        claims: list[tuple[QuotaBid, Mapping[Pair, int]]] = []
        doomed: dict[str, QuotaHolder] = {}
        for bid in in_turn(draft, bids):
            need, granted = bid.need, bid.succeeds and self._still_fits(bid, doomed)
            if granted:
                claim = need.request
                doomed |= {holder.key: holder for holder, _ in bid.victims}
            else:
                claim = self._blocked(bid) if bid.grade is Grade.NO_VICTIMS else {}
            rivals = _rivals(bid, claims) if bid.succeeds and not granted else ()
            turns.append(HeadTurn(bid, granted, rivals))
            if granted and not bid.victims:
                draft.reserve(need.workload, self._reservation(bid))
            else:
                tree.use(need.queue.node, claim)
            claims.append((bid, claim))
        for turn, (bid, claim) in zip(turns, claims, strict=True):
            if bid.victims or not turn.granted:
                tree.use(bid.need.queue.node, claim, -1)
        return turns

    def _still_fits(self, bid: QuotaBid, doomed: Mapping[str, QuotaHolder]) -> bool:
        if any(holder.key in doomed for holder, _ in bid.victims):
            return False
        tree, need = self.draft.tree, bid.need
        gone = [*doomed.values(), *(holder for holder, _ in bid.victims)]
        with tree.without([holder.workload for holder in gone]):
            fits = all(amount <= tree.free(need.queue.node, pair) for pair, amount in need.request.items())
        return fits and self.draft.has_room(need.topology, gone)

    def _blocked(self, bid: QuotaBid) -> dict[Pair, int]:
        """What a head without victims keeps from later heads, since it could not take it back from them."""
        tree, queue = self.draft.tree, bid.need.queue
        if queue.reclaim_within_cohort == "Any":
            return {}
        blocked = {}
        for pair, amount in bid.need.request.items():
            quota = tree.quota(queue.node, pair)
            above = quota.borrowing_limit if bid.choice.level else 0
            room = amount if above is None else quota.nominal + above - tree.used(queue.node, pair)
            blocked[pair] = max(0, min(amount, room))
        return blocked

    def _reservation(self, bid: QuotaBid) -> QuotaReservation:
        self._clock_us += 1
        return QuotaReservation(
            cluster_queue=bid.need.queue.name,
            usage=bid.choice.usage,
            since_us=self._clock_us,
            flavors=bid.choice.flavors,
            counts=bid.choice.counts,
        )

    def _follow(self, turn: HeadTurn) -> None:
        workload, line = turn.bid.need.workload, self._lines[turn.bid.need.queue.name]
        strict = line.queue.queueing_strategy == "StrictFIFO"
        if turn.granted:
            if not (strict and turn.bid.victims):
                line.pop()
                line.preemptor = workload if turn.bid.victims else None
            self.moved = True
        elif not strict and not turn.bid.succeeds:
            line.pop()
            line.aside.append((place_of(workload), workload))
            self.moved = True


def _rivals(bid: QuotaBid, claims: Iterable[tuple[QuotaBid, Mapping[Pair, int]]]) -> tuple[str, ...]:
    return tuple(
        other.need.workload.key
        for other, claim in claims
        if any(claim.get(pair) for pair in bid.need.request)
    )
