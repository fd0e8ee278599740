"""NodeName: a Pod that names its node gets no other."""

import numpy as np

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.nodes.plugins.plugin import NodeFilter


class NodeName(NodeFilter):
    """Filters out all nodes but the one in a Pod's `spec.nodeName`, as in kube-scheduler 1.37."""

    name = "NodeName"
    cause = "affinity"
    reason = "node(s) didn't match the requested node name"

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        return shape.node_name is not None and shape.node_name != node.name

    def refused_nodes(self, columns: NodeColumns, shape: PodShape) -> Mask:
        if shape.node_name is None:
            return np.zeros(len(columns), dtype=np.bool_)
        return ~columns.mask_of_names([shape.node_name])
