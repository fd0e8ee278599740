"""The simulated controllers of volumes and their claims."""

import pytest

from ganger.domain.volumes.facts import NO_PROVISIONER
from ganger.testing.manifests import pod
from ganger.worker.controllers.manager import ControllerManager
from support.objects.memory_clusters import MemoryCluster
from support.objects.volumes import (
    DRIVER,
    claim,
    disk,
    host,
    storage_class,
    user,
    volume,
    with_metadata,
)

SCRATCH = [{"name": "tmp-1", "ephemeral": {"volumeClaimTemplate": {"spec": claim("", "s")["spec"]}}}]


def bound(cluster: MemoryCluster) -> dict[str, str | None]:
    """The volume of each claim at rest. Controllers that start anew must find nothing to do then."""
    position = cluster.settle().state.position
    cluster.controllers = ControllerManager(cluster.state)
    assert cluster.settle().state.position == position
    claims = cluster.state.volumes.claims.items()
    return {
        key.removeprefix("default/"): each.volume if each.phase == "Bound" else None for key, each in claims
    }


@pytest.mark.parametrize(
    ("provisioner", "made"),
    [(DRIVER, "pvc-x"), ("rancher.io/local-path", "pvc-x"), ("broken.io", None), (NO_PROVISIONER, None)],
)
def test_only_known_provisioners_create_volumes(provisioner: str, made: str | None) -> None:
    cluster = MemoryCluster(claim("x", "s")).settle()
    cluster.apply([storage_class("s", provisioner, delayed=False)])
    assert bound(cluster) == {"x": made}


def test_claims_bind_smallest_existing_volume_before_provisioning() -> None:
    volumes = [storage_class("s", delayed=False), volume("large", "s", 30), volume("small", "s", 20)]
    cluster = MemoryCluster(*volumes, *(claim(name, "s") for name in "zyx"))
    assert bound(cluster) == {"z": "small", "y": "large", "x": "pvc-x"}


def test_an_immediate_volume_is_made_in_the_first_allowed_zone() -> None:
    cluster = MemoryCluster(
        host("a1"), host("b1"), storage_class("s", delayed=False, zones="ba"), claim("x", "s"), user("p", "x")
    )
    assert cluster.settle().state.pods["default/p"].node == "b1"


def test_claims_of_one_name_in_two_namespaces_get_a_volume_each() -> None:
    other = with_metadata(claim("x", "s"), namespace="kube-system")
    cluster = MemoryCluster(storage_class("s", delayed=False), claim("x", "s"), other)
    assert len(set(bound(cluster).values()) - {None}) == 2


def test_a_deleted_claim_and_its_volume_stay_while_a_pod_uses_them() -> None:
    cluster = MemoryCluster(host("a1"), *disk("x"), user("p", "x")).settle()
    cluster.delete("PersistentVolumeClaim", "default/x")
    cluster.delete("PersistentVolume", "pv-x")
    cluster.apply([user("late", "x")])
    assert bound(cluster) == {"x": "pv-x"}
    assert '"x" is being deleted' in str(cluster.state.pods["default/late"].condition)
    cluster.delete("Pod", "default/p")
    assert (bound(cluster), cluster.state.volumes.volumes) == ({}, {})


def test_a_released_volume_does_not_serve_a_new_claim_of_the_same_name() -> None:
    cluster = MemoryCluster(*disk("x")).settle()
    cluster.delete("PersistentVolumeClaim", "default/x")
    cluster.settle().apply([claim("x")])
    assert bound(cluster) == {"x": None}
    assert cluster.state.volumes.volumes["pv-x"].phase == "Released"


def test_applying_the_same_manifests_again_keeps_the_binding() -> None:
    cluster = MemoryCluster(volume("v"), claim("x")).settle()
    assert {each.change for each in cluster.apply([volume("v"), claim("x")])} == {"unchanged"}


def test_ephemeral_volume_is_created_and_deleted_with_its_pod() -> None:
    cluster = MemoryCluster(host("a1"), storage_class("s"), pod("p-0", volumes=SCRATCH))
    assert bound(cluster) == {"p-0-tmp-1": "pvc-p-0-tmp-1"}
    cluster.delete("Pod", "default/p-0", grace=0)
    cluster.apply([pod("p-0", volumes=SCRATCH)])
    assert cluster.settle().state.pods["default/p-0"].phase == "Running"
    cluster.delete("Pod", "default/p-0")
    assert (bound(cluster), cluster.state.volumes.volumes) == ({}, {})


def test_a_pod_does_not_take_over_a_claim_with_the_name_of_its_ephemeral_volume() -> None:
    cluster = MemoryCluster(host("a1"), storage_class("s"), claim("p-tmp-1", "s"), pod("p", volumes=SCRATCH))
    assert "(pod is not owner)" in str(cluster.settle().state.pods["default/p"].condition)
    cluster.delete("PersistentVolumeClaim", "default/p-tmp-1")
    assert bound(cluster) == {"p-tmp-1": "pvc-p-tmp-1"}


@pytest.mark.parametrize("exists", [True, False])
def test_a_claim_without_a_class_gets_a_later_default_class(exists: bool) -> None:
    plain = storage_class("s", delayed=False)
    cluster = MemoryCluster(*[plain] * exists, claim("x", storageClassName=None), claim("none")).settle()
    cluster.apply([with_metadata(plain, annotations={"storageclass.kubernetes.io/is-default-class": "true"})])
    assert bound(cluster) == {"x": "pvc-x", "none": None}


def test_a_pod_which_waits_for_its_volume_does_not_protect_the_claim() -> None:
    cluster = MemoryCluster(host("a1"), storage_class("s", "broken.io"), claim("x", "s"), user("p", "x"))
    cluster.settle().delete("PersistentVolumeClaim", "default/x")
    assert bound(cluster) == {}
    assert '"x" not found' in str(cluster.state.pods["default/p"].condition)
