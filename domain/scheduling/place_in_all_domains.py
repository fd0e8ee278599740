"""Trying all domains of a label at once, for a PodGroup whose members differ in shape.

To try one domain after the other costs a pass over the members for each. But domains have no node in common.
So one node usage can have the members that are placed in all of them, and each step assumes the next member
on the best node of *every* domain. The result in each domain is that of trying it alone, as long as scores
depend on the resources of each node only (`can_fill_domains`).
"""

from itertools import groupby
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.filter import feasible
from ganger.domain.nodes.greedy import Numbers
from ganger.domain.nodes.node_columns import Domains, Mask, Whole
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.score import by_resources
from ganger.domain.scheduling.group_to_try import GroupToTry


class Filled(NamedTuple):
    """How a PodGroup comes out in each of D domains.

    `succeeded` and `placed`, the number of members, are of shape (D,); `asked`, of shape (R + 2, D), is what
    these take together, as in `NodeUsage.used`. Both numbers are valid only where it has `succeeded`.
    """

    succeeded: NDArray[np.bool_]
    placed: Numbers
    asked: Whole


def can_fill_domains(branch: GroupToTry, usage: NodeUsage) -> bool:
    """Whether `branch` is a PodGroup for which only the resources of nodes decide where members go."""
    if (
        not branch.is_leaf
        or branch.leader_subgroups
        or (branch.needed and branch.sole_shape() is None)
        or any(pod.nominated is not None for pod, _ in branch.members)
    ):
        return False
    shapes = {shape for _, shape in branch.members}
    if any(shape.peer is not None or shape.host_ports or shape.claimant for shape in shapes):
        return False
    return all(eligibility(usage, shape).indifferent for shape in shapes)


def fill_domains(branch: GroupToTry, usage: NodeUsage, key: str) -> Filled:
    """How `branch`, which `can_fill_domains`, comes out in each domain of `key`."""
    domains = usage.columns.domains(key)
    inside = usage.copy()
    minimum, members = branch.group.min_count, branch.members
    placed = np.zeros(len(domains), dtype=np.int64)
    asked: Whole = np.zeros((len(usage.used), len(domains)), dtype=np.int64)
    remaining = np.full(len(domains), len(members), dtype=np.int64)
    possible = branch.bound + placed + remaining >= minimum
    for shape, alike in groupby(members, key=lambda member: member[1]):
        count = sum(1 for _ in alike)
        taken = _place(inside, shape, domains, np.where(possible, count, 0), branch.most, placed)
        placed += taken
        asked = asked + np.multiply.outer(usage.taken(shape), taken)
        remaining -= count
        possible &= branch.bound + placed + remaining >= minimum
    return Filled(possible, placed, asked)


def _place(
    usage: NodeUsage, shape: PodShape, domains: Domains, wanted: Numbers, most: int | None, placed: Numbers
) -> Numbers:
    """Assume up to `wanted` Pods of `shape` in each domain, and return how many fit: shape (D,).

    Each domain has `placed` members already, and gets no more than `most` in all.
    """
    if most is not None:
        wanted = np.minimum(wanted, np.maximum(most - placed, 0))
    open_: Mask = feasible(usage, shape)
    points = by_resources(usage, shape)
    last = len(domains.rows) - 1
    taken = np.zeros(len(domains), dtype=np.int64)
    while True:
        scores = np.where(open_, points, -1)[domains.rows]
        # The best node of each domain: score and place in one number, the larger for an earlier place.
        best = np.maximum.reduceat(scores * (last + 1) + np.arange(last, -1, -1), domains.starts)
        fits = (taken < wanted) & (best >= 0)
        if not fits.any():
            return taken
        rows = domains.rows[last - best[fits] % (last + 1)]
        usage.assume_each(rows, shape)
        taken += fits
        open_[rows] = usage.capacity(shape, rows, limit=1) > 0
        points[rows] = by_resources(usage, shape, rows)
