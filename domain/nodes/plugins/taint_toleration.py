"""TaintToleration: a Pod must tolerate the taints that keep Pods off a node.

As a score: the fewer PreferNoSchedule taints that it does not tolerate, the better.
"""

from collections.abc import Iterator, Sequence

import numpy as np

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.taints import (
    CORDON_KEY,
    PREFER_NO_SCHEDULE,
    Taint,
    Toleration,
    tolerated,
    written,
)
from ganger.domain.kube.wording import compressed, named
from ganger.domain.nodes.node_columns import Mask, NodeColumns, Points
from ganger.domain.nodes.node_selection import repelled, untolerated
from ganger.domain.nodes.plugins.plugin import ClusterFacts, NodeFilter, NodeTrait
from ganger.domain.nodes.plugins.score_plugin import FactsScore

_MOST = 3

_NOT_READY = {
    "node.kubernetes.io/not-ready": "not ready",
    "node.kubernetes.io/unreachable": "not ready (its kubelet does not answer)",
}


class TaintToleration(NodeFilter, FactsScore):
    """Source: kube-scheduler 1.37, TaintToleration."""

    name = "TaintToleration"
    cause = "taints"
    reason = "node(s) had untolerated taint(s)"
    weight = "taint_toleration"
    if_alike = 100

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        """Whether `node` has a NoSchedule or NoExecute taint that the Pod does not tolerate."""
        return bool(node.taints) and repelled(node.taints, shape)

    def obstacle(self, node: NodeFacts, shape: PodShape) -> NodeTrait | None:
        """The taints that it does not tolerate."""
        return taints_in_the_way(node, shape.tolerations)

    def refused(self, columns: NodeColumns, shape: PodShape) -> Mask:
        """As `rules_out`, for all nodes."""
        return untolerated(columns, shape)

    def raw(self, columns: NodeColumns, shape: PodShape) -> Points:
        """How many PreferNoSchedule taints of each node the Pod does not tolerate."""

        def count(taints: tuple[Taint, ...]) -> int:
            return sum(
                taint.effect == PREFER_NO_SCHEDULE and not tolerated(taint, shape.tolerations)
                for taint in taints
            )

        return columns.by_taints(count, np.int64)

    def points(self, raw: Points) -> Points:
        """DefaultNormalizeScore, reversed."""
        most = raw.max(initial=0)
        return 100 - raw * 100 // most if most else np.full_like(raw, 100)

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str]:
        """The taints that it does not tolerate, those of most nodes first."""
        nodes: dict[Taint, list[str]] = {}
        for node in cluster.nodes:
            for taint in node.taints:
                if taint.effect != PREFER_NO_SCHEDULE and not tolerated(taint, shape.tolerations):
                    nodes.setdefault(taint, []).append(node.name)
        most_first = sorted(nodes.items(), key=lambda item: (-len(item[1]), item[0]))
        for taint, names in most_first[:_MOST]:
            yield f"it does not tolerate the taint {written(taint)} of {named(compressed(names))}"
        if len(most_first) > _MOST:
            yield f"it does not tolerate {len(most_first) - _MOST} more taints"


def taints_in_the_way(node: NodeFacts, tolerations: Sequence[Toleration]) -> NodeTrait | None:
    """The taints that are not tolerated. That of a cordon is left to the filter for cordoned nodes."""
    keys = {
        taint.key: taint
        for taint in node.taints
        if taint.effect != PREFER_NO_SCHEDULE
        and not tolerated(taint, tolerations)
        and not (node.unschedulable and taint.key == CORDON_KEY)
    }
    for key, text in _NOT_READY.items():
        if keys.keys() == {key}:
            return NodeTrait("is", text)
    what = "the taint" if len(keys) == 1 else "the taints"
    return NodeTrait("has", f"{what} {named(map(written, keys.values()))}") if keys else None
