import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.profile import DEFAULT_PROFILE, CurvePoint, Profile, ScoredResource, Weights
from ganger.domain.nodes.score import Scores, score_by_usage, score_by_usage_at, score_nodes
from ganger.testing.profiles import profiles
from support.comparing.placing import hosts_of
from support.objects.build import node, pod
from support.objects.clusters import HOST, ZONE, Cluster, Manifest, clusters
from support.reference.scores import by_strategy, image_locality


def scores_of(
    nodes: list[Manifest],
    bound: list[tuple[str, Manifest]],
    wanted: Manifest,
    profile: Profile = DEFAULT_PROFILE,
) -> Scores:
    cluster = Cluster(nodes, bound, wanted)
    return score_nodes(cluster.table().usage_for_cycle(profile), cluster.shape, np.arange(len(nodes)))


def test_plugin_scores_of_two_nodes_match_hand_computed_values() -> None:
    scores = scores_of(
        [node("n1", cpu="4", memory="16Gi"), node("n2", cpu="8", memory="16Gi")],
        [("n1", pod("b", cpu=1000, memory="2Gi")), ("n2", pod("c", cpu=4000, memory="4Gi"))],
        pod("a", cpu=1000, memory="1Gi"),
    )
    assert scores.points["NodeResourcesFit"].tolist() == [65, 52]
    assert scores.points["NodeResourcesBalancedAllocation"].tolist() == [70, 73]
    assert scores.points["TaintToleration"].tolist() == [100, 100]
    assert scores.points["NodeAffinity"].tolist() == [0, 0]
    assert scores.points["ImageLocality"].tolist() == [0, 0]
    assert scores.total.tolist() == [435, 425]


@pytest.mark.parametrize(
    ("cpu", "memory", "expected"),
    [
        pytest.param("4", "0", 75, id="only cpu"),
        pytest.param("0", "4Gi", 100, id="only memory"),
        pytest.param("0", "0", 0, id="neither"),
    ],
)
def test_fit_score_ignores_resources_with_zero_allocatable(cpu: str, memory: str, expected: int) -> None:
    free = pod("a", cpu="1" if cpu != "0" else "0", memory="0")
    scores = scores_of([node("n1", cpu=cpu, memory=memory)], [], free)
    assert scores.points["NodeResourcesFit"].tolist() == [expected]


@given(clusters())
def test_image_locality_in_domain_counts_nodes_of_whole_cluster(cluster: Cluster) -> None:
    usage, hosts = cluster.table().usage_for_cycle(), hosts_of(cluster)
    for number, zone in enumerate(usage.columns.domains(ZONE).names):
        inside = usage.for_domain(ZONE, number)
        there = [host for host in hosts if host.labels.get(ZONE) == zone]
        scores = score_nodes(inside, cluster.shape, np.arange(len(inside)))
        assert scores.points["ImageLocality"].tolist() == image_locality(cluster.pod, there, hosts)


@pytest.mark.parametrize(
    ("cpu", "memory", "expected"),
    [
        pytest.param(600, "8Gi", 69, id="60 and 80 percent: 89 of 90"),
        pytest.param(800, "6Gi", 69, id="80 and 60 percent: the same"),
        pytest.param(600, "6Gi", 75, id="60 and 60 percent: nothing to cut"),
        pytest.param(500, "7Gi", 70, id="50 and 70 percent: 90 of 90"),
    ],
)
def test_balanced_allocation_score_truncates_like_float_arithmetic(
    cpu: int, memory: str, expected: int
) -> None:
    scores = scores_of([node("n1", cpu="1", memory="10Gi")], [], pod("a", cpu=cpu, memory=memory))
    assert scores.points["NodeResourcesBalancedAllocation"].tolist() == [expected]


@pytest.mark.parametrize("most", [50, 100, 200])
def test_inter_pod_affinity_score_truncates_like_float_arithmetic(most: int) -> None:
    """29 of 100 are 28, since 100 × (29 / 100) comes out just below 29."""
    names = [f"n{liked:03}" for liked in range(most + 1)]
    bound = [(name, pod(name, labels={"app": name})) for name in names[1:]]
    preferences = [
        {
            "weight": liked,
            "podAffinityTerm": {"labelSelector": {"matchLabels": {"app": name}}, "topologyKey": HOST},
        }
        for liked, name in enumerate(names)
        if liked
    ]
    wanted = pod(
        "a", affinity={"podAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferences}}
    )
    expected = [int(100 * (liked / most)) for liked in range(most + 1)]
    assert scores_of(list(map(node, names)), bound, wanted).points["InterPodAffinity"].tolist() == expected


def test_image_locality_score_truncates_like_float_arithmetic() -> None:
    """6 of 11 nodes have an image whose share is just as large as a score of 50 takes, and a byte less when
    it is reckoned in floating point."""
    nodes = [node(f"n{row:02}") for row in range(11)]
    for one in nodes[:6]:
        one["status"]["images"] = [{"names": ["app:latest"], "sizeBytes": 983_302_144}]
    assert scores_of(nodes, [], pod("a")).points["ImageLocality"].tolist() == [49] * 6 + [0] * 5


@pytest.mark.parametrize("memory", ["64Pi", "1Ei", "9223372036854775807", "9223372036854775808", "100E"])
def test_resource_scores_are_exact_for_huge_node_memory(memory: str) -> None:
    nodes = [node("n1", cpu="4", memory=memory)]
    scores = scores_of(nodes, [], pod("a", cpu=1000, memory="1Gi"))
    assert scores.points["NodeResourcesFit"].tolist() == [(75 + 99) // 2]
    assert scores.points["NodeResourcesBalancedAllocation"].tolist() == [50 + (50 - 13) // 2]


def curve(*points: tuple[int, int]) -> tuple[CurvePoint, ...]:
    return tuple(CurvePoint(utilization=utilization, score=score) for utilization, score in points)


RATIO = "RequestedToCapacityRatio"
CPU_3_GPU_1 = (ScoredResource("cpu", 3), ScoredResource("nvidia.com/gpu", 1))


@pytest.mark.parametrize(
    ("profile", "expected"),
    [
        # Full with the Pod: n1 2000/4000 cpu = 50 %, 3/16 memory = 18 %, 6/8 gpu = 75 %;
        #                    n2 5000/8000 cpu = 62 %, 5/16 memory = 31 %, no gpu.
        pytest.param(Profile(strategy="MostAllocated"), [(50 + 18) // 2, (62 + 31) // 2], id="most"),
        pytest.param(
            Profile(strategy="MostAllocated", resources=CPU_3_GPU_1),
            [(3 * 50 + 75) // 4, 62],
            id="most, of cpu and gpu: none of it on n2",
        ),
        pytest.param(
            Profile(resources=CPU_3_GPU_1), [(3 * 50 + 25) // 4, 37], id="least, of cpu and gpu"
        ),
        pytest.param(
            Profile(strategy=RATIO, curve=curve((0, 0), (100, 10))),
            [34, 47],
            id="ratio, rising: the mean of 62 and 31 is rounded, not cut",
        ),
        pytest.param(
            Profile(strategy=RATIO, curve=curve((0, 10), (100, 0))),
            [(50 + 82) // 2, (38 + 69 + 1) // 2],
            id="ratio, falling",
        ),
        pytest.param(
            Profile(strategy=RATIO, curve=curve((20, 0), (53, 10), (60, 3)), resources=CPU_3_GPU_1),
            # 50 %: 100 × 30 / 33 = 90; 75 % and 62 %: beyond the last point 30
            [(3 * 90 + 30 + 2) // 4, 30],
            id="ratio, a peak",
        ),
        pytest.param(
            Profile(strategy=RATIO, curve=curve((20, 0), (60, 10))),
            # memory of n1 scores 0 and is left out; n2: 100 and 27 (100 × 11 / 40 = 27.5)
            [75, (100 + 27 + 1) // 2],
            id="ratio, what scores 0 is left out of the mean",
        ),
        pytest.param(
            Profile(strategy=RATIO, curve=curve((0, 10), (53, 0), (100, 0)), resources=CPU_3_GPU_1[:1]),
            [100 - 100 * 50 // 53, 0],
            id="ratio, a fall is cut toward zero",
        ),
        pytest.param(
            Profile(strategy="MostAllocated", resources=(ScoredResource("pods"), ScoredResource("a.b/c"))),
            [0, 0],
            id="nothing that is scored",
        ),
    ],
)  # fmt: skip
def test_fit_score_of_each_strategy_matches_hand_computed_values(
    profile: Profile, expected: list[int]
) -> None:
    scores = scores_of(
        [node("n1", cpu="4", memory="16Gi", gpu=8), node("n2", cpu="8", memory="16Gi")],
        [("n1", pod("b", cpu=1000, memory="2Gi", gpu=4)), ("n2", pod("c", cpu=4000, memory="4Gi"))],
        pod("a", cpu=1000, memory="1Gi", gpu=2),
        profile,
    )
    assert scores.points["NodeResourcesFit"].tolist() == expected


def test_an_extended_resource_is_scored_for_pods_that_ask_for_it() -> None:
    machines = [node("n1", gpu=8), node("n2", gpu=8)]
    bound = [("n1", pod("b", gpu=4))]
    only_gpu = Profile(strategy="MostAllocated", resources=(ScoredResource("nvidia.com/gpu"),))
    assert scores_of(machines, bound, pod("a", gpu=2), only_gpu).points["NodeResourcesFit"].tolist() == [
        75,
        25,
    ]
    assert scores_of(machines, bound, pod("a"), only_gpu).points["NodeResourcesFit"].tolist() == [0, 0]


def test_total_score_is_weighted_sum_of_plugin_scores() -> None:
    scores = scores_of(
        [node("n1", cpu="4", memory="16Gi"), node("n2", cpu="8", memory="16Gi")],
        [("n1", pod("b", cpu=1000, memory="2Gi")), ("n2", pod("c", cpu=4000, memory="4Gi"))],
        pod("a", cpu=1000, memory="1Gi"),
        Profile(weights=Weights(node_resources_fit=5, balanced_allocation=0, taint_toleration=1)),
    )
    assert scores.total.tolist() == [5 * 65 + 100, 5 * 52 + 100]


@given(clusters(), profiles())
def test_fit_score_of_any_strategy_matches_reference_implementation(
    cluster: Cluster, profile: Profile
) -> None:
    check_strategy(cluster, profile)


@given(clusters(huge=True), profiles())
def test_fit_score_of_any_strategy_matches_reference_beyond_64_bits(
    cluster: Cluster, profile: Profile
) -> None:
    check_strategy(cluster, profile)


def check_strategy(cluster: Cluster, profile: Profile) -> None:
    scores = scores_of(cluster.nodes, cluster.bound, cluster.pod, profile)
    assert scores.points["NodeResourcesFit"].tolist() == by_strategy(
        cluster.pod,
        hosts_of(cluster),
        profile.strategy,
        [(resource.name, resource.weight) for resource in profile.resources],
        [(point.utilization, point.score) for point in profile.curve],
    )


@given(st.booleans(), profiles(), st.data())
def test_single_node_score_and_capacity_match_vectorized_results(
    huge: bool, profile: Profile, data: st.DataObject
) -> None:
    """Also if capacity is reserved for other Pods."""
    cluster = data.draw(clusters(huge=huge), label="cluster")
    usage, shape = cluster.table().usage_for_cycle(profile), cluster.shape
    rows = range(len(usage))
    for row in data.draw(st.lists(st.sampled_from(rows), max_size=4), label="kept") if rows else ():
        usage.reserve(row, shape)
    assert [score_by_usage_at(usage, shape, row) for row in rows] == score_by_usage(usage, shape).tolist()
    capacity = usage.count_fitting_pods(shape, slice(None), 3).tolist()
    assert [usage.count_fitting_pods_at(shape, row, 3) for row in rows] == capacity
