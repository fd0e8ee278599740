"""What Kueue would do with one Workload now, and why.

`LoneBids` says what a Workload would get if it were alone in a cycle, and `PlayedCycles` what it gets among
the other waiting Workloads.
"""

from bisect import bisect_right
from collections.abc import Hashable, Iterable, Iterator
from functools import cached_property
from itertools import count
from typing import NamedTuple

import msgspec
from msgspec import structs

from ganger.domain.quota.answers import (
    Admission,
    FlavorGrade,
    Grade,
    Protected,
    ProtectionRule,
    QueueStop,
    ResourceGrade,
)
from ganger.domain.quota.bids import QuotaBid, bid_of
from ganger.domain.quota.cycles import HeadTurn, QuotaCycles, turns_of, waiting_by_root
from ganger.domain.quota.draft import FitsTopology, QuotaDraft, QuotaHolder
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair, QuotaNode, QuotaObjects
from ganger.domain.quota.preemption import QuotaNeed, debtors, yields_to_borrower
from ganger.domain.quota.stops import eviction_due, queue_of
from ganger.domain.quota.tree import QuotaTree


class OwnTurn(NamedTuple):
    """A `turn` of one Workload, before which so many `grants` were made."""

    turn: HeadTurn
    grants: int


class PlayedCycles:
    """The cycles of `waiting` on `draft`, which they change. `first_heads` has their keys by queue."""

    def __init__(self, draft: QuotaDraft, waiting: Iterable[KueueWorkload]) -> None:
        self.cycles = cycles = QuotaCycles(draft, waiting)
        heads = ((name, cycles.head(queue)) for name, queue in draft.objects.cluster_queues.items())
        self.first_heads = {name: head.key for name, head in heads if head}
        self._unplayed = turns_of(cycles)
        self._turns: dict[str, list[OwnTurn]] = {}
        self._grants: list[QuotaBid] = []
        self._takers: dict[tuple[int, frozenset[Pair]], tuple[str, ...]] = {}

    def turns_of(self, key: str) -> Iterator[OwnTurn]:
        """The turns of the Workload `key`. Once they end, `cycles` are at rest."""
        own = self._turns.setdefault(key, [])
        for index in count():
            while index == len(own):
                if not self._play_a_turn():
                    return
            yield own[index]

    def takers(self, grants: int, pairs: Iterable[Pair]) -> tuple[str, ...]:
        """The keys of the Workloads that got one of `pairs` in the first `grants`."""
        wanted = frozenset(pairs)
        if (grants, wanted) not in self._takers:
            needs = (bid.need for bid in self._grants[:grants])
            keys = (need.workload.key for need in needs if not wanted.isdisjoint(need.request))
            self._takers[grants, wanted] = tuple(dict.fromkeys(keys))
        return self._takers[grants, wanted]

    def _play_a_turn(self) -> bool:
        if (turn := next(self._unplayed, None)) is None:
            return False
        self._turns.setdefault(turn.bid.need.workload.key, []).append(OwnTurn(turn, len(self._grants)))
        if turn.granted:
            self._grants.append(turn.bid)
        return True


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


# Why a Workload finds no victims: for each holder of what is short, the rule that protects it.


def protected(draft: QuotaDraft, need: QuotaNeed) -> tuple[Protected, ...]:
    """The holders of the short pairs in the whole tree, by queue and rule; the own queue comes first."""
    tree, own = draft.tree, need.queue.node
    by_right = {debtor.branch[0]: debtor.by_right for debtor in debtors(tree, need)}
    fair = draft.objects.fair_sharing
    within_quota = need.is_within_quota(tree)

    def rule(holder: QuotaHolder) -> ProtectionRule:
        policy = need.policy_for(holder.queue)
        if holder.queue != own and holder.queue not in by_right:
            return "withinQuota"
        if policy == "Never":
            return "withinClusterQueue" if holder.queue == own else "reclaimWithinCohort"
        if draft.is_stopped(holder.queue):
            return "stopped"
        if not need.outranks(holder, policy):
            return "priority"
        if holder.queue == own:
            return "notEnough"
        if fair:
            return "notEnough" if within_quota else "fairShare"
        return "notEnough" if by_right[holder.queue] or yields_to_borrower(need, holder) else "mustBorrow"

    found: dict[tuple[ProtectionRule, str], list[str]] = {}
    for queue in sorted(tree.queues(tree.path(own)[-1]), key=lambda one: (one != own, one)):
        for holder in draft.holders(queue, need.short):
            found.setdefault((rule(holder), queue.name), []).append(holder.key)
    return tuple(Protected(why, name, tuple(sorted(keys))) for (why, name), keys in found.items())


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
