"""How many Pods still fit on some nodes after rival Pods were placed there, in any order and on any nodes.

A *place* is the capacity for one of the job's Pods. The exact worst case is a packing problem, so this is the
better of two lower bounds:

1. By places. A rival Pod takes no more places than its requests, rounded up to whole places. This is tight
   for rivals that are as large as the job's Pods, or larger.
2. By nodes. A node keeps `k` places until rivals use more than its spare amount of some resource. Each rival
   Pod does a fraction of that, so the sum of these fractions limits how many nodes fall below `k` places.
   This is tight for small rivals.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple, TypeAlias

from ganger.domain.nodes.pods_that_fit import pods_that_fit

Amounts: TypeAlias = tuple[int, ...]
"""One amount for each resource that the job's Pods request, always in the same order."""

_WHOLE: Final = 2**64
"""The denominator of fractions. They are rounded up, which can only lower the bound."""

_MOST_KEPT: Final = 8
"""The second bound is computed for each `k` up to this."""


class FreeNode(NamedTuple):
    """What a node has `free`, and the requests of the `rivals` that could be placed on it."""

    free: Amounts
    rivals: frozenset[Amounts]


def places_left(request: Amounts, nodes: Mapping[FreeNode, int], rivals: Mapping[Amounts, int]) -> int:
    """At least so many Pods with `request` fit. `nodes` and the Pods of `rivals` come with their numbers."""
    places = {node: pods_that_fit(zip(node.free, request, strict=True)) for node in nodes}
    contested = {node: count for node, count in nodes.items() if node.rivals}

    def by_places() -> int:
        left = sum(places[node] * count for node, count in contested.items())
        for rival, pods in rivals.items():
            rounded_up = max(-(-amount // own) for amount, own in zip(rival, request, strict=True))
            most = max((places[node] for node in contested if rival in node.rivals), default=0)
            left -= pods * min(rounded_up, most)
        return left

    def by_nodes(kept: int) -> int:
        large = [node for node in contested if places[node] >= kept]
        lost = sum(
            pods * max((fraction(rival, node, kept) for node in large if rival in node.rivals), default=0)
            for rival, pods in rivals.items()
        )
        return kept * (sum(contested[node] for node in large) - lost // _WHOLE)

    def fraction(rival: Amounts, node: FreeNode, kept: int) -> int:
        amounts = zip(rival, node.free, request, strict=True)
        return min(max(-(-used * _WHOLE // (free - kept * own + 1)) for used, free, own in amounts), _WHOLE)

    uncontested = sum(places[node] * count for node, count in nodes.items() if not node.rivals)
    return uncontested + max(0, by_places(), *map(by_nodes, range(1, _MOST_KEPT + 1)))
