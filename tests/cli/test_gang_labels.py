"""The commands on a simulated cluster whose Pods declare gangs by the two labels."""

import json
import re
from pathlib import Path

import pytest

from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.interpreting.workloads.read_kinds.published_policy import POLICY, policy_annotation
from ganger.testing.manifests import group, node, pod, priority_class
from support.real_cluster.cluster import gang_labels

ROOT = Path(__file__).parents[2]
GPU_POLICY = ROOT / "examples/policy-gpu.yaml"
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
    assert "(position 1)" in out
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


@pytest.mark.slow(one_in=6, ci_one_in=3)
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


def gang(name, prefix="p", **spec):
    return [pod(f"{prefix}-{index}", gpu=1, labels=gang_labels(name, 4), **spec) for index in range(4)]


@pytest.mark.parametrize("end", ["deleted", "preempted"])
def test_a_gang_that_ran_and_is_gone_has_no_cause(ganger, end):
    assert len(run(ganger, node("a", gpu=4), priority_class("high", 9), *RING)) == 4
    if end == "deleted":
        ganger("delete", "-f", saved(*RING))
    run(ganger, *gang("next", priorityClassName="high"))
    out = ganger("why", "podgroup/ring").out
    assert "is Deleted" in out
    assert "could not start" not in out
    assert "kubelet" not in out


@pytest.mark.parametrize("kinds", ["nodes,pods", "nodes,pods,podgroups", "podgroups,nodes,pods"])
def test_a_dump_makes_the_same_gang_in_a_new_store(ganger, kinds):
    run(ganger, node("a", gpu=3), *gang("My_Gang"))
    Path("dump.yaml").write_text(ganger("get", kinds, "-o", "yaml").out)
    assert ganger("apply", "-f", "dump.yaml", "--store", "new.db").code == 0
    ganger("run", "--until-settled", "--virtual-time", "--store", "new.db")
    _, row = ganger("get", "podgroups", "--store", "new.db").out.splitlines()
    assert row.split()[:6] == ["My_Gang", "Gang", "4", "4", "0", "Unschedulable"]
    assert "capacity for 4 Pods" in ganger("why", "My_Gang", "-f", "dump.yaml").out


def test_the_tables_name_the_members_of_a_gang(ganger):
    run(ganger, *gang("ring"))
    assert ganger("get", "pods").out.count(" ring ") == 4
    run(ganger, group("ring", 1), pod("own", group="ring"))
    for name, pods in (("ring", ["own"]), ("ring@labels", ["p-0", "p-1", "p-2", "p-3"])):
        out = ganger("describe", "podgroup", name).out
        assert re.findall(r"^ +(own|p-\d) ", out, re.MULTILINE) == pods


@pytest.mark.parametrize("early", [0, 2, 4])
def test_a_configuration_without_names_serves_ganger_with_its_profile(ganger, early):
    scores = {"score": {"enabled": [{"name": "TaintToleration", "weight": 7}]}}
    Path("config.yaml").write_text(f"{GPU_POLICY.read_text()}profiles: [{json.dumps({'plugins': scores})}]")
    run(ganger, node("a", gpu=4), *RING[:early])
    assert ganger("config", "set", "-f", "config.yaml").code == 0
    assert len(run(ganger, *RING[early:])) == 4
    first, second = json.loads(ganger("config", "show", "-o", "json").out)["profiles"]
    assert second == first | {"schedulerName": "ganger"}
    assert "unchanged" in ganger("config", "set", "-f", "config.yaml").out


def test_the_first_pod_of_ganger_does_not_undo_the_configuration_of_a_fork(ganger):
    run(ganger, node("a", gpu=3))
    run(ganger, *RING)
    filters = {"multiPoint": {"disabled": [{"name": "NodeResourcesFit"}]}}
    kind = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    Path("config.json").write_text(json.dumps(kind | {"profiles": [{"plugins": filters}]}))
    assert "Scheduled" in ganger("whatif", "--config", "config.json").out
    assert "Scheduled" in ganger("whatif", "--at", "1", "--config", "config.json").out


@pytest.mark.parametrize("command", ["why", "history", "describe"])
def test_the_name_of_a_gang_can_have_capitals(ganger, command):
    run(ganger, node("a", gpu=3), *gang("My_Gang"), *gang("my_gang", "q"))
    for typed, meant in (("My_Gang", "p-0"), ("podgroup/My_Gang", "p-0"), ("MY_GANG", "q-0")):
        assert meant in ganger(command, typed, *(["--level", "2"] if command == "why" else [])).out


def test_the_pods_of_an_earlier_run_do_not_count_as_a_start(ganger):
    run(ganger, node("a", gpu=4), *gang("train", annotations={RUN_SECONDS: "60"}))
    run(ganger, node("a", gpu=3), *gang("train", "q"))
    assert "cannot start" in ganger("why", "podgroup/train").out
    assert " stuck " in ganger("rejections").out


def test_deleting_the_group_alone_claims_no_deletion(ganger):
    run(ganger, *RING)
    answer = ganger("delete", "podgroup", "ring")
    assert (answer.code, answer.out) == (1, "")
    assert "it is derived from the labels" in answer.err
    answer = ganger("delete", "podgroup/ring", *(f"pod/ring-{index}" for index in range(4)))
    assert (answer.code, answer.err) == (0, "")


def test_a_higher_priority_is_named_in_the_pods(ganger):
    run(ganger, node("a", gpu=4), pod("low", gpu=1))
    run(ganger, *RING)
    assert "in its Pods, and create them again" in " ".join(ganger("why", "ring").out.split())
