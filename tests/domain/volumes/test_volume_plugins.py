"""The rules of the plugins about volumes that no recorded scenario shows."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.node_facts import node_facts
from ganger.domain.kube.node_selectors import Requirement, SelectorTerm
from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.nodes.plugins.claims.volume_binding import nodes_reaching_any_volume
from ganger.domain.scheduling.nominated_nodes import node_usage_for
from ganger.domain.volumes.facts import parse_volume_claim
from ganger.domain.volumes.supply import DelayedClaim, VolumeOffer, capacity_score
from ganger.domain.volumes.topology import (
    HOSTNAME,
    REGION,
    ZONE,
    NodeAffinityIndex,
    Reach,
    node_matches_terms,
)
from ganger.testing.manifests import Manifest, node, pod, priority_class
from support.objects.memory_clusters import MemoryCluster
from support.objects.volumes import (
    DRIVER,
    attachment,
    claim,
    disk,
    gang,
    host,
    limit,
    local_class,
    storage_class,
    user,
    volume,
    with_metadata,
)

OLD_ZONE = "failure-domain.beta.kubernetes.io/zone"

requirements = st.builds(
    Requirement,
    st.sampled_from([ZONE, HOSTNAME]),
    st.sampled_from(["In", "NotIn", "Exists", "DoesNotExist"]),
    st.lists(st.sampled_from(["a", "b", "a1", "b1"]), max_size=2).map(tuple),
)
terms = st.builds(
    SelectorTerm, st.lists(requirements, max_size=2).map(tuple), st.just(()) | st.tuples(requirements)
)


def nodes_of(*manifests: Manifest) -> dict[str, str | None]:
    return {each.name: each.node for each in MemoryCluster(*manifests).settle().state.pods.values()}


@given(st.lists(st.none() | st.lists(terms, max_size=2).map(tuple), max_size=4))
def test_volume_node_affinity_index_matches_check_of_each_affinity(affinities: list[Reach]) -> None:
    columns = NodeColumns(map(node_facts, [host("a1"), host("a2"), host("b1"), node("bare")]))
    index = NodeAffinityIndex((affinity, number) for number, affinity in enumerate(affinities))
    for facts, reached in zip(columns.facts, nodes_reaching_any_volume(affinities, columns), strict=True):
        expected = [
            number for number, each in enumerate(affinities) if node_matches_terms(each, facts.labels)
        ]
        assert (
            sorted(number for found in index.item_groups_for_node(facts.labels) for number in found)
            == expected
        )
        assert reached == bool(expected)


places = st.sampled_from(["", "a", "b", "a1", "b2"])


@given(
    free=st.lists(places, max_size=3),
    bound=places,
    of=st.sampled_from(["local", "only-b"]),
    claims=st.lists(st.sampled_from("xyz"), min_size=2, max_size=3),
)
def test_cached_bulk_volume_filter_results_match_per_node_check(
    free: list[str], bound: str, of: str, claims: list[str]
) -> None:
    cluster = MemoryCluster(*map(host, ["a1", "a2", "b1", "b2", "b3"]), limit("b1", 2), *disk("own", bound))
    cluster.apply([local_class(), storage_class("only-b", zones="b"), *(claim(name, of) for name in "xyz")])
    cluster.apply([volume(f"v{number}", of, at=at) for number, at in enumerate(free)])
    cluster.settle().apply([user(f"p{number}", "own", name) for number, name in enumerate(claims)])
    usage = node_usage_for(cluster.state, list(cluster.state.pods.values())).claims
    assert usage is not None
    for key in cluster.state.pods:
        answers = usage.pre_filter(key)
        assert isinstance(answers, dict)
        refused = np.any(
            [each.verdict(np.full(5, fill_value=True)).refused_nodes for each in answers.values()], axis=0
        )
        assert (~refused).tolist() == [usage.fits(key, row) for row in range(5)]
        if not refused.all():
            usage.reserve(key, int(refused.argmin()))


@pytest.mark.parametrize(
    ("of_volume", "of_node", "fits"),
    [
        pytest.param({OLD_ZONE: "a"}, {ZONE: "a"}, True, id="old key on the volume"),
        pytest.param({ZONE: "a"}, {OLD_ZONE: "a"}, False, id="old key on the node"),
        pytest.param({ZONE: "a"}, {}, True, id="node without zone"),
        pytest.param({ZONE: "a", REGION: "r"}, {ZONE: "a"}, False, id="node without region"),
    ],
)
def test_volume_zone_filter_handles_legacy_and_missing_topology_labels(
    of_volume: dict[str, str], of_node: dict[str, str], *, fits: bool
) -> None:
    labelled = with_metadata(volume("v"), labels=of_volume)
    assert bool(nodes_of(node("n", labels=of_node), labelled, claim("x"), user("p", "x"))["p"]) == fits


@pytest.mark.parametrize(
    ("source", "one", "difference", "fits"),
    [
        ("gcePersistentDisk", {"pdName": "d", "readOnly": True}, {}, True),
        ("gcePersistentDisk", {"pdName": "d", "readOnly": True}, {"readOnly": False}, False),
        ("awsElasticBlockStore", {"volumeID": "d", "readOnly": True}, {}, False),
        ("rbd", {"image": "i", "monitors": ["a", "b"]}, {"monitors": ["b", "c"]}, False),
        ("rbd", {"image": "i", "monitors": ["a"]}, {"pool": "other"}, True),
    ],
)
def test_pods_with_conflicting_inline_disks_cannot_share_a_node(
    source: str, one: Manifest, difference: Manifest, *, fits: bool
) -> None:
    old = pod("old", node="n", volumes=[{"name": "d", source: one}])
    assert (
        bool(nodes_of(node("n"), old, pod("p", volumes=[{"name": "d", source: one | difference}]))["p"])
        == fits
    )


@pytest.mark.parametrize(
    ("classes", "sources", "expected"),
    [
        pytest.param("aa", [("v", 20), ("w", 80)], 80, id="volumes add up"),
        pytest.param("aa", [(None, 50), (None, 50)], 60, id="new volumes share a capacity"),
        pytest.param("ab", [("v", 20), ("w", 40)], 63, id="mean of classes"),
        pytest.param("ab", [("v", 20), (None, 1000)], 50, id="only existing volumes count"),
        pytest.param("a", [(None, 0)], 0, id="no capacity"),
    ],
)
def test_capacity_score_averages_volume_utilization_per_storage_class(
    classes: str, sources: list[tuple[str | None, int]], expected: int
) -> None:
    claims = [DelayedClaim(parse_volume_claim("default/x", claim("x", name)).request) for name in classes]
    assert capacity_score(claims, [VolumeOffer(name, size * 2**30) for name, size in sources]) == expected


def test_volume_taken_by_one_member_is_unavailable_to_the_next() -> None:
    volumes = [local_class(), volume("v", "local", at="a"), volume("w", "local", at="b")]
    placed = nodes_of(
        *map(host, ["a1", "a2", "b1"]),
        *volumes,
        claim("x", "local"),
        claim("y", "local"),
        *gang("x", "y", cpu="1"),
    )
    assert placed == {"g-0": "a1", "g-1": "b1"}


def test_members_sharing_claim_must_all_fit_where_its_matched_volume_is() -> None:
    placed = nodes_of(
        host("a1"),
        host("b1"),
        storage_class("s"),
        volume("v", "s", at="a"),
        claim("x", "s"),
        *gang("x", "x", cpu="5"),
    )
    assert placed == {"g-0": None, "g-1": None}


def test_volumes_with_same_csi_handle_count_once_toward_attach_limit() -> None:
    twin = [volume("twin", csi={"driver": DRIVER, "volumeHandle": "pv-x"}), claim("y", volumeName="twin")]
    assert nodes_of(host("a1"), limit("a1", 1), *disk("x"), *twin, *gang("x", "y"))["g-1"] == "a1"


@pytest.mark.parametrize(
    ("name", "on", "fits"),
    [
        pytest.param("unused", "a1", False, id="no Pod uses it"),
        pytest.param("used", "a1", True, id="a Pod there uses it"),
        pytest.param("unused", "b1", True, id="another node"),
        pytest.param("gone", "a1", True, id="no such volume"),
    ],
)
def test_volume_attachment_counts_toward_attach_limit_until_deleted(
    name: str, on: str, *, fits: bool
) -> None:
    cluster = MemoryCluster(host("a1"), limit("a1", 2), *disk("used"), *disk("unused"), *disk("x"))
    cluster.apply([attachment(name, on), user("old", "used", node="a1"), user("p", "x")])
    assert bool(cluster.settle().state.pods["default/p"].node) == fits
    cluster.delete("VolumeAttachment", f"csi-{name}")
    assert cluster.settle().state.pods["default/p"].node == "a1"


def test_a_single_pod_evicts_the_user_of_its_read_write_once_pod_claim() -> None:
    pods = [user("low", "x", node="b1"), priority_class("high", 9), user("p", "x", priorityClassName="high")]
    assert nodes_of(host("a1"), host("b1"), *disk("x", accessModes=["ReadWriteOncePod"]), *pods) == {
        "p": "b1"
    }


def test_pod_is_rescheduled_if_its_claim_binds_volume_in_another_zone() -> None:
    cluster = MemoryCluster(
        host("a1"), host("b1"), storage_class("s", "broken.io"), claim("x", "s"), user("p", "x")
    ).settle()
    assert cluster.state.pods["default/p"].node == "a1"
    cluster.apply([volume("v", "s", at="b", claimRef={"namespace": "default", "name": "x"})])
    assert cluster.settle().state.pods["default/p"].node == "b1"


def test_preemption_deletes_victim_still_waiting_for_its_volume() -> None:
    cluster = MemoryCluster(
        host("a1"), storage_class("s", "broken.io"), claim("x", "s"), user("low", "x", cpu="8")
    )
    cluster.settle().apply([priority_class("high", 9), pod("p", cpu="8", priorityClassName="high")])
    assert list(cluster.settle().state.pods) == ["default/p"]
