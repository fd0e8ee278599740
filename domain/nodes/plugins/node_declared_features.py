"""NodeDeclaredFeatures: a node's kubelet must have the features that a Pod needs."""

from collections.abc import Iterator

import numpy as np

from ganger.domain.kube.declared_features import SETTING_BY_FEATURE
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.wording import by_count, compress_names, first_few
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.nodes.plugins.plugin import ClusterFacts, NodeFilter, NodeTrait


class NodeDeclaredFeatures(NodeFilter):
    """Filters out nodes that do not declare a feature that the Pod needs, as in kube-scheduler 1.37.

    A node passes if the log does not show its features.
    """

    name = "NodeDeclaredFeatures"
    cause = "features"
    reason = "node(s) didn't match Pod's required features"

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        return bool(shape.features and _missing_features(node, shape))

    def refused_nodes(self, columns: NodeColumns, shape: PodShape) -> Mask:
        if not shape.features:
            return np.zeros(len(columns), dtype=np.bool_)
        return super().refused_nodes(columns, shape)

    def describe_blocking_trait(self, node: NodeFacts, shape: PodShape) -> NodeTrait | None:
        if not (missing := _missing_features(node, shape)):
            return None
        return NodeTrait("lacks", f"the {by_count(len(missing), 'feature', 'features')} {first_few(missing)}")

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str]:
        for feature in shape.features:
            lacking = [node.name for node in cluster.nodes if feature in _missing_features(node, shape)]
            if len(lacking) == len(cluster.nodes):
                which = "no node declares"
            else:
                which = f"{first_few(compress_names(lacking))} {by_count(len(lacking), 'lacks', 'lack')}"
            if lacking:
                yield f"its {SETTING_BY_FEATURE[feature]} needs the node feature {feature}, which {which}"


def _missing_features(node: NodeFacts, shape: PodShape) -> list[str]:
    return [] if node.features is None else [each for each in shape.features if each not in node.features]
