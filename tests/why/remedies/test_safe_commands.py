"""No remedy stops what the job or the cluster may need, and a command stands below its remedy."""

import pytest

from ganger.cli.text.why import render_why
from support.questions.asking import answer, named_case
from support.questions.creating import job, spec_of, thing

GPU = "nvidia.com/gpu"
HOST = "kubernetes.io/hostname"
ROOM = {"cpu": "2", "memory": "8Gi", "pods": "10", GPU: "1"}
NODE = thing("Node", "a", namespace="", spec={}, status={"allocatable": ROOM, "capacity": ROOM})
NODE["metadata"]["labels"] = {HOST: "a"}
CPU, DEVICE = {"cpu": "2"}, {"cpu": "2", GPU: "1"}
PEERS = {"labelSelector": {"matchLabels": {"cluster": "sky"}}, "topologyKey": HOST}
REQUIRED, PREFERRED = (f"{each}DuringSchedulingIgnoredDuringExecution" for each in ("required", "preferred"))
SPREAD = {**PEERS, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"}


def pod(name, requests, owner=None, namespace="team", **spec):
    made = thing("Pod", name, namespace=namespace, spec=spec_of(requests, requests, **spec))
    made["metadata"]["labels"] = {"cluster": "sky"}
    made["status"] = {"phase": "Running" if "nodeName" in spec else "Pending"}
    if owner:
        api, kind, owner_name = owner.split()
        reference = {"apiVersion": api, "kind": kind, "name": owner_name, "uid": f"uid-{owner_name}"}
        made["metadata"]["ownerReferences"] = [{**reference, "controller": True}]
    return made


def stops_another(holder, requests, **spec):
    own = job(spec_of(requests, requests, **spec), 1), pod("train-0", requests, "batch/v1 Job train", **spec)
    told = answer([NODE, *own, holder], "Job/team/train", forks=200)
    assert (told.started, told.would_help_cut_off) == (False, False)
    return any(each.loses or each.evicts or "delete" in " ".join(each.commands) for each in told.would_help)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("owner", "fields", "requests", "may_stop"),
    [
        pytest.param("batch/v1 Job old", {}, CPU, True, id="another job"),
        pytest.param(None, {}, CPU, True, id="a bare Pod"),
        pytest.param("apps/v1 ReplicaSet operator", {}, CPU, False, id="a Deployment with cpu alone"),
        pytest.param("apps/v1 StatefulSet db", {}, CPU, False, id="a StatefulSet with cpu alone"),
        pytest.param("ray.io/v1 RayCluster shared", {}, CPU, False, id="the head of a cluster"),
        pytest.param("apps/v1 ReplicaSet model", {}, DEVICE, True, id="a Deployment with the device"),
        pytest.param("apps/v1 DaemonSet agent", {}, DEVICE, False, id="a DaemonSet"),
        pytest.param("example.com/v1 DaemonSet agent", {}, DEVICE, False, id="an operator's DaemonSet"),
        pytest.param("v1 Node a", {}, DEVICE, False, id="a static Pod"),
        pytest.param(None, {"namespace": "kube-system"}, DEVICE, False, id="in kube-system"),
        pytest.param(None, {"namespace": "gpu-operator"}, DEVICE, False, id="of an operator"),
        pytest.param(None, {"priority": 2_000_000_000}, DEVICE, False, id="critical"),
    ],
)
def test_no_remedy_stops_system_pods_or_cpu_only_services(owner, fields, requests, may_stop):
    assert stops_another(pod("holder", requests, owner, nodeName="a", **fields), requests) is may_stop


def test_no_remedy_stops_a_cpu_only_service_that_only_a_label_names():
    holder = pod("holder", CPU, "apps/v1 StatefulSet router", nodeName="a")
    holder["metadata"]["labels"]["leaderworkerset.sigs.k8s.io/name"] = "router"
    assert not stops_another(holder, CPU)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "rule",
    [
        {"affinity": {"podAffinity": {REQUIRED: [PEERS]}}},
        {"affinity": {"podAntiAffinity": {REQUIRED: [PEERS]}}},
        {"affinity": {"podAntiAffinity": {PREFERRED: [{"weight": 1, "podAffinityTerm": PEERS}]}}},
        {"topologySpreadConstraints": [SPREAD]},
    ],
    ids=["affinity", "anti-affinity", "preferred anti-affinity", "spread"],
)
def test_no_remedy_stops_pod_selected_by_affinity_or_spread_of_the_job(rule):
    assert not stops_another(pod("head", DEVICE, nodeName="a"), DEVICE, **rule)


@pytest.mark.parametrize("level", [1, 2])
def test_commands_of_insufficient_remedies_are_not_printed(level):
    told = answer(named_case("quota-and-flavor-nodes-short"), "Job/n34/train", forks=200)
    assert any(each.commands and each.remains for each in told.would_help)
    lines = [each.strip() for each in render_why(told, level=level).plain.splitlines()]
    allowed = {command for each in told.would_help if not each.remains for command in each.commands}
    assert {each for each in lines if each.startswith("kubectl")} <= allowed
