"""NodeUnschedulable: a cordoned node takes only Pods that tolerate that."""

import numpy as np

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.taints import CORDON_KEY, NO_SCHEDULE, Taint, is_taint_tolerated
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.nodes.plugins.plugin import NodeFilter

CORDON = Taint(CORDON_KEY, "", NO_SCHEDULE)


class NodeUnschedulable(NodeFilter):
    """Filters out cordoned nodes, unless the Pod tolerates the cordon, as in kube-scheduler 1.37."""

    name = "NodeUnschedulable"
    cause = "cordons"
    reason = "node(s) were unschedulable"
    node_is = "cordoned"

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        return node.unschedulable and not is_taint_tolerated(CORDON, shape.tolerations)

    def refused_nodes(self, columns: NodeColumns, shape: PodShape) -> Mask:
        cordoned = columns.cordoned
        return np.zeros_like(cordoned) if is_taint_tolerated(CORDON, shape.tolerations) else cordoned
