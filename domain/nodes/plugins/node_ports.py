"""NodePorts: two Pods cannot have the same port of a node."""

from collections.abc import Iterator

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.plugin import ClusterFacts, UsageFilter
from ganger.domain.nodes.verdict import FilterVerdict

REASON = "node(s) didn't have free ports for the requested pod ports"


class NodePorts(UsageFilter):
    """Filters out nodes on which a Pod's host ports are in use, as in kube-scheduler 1.37."""

    name = "NodePorts"
    cause = "ports"

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str]:
        ports = [f"{port.protocol} {port.port}" for port in shape.host_ports]
        yield f"it needs the host {by_count(len(ports), 'port', 'ports')} {first_few(ports)}"

    def verdict(self, usage: NodeUsage, shape: PodShape) -> FilterVerdict:
        return FilterVerdict(
            self.name, {REASON: usage.nodes_with_port_conflict(shape)}, np.zeros(len(usage), dtype=np.bool_)
        )

    def exclude_refused_nodes(self, nodes: Mask, usage: NodeUsage, shape: PodShape) -> None:
        if shape.host_ports:
            nodes &= ~usage.nodes_with_port_conflict(shape)
