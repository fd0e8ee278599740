"""Rule 8 of the policy gpu: the fewest racks for a gang that prefers one."""

from itertools import combinations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.scheduling import group_tree
from ganger.domain.state.stored_manifests import PREFERRED_TOPOLOGY, REQUIRED_TOPOLOGY
from ganger.testing.manifests import group, node, pod
from support.objects.gpu_cluster import HIGH, GpuCluster, job

PREFERS = {"annotations": {PREFERRED_TOPOLOGY: "rack"}}


def cluster_of(racks, *more, levels=("zone", "block", "rack")):
    """`racks` has the number of nodes by three letters: zone, block and rack. Names of racks repeat."""
    labelled = {path: dict(zip(("zone", "block", "rack"), path, strict=True)) for path in racks}
    nodes = [node(f"{path}-{n}", gpu=8, labels=labelled[path]) for path in racks for n in range(racks[path])]
    cluster = GpuCluster(*nodes, *more)
    body = msgspec.json.encode({"spec": {"levels": [{"nodeLabel": each} for each in levels]}})
    cluster.append(
        ev.ObjectObserved(key="t", kind="Topology.kueue.x-k8s.io", object=msgspec.Raw(body), uid="u")
    )
    return cluster


def racks_of(cluster):
    return sorted({name[:3] for name in cluster.nodes_of("g")})


def spread(racks):
    """Return how many topology levels the racks span, and their number."""
    return sum(len({path[:depth] for path in racks}) > 1 for depth in (1, 2, 3)), len(racks)


@given(st.dictionaries(st.text("ab", min_size=3, max_size=3), st.integers(1, 4), min_size=1), st.data())
def test_gang_preferring_rack_gets_narrowest_and_fewest_racks_possible(racks, data):
    own = data.draw(st.sets(st.sampled_from(sorted(racks)), max_size=2))
    count = data.draw(st.integers(len(own) + 1, 2 * sum(racks.values())))
    running = [pod(f"old-{path}", gpu=4, group="g", nodeName=f"{path}-0") for path in sorted(own)]
    new = [pod(f"g-{n}", gpu=4, group="g", **PREFERS) for n in range(count - len(own))]
    cluster = cluster_of(racks).submit([group("g", count), *running, *new])
    choices = (some for size in range(len(racks)) for some in combinations(racks, size + 1))
    enough = [some for some in choices if own <= set(some) and 2 * sum(map(racks.get, some)) >= count]
    assert (len(cluster.nodes_of("g")), spread(racks_of(cluster))) == (count, min(map(spread, enough)))


def test_gang_too_big_for_one_rack_gets_two_racks_of_same_block():
    cluster = cluster_of({"zaa": 2, "zab": 2, "zbc": 3, "zbd": 2, "zce": 4})
    assert racks_of(cluster.submit(job("g", 8, 5, **PREFERS))) == ["zbc", "zbd"]


@pytest.mark.parametrize(("pods", "expected"), [(3, ["bcd"]), (5, ["bcd", "bde"]), (7, [])])
def test_required_zone_combines_with_preferred_rack(pods, expected):
    cluster = cluster_of({"aaa": 2, "aab": 2, "abc": 2, "bcd": 3, "bde": 3}, levels=["rack"])
    annotations = {REQUIRED_TOPOLOGY: "zone", PREFERRED_TOPOLOGY: "rack"}
    assert racks_of(cluster.submit(job("g", 8, pods, annotations=annotations))) == expected


@pytest.mark.parametrize("levels", [["rack"], ["unknown", "rack"], [7]])
def test_rack_preference_does_not_exclude_nodes_without_rack_label(levels):
    cluster = cluster_of({"aaa": 1, "aab": 1}, node("bare", gpu=8), levels=levels)
    assert len(cluster.submit(job("g", 8, 4, minimum=2, **PREFERS)).nodes_of("g")) == 3


def test_mixed_size_gang_gets_enough_racks_and_launcher_needs_no_rack():
    racks = {"aaa": 1, "aab": 1, "aac": 1, "aad": 2, "aae": 2}
    others = [pod("large", gpu=8, group="g"), pod("launcher", group="g", nodeSelector={"pool": "cpu"})]
    cluster = cluster_of(racks, node("cpu", labels={"pool": "cpu"}))
    assert racks_of(cluster.submit(job("g", 7, 3, minimum=5, **PREFERS) + others)) == ["aad", "aae", "cpu"]


def test_gang_with_rack_pod_affinity_gets_rack_that_fits_all_members():
    term = {"labelSelector": {"matchLabels": {"app": "g"}}, "topologyKey": "rack"}
    together = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    gang = job("g", 8, 3, labels={"app": "g"}, affinity=together, **PREFERS)
    assert racks_of(cluster_of({"aaa": 2, "aab": 3}).submit(gang)) == ["aab"]


def test_gang_spanning_many_racks_is_placed_in_only_two_attempts(monkeypatch):
    cluster, tried, run_leaf = (
        cluster_of({f"z{b}{r}": 2 for b in "abcdef" for r in "abcdefgh"}),
        [],
        group_tree.try_pod_group,
    )
    monkeypatch.setattr(
        group_tree, "try_pod_group", lambda *args, **more: tried.append(1) or run_leaf(*args, **more)
    )
    assert (len(racks_of(cluster.submit(job("g", 8, 41, **PREFERS)))), len(tried)) == (21, 2)


def test_gang_with_preferred_topology_preempts_lower_priority_pods():
    cluster = cluster_of({"aaa": 2, "aab": 2}).submit(*(job(f"low-{n}", 8) for n in range(4)))
    cluster.submit(job("g", 8, 3, **PREFERS, **HIGH)).run(60)
    assert (len(cluster.evicted()), len(cluster.nodes_of("g"))) == (3, 3)
