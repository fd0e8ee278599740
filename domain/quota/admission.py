"""What Kueue would do with one Workload now, and why."""

from functools import cached_property

from msgspec import structs

from ganger.domain.quota.answers import Admission, QueueStop
from ganger.domain.quota.bids import QuotaBid
from ganger.domain.quota.draft import FitsTopology, QuotaDraft
from ganger.domain.quota.lone_bids import LoneBids
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, QuotaNode, QuotaObjects
from ganger.domain.quota.played_cycles import PlayedCycles
from ganger.domain.quota.preemption import debtors
from ganger.domain.quota.settle import waiting_by_root
from ganger.domain.quota.stops import eviction_due, queue_of
from ganger.domain.quota.tree import QuotaTree


def admit(
    objects: QuotaObjects,
    workload: KueueWorkload,
    fits_topology: FitsTopology | None = None,
    *,
    tree: QuotaTree | None = None,
) -> Admission:
    """Kueue's next decision on `workload`, which takes the place of the one with its key in `objects`.

    Other waiting Workloads of the tree have their turns, too. `fits_topology` judges the nodes of flavors
    with a topology; without it the model cannot tell for those. `tree`, the tree of `objects`, saves summing
    the usage again, and is not changed.
    """
    return Admissions(tree or QuotaTree(objects), fits_topology).of(workload)


class Admissions:
    """`admit` for many Workloads of one tree. All that are asked about as they are stored share the cycles.

    `released` is a Workload that has given its quota back.
    """

    def __init__(
        self, tree: QuotaTree, fits_topology: FitsTopology | None, released: KueueWorkload | None = None
    ) -> None:
        self._tree, self._fits_topology, self._released = tree, fits_topology, released
        self._played: dict[QuotaNode, PlayedCycles] = {}

    def of(self, workload: KueueWorkload) -> Admission:
        objects, held = self._tree.objects, workload.reservation
        if held and not (workload.finished or workload.evicted or eviction_due(objects, workload)):
            return Admission(
                outcome="admitted",
                cluster_queue=held.cluster_queue,
                flavors=held.flavors,
                counts=held.counts,
                usage=held.usage,
                checks=tuple(name for name, state in sorted(workload.checks.items()) if state != "Ready"),
            )
        stored, workload = objects.workloads.get(workload.key), structs.replace(workload, reservation=None)
        if stored and stored.reservation:
            return Admissions(self._tree, self._fits_topology, stored)._of_waiting(workload)
        return self._of_waiting(workload)

    def _of_waiting(self, workload: KueueWorkload) -> Admission:
        queue, stops = queue_of(self._tree.objects, workload), self._alone.draft.stops(workload)
        if stops or queue is None:
            return _stopped(queue.name if queue else None, stops)
        alone = self._alone.of(workload, queue)
        if not alone.succeeds and queue.queueing_strategy != "StrictFIFO":
            return self._alone.refusal(alone)
        played = self._cycles_with(workload, queue)
        head = played.first_heads.get(queue.name)
        if not alone.succeeds:
            return structs.replace(self._alone.refusal(alone), ahead=None if head == workload.key else head)
        if head == workload.key and (later := _later_queues(self._tree, alone)):
            played = self._new_cycles(workload, queue)
            played.cycles.leave_out(later)
        return _among_others(played, alone)

    def _cycles_with(self, workload: KueueWorkload, queue: ClusterQueue) -> PlayedCycles:
        if workload != self._tree.objects.workloads.get(workload.key):
            return self._new_cycles(workload, queue)
        if (root := self._tree.path(queue.node)[-1]) not in self._played:
            self._played[root] = self._new_cycles(workload, queue)
        return self._played[root]

    def _new_cycles(self, workload: KueueWorkload, queue: ClusterQueue) -> PlayedCycles:
        key, others = workload.key, self._waiting.get(self._tree.path(queue.node)[-1], [])
        return PlayedCycles(self._new_draft(), [workload, *(one for one in others if one.key != key)])

    @cached_property
    def _waiting(self) -> dict[QuotaNode | None, list[KueueWorkload]]:
        return waiting_by_root(self._alone.draft)

    @cached_property
    def _alone(self) -> LoneBids:
        return LoneBids(self._new_draft())

    def _new_draft(self) -> QuotaDraft:
        draft = QuotaDraft(self._tree, self._fits_topology)
        if self._released:
            draft.release(self._released)
        return draft


def _later_queues(tree: QuotaTree, bid: QuotaBid) -> set[str]:
    """The queues whose turns need not be played: they borrow, and so come after a head that does not."""
    need = bid.need._replace(short=tuple(bid.need.request))
    own_cohorts = tree.path(need.queue.node)[1:-1] if tree.objects.fair_sharing else ()
    if bid.choice.level or any(tree.overdrawn(cohort, need.request) for cohort in own_cohorts):
        return set()
    return {debtor.branch[0].name for debtor in debtors(tree, need)}


def _stopped(queue: str | None, stops: tuple[QueueStop, ...]) -> Admission:
    """One stop that is certain is enough to know that it waits."""
    unknown = all(stop.cannot_tell for stop in stops)
    return Admission(outcome="unknown" if unknown else "waits", cluster_queue=queue, stops=stops)


def _among_others(played: PlayedCycles, alone: QuotaBid) -> Admission:
    """Run cycles until a Workload that would succeed alone has its way, or cannot have it any more."""
    need, key, cycles = alone.need, alone.need.workload.key, played.cycles
    rivals: tuple[str, ...] = ()
    for turn, grants in played.turns_of(key):
        bid = turn.bid
        if turn.granted:
            # A victim that only the model has admitted is preempted from nothing.
            real = [
                (one, why) for one, why in bid.victims if cycles.draft.objects.workloads[one.key].reservation
            ]
            return bid._replace(victims=real).granted()
        if not bid.succeeds:
            return alone.waits(blocked_by=played.takers(grants, need.request))
        rivals = turn.rivals
    if key in cycles.unknown:
        return _stopped(need.queue.name, cycles.unknown[key])
    if (head := cycles.head(need.queue)) and head.key != key:
        return structs.replace(alone.waits(), ahead=head.key)
    return alone.waits(blocked_by=rivals)
