"""Whether Pods would fit if nodes could be shared out in fractions. If not, they do not fit at all.

An *assignment* gives all nodes of a kind the same combination of Pods. A mix of assignments, each for a share
of all nodes, must have room for the Pods. That is a linear program with one equation for each lot of Pods,
however many nodes there are. It is solved by the simplex method, and an assignment is generated when it is
needed: the equations give each Pod a price, and each kind of node takes its dearest combination.

The prices are also the proof. If the Pods cost more than the dearest combinations of all nodes, they do not
fit. Source: Dantzig and Wolfe, 1960; the division without fractions is that of Bareiss, 1968.
"""

from collections.abc import Sequence
from fractions import Fraction
from math import prod
from operator import mul
from typing import Final, NamedTuple

import numpy as np

from ganger.domain.nodes.greedy import Numbers
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.scheduling.search.steps import Steps

_HIGHEST_PRICE: Final = 2**24
"""Prices are rounded to fit int64. That cannot cause a wrong proof, since any prices will do for one."""

_AMPLE: Final = Fraction(3, 4)
"""A mix that needs only this share of the nodes is not improved any further."""


class Supply(NamedTuple):
    """`nodes` counts the nodes of each kind. The kind's lines of `combinations` begin at `starts`."""

    nodes: Numbers
    starts: Rows
    combinations: Numbers


class Share(NamedTuple):
    """An assignment, as a line of `Supply.combinations` for each kind of node, and its weight in a mix."""

    lines: Rows
    weight: int


def fractional_packing(supply: Supply, wanted: Sequence[int], steps: Steps) -> list[Share] | None:
    """Return a mix with room for `wanted` Pods of each lot; None if there is certainly none.

    Each number in `wanted` must be above 0. A mix is no proof that the Pods fit: the search also ends when it
    finds no better assignment, and the mix may then need more than all nodes.
    """
    size = len(wanted)

    def dearest_assignment(prices: Sequence[int]) -> tuple[Rows, list[int]]:
        """Return the assignment, and its room: how many Pods of each lot fit, or 0 for a price of 0."""
        steps.spend(2, cells=supply.combinations.size // 4)
        count = len(supply.combinations)
        # Pack each line's price and index into one number, so that the maximum of a kind also names its line.
        ranked = (supply.combinations @ np.array(prices)) * count + np.arange(count)
        lines = np.maximum.reduceat(ranked, supply.starts) % count
        room = (supply.nodes @ supply.combinations[lines]).tolist()
        return lines, [pods if price else 0 for pods, price in zip(room, prices, strict=True)]

    # 1. Begin with one assignment for each lot, which has room for that lot alone.
    alone = [dearest_assignment([int(lot == other) for other in range(size)]) for lot in range(size)]
    if any(room[lot] < wanted[lot] for lot, (_, room) in enumerate(alone)):
        return None
    mix = [lines for lines, _ in alone]
    # The matrix of their rooms is diagonal. Its inverse is `inverse` / `scale`, so that all numbers stay
    # whole. A weight, divided by `scale`, is the share of the nodes that an assignment of the mix needs.
    scale = prod(map(max, (room for _, room in alone)))
    inverse = [[pods and scale // pods for pods in room] for _, room in alone]
    # 2. Exchange one assignment at a time for a better one.
    while sum(weights := _times(inverse, wanted)) > _AMPLE * scale:
        steps.spend(2 + size**2 * (1 + scale.bit_length() // 100) // 20)
        # The price of a lot is the weight that one more of its Pods would add: the sum of its column.
        exact_prices = list(map(sum, zip(*inverse, strict=True)))
        highest = max(exact_prices)
        prices = [max(each, 0) * _HIGHEST_PRICE // highest for each in exact_prices]
        lines, room = dearest_assignment(prices)
        if sum(map(mul, prices, room, strict=True)) < sum(map(mul, prices, wanted, strict=False)):
            return None  # the Pods cost more than any assignment has room for
        # How much weight of each assignment in the mix the new one would replace, if it had all nodes.
        replaced = _times(inverse, room)
        if sum(replaced) <= scale:  # it saves no more nodes than it takes
            break
        # The assignment whose weight is used up first leaves the mix. The division by `scale` is exact.
        _, out = min((Fraction(weights[at], each), at) for at, each in enumerate(replaced) if each > 0)
        pivot = inverse[out]
        inverse = [
            [(own * replaced[out] - other * factor) // scale for own, other in zip(line, pivot, strict=True)]
            for line, factor in zip(inverse, replaced, strict=True)
        ]
        inverse[out], mix[out], scale = pivot, lines, replaced[out]
    return [Share(lines, weight) for lines, weight in zip(mix, weights, strict=True) if weight]


def _times(matrix: Sequence[Sequence[int]], vector: Sequence[int]) -> list[int]:
    return [sum(map(mul, line, vector, strict=True)) for line in matrix]
