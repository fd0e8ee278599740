"""Placement as the plain loop and by the plain reference, and the checks of filters and scores against it."""

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.filter import feasible_nodes, fits_on_node, run_filters
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.score import score_nodes
from support.objects.clusters import Cluster
from support.reference import filters as reference
from support.reference import placed_pods
from support.reference import scores as reference_scores
from support.reference.filters import Host
from support.reference.trials import refuse_among


def place_one_by_one(usage: NodeUsage, shape: PodShape, count: int) -> list[int]:
    """One pod after the other: filter, score all feasible nodes, take the first of the best."""
    placed: list[int] = []
    while len(placed) < count:
        rows = np.flatnonzero(run_filters(usage, shape).feasible)
        if not len(rows):
            break
        row = int(rows[np.argmax(score_nodes(usage, shape, rows).total)])
        usage.assume(row, shape)
        placed.append(row)
    return placed


def place_by_reference(cluster: Cluster, count: int) -> list[str]:
    """The same from manifests, one node and one pod at a time, with fractions."""
    hosts = hosts_of(cluster)
    placed: list[str] = []
    while len(placed) < count:
        candidates = feasible_hosts(cluster, hosts)
        if not candidates:
            break
        points = reference_scores.totals(cluster.pod, candidates, hosts)
        best = candidates[points.index(max(points))]
        best.pods.append(cluster.pod)
        placed.append(best.name)
    return placed


def hosts_of(cluster: Cluster) -> list[Host]:
    return [
        Host(
            one,
            [other for name, other in cluster.bound if name == one["metadata"]["name"]],
            cluster.namespaces,
        )
        for one in sorted(cluster.nodes, key=lambda one: str(one["metadata"]["name"]))
    ]


def feasible_hosts(cluster: Cluster, hosts: list[Host]) -> list[Host]:
    pinned = reference.pinned_nodes(cluster.pod)
    looked_at = [host for host in hosts if pinned is None or host.name in pinned]
    return [host for host in looked_at if refuse_among(cluster.pod, host, hosts) is None]


def check_filters(cluster: Cluster) -> None:
    """Each node is refused as by the rules, one by one."""
    usage, shape = cluster.table().usage_for_cycle(), cluster.shape
    evaluation = run_filters(usage, shape)
    assert np.array_equal(feasible_nodes(usage, shape), evaluation.feasible)
    pinned = reference.pinned_nodes(cluster.pod)
    assert evaluation.prefilter == (reference.CONFLICT if pinned == set() else None)
    if evaluation.prefilter:
        assert evaluation.unresolvable.all()
        assert not evaluation.feasible.any()
        return
    hosts = hosts_of(cluster)
    for row, host in enumerate(hosts):
        refusal = refuse_among(cluster.pod, host, hosts)
        if pinned is not None and host.name not in pinned:
            refusal = reference.Refusal((reference.OTHER_NODE,), unresolvable_verdict=True)
        reasons = [
            reason
            for verdict in evaluation.verdicts
            for reason, nodes in verdict.reasons.items()
            if nodes[row]
        ]
        assert set(reasons) == set(refusal.reasons if refusal else ())
        assert evaluation.unresolvable[row] == (refusal is not None and refusal.unresolvable_verdict)
        assert evaluation.feasible[row] == (refusal is None) == fits_on_node(usage, shape, row)


def check_scores(cluster: Cluster) -> None:
    hosts = hosts_of(cluster)
    candidates = feasible_hosts(cluster, hosts)
    if not candidates:
        return
    usage, shape = cluster.table().usage_for_cycle(), cluster.shape
    scores = score_nodes(usage, shape, np.flatnonzero(feasible_nodes(usage, shape)))
    points = scores.points
    assert points["NodeResourcesFit"].tolist() == reference_scores.least_allocated(cluster.pod, candidates)
    assert points["NodeResourcesBalancedAllocation"].tolist() == reference_scores.balanced_allocation(
        cluster.pod, candidates
    )
    assert points["TaintToleration"].tolist() == reference_scores.taint_toleration(cluster.pod, candidates)
    assert points["NodeAffinity"].tolist() == reference_scores.node_affinity(cluster.pod, candidates)
    assert points["PodTopologySpread"].tolist() == placed_pods.score_topology_spread(
        cluster.pod, candidates, hosts
    )
    assert points["InterPodAffinity"].tolist() == placed_pods.score_inter_pod_affinity(
        cluster.pod, candidates, hosts
    )
    assert points["ImageLocality"].tolist() == reference_scores.image_locality(cluster.pod, candidates, hosts)
    assert scores.total.tolist() == reference_scores.totals(cluster.pod, candidates, hosts)
