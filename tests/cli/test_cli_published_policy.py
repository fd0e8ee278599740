"""What `why --context` and a dump know of the policy of `ganger schedule` from its Lease."""

import json

import pytest

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.messages import HELD_ROOM_MESSAGE
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.profile import Profile
from ganger.interpreting.workloads.read_kinds.published_policy import LEASES, POLICY, policy_annotation
from ganger.testing import manifests
from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    http_reply,
    small_cluster,
    write_kubeconfig,
)
from support.objects.build import node, pod
from support.objects.rack_rules import alone_in_rack
from support.running.observed import refused

NO_ROOM = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."
GPU = policy_annotation(SchedulerConfigured(gpu=GpuPolicy(gpu_resources=("team-a.example.com/gpu",))), "one")
OWN = policy_annotation(SchedulerConfigured(profiles=(Profile(added_filters=("TeamA",)),)), "one")
ABOUT_SMALL = {"kind": "Pod", "namespace": "default", "name": "small"}
UNREAD = ("scheduling.notJudged", "not read from the Lease kube-system/ganger")


def test_policy_annotation_has_settings_but_no_user_chosen_names():
    assert json.loads(GPU).items() >= {"policy": "gpu", "order": "fair", "holdFactor": 4}.items()
    assert "team" not in (GPU + OWN).lower()


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("annotation", "said", "code", "text"),
    [
        pytest.param(GPU, "", "scheduling.fits", "fits on n1", id="no hold"),
        pytest.param(
            GPU, HELD_ROOM_MESSAGE, "scheduling.heldForAnother", "has reserved the free capacity", id="hold"
        ),
        pytest.param(OWN, "", "scheduling.notJudged", "profiles of ganger", id="own profile"),
        pytest.param(None, "", *UNREAD, id="forbidden"),
        pytest.param(GPU.replace("one", "two"), "", *UNREAD, id="of an earlier holder"),
        pytest.param('{"policy": [', "", *UNREAD, id="broken"),
    ],
)
def test_why_judges_node_holds_only_with_a_valid_policy_from_the_lease(
    ganger, tmp_path, annotation, said, code, text
):
    waiting = refused(pod("small", gpu=1, schedulerName="ganger"), f"{NO_ROOM} {said}".strip())
    metadata = {"name": "ganger", "namespace": "kube-system", "annotations": {POLICY: annotation}}
    with small_cluster(ScriptedApiServer()).running() as server:
        for path, item in (("nodes", node("n1", gpu=8)), ("pods", waiting)):
            server.answer(f"/api/v1/{path}", http_reply({"metadata": {}, "items": [item]}))
        server.answer(
            f"{LEASES}/ganger", http_reply({"metadata": metadata, "spec": {"holderIdentity": "one"}})
        )
        server.forbid(*([] if annotation else ["ganger"]))
        live = ("--kubeconfig", str(write_kubeconfig(tmp_path, server.url)))
        (tmp_path / "dump.json").write_text(ganger("dump", *live).out)
        for source in (live, ("-f", str(tmp_path / "dump.json"))):
            findings = json.loads(ganger("why", "pod/small", "-o", "json", *source).out)["findings"]
            (found,) = (each for each in findings if each["code"].startswith("scheduling."))
            assert found["code"].startswith(code)
            assert text in found["text"]


def test_remedies_are_tested_under_the_holds_of_the_published_policy(ganger, tmp_path):
    annotation = policy_annotation(SchedulerConfigured(gpu=GpuPolicy(hold_after_us=0)), "one")
    settings = annotation.replace('"holdFactor":4', '"holdFactor":0')
    metadata = {"name": "ganger", "namespace": "kube-system", "annotations": {POLICY: settings}}
    lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata}
    warning = {"apiVersion": "v1", "kind": "Event", "type": "Warning", "reason": "Odd", "message": "odd"}
    items = [
        node("n1", gpu=2),
        pod("first", gpu=1, schedulerName="ganger", nodeName="n1", restartPolicy="Never"),
        refused(pod("large", gpu=2, schedulerName="ganger"), NO_ROOM),
        refused(pod("small", gpu=1, schedulerName="ganger"), f"{NO_ROOM} {HELD_ROOM_MESSAGE}"),
        lease | {"spec": {"holderIdentity": "one"}},
        warning | {"metadata": {"name": "a", "namespace": "default"}, "involvedObject": ABOUT_SMALL},
    ]
    (tmp_path / "dump.json").write_text(json.dumps({"kind": "List", "items": items}))
    told = ganger("why", "pod/small", "-o", "json", "-f", str(tmp_path / "dump.json")).out
    assert json.loads(told)["wouldHelp"][0]["change"] == "add a node like n1"
    assert "an unnamed reporter" in told


@pytest.mark.parametrize(("siblings", "starts"), [("lean", True), ("greedy", False)])
def test_tree_is_judged_with_the_published_siblings(ganger, tmp_path, siblings, starts):
    annotation = policy_annotation(SchedulerConfigured(gpu=GpuPolicy(), siblings=siblings), "one")
    metadata = {"name": "ganger", "namespace": "kube-system", "annotations": {POLICY: annotation}}
    lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata}
    members = {"a-0": "a", "a-1": "a", "b-0": "b"}
    items = [
        node("n1", gpu=2),
        lease | {"spec": {"holderIdentity": "one"}},
        manifests.composite("top", 2),
        *(manifests.group(role, 1, parent="top") for role in "ab"),
        *(manifests.pod(name, gpu=1, group=role, schedulerName="ganger") for name, role in members.items()),
    ]
    (tmp_path / "dump.json").write_text(json.dumps({"kind": "List", "items": items}))
    told = ganger("why", "compositepodgroup/top", "-o", "json", "-f", str(tmp_path / "dump.json")).out
    assert any(each["code"].startswith("scheduling.fits") for each in json.loads(told)["findings"]) == starts


@pytest.mark.parametrize("asked", [["pod/again"], []])
def test_nominated_pod_counts_in_its_rack_under_the_published_policy(ganger, tmp_path, asked):
    metadata = {"name": "ganger", "namespace": "kube-system", "annotations": {POLICY: GPU}}
    lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata}
    own = {"schedulerName": "ganger"}
    urgent = manifests.pod("urgent", gpu=8, labels={"job": "urgent"}, **own, **alone_in_rack("urgent"))
    again = manifests.pod("again", gpu=1, labels={"job": "old"}, **own)
    said = "0/2 nodes are available: 2 node(s) didn't satisfy existing pods anti-affinity rules."
    items = [
        *(manifests.node(f"n{gpus}", gpu=gpus, labels={"rack": "a"}) for gpus in (1, 8)),
        lease | {"spec": {"holderIdentity": "one"}},
        urgent | {"status": {"nominatedNodeName": "n8"}},
        refused(again, said),
    ]
    (tmp_path / "dump.json").write_text(json.dumps({"kind": "List", "items": items}))
    told = " ".join(ganger("why", *asked, "-f", str(tmp_path / "dump.json")).out.split())
    assert "the anti-affinity of other Pods keeps it off n1" in told
    assert not asked or "Pod default/urgent is nominated to n8, and counts there" in told


@pytest.mark.parametrize(("sizes", "is_offered"), [([2, 2, 2, 7], True), ([2, 2, 4, 6], False)])
def test_policy_gpu_is_offered_for_a_placement_that_kube_scheduler_misses(
    ganger, tmp_path, sizes, is_offered
):
    items = [
        *(manifests.node(name, gpu=7) for name in ("n0", "n1")),
        manifests.group("job", len(sizes)),
        *(manifests.pod(f"job-{number}", gpu=gpus, group="job") for number, gpus in enumerate(sizes)),
    ]
    (tmp_path / "dump.json").write_text(json.dumps({"kind": "List", "items": items}))
    told = ganger("why", "podgroup/job", "-o", "json", "-f", str(tmp_path / "dump.json")).out
    assert ("usePolicyGpu" in [each["kind"] for each in json.loads(told)["wouldHelp"]]) is is_offered
