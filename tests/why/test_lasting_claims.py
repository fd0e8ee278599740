"""A job that lacks room for its disks or devices gets the cause that waiting does not lift."""

import json
from copy import deepcopy

import pytest

from ganger.interpreting.findings.finding import Outlook
from support.commands.cli_world import Ganger
from support.objects.build import group, pod
from support.paths import DATA
from support.questions.asking import answer, report

CLUSTERS = DATA / "saved_clusters" / "lasting_claims"


def why_tune(name, forks=0):
    return answer(report(name, CLUSTERS), "Job/asr/tune", forks=forks)


def test_job_waits_for_the_job_in_the_zone_of_its_disk():
    explanation = why_tune("busy-zone-of-volume", forks=20)
    assert explanation.outlook is Outlook.WAITING
    assert explanation.would_help[0].kind == "waitForJobs"
    assert "Job protein/old" in explanation.would_help[0].change


@pytest.mark.parametrize(
    ("name", "facts"),
    [
        ("small-zone-of-volume", ["needs 5 nodes", "there are only 4", "pv-corpus) is in zone east-a"]),
        (
            "node-without-slice",
            ["needs 3 nodes", "only 2 can be used", "h200-03 has no ResourceSlice of gpu.nvidia.com"],
        ),
    ],
)
def test_stuck_job_gets_its_lasting_cause(name, facts):
    explanation = why_tune(name)
    cause = explanation.findings[0].text
    assert explanation.outlook is Outlook.STUCK
    assert [each for each in facts if each not in cause] == []
    assert "protein/old" not in cause


def test_node_that_has_lost_a_device_is_named_within_a_topology_domain():
    objects = report("node-without-slice", CLUSTERS)
    short = deepcopy(next(each for each in objects if each["kind"] == "ResourceSlice"))
    short["metadata"] = {"name": "short"}
    short["spec"]["nodeName"] = short["spec"]["pool"]["name"] = "h200-03"
    short["spec"]["devices"].pop()
    for each in objects:
        if each["kind"] == "PodGroup":
            each["spec"]["schedulingConstraints"] = {"topology": [{"key": "pool"}]}
    cause = answer([*objects, short], "Job/asr/tune").findings[0].text
    assert "h200-03 has only 7 gpu.nvidia.com devices that it can use" in cause
    assert "protein/old" not in cause


def test_preemption_is_no_remedy_for_pods_that_share_a_disk_of_one_node():
    objects = report("busy-zone-of-volume", CLUSTERS)
    for each in objects:
        if each["kind"] in ("PersistentVolume", "PersistentVolumeClaim"):
            each["spec"]["accessModes"] = ["ReadWriteOnce"]
    driver = {"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": "fs.example.com"}}
    explanation = answer([*objects, driver | {"spec": {"attachRequired": True}}], "Job/asr/tune", forks=100)
    assert explanation.findings[0].code == "scheduling.sharedDisk"
    assert [each.change for each in explanation.would_help if each.proved and "preempts" in each.change] == []


def template_without_group(name):
    jobs = {each["metadata"]["name"]: each for each in report(name, CLUSTERS) if each["kind"] == "Job"}
    template = jobs["tune"]["spec"]["template"]
    del template["spec"]["schedulingGroup"]
    return template


@pytest.fixture
def whatif(capsys, monkeypatch, tmp_path):
    ganger = Ganger(capsys, monkeypatch)

    def submit(name, *objects):
        for each in objects:
            each["metadata"]["namespace"] = "asr"
        change = tmp_path / "change.json"
        change.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        result = ganger("whatif", "-f", str(change), "--from", str(CLUSTERS / name / "cluster.json.gz"))
        return " ".join(result.out.split())

    return submit


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("name", "headline"),
    [("busy-zone-of-volume", "start: it needs 4 nodes"), ("node-without-slice", "start: it needs 4 nodes")],
)
def test_headline_says_whether_it_counts_the_master_that_has_a_node(whatif, name, headline):
    assert headline in whatif(name, pytorch_job(template_without_group(name)))


@pytest.mark.slow
def test_headline_leaves_out_the_master_that_has_a_node_if_the_devices_cannot_be_counted(whatif):
    options = [{"name": name, "deviceClassName": "gpu.nvidia.com", "count": 8} for name in "ab"]
    either = {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaimTemplate",
        "metadata": {"name": "either"},
        "spec": {"spec": {"devices": {"requests": [{"name": "gpu", "firstAvailable": options}]}}},
    }
    template = template_without_group("node-without-slice")
    template["spec"]["resourceClaims"][0]["resourceClaimTemplateName"] = "either"
    said = whatif("node-without-slice", either, pytorch_job(template))
    assert "1 of the 3 Pods" in said
    assert "1 of 4 would be scheduled" in said


def pytorch_job(template):
    template["spec"]["containers"][0]["name"] = "pytorch"
    roles = {"Master": {"replicas": 1, "template": template}, "Worker": {"replicas": 3, "template": template}}
    job = {"apiVersion": "kubeflow.org/v1", "kind": "PyTorchJob", "metadata": {"name": "new"}}
    return job | {"spec": {"pytorchReplicaSpecs": roles}}


def test_gang_in_one_zone_is_told_of_the_disk_of_its_last_member(whatif):
    spec = template_without_group("busy-zone-of-volume")["spec"]
    gang = group("new", 3, schedulingConstraints={"topology": [{"key": "topology.kubernetes.io/zone"}]})
    members = [pod(name, gpu=8, group="new", tolerations=spec["tolerations"]) for name in "abc"]
    members[-1]["spec"]["volumes"] = spec["volumes"]
    said = whatif("busy-zone-of-volume", gang, *members)
    assert "pv-corpus) is in zone east-a" in said
    assert "to zone east-a (tested" in said
