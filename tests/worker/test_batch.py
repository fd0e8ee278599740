"""A batch under construction: each object sees those before it, and nothing is done twice."""

from typing import Any

import pytest

from ganger.domain import events as ev
from ganger.domain.errors import Invalid, NotFound, Refused
from ganger.domain.kube.kinds import kind_named
from ganger.worker.batch import Batch
from support.objects.build import Manifest, composite, group, node, pod
from support.objects.memory_clusters import MemoryCluster
from support.objects.strategies import priority_class


def kinds_of(payloads: list[ev.Payload]) -> list[str]:
    return [type(payload).__name__ for payload in payloads]


OF_A_WORKLOAD = {"workloadRef": {"workloadName": "w", "templateName": "t"}}


def test_priority_class_applies_to_later_pods_of_same_batch() -> None:
    batch = MemoryCluster()._new_batch()
    with pytest.raises(Refused):
        batch.apply(pod("a", priorityClassName="high"), namespace=None)
    batch.apply(priority_class("high", 9), namespace=None)
    made = batch.apply(pod("a", priorityClassName="high"), namespace=None).object
    assert made is not None
    assert made["spec"]["priority"] == 9
    batch.delete(kind_named("priorityclass"), "high")
    with pytest.raises(Refused):
        batch.apply(pod("b", priorityClassName="high"), namespace=None)


def test_applying_unchanged_object_adds_no_event() -> None:
    cluster = MemoryCluster(node("n"), pod("a"), group("g", 2))
    batch = cluster._new_batch()
    outcomes = [batch.apply(manifest, namespace=None) for manifest in (node("n"), pod("a"), group("g", 2))]
    assert [outcome.change for outcome in outcomes] == ["unchanged"] * 3
    assert batch.payloads == []


def test_object_applied_twice_in_one_batch_is_created_then_configured() -> None:
    batch = MemoryCluster()._new_batch()
    assert batch.apply(group("g", 2), namespace=None).change == "created"
    assert batch.apply(group("g", 3), namespace=None).change == "configured"
    assert batch.apply(group("g", 3), namespace=None).change == "unchanged"
    assert kinds_of(batch.payloads) == ["PodGroupAdded", "PodGroupUpdated"]


def test_rolling_back_to_mark_undoes_later_changes_of_batch() -> None:
    batch = MemoryCluster()._new_batch()
    batch.apply(node("n"), namespace=None)
    mark = batch.savepoint()
    batch.apply(pod("a", node="n"), namespace=None)
    batch.delete(kind_named("node"), "n")
    batch.roll_back_to(mark)
    assert kinds_of(batch.payloads) == ["NodeAdded"]
    assert batch.get("Node", "n") is not None
    assert batch.get("Pod", "default/a") is None


def test_stored_pod_includes_node_status_and_deletion_timestamp() -> None:
    cluster = (
        MemoryCluster(node("n"), pod("a", terminationGracePeriodSeconds=9))
        .decide()
        .run_kubelet_and_controllers()
    )
    cluster.delete("Pod", "default/a")
    stored = cluster.stored("Pod", "default/a")
    assert stored is not None
    assert stored["spec"]["nodeName"] == "n"
    assert stored["status"]["phase"] == "Running"
    assert stored["status"]["startTime"] == "2026-01-01T00:00:00Z"
    assert stored["metadata"]["deletionTimestamp"] == "2026-01-01T00:00:09Z"
    assert stored["metadata"]["deletionGracePeriodSeconds"] == 9
    assert "resourceVersion" not in stored["metadata"]


def test_resource_version_is_log_position_until_batch_changes_object() -> None:
    cluster = MemoryCluster(node("n"), group("g", 2))
    batch = cluster._new_batch()
    assert batch.resource_version("PodGroup", "default/g") == "2"
    assert batch.resource_version("PodGroup", "default/x") is None
    batch.apply(group("g", 3), namespace=None)
    assert batch.resource_version("PodGroup", "default/g") is None


def test_a_pod_event_carries_group_and_node() -> None:
    cluster = MemoryCluster(
        node("n"), group("g", 1), pod("g-0", group="g", terminationGracePeriodSeconds=9)
    ).decide()
    cluster.delete("Pod", "default/g-0")
    marked = cluster.events[-1].payload
    assert isinstance(marked, ev.PodUpdated)
    assert (marked.group, marked.node) == ("default/g", "n")
    assert marked.deletion == ev.Deletion(at=cluster.now, grace=9)


# Protection


@pytest.mark.parametrize(
    ("members", "change"),
    [
        pytest.param([], "deleted", id="nobody"),
        pytest.param([pod("a", group="g")], "terminating", id="a waiting member"),
        pytest.param([pod("a", group="g", node="n")], "terminating", id="a running member"),
        pytest.param(
            [pod("a", group="g", schedulerName="other")], "terminating", id="another scheduler's member"
        ),
        pytest.param(
            [{**pod("a", group="g", node="n"), "status": {"phase": "Failed"}}],
            "deleted",
            id="an ended member",
        ),
        pytest.param([pod("a", group="h"), pod("b")], "deleted", id="members of others"),
        pytest.param([pod("a", group="g", namespace="prod")], "deleted", id="a member elsewhere"),
    ],
)
@pytest.mark.parametrize("together", [True, False], ids=["same batch", "before"])
def test_deleted_group_stays_terminating_while_it_has_unfinished_pods(
    members: list[Manifest], change: str, together: bool
) -> None:
    cluster = MemoryCluster(group("g", 1))
    if together:
        batch = cluster._new_batch()
        for member in members:
            batch.apply(member, namespace=None)
    else:
        cluster.apply(members)
        batch = cluster._new_batch()
    assert batch.delete(kind_named("podgroup"), "default/g").change == change


def test_deleting_last_pod_removes_its_terminating_group() -> None:
    cluster = MemoryCluster(group("g", 2), pod("a", group="g"), pod("b", group="g"))
    cluster.delete("PodGroup", "default/g")
    cluster.delete("Pod", "default/a")
    assert "default/g" in cluster.state.groups
    cluster.delete("Pod", "default/b")
    assert kinds_of([event.payload for event in cluster.events[-2:]]) == ["PodDeleted", "PodGroupDeleted"]


def test_deleting_group_and_its_pods_in_one_batch_removes_group() -> None:
    cluster = MemoryCluster(group("g", 2), pod("a", group="g"))
    batch = cluster._new_batch()
    batch.delete(kind_named("podgroup"), "default/g")
    batch.delete(kind_named("pod"), "default/a")
    assert kinds_of(batch.payloads) == ["PodGroupUpdated", "PodDeleted", "PodGroupDeleted"]
    with pytest.raises(NotFound):
        batch.delete(kind_named("podgroup"), "default/g")


def test_terminating_composite_is_removed_with_its_last_child() -> None:
    child = group("g", 1, parentCompositePodGroupName="tree", **OF_A_WORKLOAD)
    cluster = MemoryCluster(composite("tree"), child)
    cluster.delete("CompositePodGroup", "default/tree")
    assert cluster.state.composites["default/tree"].deletion is not None
    cluster.delete("PodGroup", "default/g")
    assert cluster.state.composites == {}
    assert kinds_of([event.payload for event in cluster.events[-2:]]) == [
        "PodGroupDeleted",
        "CompositePodGroupDeleted",
    ]


def test_composites_in_parent_cycle_do_not_block_each_others_deletion() -> None:
    def under(parent: str) -> dict[str, Any]:
        return {"parentCompositePodGroupName": parent, **OF_A_WORKLOAD}

    cluster = MemoryCluster(composite("hen"), group("chick", 1, **under("hen")))
    assert cluster.delete("CompositePodGroup", "default/hen").change == "terminating"
    cluster.delete("PodGroup", "default/chick")
    cluster.apply([composite("own", **under("own")), composite("hen", **under("egg"))])
    cluster.apply([composite("egg", **under("hen")), group("chick", 1, **under("hen"))])
    assert cluster.delete("CompositePodGroup", "default/own").change == "deleted"
    assert cluster.delete("CompositePodGroup", "default/hen").change == "terminating"
    assert cluster.delete("CompositePodGroup", "default/egg").change == "deleted"
    cluster.delete("PodGroup", "default/chick")
    assert cluster.state.composites == {}


def test_invalid_object_in_batch_raises_and_nothing_is_applied() -> None:
    cluster = MemoryCluster()
    before = len(cluster.events)
    with pytest.raises(Invalid):
        cluster.apply([node("n"), group("g", 0)])
    assert len(cluster.events) == before
    assert cluster.state.node_records == {}


def test_created_object_gets_timestamp_and_uid_from_its_batch() -> None:
    batch = Batch(MemoryCluster().state, lambda _: {}, now=5_000_000, new_uid=lambda: "u-1")
    made = batch.create(pod("a"), namespace=None).object
    assert made is not None
    assert (made["metadata"]["uid"], made["metadata"]["creationTimestamp"]) == ("u-1", "1970-01-01T00:00:05Z")
