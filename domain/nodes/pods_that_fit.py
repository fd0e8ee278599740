"""Counts the equal Pods that fit into given amounts, and the room that a node adds to its domain.

For what the filters allow, ask `NodeUsage.count_fitting_pods`.
"""

from collections.abc import Iterable
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.node_columns import MAX_INT64_AMOUNT, AmountArray


def count_pods_that_fit(resources: Iterable[tuple[int, int]]) -> int:
    """Count the Pods that fit on a node, given (free, requested) per resource. Needs a request above 0."""
    return max(min(free // request for free, request in resources if request), 0)


def count_pods_that_fit_per_node(
    resources: Iterable[tuple[AmountArray, int]], limits: AmountArray
) -> NDArray[np.int64]:
    for free, request in resources:
        amounts = free.astype(np.object_) if request > MAX_INT64_AMOUNT else free
        limits = np.minimum(limits, amounts // request)
    return np.maximum(limits, 0).astype(np.int64)


class NodeRoom(NamedTuple):
    """How many equal Pods fit on a node, now and if empty. `is_closed`: a taint or cordon bars them."""

    node: NodeFacts
    domain: str
    now: int
    if_empty: int
    is_closed: bool
