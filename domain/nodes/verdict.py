"""The result of one filter for all nodes."""

from collections.abc import Mapping

import msgspec
import numpy as np

from ganger.domain.nodes.node_columns import Mask, compress_if_constant


class FilterVerdict(msgspec.Struct, frozen=True):
    """The nodes that one filter rules out, and why.

    `reasons` maps Kubernetes' texts to the nodes that they are about, masks of shape (N,); a node can have
    several. `unresolvable` are the nodes on which preemption cannot help.
    """

    filter: str
    reasons: Mapping[str, Mask]
    unresolvable: Mask

    @property
    def refused_nodes(self) -> Mask:
        refused = np.zeros_like(self.unresolvable)
        for nodes in self.reasons.values():
            refused |= nodes
        return refused

    def restricted_to(self, nodes: Mask) -> FilterVerdict:
        return FilterVerdict(
            self.filter,
            {reason: refused & nodes for reason, refused in self.reasons.items()},
            self.unresolvable & nodes,
        )


def unresolvable_verdict(name: str, reason: str, refused: Mask) -> FilterVerdict:
    refused = compress_if_constant(refused)
    return FilterVerdict(name, {reason: refused}, refused)
