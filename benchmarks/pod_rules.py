"""Place a thousand Pods with rules about each other, so that each placement affects other nodes."""

from typing import Any

from benchmarks.harness import AS_FAST, Row, median_ratio, sized
from benchmarks.placement import HOST, NODES, PODS, ZONE, used_nodes
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.nodes.place import place_pods

ZONES = 10
LABELS = {"app": "train"}
PLAIN_PODS = sized(100, tiny=5)
"""How many Pods are placed one by one for comparison. The time of all is computed from theirs."""


def wanted_pod() -> PodShape:
    """A Pod with at most one on each host, and an even number in each zone."""
    rule = {"labelSelector": {"matchLabels": LABELS}}
    apart = {"requiredDuringSchedulingIgnoredDuringExecution": [{**rule, "topologyKey": HOST}]}
    evenly = {**rule, "topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    spec: dict[str, Any] = {
        "containers": [{"name": "main", "resources": {"requests": {"cpu": "500m", "memory": "1Gi"}}}],
        "affinity": {"podAntiAffinity": apart},
        "topologySpreadConstraints": [evenly],
    }
    return shape_of(spec, "default", LABELS)


def measure() -> list[Row]:
    """The rows of this module."""
    peers = [Peer(namespace="default", labels=(("app", app),)) for app in ("web", "db", "cache")]
    table = used_nodes(zones=ZONES, peers=peers)
    wanted = wanted_pod()

    def ours() -> list[int]:
        return place_pods(table.usage_for_cycle(), wanted, PODS)

    def pod_by_pod() -> list[int]:
        placed = []
        for _ in range(PLAIN_PODS):
            usage = table.usage_for_cycle()
            (row,) = place_pods(usage, wanted, 1)
            table.add_pods(usage.names[row], wanted, wanted.peer)
            placed.append(row)
        for row in placed:
            table.remove_pod(usage.names[row], wanted, wanted.peer)
        return placed

    assert ours()[:PLAIN_PODS] == pod_by_pod(), "the fast path must place Pods like the plain loop"
    faster = median_ratio(ours, pod_by_pod) * PODS / PLAIN_PODS
    return [
        Row(
            id="P13",
            what=f"place {PODS:,} Pods, one a host, evenly over {ZONES} zones of {NODES:,} nodes",
            reference="numpy, all nodes recomputed for each Pod",
            ratio=faster,
            unit=AS_FAST,
        )
    ]
