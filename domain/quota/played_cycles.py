"""Kueue's cycles, played once and only as far as a question needs, with the turns of each Workload."""

from collections.abc import Iterable, Iterator
from itertools import count
from typing import NamedTuple

from ganger.domain.quota.bids import QuotaBid
from ganger.domain.quota.contest import HeadTurn
from ganger.domain.quota.cycles import QuotaCycles
from ganger.domain.quota.draft import QuotaDraft
from ganger.domain.quota.objects import KueueWorkload, Pair
from ganger.domain.quota.settle import turns_of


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
