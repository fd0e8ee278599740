"""Packs lots of Pods onto kinds of node: decides how many nodes of each kind get each combination.

The search is depth first, and a move gives combinations to some of the nodes that have none yet. Before each
move, `relaxation` either shows that the rest cannot fit, or proposes a mix. The moves are, in this order:

1. All remaining nodes follow the mix, rounded. That is enough unless the fit is tight.
2. Half of them follow it. The next mix then makes up for the rounding.
3. One node gets each of its combinations in turn.

The first two make the depth grow only with the logarithm of the number of nodes. The third makes the search
exact. A spare member of a PodGroup is packed onto an imaginary node, which takes one Pod of its pool.
"""

from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from ganger.domain.nodes.greedy import Numbers
from ganger.domain.scheduling.search.demand import Demand, GroupInArea, Placement, demand_of
from ganger.domain.scheduling.search.node_kinds import NodeKind, node_kinds_for
from ganger.domain.scheduling.search.pod_kinds import PodKinds
from ganger.domain.scheduling.search.relaxation import Share, Supply, fractional_packing
from ganger.domain.scheduling.search.steps import Steps

_WHOLE: Final = 2**24
"""The denominator of a share of the nodes."""


def pack(groups: Sequence[GroupInArea], pods: PodKinds, steps: Steps) -> Placement | None:
    """Return nodes for the PodGroups' minimums such that each node can take its Pods, or else None."""
    steps.spend(sum(len(need.members) for need, _ in groups) // 10)
    demand = demand_of(groups, pods)
    kinds = node_kinds_for(demand.lots, pods, steps)
    if not kinds:
        return None
    one_pod = np.eye(len(demand.lots), dtype=np.int64)
    combinations = [*(kind.combinations for kind in kinds), *(one_pod[pool.lots] for pool in demand.pools)]
    nodes = [*(len(kind.rows) for kind in kinds), *(len(pool.members) - pool.needed for pool in demand.pools)]
    starts = np.cumsum([0, *map(len, combinations[:-1])])
    supply = Supply(np.array(nodes), starts, np.concatenate(combinations))
    taken = _count_nodes_by_combination(supply, np.array([len(lot.members) for lot in demand.lots]), steps)
    return None if taken is None else _place_members(demand, kinds, taken, pods)


def _count_nodes_by_combination(supply: Supply, wanted: Numbers, steps: Steps) -> Numbers | None:
    """Return how many nodes get each combination, such that they have room for the `wanted` Pods."""
    stack = [iter([np.zeros(len(supply.combinations), dtype=np.int64)])]
    seen: set[tuple[bytes, bytes]] = set()
    while stack:
        if (taken := next(stack[-1], None)) is None:
            stack.pop()
            continue
        steps.spend(2, cells=supply.combinations.size // 4)
        left = np.maximum(wanted - taken @ supply.combinations, 0)
        if not left.any():
            return taken
        nodes = supply.nodes - np.add.reduceat(taken, supply.starts)
        if nodes.any() and (state := (nodes.tobytes(), left.tobytes())) not in seen:
            seen.add(state)
            rest = Supply(nodes, supply.starts, np.minimum(supply.combinations, left)[:, left > 0])
            stack.append(map(taken.__add__, _moves(rest, left[left > 0].tolist(), steps)))
    return None


def _moves(supply: Supply, wanted: Sequence[int], steps: Steps) -> Iterator[Numbers]:
    if (mix := fractional_packing(supply, wanted, steps)) is None:
        return
    steps.spend(4 * len(mix))
    is_of_use = np.logical_or.reduceat(supply.combinations.any(axis=1), supply.starts)
    nodes = np.where(is_of_use, supply.nodes, 0)
    of_all = _follow_mix(mix, nodes, len(supply.combinations))
    yield of_all
    yield _follow_mix(mix, _share_of(nodes, _WHOLE // 2), len(supply.combinations))
    kind = int(np.flatnonzero(nodes)[0])
    start, end = [*supply.starts.tolist(), len(supply.combinations)][kind : kind + 2]
    for line in start + np.argsort(-of_all[start:end], kind="stable"):
        yield (np.arange(len(of_all)) == line).astype(np.int64)


def _follow_mix(mix: Sequence[Share], nodes: Numbers, combinations: int) -> Numbers:
    """Share out `nodes` by the weights of a mix, and return how many of them get each combination.

    Each share takes its part of what is left. So the last takes the rest, and rounding loses no node.
    """
    taken = np.zeros(combinations, dtype=np.int64)
    nodes_left, weight_left = nodes, sum(share.weight for share in mix)
    for share in mix:
        some = _share_of(nodes_left, share.weight * _WHOLE // weight_left)
        taken[share.lines] += some
        nodes_left = nodes_left - some
        weight_left -= share.weight
    return taken


def _share_of(nodes: Numbers, share: int) -> Numbers:
    """Return the fraction `share / _WHOLE` of each count, in whole numbers.

    It rounds the running totals, so what is lost by rounding one count is carried over to the next.
    """
    just_under_half = _WHOLE // 2 - 1  # rounds to the nearest number, and an exact half down
    rounded_totals = (np.cumsum(nodes) * share + just_under_half) // _WHOLE
    return np.diff(rounded_totals, prepend=0)


def _place_members(demand: Demand, kinds: Sequence[NodeKind], taken: Numbers, pods: PodKinds) -> Placement:
    """Give each Pod a node that has room for it. Where there is room to spare, use the preferred nodes."""
    used, lines, start = [], [], 0
    for rows, combinations in kinds:
        lines.append(np.repeat(combinations, taken[start : start + len(combinations)], axis=0))
        used.append(rows[np.argsort(pods.preference[rows], kind="stable")][: len(lines[-1])])
        start += len(combinations)
    rows, room = np.concatenate(used), np.concatenate(lines)
    order = np.lexsort((rows, pods.preference[rows]))
    placed = {}
    for lot, of_lot in zip(demand.lots, room[order].T, strict=True):
        counts = np.diff(np.minimum(of_lot.cumsum(), len(lot.members)), prepend=0)
        for member, row in zip(lot.members, np.repeat(rows[order], counts).tolist(), strict=False):
            placed[member[0].key] = member, row
    for pool in demand.pools:
        for key in [pod.key for pod, _ in pool.members if pod.key in placed][pool.needed :]:
            del placed[key]
    return list(placed.values())
