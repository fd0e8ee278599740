"""How many equal Pods fit into given amounts, and what one node adds to the room of its topology domain.

For what the filters allow, ask `NodeUsage.capacity`.
"""

from collections.abc import Iterable
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.node_columns import Whole


def pods_that_fit(resources: Iterable[tuple[int, int]]) -> int:
    """On one node. Each resource is a pair of what is free and what a Pod requests; one must be requested."""
    return max(min(free // request for free, request in resources if request), 0)


def pods_that_fit_each(resources: Iterable[tuple[Whole, int]], limits: Whole) -> NDArray[np.int64]:
    """The same for many nodes, but no more than their `limits`."""
    for free, request in resources:
        limits = np.minimum(limits, free // request)
    return np.maximum(limits, 0).astype(np.int64)


class NodeRoom(NamedTuple):
    """For how many equal Pods `node` has resources. If it `is_closed`, a taint or a cordon keeps them off."""

    node: NodeFacts
    domain: str
    now: int
    if_empty: int
    is_closed: bool
