"""The commands on a simulated cluster whose Pods declare gangs by the two labels."""

import json
from pathlib import Path

import pytest

from ganger.domain.state.state import State
from ganger.domain.workloads.read_kinds.published_policy import POLICY, policy_annotation
from ganger.testing.manifests import node, pod
from support.real_cluster.cluster import gang_labels

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
OLD_LOG = str(ROOT / "tests/data/ignored_labels/c5d04ca0.jsonl")
"""Written by a release that ignored the labels. It has bound 3 of the 4 Pods of `ring`, and has left the Pods
of `named` to another scheduler. It has not yet tried the 2 Pods of `late`, of which 1 fits."""

RING = [
    pod(f"ring-{index}", gpu=1, labels=gang_labels("ring", 4), schedulerName="ganger") for index in range(4)
]


def saved(*objects):
    Path("objects.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return "objects.json"


def run(ganger, *objects):
    """Apply the objects, let the cluster settle, and return the names of the bound Pods."""
    if objects:
        assert ganger("apply", "-f", saved(*objects)).code == 0
    ganger("run", "--until-settled", "--virtual-time")
    assert ganger("replay").code == 0
    pods = json.loads(ganger("get", "pods", "-o", "json").out)["items"]
    return [each["metadata"]["name"] for each in pods if "nodeName" in each["spec"]]


def test_the_remedy_of_why_starts_the_gang(ganger):
    assert run(ganger, node("a", gpu=3), *RING) == []
    assert "lower the label min-available of its Pods from 4 to 3" in ganger("why", "ring").out
    lowered = [each | {"metadata": each["metadata"] | {"labels": gang_labels("ring", 3)}} for each in RING]
    assert len(run(ganger, *lowered)) == 3


@pytest.mark.parametrize(("gpus", "status"), [(3, "0/4 running"), (4, "Scheduled")])
def test_whatif_forms_the_gang_of_pods_and_of_a_job(ganger, gpus, status):
    run(ganger, node("a", gpu=gpus))
    assert status in ganger("whatif", "-f", saved(*RING)).out
    assert ganger("whatif", "--require-start", "-f", str(ROOT / "examples/gang-job.yaml")).code == (gpus < 4)


def test_a_fork_of_the_past_forms_the_gang_again(ganger):
    run(ganger, node("a", gpu=3))
    run(ganger, *RING)
    out = ganger("whatif", "--at", "1", "-f", saved(node("b", gpu=1))).out
    assert "at position 1 " in out
    assert "0/4 running" in out
    assert "Scheduled" in out


def test_whatif_does_not_list_a_deleted_member_as_a_job(ganger):
    spare = pod("spare", gpu=1, labels=gang_labels("ring", 4), schedulerName="ganger")
    assert len(run(ganger, node("a", gpu=4), *RING, spare)) == 4
    out = ganger("whatif", "--delete", "pod/ring-0").out
    assert "\nPodGroup/default/ring" in out
    assert "\nPod/" not in out


def test_an_old_log_replays_and_its_gangs_form_when_it_is_continued(ganger):
    assert ganger("replay", OLD_LOG).code == 0
    assert ganger("log", "import", OLD_LOG).code == 0
    assert json.loads(ganger("get", "podgroups", "-o", "json").out)["items"] == []
    assert "`ganger run`" in ganger("why", "named-0").out
    assert run(ganger) == ["named-0", "named-1", "ring-0", "ring-1", "ring-2"]
    assert len(run(ganger, node("b", gpu=1))) == 8


def members(name, *minimums, **spec):
    return [
        pod(f"{name}-{index}", gpu=1, labels=gang_labels(name, minimum), **spec)
        for index, minimum in enumerate(minimums)
    ]


def main_cause(ganger, *words):
    main = json.loads(ganger("why", *words, "-o", "json", "--deadline", "0").out)["findings"][0]
    return main["code"], main["summary"]


@pytest.mark.parametrize(
    ("scheduler", "waits"), [("ganger", True), ("renamed", True), ("default-scheduler", False)]
)
def test_in_a_file_only_the_pods_of_ganger_wait_for_their_minimum(ganger, scheduler, waits):
    running, pending = members("ring", 3, 3, schedulerName=scheduler)
    running["spec"]["nodeName"] = "a"
    annotations = {POLICY: policy_annotation(State().config, "leader")}
    lease = {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {"name": "renamed", "namespace": "kube-system", "annotations": annotations},
        "spec": {"holderIdentity": "leader"},
    }
    source = saved(lease, node("a", gpu=3), running | {"status": {"phase": "Running"}}, pending)
    code, _ = main_cause(ganger, "podgroup/ring", "-f", source)
    assert (code == "scheduling.minimum") == waits


@pytest.mark.parametrize("scheduler", ["ganger", "default-scheduler"])
@pytest.mark.parametrize(
    ("minimums", "first"),
    [
        pytest.param((3, 3), {"nodeName": "a"}, id="lost members"),
        pytest.param((3, 3), {}, id="never complete"),
        pytest.param(("two", 2), {}, id="invalid minimum"),
    ],
)
def test_a_gang_that_is_not_tried_is_reproduced_without_other_gangs(ganger, minimums, first, scheduler):
    ring = members("ring", *minimums, schedulerName=scheduler)
    ring[0]["spec"] |= first
    run(ganger, node("a", gpu=3), *ring, *members("other", 4, 4, 4, 4, schedulerName=scheduler))
    result = ganger("reproduce", "pod/ring-1", "-o", "json")
    assert result.code == 0, result.err
    kept = [each["metadata"]["name"] for each in json.loads(result.out)["items"] if each["kind"] == "Pod"]
    assert kept == ["ring-0", "ring-1"]
    Path("small.json").write_text(result.out)
    assert main_cause(ganger, "pod/ring-1", "-f", "small.json") == main_cause(ganger, "pod/ring-1")
    assert "has answered" not in ganger("why", "pod/ring-1", "-f", "small.json").out
