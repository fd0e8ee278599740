"""A node's share under fair sharing. Source: Kueue 0.17, dominantResourceShare.

A share is a fraction, kept as an integer with 512 binary places because integers compare much faster. Two
fractions with denominators below 2^256 differ by more than the last place, so their order is exact.
"""

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

from ganger.domain.quota.objects import Pair, QuotaNode
from ganger.domain.quota.tree import QuotaTree


class DominantShare(NamedTuple):
    """Shares compare as tuples: a borrower of weight 0 is above all others, and its `value` is unweighted."""

    weightless: bool
    value: int


NO_SHARE = DominantShare(False, 0)
_PLACES = 512


class FairShares:
    """The shares in a tree, at its current usage."""

    def __init__(self, tree: QuotaTree) -> None:
        self._tree = tree
        self._lendable: dict[QuotaNode, Counter[str]] = {}

    def of(self, node: QuotaNode, more: Mapping[Pair, int] | None = None) -> DominantShare:
        """The largest part of a resource that `node` borrows, with `more` usage, divided by its weight."""
        tree = self._tree
        if (parent := tree.parent(node)) is None:
            return NO_SHARE
        borrowed: dict[str, int] = {}
        for pair, over in tree.overdrawn(node, more or {}):
            borrowed[pair.resource] = borrowed.get(pair.resource, 0) + over
        lendable = self._lendable_by(parent)
        weight = tree.weight(node)
        above, below = weight.as_integer_ratio() if weight else (1, 1)
        parts = [
            (over * below << _PLACES) // (lendable[name] * above)
            for name, over in borrowed.items()
            if lendable[name]
        ]
        return DominantShare(not weight, max(parts)) if parts else NO_SHARE

    def _lendable_by(self, cohort: QuotaNode) -> Counter[str]:
        if cohort not in self._lendable:
            lendable = self._lendable[cohort] = Counter()
            for pair in self._tree.pairs(self._tree.path(cohort)[-1]):
                lendable[pair.resource] += self._tree.most(cohort, pair)
        return self._lendable[cohort]
