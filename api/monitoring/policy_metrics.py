"""The policy by which ganger decides, and the room that it reserves now."""

from collections.abc import Iterator, Sequence

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from ganger.domain.scheduling.gpu.reservation import Purpose
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.worker.cluster import Cluster


class PolicyMetrics(Collector):
    """Computed at each request, for those of `clusters` in which ganger decides."""

    def __init__(self, clusters: Sequence[Cluster]) -> None:
        self._clusters = clusters

    def collect(self) -> Iterator[Metric]:
        policy = GaugeMetricFamily(
            "ganger_policy_info", "The policy that decides", labels=["cluster", "policy"]
        )
        labels = ["cluster", "purpose"]
        nodes = GaugeMetricFamily("ganger_held_nodes", "Nodes with reserved capacity", labels=labels)
        gangs = GaugeMetricFamily(
            "ganger_holding_gangs", "Gangs for which capacity is reserved", labels=labels
        )
        for cluster in self._clusters:
            name = cluster.log.stream
            with cluster.lock:
                if cluster.state.others_decide:
                    continue
                policy.add_metric([name, cluster.state.config.policy], 1)
                found = reservations(cluster.state, cluster.clock.now())
            for purpose in Purpose:
                own = [each for each in found if each.purpose is purpose]
                nodes.add_metric([name, purpose], len({node for each in own for node in each.nodes}))
                gangs.add_metric([name, purpose], len(own))
        yield from (policy, nodes, gangs)
