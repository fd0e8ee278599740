"""How topology domains compare: more members first, then how full a domain is with them.

Sources: kube-scheduler 1.37.2, PodGroupPodsCount and NodeResourcesFit as scores of placements; KEP-5732.
"""

from collections.abc import Sequence

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.pod_shape import shape_of
from ganger.domain.kube.profile import DEFAULT_PROFILE, Profile, ScoredResource, Weights
from ganger.domain.nodes.node_columns import AmountArray
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.placement_score import best_domain, domain_utilization
from ganger.testing.profiles import profiles
from support.comparing.placing import hosts_of
from support.objects.build import GPU, Manifest, node, pod
from support.objects.clusters import ZONE, Cluster, clusters
from support.reference.placements import most_allocated_score


def taken_by(usage: NodeUsage, pods: Sequence[Manifest]) -> AmountArray:
    """What `pods` take together, as a column of one domain."""
    taken: AmountArray = np.zeros(len(usage.used), dtype=np.int64)
    for each in pods:
        taken = taken + usage.usage_per_pod(shape_of(each["spec"]))
    return taken[:, np.newaxis]


def in_rack(name: str, **offered: str) -> Manifest:
    return node(name, labels={"rack": "r"}, **offered)


PLAIN = pod("plain", cpu="1", memory="1Gi")
SILENT = pod("silent", cpu="1")
"""Counts with 200 MiB, though it requests no memory."""
BY_GPU = Profile(resources=(ScoredResource("cpu", 3), ScoredResource(GPU, 1)))


@pytest.mark.parametrize(
    ("nodes", "placed", "percent"),
    [
        pytest.param([in_rack("n1", cpu="4", memory="16Gi")], [PLAIN] * 3, (75 + 18) // 2, id="75 and 18"),
        pytest.param([in_rack("n1", cpu="2", memory="4Gi")], [PLAIN] * 2, (100 + 50) // 2, id="100 and 50"),
        pytest.param(
            [in_rack("n1", cpu="2", memory="1Gi")],
            [PLAIN, SILENT],
            100,
            id="asked for more memory than it has: full",
        ),
        pytest.param([in_rack("n1", cpu="4", memory="0")], [SILENT] * 3, 75, id="no memory: left out"),
        pytest.param([in_rack("n1", cpu="0", memory="0")], [pod("a")], 0, id="nothing at all"),
        pytest.param(
            [in_rack("n1", cpu="4", memory="1Gi"), in_rack("full", cpu="4", memory="0")],
            [pod("a", cpu="1", memory="512Mi")],
            ((1 + 4) * 100 // 8 + 50) // 2,
            id="what runs where there is no memory uses none",
        ),
        pytest.param(
            [in_rack("n1", cpu="4", memory=str(2**71))], [pod("a", cpu="1", memory=str(2**70))], 37, id="huge"
        ),
    ],
)
def test_percent_used_averages_cpu_and_memory_utilization_of_domain(
    nodes: list[Manifest], placed: list[Manifest], percent: int
) -> None:
    usage = Cluster(nodes, [("full", SILENT)] * 4).table().usage_for_cycle()
    assert domain_utilization(usage, "rack", [0], taken_by(usage, placed)).tolist() == [percent]


@pytest.mark.parametrize(
    ("profile", "gpus", "percent"),
    [
        pytest.param(BY_GPU, 4, (3 * 25 + 50) // 4, id="weights of the scoring strategy"),
        pytest.param(BY_GPU, None, 25, id="an extended resource that nobody asks for"),
        pytest.param(
            Profile(resources=(ScoredResource("pods"), ScoredResource("a.b/c"))), 4, 0, id="nothing"
        ),
    ],
)
def test_percent_used_takes_resources_and_weights_from_profile(
    profile: Profile, gpus: int | None, percent: int
) -> None:
    """The strategy is always MostAllocated, whatever that of the profile is."""
    usage = Cluster([node("n1", cpu="4", gpu=8, labels={"rack": "r"})], []).table().usage_for_cycle(profile)
    placed = taken_by(usage, [pod("a", cpu="1", gpu=gpus)])
    assert domain_utilization(usage, "rack", [0], placed).tolist() == [percent]


@pytest.mark.parametrize(
    ("counts", "weights", "best"),
    [
        pytest.param([3, 2], Weights(), 0, id="146 to 141: more members"),
        pytest.param([2, 2], Weights(), 1, id="130 to 175: as many, tighter"),
        pytest.param([3, 2], Weights(node_resources_fit=2), 1, id="192 to 216: it counts double"),
        pytest.param([2, 2], Weights(node_resources_fit=0), 0, id="equal: by name"),
    ],
)
def test_best_domain_weighs_placed_pod_count_against_utilization(
    counts: list[int], weights: Weights, best: int
) -> None:
    nodes = [
        node("n1", cpu="4", memory="16Gi", labels={"rack": "a"}),
        node("n2", cpu="2", memory="4Gi", labels={"rack": "b"}),
    ]
    usage = Cluster(nodes, []).table().usage_for_cycle(Profile(weights=weights))
    asked = np.hstack([taken_by(usage, [PLAIN] * count) for count in counts])
    assert best_domain(usage, "rack", [0, 1], counts, asked) == best


@given(st.booleans(), st.just(DEFAULT_PROFILE) | profiles(), st.data())
def test_percent_used_of_domain_matches_reference_implementation(
    huge: bool, profile: Profile, data: st.DataObject
) -> None:
    cluster = data.draw(clusters(huge=huge), label="cluster")
    lacking = data.draw(st.sets(st.sampled_from(["cpu", "memory"])), label="lacking on every other node")
    nodes = [{**each, "status": {"allocatable": {**each["status"]["allocatable"]}}} for each in cluster.nodes]
    for resource in lacking:
        for each in nodes[::2]:
            each["status"]["allocatable"][resource] = "0"
    cluster = Cluster(nodes, cluster.bound, cluster.pod)
    usage, hosts = cluster.table().usage_for_cycle(profile), hosts_of(cluster)
    some = st.lists(st.sampled_from([cluster.pod, *(other for _, other in cluster.bound)]), max_size=4)
    resources = [(resource.name, resource.weight) for resource in profile.resources]
    for number, zone in enumerate(usage.columns.domains(ZONE).names):
        placed = data.draw(some, label=f"placed in {zone}")
        there = [host for host in hosts if host.labels.get(ZONE) == zone]
        (found,) = domain_utilization(usage, ZONE, [number], taken_by(usage, placed)).tolist()
        assert found == most_allocated_score(there, placed, resources)
