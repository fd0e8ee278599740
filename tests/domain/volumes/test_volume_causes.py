"""`why` names the claim, the volume and the place that keep a Pod off nodes."""

import pytest

from ganger.domain.volumes.facts import SELECTED_NODE
from ganger.domain.volumes.topology import ZONE
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.testing.manifests import Manifest, group, pod, priority_class, topology_constraint
from support.objects.memory_clusters import MemoryCluster
from support.objects.volumes import (
    DRIVER,
    claim,
    disk,
    gang,
    host,
    limit,
    local_class,
    storage,
    storage_class,
    user,
    volume,
    with_metadata,
)
from support.questions.analysis import analysis_of

ONE_POD = ["ReadWriteOncePod"]
ISCSI = [{"name": "d", "iscsi": {"iqn": "iqn.2001-04.com.example:d", "targetPortal": "10.0.0.1", "lun": 0}}]
P = user("p", "x")

CASES: dict[str, list[Manifest]] = {
    "x does not exist in namespace default": [P],
    "StorageClass fast does not exist; PersistentVolumeClaim x": [claim("x", "fast"), P],
    "its volume v does not exist": [claim("x", volumeName="v"), P],
    "its volume v is too small": [claim("x", volumeName="v"), volume("v", size=1), P],
    "broken.io (StorageClass s) has created no volume": [
        storage_class("s", "broken.io", delayed=False),
        claim("x", "s"),
        P,
    ],
    "(PersistentVolumeClaim x, volume pv-x) is in zone a, where no node has 4 nvidia.com/gpu free": [
        *disk("x", "a"),
        *gang("x", "x", gpu=4),
    ],
    "is on node a1, where only 1 such Pod fits": [*disk("x", "a1"), *gang("x", "x", gpu=2)],
    "is in zone c, and the cluster has no node there": [
        with_metadata(volume("v"), labels={ZONE: "c"}),
        claim("x"),
        P,
    ],
    "is in zone c, but c1 is cordoned": [host("c1", unschedulable=True), *disk("x", "c"), P],
    "no node can reach all its volumes": [*disk("x", "a"), *disk("y", "b"), user("p", "x", "y")],
    "can get a volume of StorageClass s only in zones c, d": [
        storage_class("s", zones="cd"),
        claim("x", "s"),
        P,
    ],
    "allows only node gone": [
        storage_class("s"),
        with_metadata(claim("x", "s"), annotations={SELECTED_NODE: "gone"}),
        P,
    ],
    "no volume matches; volume v has another volumeMode": [
        local_class(),
        volume("v", "local", volumeMode="Block"),
        claim("x", "local"),
        P,
    ],
    "y matches only 1 free volume (v)": [
        local_class(),
        volume("v", "local"),
        claim("x", "local"),
        claim("y", "local"),
        *gang("x", "y"),
    ],
    "all 2 members with it must fit on the node of the first one": [
        storage_class("s"),
        claim("x", "s"),
        *gang("x", "x", cpu="5"),
    ],
    "requests 10 GiB, but StorageClass s can provide only 5 GiB on a1": [
        storage_class("s"),
        storage("CSIDriver", DRIVER, spec={"storageCapacity": True}),
        storage(
            "CSIStorageCapacity",
            "c",
            storageClassName="s",
            nodeTopology={},
            capacity="1Ti",
            maximumVolumeSize="5Gi",
        ),
        claim("x", "s"),
        P,
    ],
    "x is ReadWriteOncePod, and Pod default/old on b1 uses it": [
        *disk("x", accessModes=ONE_POD),
        user("old", "x", node="b1"),
        P,
    ],
    "x is ReadWriteOncePod, but 2 members use it": [*disk("x", accessModes=ONE_POD), *gang("x", "x")],
    "cannot share a node with Pod default/old": [
        pod("old", node="b1", volumes=ISCSI),
        pod("p", gpu=4, volumes=ISCSI),
    ],
    f"a1 can attach 1 volume of {DRIVER} and has 1, but it needs 1 more": [
        limit("a1", 1),
        *disk("x", "a"),
        *disk("y"),
        user("old", "y", node="a1"),
        P,
    ],
    f"needs the CSI driver {DRIVER}, which a1 does not have": [
        storage("CSIDriver", DRIVER, spec={"preventPodSchedulingIfMissing": True}),
        *disk("x"),
        P,
    ],
    "volume pv-y) is in zone b": [
        *disk("x", "a"),
        *disk("y", "b"),
        group("g", 2, **topology_constraint(ZONE)),
        *gang("x", "y")[1:],
    ],
}


@pytest.mark.parametrize("expected", CASES)
def test_why_cause_names_claim_volume_or_driver_that_blocks_pod(expected: str) -> None:
    cluster = MemoryCluster(host("a1", gpu=2), host("b1", gpu=8), *CASES[expected]).settle()
    cause = analysis_of(cluster, "PodGroup/default/g" if cluster.state.groups else "Pod/default/p").cause
    assert cause is not None
    assert expected in cause.text
    assert cause.kind is (CauseKind.TOPOLOGY if cause.topology_key else CauseKind.VOLUMES)


def test_cause_is_resources_not_volumes_if_no_node_has_enough_cpu() -> None:
    cluster = MemoryCluster(host("a1"), host("b1"), *disk("x", "a"), user("p", "x", cpu="9")).settle()
    cause = analysis_of(cluster, "Pod/default/p").cause
    assert cause is not None
    assert cause.kind is CauseKind.RESOURCES


def test_gang_does_not_preempt_user_of_its_read_write_once_pod_claim() -> None:
    cluster = MemoryCluster(
        host("a1"),
        priority_class("high", 9),
        *disk("x", accessModes=ONE_POD),
        user("low", "x", node="a1"),
        group("g", 1, priorityClassName="high"),
        user("p", "x", group="g", priorityClassName="high"),
    ).settle()
    cause = analysis_of(cluster, "PodGroup/default/g").cause
    assert cause is not None
    assert "Kubernetes does not evict a Pod to free such a claim for a group" in cause.text
    cluster.delete("Pod", "default/low")
    assert cluster.settle().state.pods["default/p"].node == "a1"


@pytest.mark.parametrize(
    ("others", "note"),
    [
        ([user("p", "x")], "is not bound: its StorageClass s does not exist; used by Pod default/p"),
        ([storage_class("s")], "is not bound: it waits until a node is chosen for a Pod which uses it"),
        ([storage_class("s"), user("p", "x")], "is bound to volume pvc-x; used by Pod default/p"),
    ],
)
def test_why_of_pvc_reports_its_binding_state_and_the_pods_using_it(
    others: list[Manifest], note: str
) -> None:
    cluster = MemoryCluster(host("a1"), claim("x", "s"), *others).settle()
    assert analysis_of(cluster, "PersistentVolumeClaim/default/x").note == f"it {note}"
