"""On a cluster with an autoscaler, today's nodes are not all nodes."""

import gzip
import json
import re
from copy import deepcopy

import pytest

from support.commands.cli_world import Ganger
from support.paths import DATA

CASES = json.loads(gzip.decompress((DATA / "saved_clusters/autoscalers/cases.json.gz").read_bytes()))
TOLD = {
    "below-minimum": ("stuck", "is 4, but parallelism of Job train is 3", "lower the label min-available"),
    "consolidation-evicts": (
        "idle",
        "evicted by karpenter to remove its node",
        "karpenter.sh/do-not-disrupt",
    ),
    "kueue-waits-at-zero": ("waiting", "ClusterQueue ml has 24 free", "wait for Job first"),
    "leader": ("stuck", "it sees only the leaders", "create all its Pods at once"),
    "limit-behind-a-job": ("waiting", "the limits of NodePool gpu", "wait for Job first"),
    "limit-beside-a-full-pool": ("stuck", "NodePool gpu (24 nvidia.com/gpu)", "gpu to at least 32"),
    "limit-in-a-gang": ("waiting", "too low for 1 more node", "raise spec.limits of NodePool gpu"),
    "limit-with-two-pools": ("waiting", "the limits of NodePool gpu", "raise spec.limits of NodePool gpu"),
    "no-gpu-pool": ("stuck", "no instance type of NodePool system", "allow an instance type"),
    "one-zone": ("stuck", "needs one topology.kubernetes.io/zone", "required pod affinity"),
    "pool-not-ready": ("stuck", "NodePool gpu is not ready", "create the node class KWOKNodeClass gpu"),
    "pool-taint": ("stuck", "dedicated:NoSchedule of NodePool gpu", "tolerate dedicated:NoSchedule"),
    "scale-from-zero": ("waiting", "starting 4 nodes", "wait until the new nodes are ready"),
    "selector": ("stuck", "no node of NodePool gpu would have pool=h100", "give its nodes pool=h100"),
    "withheld-at-limit": ("stuck", "the limits of NodePool gpu", "gpu to at least 32"),
}
"""By cluster: the outlook, a part of the cause, and a part of the first remedy, which started the job."""


@pytest.fixture
def ganger(tmp_path, capsys, monkeypatch):
    def run(dump, *words, **options):
        (file := tmp_path / "cluster.json").write_text(json.dumps(dump))
        source = "--from" if words[0] == "whatif" else "-f"
        return Ganger(capsys, monkeypatch)(*words, source, str(file), **options)

    return run


def dump_of(name, without=lambda _: False):
    dump = deepcopy(CASES[name]["dump"])
    return dump | {"items": [each for each in dump["items"] if not without(each)]}


def is_of_karpenter(each):
    return each["kind"] == "Event" and "karpenter" in f"{each.get('source')} {each.get('reportingComponent')}"


def why(ganger, dump):
    """Return the outlook, the main finding, and the remedies. `why -A` must have the same outlook."""
    job = next(
        each for each in dump["items"] if each["kind"] == "Job" and "train" in each["metadata"]["name"]
    )
    name, namespace = job["metadata"]["name"], job["metadata"]["namespace"]
    told = json.loads(ganger(dump, "why", f"job/{name}", "-n", namespace, "-o", "json").out)
    assert re.search(rf"/{name} .* {told['outlook']} ", ganger(dump, "why", "-A").out)
    return told["outlook"], told["findings"][0]["text"], [each["change"] for each in told["wouldHelp"]]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("name", CASES)
def test_the_autoscalers_answer_is_the_cause_and_its_cure_is_first(ganger, name):
    outlook, cause, (first, *others) = why(ganger, dump_of(name))
    assert (outlook, TOLD[name][1] in cause, TOLD[name][2] in first) == (TOLD[name][0], True, True), (
        cause,
        first,
    )
    assert not re.search(r"(?<!not )add (a|\d+) nodes?|device plugin", " ".join((cause, first, *others)))


def test_without_an_answer_of_the_autoscaler_the_outlook_is_unknown(ganger):
    for without in (is_of_karpenter, lambda each: is_of_karpenter(each) or each["kind"] == "NodePool"):
        dump = dump_of("pool-taint", without)
        for pool in (each for each in dump["items"] if each["kind"] == "NodePool"):
            pool["spec"]["template"]["spec"]["taints"] = []
        assert why(ganger, dump)[0] == "unknown"


def test_refusal_in_unknown_words_is_quoted_and_unread_pools_are_named(ganger):
    dump = dump_of("pool-taint", lambda each: each["kind"] == "NodePool")
    for event in filter(is_of_karpenter, dump["items"]):
        if event["reason"] == "FailedScheduling":
            event["message"] = "the moon is in the way"
    said = ganger(dump, "why", "job/train", "-n", "team-ml").unwrapped
    assert ("the moon is in the way" in said, "NodePools were not read" in said) == (True, True)
    assert "device plugin" not in said


def test_node_is_overdue_by_the_first_scale_up_although_its_claim_was_replaced(ganger):
    dump = dump_of("scale-from-zero")
    for event in [each for each in dump["items"] if "nodeclaim/gpu-" in each.get("message", "")]:
        earlier, time = deepcopy(event), "2026-12-30T15:02:00Z"
        earlier["metadata"] |= {
            "name": f"{event['metadata']['name']}0",
            "uid": f"{event['metadata']['uid']}0",
        }
        dump["items"].append(
            earlier | {"firstTimestamp": time, "lastTimestamp": time, "message": f"{event['message']}0"}
        )
    outlook, cause, _ = why(ganger, dump)
    assert (outlook, "overdue" in cause, "17m ago" in cause) == ("unknown", True, True)


def test_eviction_by_a_scale_down_of_cluster_autoscaler_gets_its_annotation(ganger):
    dump = dump_of("consolidation-evicts")
    for event in (each for each in dump["items"] if each.get("reason") == "Evicted"):
        event |= {"reason": "ScaleDown", "message": "deleting pod for node scale down"}
        event |= {"source": {"component": "cluster-autoscaler"}, "reportingComponent": "cluster-autoscaler"}
    assert 'safe-to-evict: "false"' in why(ganger, dump)[2][0]


@pytest.mark.parametrize(
    ("name", "code", "said"),
    [
        ("pool-taint", 1, "tolerate dedicated:NoSchedule"),
        ("pool-not-ready", 1, "create the node class"),
        ("scale-from-zero", 2, "Karpenter may add nodes to NodePool gpu"),
    ],
)
def test_whatif_of_the_same_job_agrees(ganger, name, code, said):
    dump = dump_of(name, lambda each: each["metadata"]["name"].startswith("train"))
    spec = {
        "restartPolicy": "Never",
        "containers": [{"name": "a", "image": "a", "resources": {"limits": {"nvidia.com/gpu": 8}}}],
    }
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "train"},
        "spec": {"parallelism": 4, "template": {"spec": spec}},
    }
    result = ganger(dump, "whatif", "-f", "-", "-n", "team-ml", "--require-start", stdin=json.dumps(job))
    assert (result.code, said in result.unwrapped) == (code, True), result


def test_nodes_that_boot_do_not_count_twice_in_the_limit_to_ask_for(ganger):
    dump = dump_of("limit-in-a-gang")
    for each in dump["items"]:
        if each["kind"] == "Node":
            del each["metadata"]["labels"]["karpenter.sh/initialized"]
            each["spec"]["taints"] = [{"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"}]
        elif each["kind"] == "Pod" and each["spec"].pop("nodeName", None):
            each["status"] = {"phase": "Pending"}
    assert "gpu to at least 32 " in " ".join(why(ganger, dump)[2])


def test_refusal_of_another_pool_is_not_the_cause_once_the_right_pool_is_repaired(ganger):
    dump = dump_of("pool-taint")
    for pool in (each for each in dump["items"] if each["kind"] == "NodePool"):
        pool["spec"]["template"]["spec"]["taints"] = []
    assert "instance type" not in why(ganger, dump)[1]


def test_scale_up_of_cluster_autoscaler_by_several_nodes_is_not_one_node(ganger):
    dump = dump_of("scale-from-zero")
    for event in (each for each in dump["items"] if each.get("reason") == "Nominated"):
        event |= {"reason": "TriggeredScaleUp", "message": "pod triggered scale-up: [{gpu 0->4 (max: 8)}]"}
    assert why(ganger, dump)[2][0] == "wait until the new nodes are ready"
