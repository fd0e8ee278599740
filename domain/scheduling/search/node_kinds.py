"""Kinds of node: nodes that can take the same combinations of a job's Pods, whatever they have free.

For example, a job has Pods of 4 and of 2 GPUs. A node with 6 free GPUs can take one of each, or three small
ones. So can a node with 7, and both are of one kind. Only the combinations to which no Pod can be added are
listed, since a node can always take fewer.
"""

from collections.abc import Hashable, Iterator, Sequence
from typing import NamedTuple

import numpy as np

from ganger.domain.nodes.greedy import Numbers
from ganger.domain.nodes.node_columns import AmountArray, Rows
from ganger.domain.scheduling.search.demand import Lot
from ganger.domain.scheduling.search.pod_kinds import PodKinds
from ganger.domain.scheduling.search.steps import Steps


class NodeKind(NamedTuple):
    """The nodes of one kind. Each line of `combinations` has a number of Pods for each lot."""

    rows: Rows
    combinations: Numbers


def node_kinds_for(lots: Sequence[Lot], pods: PodKinds, steps: Steps) -> list[NodeKind]:
    """Sort the nodes that can take any Pod of `lots` into kinds."""
    steps.spend(10, cells=len(lots) * len(pods.usage) // 10)
    allowed = np.zeros((len(lots), len(pods.usage)), dtype=np.bool_)
    for number, lot in enumerate(lots):
        allowed[number, lot.rows] = pods.room[lot.kind, lot.rows] > 0
    rows = np.flatnonzero(allowed.any(axis=0))
    kinds = []
    for alike in group_equal_lines(allowed[:, rows].T):
        numbers = np.flatnonzero(allowed[:, rows[alike[0]]]).tolist()
        for some, combinations in _kinds_by_free_amounts(
            [lots[n] for n in numbers], rows[alike], pods, steps
        ):
            of_all_lots = np.zeros((len(combinations), len(lots)), dtype=np.int64)
            of_all_lots[:, numbers] = combinations
            kinds.append(NodeKind(some, of_all_lots))
    return kinds


def group_equal_lines(table: np.ndarray) -> list[list[int]]:
    """Return the numbers of the lines that are equal, in the order of their first lines."""
    lines: Sequence[Hashable]
    if table.dtype == np.object_ or not table.size:
        lines = list(map(tuple, table.tolist()))
    else:
        lines = np.ascontiguousarray(table).view(f"V{table.itemsize * table.shape[1]}").ravel().tolist()
    groups: dict[Hashable, list[int]] = {}
    for number, line in enumerate(lines):
        groups.setdefault(line, []).append(number)
    return list(groups.values())


def _kinds_by_free_amounts(
    lots: Sequence[Lot], rows: Rows, pods: PodKinds, steps: Steps
) -> Iterator[NodeKind]:
    """Sort nodes into kinds. Each of them can take a Pod of any of the lots."""
    steps.spend(10 * len(lots), cells=10 * len(rows))
    most = [min(len(lot.members), int(pods.room[lot.kind, rows].max())) for lot in lots]
    # 1. List the combinations of all lots but the one with the most Pods on a node.
    last = most.index(max(most))
    counts, used = _combinations(lots, [*most[:last], 0, *most[last + 1 :]], pods.free[rows], pods, steps)
    # 2. For each node and combination, count the last lot's Pods that fit beside it. -1: it does not fit.
    equal = group_equal_lines(pods.free[rows])
    free = pods.free[rows[[each[0] for each in equal]]]
    steps.spend(len(counts) * len(lots) // 20, cells=len(counts) * max(free.size, len(free)))
    in_conflict = counts[:, pods.conflicts[lots[last].kind, [lot.kind for lot in lots]]].any(axis=1)
    beside = np.tile(np.where(in_conflict, 0, most[last]), (len(free), 1))
    for resource, request in enumerate(pods.requests[lots[last].kind].tolist()):
        left = free[:, resource, np.newaxis] - used[:, resource]
        beside = np.where(left < 0, -1, np.minimum(beside, left // request) if request else beside)
    # 3. Nodes with the same counts are of one kind. Drop each combination to which a Pod can be added.
    kinds = group_equal_lines(beside := beside.astype(np.int64))
    beside = beside[[each[0] for each in kinds]]
    steps.spend(len(kinds), cells=beside.size * len(lots))
    is_full = beside >= 0
    for smaller, larger in _pairs_that_differ_by_one_pod(counts):
        is_full[:, smaller] &= beside[:, larger] < beside[:, smaller]
    for kind, of_last, full in zip(kinds, beside, is_full, strict=True):
        combinations = counts[full]
        combinations[:, last] = of_last[full]
        yield NodeKind(rows[sorted(line for each in kind for line in equal[each])], combinations)


def _combinations(
    lots: Sequence[Lot], most: Sequence[int], free: AmountArray, pods: PodKinds, steps: Steps
) -> tuple[Numbers, AmountArray]:
    """Return all numbers of Pods, up to `most` of each lot, that may fit on a node, and what they use."""
    largest, kinds = free.max(axis=0), [lot.kind for lot in lots]
    counts = np.zeros((1, len(lots)), dtype=np.int64)
    used: AmountArray = np.zeros_like(free[:1])
    for number, kind in enumerate(kinds):
        steps.spend(0, cells=5 * counts.size * (most[number] + 1))
        may_join = np.flatnonzero(~counts[:, pods.conflicts[kind, kinds]].any(axis=1))
        before = np.repeat(may_join, most[number])
        added = np.tile(np.arange(1, most[number] + 1), len(may_join))
        more_used = used[before] + added[:, np.newaxis] * pods.requests[kind]
        fits = (more_used <= largest).all(axis=1)
        more = counts[before[fits]]
        more[:, number] = added[fits]
        counts, used = np.concatenate([counts, more]), np.concatenate([used, more_used[fits]])
    return counts, used


def _pairs_that_differ_by_one_pod(counts: Numbers) -> Iterator[tuple[list[int], list[int]]]:
    """For each lot, yield the lines of `counts` that have one of its Pods less than others, and those."""
    numbers = {tuple(line): number for number, line in enumerate(counts.tolist())}
    for lot in range(counts.shape[1]):
        larger = np.flatnonzero(counts[:, lot])
        smaller = counts[larger]
        smaller[:, lot] -= 1
        yield [numbers[tuple(line)] for line in smaller.tolist()], larger.tolist()
