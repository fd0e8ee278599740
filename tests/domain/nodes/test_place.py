"""`place_pods` gives the same nodes as a naive Pod-by-Pod loop, and as the reference implementation."""

import random
from typing import Any

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.kube.profile import Profile
from ganger.domain.nodes.filter import feasible_nodes
from ganger.domain.nodes.node_table import NodeTable
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import NodeRanking, place_pods
from ganger.domain.scheduling.placement_score import DomainUsage
from ganger.domain.scheduling.survey_domains import PodCapacity
from ganger.domain.state.stored_manifests import node_facts
from ganger.testing.profiles import profiles
from support.comparing.placing import check_filters, check_scores, place_by_reference, place_one_by_one
from support.objects.build import node, pod
from support.objects.clusters import ZONE, Cluster, Manifest, clusters, pod_peer

MANY = settings(max_examples=2 * settings().max_examples)

PREFER_OTHERS = {"key": "old", "value": "", "effect": "PreferNoSchedule"}


def zone_preferences(**weights: int) -> Manifest:
    """Return a node affinity that prefers each zone by its weight."""
    terms = [
        {
            "weight": weight,
            "preference": {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]},
        }
        for zone, weight in weights.items()
    ]
    return {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}


def with_host_port(manifest: Manifest) -> Manifest:
    manifest["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    return manifest


@MANY
@given(clusters(), st.integers(0, 40))
def test_place_picks_same_nodes_as_naive_loop(cluster: Cluster, count: int) -> None:
    table = cluster.table()
    usage, plain = table.usage_for_cycle(), table.usage_for_cycle()
    assert place_pods(usage, cluster.shape, count) == place_one_by_one(plain, cluster.shape, count)
    assert np.array_equal(usage.used, plain.used)


@MANY
@given(clusters(), st.lists(clusters(), min_size=1, max_size=3), st.data())
def test_place_matches_naive_loop_for_interleaved_pod_shapes(
    cluster: Cluster, others: list[Cluster], data: st.DataObject
) -> None:
    """Also if Pods are forgotten, or capacity is reserved for others, in between."""
    table = cluster.table()
    usage, plain = table.usage_for_cycle(), table.usage_for_cycle()
    shapes = [cluster.shape, *(other.shape for other in others)]
    turns = st.tuples(
        st.sampled_from(shapes), st.integers(1, 6), st.sampled_from(["keep", "forget", "reserve"])
    )
    for shape, count, then in data.draw(st.lists(turns, max_size=20), label="turns"):
        rows = place_pods(usage, shape, count)
        assert rows == place_one_by_one(plain, shape, count)
        for each in (usage, plain):
            for row in rows if then == "forget" else ():
                each.forget(row, shape)
            if then == "reserve" and len(each):
                each.reserve(len(rows) % len(each), shape)
    assert np.array_equal(usage.used, plain.used)


def test_forgetting_last_anti_affinity_pod_unblocks_its_whole_zone() -> None:
    """Neither on its own node nor on the others of the domain, of which a cycle before may know something."""
    term = {"topologyKey": ZONE, "labelSelector": {"matchLabels": {"app": "web"}}}
    rules = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    alone = pod("alone", cpu=1000, affinity=rules)
    nodes = [node("n0", cpu="4", labels={ZONE: "a"}), node("n1", cpu="8", labels={ZONE: "a"})]
    cluster = Cluster(nodes, [("n0", alone)], pod("w", cpu=1000, labels={"app": "web"}))
    table, shape = cluster.table(), cluster.shape
    usage, plain = table.usage_for_cycle(), table.usage_for_cycle()
    assert place_pods(table.usage_for_cycle(), shape, 1) == []
    for each in (usage, plain):
        each.forget(0, replace(shape_of(alone["spec"], "default", {}), peer=pod_peer(alone)))
    assert place_pods(usage, shape, 1) == place_one_by_one(plain, shape, 1) == [1]


@given(clusters(huge=True), st.integers(0, 12))
def test_place_matches_naive_loop_for_quantities_beyond_64_bits(cluster: Cluster, count: int) -> None:
    table = cluster.table()
    placed = place_pods(table.usage_for_cycle(), cluster.shape, count)
    assert placed == place_one_by_one(table.usage_for_cycle(), cluster.shape, count)


@MANY
@given(clusters(), profiles(), st.integers(0, 40))
def test_place_matches_naive_loop_with_any_scoring_profile(
    cluster: Cluster, profile: Profile, count: int
) -> None:
    table = cluster.table()
    usage, plain = table.usage_for_cycle(profile), table.usage_for_cycle(profile)
    assert place_pods(usage, cluster.shape, count) == place_one_by_one(plain, cluster.shape, count)
    assert np.array_equal(usage.used, plain.used)


@given(clusters(huge=True), profiles(), st.integers(0, 12))
def test_place_matches_naive_loop_with_any_profile_beyond_64_bits(
    cluster: Cluster, profile: Profile, count: int
) -> None:
    table = cluster.table()
    placed = place_pods(table.usage_for_cycle(profile), cluster.shape, count)
    assert placed == place_one_by_one(table.usage_for_cycle(profile), cluster.shape, count)


@given(clusters(), st.lists(profiles(), min_size=2, max_size=4))
def test_cache_of_one_profile_does_not_affect_placement_with_another(
    cluster: Cluster, several: list[Profile]
) -> None:
    """All cycles of a table share one cache."""
    table, shape = cluster.table(), cluster.shape
    together = [place_pods(table.usage_for_cycle(profile), shape, 10) for profile in several * 2]
    assert together == [
        place_pods(cluster.table().usage_for_cycle(profile), shape, 10) for profile in several * 2
    ]


@MANY
@given(
    st.lists(st.tuples(st.sampled_from("abc"), st.sampled_from([1, 2, 4])), min_size=2, max_size=9),
    st.lists(
        st.tuples(
            st.sampled_from(["around", "enter", 0, 1]), st.sampled_from([500, 1000]), st.integers(1, 3)
        ),
        min_size=2,
        max_size=8,
    ),
)
def test_place_within_topology_domain_matches_naive_loop(
    nodes: list[tuple[str, int]], turns: list[tuple[str | int, int, int]]
) -> None:
    """Whatever was placed before, in the domain or around it, since it was entered or before."""
    table = NodeTable()
    for number, (zone, cpu) in enumerate(nodes):
        table.put(node_facts(node(f"n{number}", cpu=cpu, memory="8Gi", labels={ZONE: zone})))
    usage, plain = table.usage_for_cycle(), table.usage_for_cycle()

    def entered() -> list[tuple[NodeUsage, NodeUsage]]:
        domains = range(len(usage.columns.domains(ZONE)))
        return [(usage.for_domain(ZONE, number), plain.for_domain(ZONE, number)) for number in domains]

    inside = entered()
    for where, cpu, count in turns:
        if where == "enter":
            inside = entered()
            continue
        shape = shape_of(pod("p", cpu=f"{cpu}00m", memory="1Gi")["spec"], "default", {})
        one, other = (usage, plain) if where == "around" else inside[int(where) % len(inside)]
        assert place_pods(one, shape, count) == place_one_by_one(other, shape, count)


@MANY
@given(st.booleans(), st.data())
def test_caches_of_earlier_cycles_match_fresh_table_after_changes(huge: bool, data: st.DataObject) -> None:
    """A copy of a table has no cache from earlier cycles, so it serves as the reference."""
    cluster = data.draw(clusters(huge=huge), label="cluster")
    others = data.draw(st.lists(clusters(huge=huge), max_size=2), label="others")
    table = cluster.table()
    shapes = [cluster.shape, *(other.shape for other in others)]
    bound: list[tuple[str, PodShape, Peer | None]] = []
    turns = st.tuples(
        st.sampled_from(shapes),
        st.integers(0, 6),
        st.sampled_from(["nothing", "bind", "end", "remove a node", "change a node"]),
    )
    for shape, count, then in data.draw(st.lists(turns, min_size=2, max_size=12), label="turns"):
        usage, fresh = table.usage_for_cycle(), table.copy().usage_for_cycle()
        assert cached_domain_values(usage, shape) == cached_domain_values(fresh, shape)
        rows = place_pods(usage, shape, count)
        assert rows == place_pods(fresh, shape, count)
        assert cached_domain_values(usage, shape) == cached_domain_values(fresh, shape)
        match then:
            case "bind":
                bound += [(usage.names[row], shape, shape.peer) for row in rows]
                for name, placed, peer in bound[len(bound) - len(rows) :]:
                    table.add_pods(name, placed, peer)
            case "end":
                for ended in bound[count:]:
                    table.remove_pod(*ended)
                del bound[count:]
            case "remove a node" if len(table):
                table.remove(table.names()[count % len(table)])
            case "change a node" if cluster.nodes:
                changed = data.draw(st.sampled_from([*cluster.nodes, *(n for o in others for n in o.nodes)]))
                table.put(node_facts(changed))


def cached_domain_values(usage: NodeUsage, shape: PodShape) -> list[Any]:
    """Return the usage, capacity and ranking that `usage` caches for its nodes and domains."""
    if not len(usage.columns.domains(ZONE)):
        return []
    found: list[Any] = [usage.cached(DomainUsage, ZONE).used.tolist()]
    if shape.peer is None and not shape.host_ports:
        pod_capacity = usage.cached(PodCapacity, (shape, ZONE))
        ranking = usage.cached(NodeRanking, shape)
        found += [pod_capacity.by_node(9).tolist(), pod_capacity.by_domain(9).tolist(), ranking.best_row()]
    return found


@MANY
@given(clusters(), st.integers(0, 20))
def test_place_matches_reference_implementation(cluster: Cluster, count: int) -> None:
    usage = cluster.table().usage_for_cycle()
    rows = place_pods(usage, cluster.shape, count)
    assert [usage.names[row] for row in rows] == place_by_reference(cluster, count)


@given(clusters(huge=True), st.integers(0, 5))
def test_place_matches_reference_for_quantities_beyond_64_bits(cluster: Cluster, count: int) -> None:
    usage = cluster.table().usage_for_cycle()
    rows = place_pods(usage, cluster.shape, count)
    assert [usage.names[row] for row in rows] == place_by_reference(cluster, count)


@MANY
@given(clusters())
def test_node_filters_match_reference_implementation(cluster: Cluster) -> None:
    check_filters(cluster)


@given(clusters(huge=True))
def test_node_filters_match_reference_for_quantities_beyond_64_bits(cluster: Cluster) -> None:
    check_filters(cluster)


@MANY
@given(clusters())
def test_node_scores_match_reference_implementation(cluster: Cluster) -> None:
    check_scores(cluster)


@given(clusters(huge=True))
def test_node_scores_match_reference_for_quantities_beyond_64_bits(cluster: Cluster) -> None:
    check_scores(cluster)


@pytest.mark.slow(one_in=6)
@pytest.mark.parametrize(
    ("seed", "wanted"),
    [
        pytest.param(1, pod("a", cpu=500, memory="1Gi"), id="plain"),
        pytest.param(2, pod("a", cpu=100), id="cpu only, where balance makes scores rise"),
        pytest.param(3, pod("a"), id="requests nothing"),
        pytest.param(4, pod("a", cpu=1000, gpu=1), id="few nodes have it"),
        pytest.param(5, pod("a", memory="3Gi", tolerations=[{"operator": "Exists"}]), id="tolerates all"),
        pytest.param(
            6,
            pod("a", cpu=1000, memory="2Gi", affinity=zone_preferences(a=7, b=3)),
            id="liked zones fill up in turn",
        ),
    ],
)
def test_place_matches_naive_loop_until_large_cluster_is_full(seed: int, wanted: Manifest) -> None:
    cluster = big_cluster(seed, wanted)
    table = cluster.table()
    placed = place_pods(table.usage_for_cycle(), cluster.shape, 5000)
    assert placed == place_one_by_one(table.usage_for_cycle(), cluster.shape, 5000)
    assert 50 < len(placed) < 5000


@pytest.mark.parametrize("seed", [2, 4, 5])
def test_interleaved_shapes_match_naive_loop_until_cluster_is_full(seed: int) -> None:
    """When the last node of a preferred zone fills up, the scores of all other nodes change."""
    wanted = [
        pod("a", cpu=1000, memory="2Gi", affinity=zone_preferences(a=7, b=3)),
        pod("a", cpu=2000, memory="3Gi", affinity=zone_preferences(b=9, c=1)),
        pod("a", cpu=500),
    ]
    nodes = big_cluster(seed, wanted[0]).nodes[:16]
    table = Cluster(nodes, []).table()
    usage, plain = table.usage_for_cycle(), table.usage_for_cycle()
    full = 0
    while full < len(wanted):
        full = 0
        for shape in [Cluster(nodes, [], each).shape for each in wanted]:
            rows = place_pods(usage, shape, 1)
            assert rows == place_one_by_one(plain, shape, 1)
            full += not rows


def big_cluster(seed: int, wanted: Manifest) -> Cluster:
    """A hundred machines of different sizes, in use."""
    draw = random.Random(seed)
    machines = [
        node(
            f"n{number:03}",
            cpu=draw.choice(["2", "8", "224"]),
            memory=draw.choice(["4Gi", "31Gi", "2Ti"]),
            pods=draw.choice([3, 10, 40]),
            gpu=draw.choice([0, 0, 8]),
            labels={ZONE: draw.choice("abcc")},
            taints=draw.choice([[], [], [], [PREFER_OTHERS]]),
        )
        for number in range(100)
    ]
    bound = [
        (f"n{draw.randrange(100):03}", pod("b", cpu=draw.randrange(900), memory=f"{draw.randrange(2000)}Mi"))
        for _ in range(300)
    ]
    return Cluster(machines, bound, wanted)


@pytest.mark.parametrize(
    ("nodes", "wanted", "expected"),
    [
        pytest.param(
            [node("n0", pods=1, labels={ZONE: "a"}), node("n1", cpu="2", labels={ZONE: "b"}), node("n2")],
            pod("a", cpu=1000, affinity=zone_preferences(a=100, b=10)),
            ["n0", "n1", "n1", "n2"],
            id="the second choice is liked as much once the first is full",
        ),
        pytest.param(
            [
                node("n0", cpu="1", taints=[PREFER_OTHERS]),
                node("n1", cpu="64", pods=1, taints=[PREFER_OTHERS, PREFER_OTHERS | {"key": "slow"}]),
                node("n2", cpu="1500m"),
            ],
            pod("a", cpu=1000),
            ["n2", "n0", "n1"],
            id="worse taints come last, however empty the node",
        ),
        pytest.param(
            [node("n2"), node("n1"), node("n0")],
            pod("a", cpu=1000, memory="1Gi"),
            ["n0", "n1", "n2", "n0"],
            id="of equals the first by name",
        ),
        pytest.param(
            [node("n1", cpu="16", memory="8Gi"), node("n2", cpu="16", memory="8Gi")],
            pod("a", cpu=100, memory="7Gi"),
            ["n1", "n2"],
            id="nobody is left for a third",
        ),
        pytest.param(
            [node("n1", cpu="64"), node("n2", cpu="2")],
            with_host_port(pod("a", cpu=100)),
            ["n1", "n2"],
            id="a host port is there once",
        ),
        pytest.param([], pod("a"), [], id="no nodes"),
        pytest.param([node("n1")], pod("a", memory="33Gi"), [], id="too big"),
    ],
)
def test_place_picks_expected_nodes_in_order_in_handwritten_cases(
    nodes: list[Manifest], wanted: Manifest, expected: list[str]
) -> None:
    cluster = Cluster(nodes, [], wanted)
    usage = cluster.table().usage_for_cycle()
    assert [usage.names[row] for row in place_pods(usage, cluster.shape, 4)] == expected
    assert place_by_reference(cluster, 4) == expected


@MANY
@given(clusters(), st.integers(1, 12))
def test_forgetting_placed_pods_restores_node_usage_and_feasibility(cluster: Cluster, count: int) -> None:
    table, shape = cluster.table(), cluster.shape
    usage = table.usage_for_cycle()
    rows = place_pods(usage, shape, count)
    for row in reversed(rows):
        usage.forget(row, shape)
    untouched = table.usage_for_cycle()
    assert np.array_equal(usage.used, untouched.used)
    assert np.array_equal(feasible_nodes(usage, shape), feasible_nodes(untouched, shape))
    assert place_pods(usage, shape, count) == rows


def test_placing_in_one_cycle_affects_neither_table_nor_other_cycles() -> None:
    cluster = Cluster([node("n1", cpu="1")], [], pod("a", cpu=1000))
    table, shape = cluster.table(), cluster.shape
    first, second = table.usage_for_cycle(), table.usage_for_cycle()
    assert place_pods(first, shape, 2) == [0]
    assert place_pods(second, shape, 2) == [0]
    assert table.used("n1")["cpu"] == 0
