"""The heads of one cycle contend for quota. Source: Kueue 0.17, Scheduler.schedule."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ganger.domain.quota.answers import Grade
from ganger.domain.quota.bids import QuotaBid
from ganger.domain.quota.draft import QuotaDraft, QuotaHolder
from ganger.domain.quota.objects import Pair, QuotaReservation
from ganger.domain.quota.order import in_turn


class HeadTurn(NamedTuple):
    """What a cycle did with a head. If a bid that succeeds is not `granted`, it lost to `rivals`."""

    bid: QuotaBid
    granted: bool
    rivals: tuple[str, ...] = ()


class QuotaContest:
    """Reserves quota on `draft` for the heads that win without victims. Evictions are left to the caller."""

    def __init__(self, draft: QuotaDraft) -> None:
        self.draft = draft
        self._clock_us = draft.objects.now_us

    def turns(self, bids: list[QuotaBid]) -> list[HeadTurn]:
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


def _rivals(bid: QuotaBid, claims: Iterable[tuple[QuotaBid, Mapping[Pair, int]]]) -> tuple[str, ...]:
    return tuple(
        other.need.workload.key
        for other, claim in claims
        if any(claim.get(pair) for pair in bid.need.request)
    )
