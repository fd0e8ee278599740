"""A node's share under fair sharing. Source: Kueue 0.17, dominantResourceShare, here in exact fractions."""

from collections import Counter
from collections.abc import Mapping
from fractions import Fraction
from typing import NamedTuple

from ganger.domain.quota.objects import Pair, QuotaNode
from ganger.domain.quota.tree import QuotaTree


class DominantShare(NamedTuple):
    """Shares compare as tuples: a borrower of weight 0 is above all others, and its `value` is unweighted."""

    weightless: bool
    value: Fraction


NO_SHARE = DominantShare(False, Fraction(0))


class FairShares:
    """The shares in a tree, at its current usage."""

    def __init__(self, tree: QuotaTree) -> None:
        self._tree = tree
        self._lendable: dict[QuotaNode, Counter[str]] = {}

    def of(self, node: QuotaNode, more: Mapping[Pair, int] | None = None) -> DominantShare:
        """The largest part of a resource that `node` borrows, with `more` usage, in thousandths by weight."""
        tree = self._tree
        if (parent := tree.parent(node)) is None:
            return NO_SHARE
        borrowed: dict[str, int] = {}
        for pair, over in tree.overdrawn(node, more or {}):
            borrowed[pair.resource] = borrowed.get(pair.resource, 0) + over
        lendable = self._lendable_by(parent)
        parts = [Fraction(1000 * over, lendable[name]) for name, over in borrowed.items() if lendable[name]]
        if not parts:
            return NO_SHARE
        weight = tree.weight(node)
        return DominantShare(not weight, max(parts) / (weight or 1))

    def _lendable_by(self, cohort: QuotaNode) -> Counter[str]:
        if cohort not in self._lendable:
            lendable = self._lendable[cohort] = Counter()
            for pair in self._tree.pairs(self._tree.path(cohort)[-1]):
                lendable[pair.resource] += self._tree.most(cohort, pair)
        return self._lendable[cohort]
