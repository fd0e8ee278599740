"""An answer says so if it depends on a rule of Kubernetes 1.38 that ganger does not model."""

import json
from pathlib import Path

import pytest

from ganger.testing import configuration
from ganger.testing.manifests import priority_class
from support.objects import build

OTHER_VICTIMS = "1.38 may evict other Pods"


def save(name, objects):
    Path(name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return name


def unwrap(text):
    return " ".join(text.split())


def two_nodes(minor):
    nodes = [build.node(name, gpu=8) for name in ("n1", "n2")]
    for node in nodes:
        node["status"]["nodeInfo"] = {"kubeletVersion": f"v1.{minor}.0"}
    return nodes


def full_cluster(minor):
    pods = [build.pod(f"on-{node}", gpu=8, node=node) for node in ("n1", "n2")]
    return [*two_nodes(minor), priority_class("high", 100), *pods]


def gang(gpu=8, **spec):
    return [build.group("train", min_count=1, **spec), build.pod("train-0", gpu=gpu, group="train", **spec)]


def deployment(replicas, policy="gang", gpu=8):
    labels = {"app": "serve"}
    spec = {
        "replicas": replicas,
        "selector": {"matchLabels": labels},
        "strategy": {"type": "Recreate"},
        "scheduling": {"schedulingPolicy": {policy: {}}},
        "template": {"metadata": {"labels": labels}, "spec": build.pod("serve", gpu=gpu)["spec"]},
    }
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "serve"}, "spec": spec}


def whatif(ganger, cluster, change):
    return ganger("whatif", "--from", save("cluster.json", cluster), "-f", save("change.json", change))


HIGH = {"priorityClassName": "high", "priority": 100}
GANG_POLICY = {"schedulingPolicy": {"gang": {}}}


def job_without_pods(**spec):
    template = {"spec": build.pod("train", gpu=8, restartPolicy="Never", **HIGH)["spec"]}
    spec |= {"parallelism": 2, "completions": 2, "completionMode": "Indexed", "template": template}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "train"}, "spec": spec}


@pytest.mark.parametrize(
    ("minor", "spec", "is_assumed"),
    [(38, {"scheduling": GANG_POLICY}, True), (37, {"scheduling": GANG_POLICY}, False), (38, {}, False)],
)
def test_the_victims_of_a_group_that_does_not_exist_yet_are_an_assumption(ganger, minor, spec, is_assumed):
    objects = save("all.json", [*full_cluster(minor), job_without_pods(suspend=True, **spec)])
    findings = json.loads(ganger("why", "job/train", "-f", objects, "-o", "json").out)["findings"]
    (room,) = (each for each in findings if each["code"] == "scheduling.roomByPreemption")
    assert (OTHER_VICTIMS in room["text"]) is is_assumed


@pytest.mark.parametrize(
    ("minor", "job", "is_assumed"),
    [
        pytest.param(38, gang(**HIGH), True, id="a group preempts"),
        pytest.param(37, gang(**HIGH), False, id="1.37"),
        pytest.param(38, [build.pod("train", gpu=8, **HIGH)], False, id="a single Pod preempts"),
        pytest.param(38, gang(gpu=None, **HIGH), False, id="no victims"),
    ],
)
def test_only_the_victims_of_a_group_on_1_38_are_an_assumption(ganger, minor, job, is_assumed):
    simulated = whatif(ganger, full_cluster(minor), job).out
    *group, waiting = job
    nominated = waiting | {"status": {"phase": "Pending", "nominatedNodeName": "n1"}}
    explained = ganger("why", "train", "-f", save("all.json", [*full_cluster(minor), *group, nominated])).out
    assert "it fits" in simulated
    assert (OTHER_VICTIMS in unwrap(simulated)) is is_assumed
    assert (OTHER_VICTIMS in unwrap(explained)) is is_assumed


@pytest.mark.parametrize(("minor", "text"), [(37, "(preempts Pod"), (38, "(preempts jobs such as Pod")])
def test_a_remedy_names_its_victims_as_examples_on_1_38(ganger, minor, text):
    assert text in unwrap(ganger("why", "train", "-f", save("all.json", [*full_cluster(minor), *gang()])).out)


@pytest.mark.parametrize(
    ("replicas", "gpu", "verdict"), [(2, 8, "Cannot tell"), (3, 8, "Cannot tell"), (2, 9, "would not start")]
)
def test_the_gang_of_a_deployment_is_never_said_to_start(ganger, replicas, gpu, verdict):
    answer = whatif(ganger, two_nodes(38), [deployment(replicas, gpu=gpu)]).out
    assert verdict in answer.splitlines()[0]
    assert "does not simulate this way of declaring a gang" in unwrap(answer)


def test_a_deployment_is_refused_for_a_misspelt_policy(ganger):
    error = "spec.scheduling.schedulingPolicy.gagn: Forbidden: unknown field"
    assert error in whatif(ganger, two_nodes(38), [deployment(2, "gagn")]).err


def test_whatif_says_which_weight_it_gave_to_placements(ganger):
    plugins = {"placementScore": {"disabled": [{"name": "NodeResourcesFit"}]}}
    Path("config.json").write_text(json.dumps(configuration(profiles=[{"plugins": plugins}])))
    answer = ganger("whatif", "--from", save("cluster.json", two_nodes(38)), "--config", "config.json")
    assert "kube-scheduler would use 0" in unwrap(answer.out)
