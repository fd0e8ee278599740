"""Deletion: which objects are removed at once, which stay terminating, and until when."""

from typing import Any

import pytest

from ganger.domain.errors import AlreadyExists, Forbidden, Invalid, NotFound
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.kube.times import SECOND
from ganger.interpreting.admission.deletion import finish_group_deletion, finish_pod_deletion
from support.objects.worlds import BORN, NOW, Manifest, Objects, a_class, a_composite, a_group, a_node, a_pod

HOLD = "example.com/hold"
MEMBER = {"schedulingGroup": {"podGroupName": "g"}}
REFERENCE = {"workloadRef": {"workloadName": "w", "templateName": "t"}}


def finalized(manifest: Manifest, *finalizers: str) -> Manifest:
    return {**manifest, "metadata": {**manifest["metadata"], "finalizers": list(finalizers)}}


def metadata_of(world: Objects, kind: str, key: str) -> Manifest:
    found = world.get(kind, key)
    assert found is not None
    metadata: Manifest = found["metadata"]
    return metadata


class TestPods:
    @pytest.mark.parametrize(
        "manifest",
        [
            pytest.param(a_pod(), id="pending"),
            pytest.param({**a_pod(nodeName="n1"), "status": {"phase": "Succeeded"}}, id="ended"),
            pytest.param(a_pod(nodeName="n1", terminationGracePeriodSeconds=0), id="without grace"),
        ],
    )
    def test_unbound_ended_or_zero_grace_pod_is_removed_at_once(self, manifest: Manifest) -> None:
        world = Objects(manifest)
        assert world.delete("pod", "default/p").object is None
        assert world.get("Pod", "default/p") is None

    @pytest.mark.parametrize(
        ("spec", "asked", "grace", "until"),
        [
            ({}, None, 30, "2026-01-01T00:00:30Z"),
            ({"terminationGracePeriodSeconds": 5}, None, 5, "2026-01-01T00:00:05Z"),
            ({"terminationGracePeriodSeconds": 5}, 60, 60, "2026-01-01T00:01:00Z"),
            ({"terminationGracePeriodSeconds": -3}, None, 1, "2026-01-01T00:00:01Z"),
            ({}, -3, 1, "2026-01-01T00:00:01Z"),
        ],
    )
    def test_deleting_a_bound_pod_sets_grace_period_and_deletion_timestamp(
        self, spec: Any, asked: int | None, grace: int, until: str
    ) -> None:
        world = Objects(a_pod(nodeName="n1", **spec))
        removal = world.delete("pod", "default/p", grace=asked)
        assert (removal.grace, removal.changed) == (grace, True)
        metadata = metadata_of(world, "Pod", "default/p")
        assert metadata["deletionTimestamp"] == until
        assert metadata["deletionGracePeriodSeconds"] == grace
        assert metadata["generation"] == 2

    def test_bound_pod_deleted_with_grace_0_is_removed_at_once(self) -> None:
        assert Objects(a_pod(nodeName="n1")).delete("pod", "default/p", grace=0).object is None

    def test_terminating_pod_is_removed_when_the_kubelet_is_done(self) -> None:
        world = Objects(a_pod(nodeName="n1"))
        world.delete("pod", "default/p")
        assert finish_pod_deletion(world, "default/p").object is None

    def test_terminated_pod_stays_until_its_finalizers_are_removed(self) -> None:
        world = Objects(finalized(a_pod(nodeName="n1"), HOLD))
        world.delete("pod", "default/p")
        removal = finish_pod_deletion(world, "default/p")
        assert removal.object is not None
        assert removal.object["metadata"]["deletionGracePeriodSeconds"] == 0
        world.take(removal)
        assert not finish_pod_deletion(world, "default/p").changed
        assert world.apply(a_pod(nodeName="n1")).gone

    def test_second_delete_can_only_shorten_the_grace_period(self) -> None:
        world = Objects(a_pod(nodeName="n1"))
        world.delete("pod", "default/p")
        again = world.delete("pod", "default/p", now=NOW + 10 * SECOND)
        assert not again.changed
        assert metadata_of(world, "Pod", "default/p")["deletionTimestamp"] == "2026-01-01T00:00:30Z"
        shorter = world.delete("pod", "default/p", now=NOW + 10 * SECOND, grace=20)
        assert (shorter.changed, shorter.grace) == (True, 20)
        assert metadata_of(world, "Pod", "default/p")["deletionTimestamp"] == "2026-01-01T00:00:20Z"

    def test_terminating_pod_rejects_new_finalizers(self) -> None:
        world = Objects(a_pod(nodeName="n1"))
        world.delete("pod", "default/p")
        with pytest.raises(Invalid) as refused:
            world.apply(finalized(a_pod(nodeName="n1"), HOLD))
        assert str(refused.value) == (
            'Pod "p" is invalid: metadata.finalizers: Forbidden: no new finalizers can be added if the '
            'object is being deleted, found new finalizers []string{"example.com/hold"}'
        )

    def test_terminating_pod_cannot_be_created_again(self) -> None:
        world = Objects(a_pod(nodeName="n1"))
        world.delete("pod", "default/p")
        with pytest.raises(AlreadyExists) as refused:
            world.create(a_pod())
        assert str(refused.value) == 'object is being deleted: pods "p" already exists'


class TestTheLastFinalizer:
    """An update that removes the last finalizer of a terminating object deletes it."""

    def test_removing_last_finalizer_deletes_a_terminating_pending_pod(self) -> None:
        world = Objects(finalized(a_pod(), HOLD, "example.com/other"))
        world.delete("pod", "default/p")
        assert not world.apply(finalized(a_pod(), HOLD)).gone
        assert world.apply(a_pod()).gone
        assert world.get("Pod", "default/p") is None

    def test_removing_last_finalizer_deletes_a_pod_created_as_terminating(self) -> None:
        dying = finalized(a_pod(), HOLD)
        dying["metadata"] |= {"deletionTimestamp": BORN, "deletionGracePeriodSeconds": 30}
        world = Objects(dying)
        assert not world.apply(dying).gone
        assert world.apply(a_pod()).gone

    def test_removing_last_finalizer_does_not_cut_the_grace_period_short(self) -> None:
        world = Objects(finalized(a_pod(nodeName="n1"), HOLD))
        world.delete("pod", "default/p")
        assert not world.apply(a_pod(nodeName="n1")).gone
        assert world.apply({**a_pod(nodeName="n1"), "status": {"phase": "Failed"}}).gone

    def test_removing_last_finalizer_does_not_delete_a_live_object(self) -> None:
        assert not Objects(finalized(a_pod(), HOLD)).apply(a_pod()).gone


class TestGroups:
    def test_podgroup_without_members_is_removed_at_once(self) -> None:
        assert Objects(a_group()).delete("podgroup", "default/g").object is None

    def test_podgroup_with_only_ended_members_is_removed_at_once(self) -> None:
        world = Objects(a_group(), {**a_pod(**MEMBER), "status": {"phase": "Failed"}})
        assert world.delete("podgroup", "default/g").object is None

    @pytest.mark.parametrize("spec", [{}, {"nodeName": "n1"}], ids=["pending", "running"])
    def test_deleted_podgroup_stays_while_members_are_active(self, spec: Manifest) -> None:
        world = Objects(a_group(), a_pod(**MEMBER, **spec))
        world.delete("podgroup", "default/g")
        assert metadata_of(world, "PodGroup", "default/g")["deletionTimestamp"] == BORN
        assert finish_group_deletion(world, POD_GROUP, "default/g") is None
        assert not world.delete("podgroup", "default/g").changed
        world.apply({**a_pod(**MEMBER, **spec), "status": {"phase": "Succeeded"}})
        removal = finish_group_deletion(world, POD_GROUP, "default/g")
        assert removal is not None
        assert removal.object is None

    def test_protection_is_not_released_for_a_live_or_missing_podgroup(self) -> None:
        assert finish_group_deletion(Objects(a_group()), POD_GROUP, "default/g") is None
        assert finish_group_deletion(Objects(), POD_GROUP, "default/g") is None

    def test_deleted_podgroup_stays_until_other_finalizers_are_removed(self) -> None:
        world = Objects(finalized(a_group(), HOLD), a_pod(**MEMBER))
        world.delete("podgroup", "default/g")
        world.delete("pod", "default/p")
        removal = finish_group_deletion(world, POD_GROUP, "default/g")
        assert removal is not None
        assert removal.object is not None
        assert removal.object["metadata"]["finalizers"] == [HOLD]
        world.take(removal)
        assert finish_group_deletion(world, POD_GROUP, "default/g") is None
        assert world.apply(a_group()).gone

    def test_pod_in_another_namespace_does_not_block_podgroup_deletion(self) -> None:
        elsewhere = a_pod(**MEMBER)
        elsewhere["metadata"]["namespace"] = "team"
        assert Objects(a_group(), elsewhere).delete("podgroup", "default/g").object is None


class TestComposites:
    def test_composite_group_without_children_is_removed_at_once(self) -> None:
        assert Objects(a_composite()).delete("cpg", "default/c").object is None

    def test_deleted_composite_group_stays_while_it_has_children(self) -> None:
        world = Objects(a_composite(), a_group(parentCompositePodGroupName="c", **REFERENCE))
        world.delete("cpg", "default/c")
        assert metadata_of(world, "CompositePodGroup", "default/c")["deletionTimestamp"] == BORN
        assert finish_group_deletion(world, COMPOSITE_POD_GROUP, "default/c") is None
        labelled = a_composite()
        labelled["metadata"]["labels"] = {"a": "b"}
        assert not world.apply(labelled).gone
        world.delete("podgroup", "default/g")
        removal = finish_group_deletion(world, COMPOSITE_POD_GROUP, "default/c")
        assert removal is not None
        assert removal.object is None


def test_deleted_nodes_and_priority_classes_are_removed_at_once() -> None:
    world = Objects(a_node(), a_class())
    assert world.delete("node", "n1").object is None
    assert world.delete("priorityclass", "x").object is None


def test_deleting_a_missing_object_raises_not_found() -> None:
    with pytest.raises(NotFound) as refused:
        Objects().delete("podgroup", "default/missing")
    assert str(refused.value) == 'podgroups.scheduling.k8s.io "missing" not found'


def test_deleting_a_system_priority_class_is_forbidden() -> None:
    with pytest.raises(Forbidden, match="this is a system priority class and cannot be deleted"):
        Objects().delete("pc", "system-node-critical")
