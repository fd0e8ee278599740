"""Kueue's cycles over the waiting Workloads. Source: Kueue 0.17, Scheduler.schedule and pkg/cache/queue.

A cycle takes the head of each queue. All heads bid on the same usage, and are then handled in turn. A head
that fails is put aside until quota is given back in its tree; in a StrictFIFO queue it stays. One that only
lost to an earlier head stays, too. Victims give back their quota when the cycle ends. They queue again one
cycle later: Kueue retries a preemptor without pause, so it normally sees the free quota first.
"""

from collections.abc import Iterable
from heapq import heapify, heappop, heappush

import msgspec

from ganger.domain.quota.answers import QueueStop
from ganger.domain.quota.bids import QuotaBid, bid_of
from ganger.domain.quota.contest import HeadTurn, QuotaContest
from ganger.domain.quota.draft import QuotaDraft
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload
from ganger.domain.quota.order import Place, place_of
from ganger.domain.quota.stops import queue_of

MOST_STEPS = 3_000_000
"""No more cycles are played on a draft after so many steps. Unlike a time, that is the same anywhere."""

_STEPS_OF_A_BID = 100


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
        self._contest = QuotaContest(draft)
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
        turns = self._contest.turns([bid for bid in bids if self._can_judge(bid)])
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
