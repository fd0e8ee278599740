"""An autoscaler may add a node in the zone of a Pod's disks."""

import json
import re

import pytest

from ganger.domain.volumes.topology import ZONE
from support.commands.cli_world import Ganger
from support.objects.node_groups import objects_of
from support.objects.volumes import disk, host, user, with_metadata


def status_of(name):
    return next(each for each in objects_of(name) if each["kind"] == "ConfigMap")


STATUS = status_of("first-seconds")


def node_pool(zones):
    requirements = [{"key": ZONE, "operator": "In", "values": list(zones)}]
    spec = {"template": {"spec": {"requirements": requirements}}}
    return {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "all"}, "spec": spec}


@pytest.fixture
def whatif(tmp_path, capsys, monkeypatch):
    def run(autoscaler, places, mode="ReadWriteOnce", members=1, **fields):
        """Ask about a Pod or Job with a disk in each of `places`. The only usable node is in zone a."""
        objects = [each for each in objects_of("first-seconds") if each["kind"] == "Namespace"]
        objects += [host("a1"), host("d1"), user("busy", cpu="8", node="d1"), *filter(None, [autoscaler])]
        objects += [host("e1"), user("holder", "e", cpu="8", node="e1")]
        objects += [host("f1", unschedulable=True), host("g1", taints=[{"key": "k", "effect": "NoSchedule"}])]
        for place in places:
            volume, claim = disk(place, at=place, accessModes=[mode])
            bound = {"pv.kubernetes.io/bind-completed": "yes"}
            objects += [volume, with_metadata(claim, namespace="default", annotations=bound)]
        file = tmp_path / "cluster.json"
        file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        words = ("whatif", "--from", str(file), "-f", "-", "--require-start")
        new = user("new", *places, cpu="1", **fields)
        if members > 1:
            spec = {"parallelism": members, "template": {"spec": new["spec"] | {"restartPolicy": "Never"}}}
            new |= {"apiVersion": "batch/v1", "kind": "Job", "spec": spec}
        return Ganger(capsys, monkeypatch)(*words, stdin=json.dumps(new))

    return run


@pytest.mark.parametrize("zone", "bd", ids=["empty zone", "full zone"])
@pytest.mark.parametrize("autoscaler", [STATUS, node_pool("abd")], ids=["Cluster Autoscaler", "Karpenter"])
def test_whatif_cannot_tell_if_a_node_may_come_in_the_zone_of_the_disk(whatif, autoscaler, zone):
    result = whatif(autoscaler, [zone])
    assert result.code == 2
    assert "may add nodes" in result.unwrapped


@pytest.mark.parametrize(
    ("autoscaler", "places", "fields"),
    [
        pytest.param(None, ["b"], {}, id="no autoscaler"),
        pytest.param(node_pool("ac"), ["b"], {}, id="no pool in that zone"),
        pytest.param(status_of("stockout"), ["b"], {}, id="no group can grow"),
        pytest.param(STATUS, ["e"], {}, id="another Pod holds the disk"),
        pytest.param(STATUS, ["b"], {"members": 2}, id="members share the disk"),
        pytest.param(STATUS, ["b"], {"mode": "ReadWriteOncePod"}, id="ReadWriteOncePod"),
        pytest.param(STATUS, ["f"], {}, id="cordon"),
        pytest.param(STATUS, ["g"], {}, id="taint"),
        pytest.param(STATUS, ["b1"], {}, id="local disk"),
        pytest.param(STATUS, ["b", "c"], {}, id="disks in two zones"),
        pytest.param(STATUS, ["b"], {"nodeSelector": {ZONE: "a"}}, id="selector for another zone"),
    ],
)
def test_disk_stays_the_cause_unless_a_new_node_is_the_cure(whatif, autoscaler, places, fields):
    result = whatif(autoscaler, places, **fields)
    assert result.code == 1
    assert re.search("Because +(no node reaches all its volumes: )?its disk", result.unwrapped)
    assert "may add nodes" not in result.unwrapped
