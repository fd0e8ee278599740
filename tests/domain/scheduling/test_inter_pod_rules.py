"""Rules about other pods: filters, scores and placement are those of the plain reference."""

from dataclasses import replace
from itertools import compress

import numpy as np
import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st
from msgspec import structs

from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.kube.profile import Profile
from ganger.domain.nodes.filter import feasible_nodes, fits_on_node, run_filters
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.nodes.score import score_nodes
from ganger.testing.profiles import profiles
from support.comparing.placing import (
    check_filters,
    check_scores,
    hosts_of,
    place_by_reference,
    place_one_by_one,
)
from support.objects.clusters import LIVING, NAMES, NEIGHBOURS, Cluster, Manifest, crowded_clusters, pod_peer
from support.reference.filters import OTHER_NODE, Refusal, pinned_nodes
from support.reference.placed_pods import score_inter_pod_affinity
from support.reference.trials import place as place_all_by_the_rules
from support.reference.trials import refuse_among

MANY = settings(max_examples=4 * settings().max_examples)


def pod_shape(manifest: Manifest) -> PodShape:
    metadata = manifest["metadata"]
    shape = shape_of(manifest["spec"], metadata["namespace"], metadata["labels"])
    return structs.replace(shape, peer=pod_peer(manifest))


def same_evaluation(one: NodeUsage, other: NodeUsage, shape: PodShape) -> bool:
    """Return whether both usages give a Pod of `shape` the same filter results and scores."""
    first, second = run_filters(one, shape), run_filters(other, shape)
    rows = np.flatnonzero(first.feasible)
    return (
        first.counts_by_reason() == second.counts_by_reason()
        and np.array_equal(first.feasible, second.feasible)
        and np.array_equal(score_nodes(one, shape, rows).total, score_nodes(other, shape, rows).total)
    )


@MANY
@given(crowded_clusters())
def test_filters_with_inter_pod_rules_match_reference_implementation(cluster: Cluster) -> None:
    check_filters(cluster)


@MANY
@given(crowded_clusters())
def test_scores_with_inter_pod_rules_match_reference_implementation(cluster: Cluster) -> None:
    check_scores(cluster)


@MANY
@given(crowded_clusters(), st.integers(0, 20))
def test_place_with_inter_pod_rules_matches_reference_implementation(cluster: Cluster, count: int) -> None:
    usage = cluster.table().usage_for_cycle()
    rows = place_pods(usage, cluster.shape, count)
    assert [usage.names[row] for row in rows] == place_by_reference(cluster, count)


@given(crowded_clusters(), st.integers(0, 60))
def test_place_with_inter_pod_rules_matches_naive_loop(cluster: Cluster, count: int) -> None:
    table = cluster.table()
    placed = place_pods(table.usage_for_cycle(), cluster.shape, count)
    assert placed == place_one_by_one(table.usage_for_cycle(), cluster.shape, count)


@pytest.mark.slow
@MANY
@given(crowded_clusters(), profiles(), st.integers(0, 40))
def test_place_with_inter_pod_rules_matches_naive_loop_for_any_profile(
    cluster: Cluster, profile: Profile, count: int
) -> None:
    table = cluster.table()
    placed = place_pods(table.usage_for_cycle(profile), cluster.shape, count)
    assert placed == place_one_by_one(table.usage_for_cycle(profile), cluster.shape, count)


@given(crowded_clusters(), st.integers(0, 100))
def test_affinity_score_applies_hard_pod_affinity_weight_like_reference(
    cluster: Cluster, weight: int
) -> None:
    usage, hosts = (
        cluster.table().usage_for_cycle(Profile(hard_pod_affinity_weight=weight)),
        hosts_of(cluster),
    )
    scores = score_nodes(usage, cluster.shape, np.arange(len(usage)))
    assert scores.points["InterPodAffinity"].tolist() == score_inter_pod_affinity(
        cluster.pod, hosts, hosts, weight
    )


@MANY
@given(crowded_clusters(), st.lists(st.sampled_from(LIVING), min_size=1, max_size=8))
def test_different_pods_placed_in_sequence_get_same_nodes_as_reference(
    cluster: Cluster, pods: list[Manifest]
) -> None:
    usage = cluster.table().usage_for_cycle()
    found = [
        usage.names[rows[0]] if (rows := place_pods(usage, pod_shape(each), 1)) else None for each in pods
    ]
    assert found == [trial.node for trial in place_all_by_the_rules(pods, hosts_of(cluster))]


@given(crowded_clusters(), st.lists(st.sampled_from(NEIGHBOURS), min_size=1, max_size=6), st.data())
def test_forgetting_placed_pods_restores_filter_results_and_scores(
    cluster: Cluster, pods: list[Manifest], data: st.DataObject
) -> None:
    usage, table = cluster.table().usage_for_cycle(), cluster.table()
    placed = [(row, pod_shape(each)) for each in pods for row in place_pods(usage, pod_shape(each), 2)]
    for row, shape in data.draw(st.permutations(placed)):
        usage.forget(row, shape)
    for each in pods:
        assert same_evaluation(usage, table.usage_for_cycle(), pod_shape(each))


@MANY
@given(crowded_clusters(), st.lists(st.sampled_from(NEIGHBOURS), min_size=1, max_size=4), st.data())
def test_forgetting_bound_pods_equals_cluster_built_without_them(
    cluster: Cluster, pods: list[Manifest], data: st.DataObject
) -> None:
    """Whether rules were looked at before it happened or are looked at afterwards only."""
    size = len(cluster.bound)
    leaves = data.draw(st.lists(st.booleans(), min_size=size, max_size=size))
    usage = cluster.table().usage_for_cycle()
    for each in pods[::2]:
        run_filters(usage, pod_shape(each))
    for name, taken in compress(cluster.bound, leaves):
        if name in usage.columns.row:
            usage.forget_all({usage.columns.row[name]: 1}, pod_shape(taken))
    cluster.bound = [one for one, left in zip(cluster.bound, leaves, strict=True) if not left]
    for each in pods:
        assert same_evaluation(usage, cluster.table().usage_for_cycle(), pod_shape(each))


@MANY
@given(
    crowded_clusters(),
    st.lists(st.tuples(st.sampled_from(NAMES), st.sampled_from(NEIGHBOURS)), min_size=1, max_size=5),
)
def test_node_must_pass_filters_with_and_without_its_nominated_pods(
    cluster: Cluster, expected: list[tuple[str, Manifest]]
) -> None:
    usage, shape, hosts = cluster.table().usage_for_cycle(), pod_shape(cluster.pod), hosts_of(cluster)
    for name, each in expected:
        if name in usage.columns.row:
            usage.reserve(usage.columns.row[name], pod_shape(each))
    evaluation = run_filters(usage, shape)
    assume(evaluation.prefilter is None)
    assert np.array_equal(feasible_nodes(usage, shape), evaluation.feasible)
    for row, host in enumerate(hosts):
        beside = replace(host, pods=host.pods + [each for name, each in expected if name == host.name])
        with_them = [beside if each is host else each for each in hosts]
        refusal = refuse_among(cluster.pod, beside, with_them) or refuse_among(cluster.pod, host, hosts)
        pinned = pinned_nodes(cluster.pod)
        if pinned is not None and host.name not in pinned:
            refusal = Refusal((OTHER_NODE,), unresolvable_verdict=True)
        said = {
            reason
            for verdict in evaluation.verdicts
            for reason, nodes in verdict.reasons.items()
            if nodes[row]
        }
        assert said == set(refusal.reasons if refusal else ())
        assert evaluation.unresolvable[row] == (refusal is not None and refusal.unresolvable_verdict)
        assert evaluation.feasible[row] == (refusal is None) == fits_on_node(usage, shape, row)


@given(
    crowded_clusters(),
    st.integers(1, 20),
    st.lists(st.tuples(st.sampled_from(NAMES), st.sampled_from(NEIGHBOURS)), min_size=1, max_size=5),
)
def test_place_beside_nominated_pods_matches_naive_loop(
    cluster: Cluster, count: int, expected: list[tuple[str, Manifest]]
) -> None:
    usages = [cluster.table().usage_for_cycle() for _ in range(2)]
    for usage in usages:
        for name, each in expected:
            if name in usage.columns.row:
                usage.reserve(usage.columns.row[name], pod_shape(each))
    shape = pod_shape(cluster.pod)
    assert place_pods(usages[0], shape, count) == place_one_by_one(usages[1], shape, count)
