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
    format_taint,
    untolerated_among,
)
from ganger.domain.kube.wording import compress_names, first_few
from ganger.domain.nodes.node_columns import Mask, NodeColumns, Points
from ganger.domain.nodes.node_selection import has_untolerated_taint, nodes_with_untolerated_taint
from ganger.domain.nodes.plugins.plugin import ClusterFacts, NodeFilter, NodeTrait
from ganger.domain.nodes.plugins.score_plugin import FactsScore

_MAX_LISTED = 3

_NOT_READY = {
    "node.kubernetes.io/not-ready": "not ready",
    "node.kubernetes.io/unreachable": "not ready (its kubelet does not answer)",
}


class TaintToleration(NodeFilter, FactsScore):
    """Filters and scores nodes by the taints that a Pod does not tolerate, as in kube-scheduler 1.37."""

    name = "TaintToleration"
    cause = "taints"
    reason = "node(s) had untolerated taint(s)"
    weight = "taint_toleration"
    if_alike = 100

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        return bool(node.taints) and has_untolerated_taint(node.taints, shape)

    def describe_blocking_trait(self, node: NodeFacts, shape: PodShape) -> NodeTrait | None:
        return describe_untolerated_taints(node, shape.tolerations)

    def refused_nodes(self, columns: NodeColumns, shape: PodShape) -> Mask:
        return nodes_with_untolerated_taint(columns, shape)

    def raw_scores(self, columns: NodeColumns, shape: PodShape) -> Points:
        """Count the PreferNoSchedule taints of each node that the Pod does not tolerate."""

        def count_untolerated(taints: tuple[Taint, ...]) -> int:
            preferring = [taint for taint in taints if taint.effect == PREFER_NO_SCHEDULE]
            return len(untolerated_among(preferring, shape.tolerations))

        return columns.map_taints(count_untolerated, np.int64)

    def points(self, raw: Points) -> Points:
        """Normalize as Kubernetes' DefaultNormalizeScore does, in reverse."""
        most = raw.max(initial=0)
        return 100 - raw * 100 // most if most else np.full_like(raw, 100)

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str]:
        """Describe the taints that the Pod does not tolerate, those of most nodes first."""
        nodes: dict[Taint, list[str]] = {}
        for node in cluster.nodes:
            for taint in untolerated_among(node.taints, shape.tolerations):
                if taint.effect != PREFER_NO_SCHEDULE:
                    nodes.setdefault(taint, []).append(node.name)
        most_first = sorted(nodes.items(), key=lambda item: (-len(item[1]), item[0]))
        for taint, names in most_first[:_MAX_LISTED]:
            yield (
                f"it does not tolerate the taint {format_taint(taint)} of {first_few(compress_names(names))}"
            )
        if len(most_first) > _MAX_LISTED:
            yield f"it does not tolerate {len(most_first) - _MAX_LISTED} more taints"


def describe_untolerated_taints(node: NodeFacts, tolerations: Sequence[Toleration]) -> NodeTrait | None:
    """Describe the untolerated taints of `node`, ignoring that of a cordon; None if there are none."""
    keys = {
        taint.key: taint
        for taint in untolerated_among(node.taints, tolerations)
        if taint.effect != PREFER_NO_SCHEDULE and not (node.unschedulable and taint.key == CORDON_KEY)
    }
    for key, text in _NOT_READY.items():
        if keys.keys() == {key}:
            return NodeTrait("is", text)
    what = "the taint" if len(keys) == 1 else "the taints"
    return NodeTrait("has", f"{what} {first_few(map(format_taint, keys.values()))}") if keys else None
