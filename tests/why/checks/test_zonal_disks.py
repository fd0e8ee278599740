"""An autoscaler may add a node in the zone of a Pod's disks."""

import json
import re

import pytest

from ganger.domain.volumes.topology import ZONE
from support.commands.cli_world import Ganger
from support.objects.build import node
from support.objects.node_groups import group, objects_of, status, with_refusal
from support.objects.volumes import claim, disk, host, storage_class, user, volume, with_metadata
from support.questions.asking import answer


def status_of(name):
    return next(each for each in objects_of(name) if each["kind"] == "ConfigMap")


STATUS = status_of("first-seconds")


def node_pool(zones, name="all", **fields):
    requirements = [{"key": ZONE, "operator": "In", "values": list(zones)}]
    spec = {"template": {"spec": {"requirements": requirements}}, **fields}
    return {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": name}, "spec": spec}


@pytest.fixture
def whatif(tmp_path, capsys, monkeypatch):
    def run(autoscaler, places, mode="ReadWriteOnce", members=1, **fields):
        """Ask about a Pod or Job with a disk in each of `places`. The only usable node is in zone a."""
        objects = [each for each in objects_of("first-seconds") if each["kind"] == "Namespace"]
        objects += [host("a1"), host("d1"), user("busy", cpu="8", node="d1"), *filter(None, [autoscaler])]
        objects += [host("e1"), user("holder", "e", cpu="8", node="e1")]
        objects += [host("f1", unschedulable=True), host("g1", taints=[{"key": "k", "effect": "NoSchedule"}])]
        for place in places:
            its_volume, its_claim = disk(place, at=place, accessModes=[mode])
            bound = {"pv.kubernetes.io/bind-completed": "yes"}
            objects += [its_volume, with_metadata(its_claim, namespace="default", annotations=bound)]
        file = tmp_path / "cluster.json"
        file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        words = ("whatif", "--from", str(file), "-f", "-", "--require-start")
        new = user("new", *places, cpu="1", **fields)
        if members > 1:
            spec = {"parallelism": members, "template": {"spec": new["spec"] | {"restartPolicy": "Never"}}}
            new |= {"apiVersion": "batch/v1", "kind": "Job", "spec": spec}
        return Ganger(capsys, monkeypatch)(*words, stdin=json.dumps(new))

    return run


@pytest.mark.parametrize("zone", "bdf", ids=["empty zone", "full zone", "cordoned zone"])
@pytest.mark.parametrize("autoscaler", [STATUS, node_pool("abdf")], ids=["Cluster Autoscaler", "Karpenter"])
def test_whatif_cannot_tell_if_a_node_may_come_in_the_zone_of_the_disk(whatif, autoscaler, zone):
    result = whatif(autoscaler, [zone])
    assert result.code == 2
    assert "may add nodes" in result.unwrapped


@pytest.mark.slow(one_in=8)
@pytest.mark.parametrize(
    ("autoscaler", "places", "fields"),
    [
        pytest.param(None, ["b"], {}, id="no autoscaler"),
        pytest.param(node_pool("ac"), ["b"], {}, id="no pool in that zone"),
        pytest.param(STATUS, ["e"], {}, id="another Pod holds the disk"),
        pytest.param(STATUS, ["b"], {"members": 2}, id="members share the disk"),
        pytest.param(STATUS, ["g"], {}, id="taint"),
        pytest.param(STATUS, ["b1"], {}, id="local disk"),
        pytest.param(STATUS, ["b", "c"], {}, id="disks in two zones"),
        pytest.param(STATUS, ["b"], {"nodeSelector": {ZONE: "a"}}, id="selector for another zone"),
    ],
)
def test_disk_stays_the_cause_unless_a_new_node_is_the_cure(whatif, autoscaler, places, fields):
    result = whatif(autoscaler, places, **fields)
    assert result.code == 1
    disk_is_first = rf"(would not start:|Because) +its disk \(PersistentVolumeClaim {places[0]},"
    assert re.search(disk_is_first, result.unwrapped)
    assert "may add nodes" not in result.unwrapped


def test_unused_claim_for_one_pod_may_get_a_node(whatif):
    assert "may add nodes" in whatif(STATUS, ["b"], mode="ReadWriteOncePod").unwrapped


def test_disk_is_named_beside_a_group_that_cannot_grow(whatif):
    result = whatif(status_of("stockout"), ["b"])
    assert result.code == 1
    assert "Cluster Autoscaler cannot help because the last scale-up" in result.unwrapped
    assert "volume pv-b) is in zone b" in result.unwrapped


def bound_disk():
    term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["east-b"]}]}
    zonal = volume("pv", nodeAffinity={"required": {"nodeSelectorTerms": [term]}})
    bound = {"pv.kubernetes.io/bind-completed": "yes"}
    return [zonal, with_metadata(claim("data", volumeName="pv"), namespace="default", annotations=bound)]


def future_disk():
    return [
        storage_class("zonal", zones=["east-b"]),
        with_metadata(claim("data", "zonal"), namespace="default"),
    ]


def answer_in_full_zone(storage, *others):
    """Ask about a Pod that needs zone east-b, whose only node has a service. Zone east-a is free."""
    zones = {"near": "east-b", "far": "east-a"}
    nodes = [node(f"{name}-1", labels={ZONE: zone}) for name, zone in zones.items()]
    service = user("web", cpu="8", node="near-1", restartPolicy="Always") | {"status": {"phase": "Running"}}
    refusal = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    new = with_metadata(user("new", "data", cpu="1"), uid="new") | {"status": {"conditions": [refusal]}}
    return answer([*nodes, service, *storage, new, *others], "Pod/default/new")


def refusal_event(reasons):
    event = next(each for each in objects_of("typo") if each.get("reason") == "NotTriggerScaleUp")
    event["involvedObject"] = {"kind": "Pod", "namespace": "default", "name": "new", "uid": "new"}
    return with_refusal([with_metadata(event, namespace="default")], reasons)[0]


NO_REACH = "1 node(s) didn't match PersistentVolume's node affinity"
FULL = "max node group size reached"
RAISE_NEAR = "raise the maximum size of node group near"


@pytest.mark.parametrize("storage", [bound_disk(), future_disk()], ids=["bound", "allowedTopologies"])
@pytest.mark.parametrize(
    ("autoscaler", "remedy"),
    [
        pytest.param([status(group("near", 1, 1, 1), group("far", 1, 1, 9))], RAISE_NEAR, id="predicted"),
        pytest.param(
            [status(group("near", 1, 1, 1), group("far", 1, 1, 1)), refusal_event(f"2 {FULL}")],
            RAISE_NEAR,
            id="both groups are full",
        ),
        pytest.param(
            [status(group("near", 1, 1, 1), group("spot-east-a", 0, 0, 9, "Backoff"))],
            RAISE_NEAR,
            id="empty group with the name of another zone",
        ),
        pytest.param(
            [status(group("far", 1, 1, 9)), refusal_event(NO_REACH)],
            "add a node group in the zone of the volumes",
            id="no group in the zone",
        ),
        pytest.param(
            [status(group("far", 1, 1, 1)), refusal_event(f"1 {FULL}")],
            "add a node group in the zone of the volumes",
            id="only a full group elsewhere",
        ),
        pytest.param(
            [node_pool(["east-a"], "far"), node_pool(["east-b"], "near", limits={"cpu": "0"})],
            "raise spec.limits of NodePool near to at least 1 cpu, plus what its nodes reserve",
            id="NodePools",
        ),
    ],
)
def test_remedy_names_no_group_in_another_zone(storage, autoscaler, remedy):
    explanation = answer_in_full_zone(storage, *autoscaler)
    assert [each.change for each in explanation.would_help if each.kind == "scaleUp"] == [remedy]
