"""An autoscaler for another pool changes neither the cause nor the first remedy of a job."""

from copy import deepcopy
from functools import cache

import pytest

from support.objects.node_groups import group, objects_of, status
from support.questions.asking import answer, report

SAVED = ("cpu-leftovers", "fragmented", "gpus-unhealthy", "platform-takes-cpu", "taint", "two-half-started")
WRONG_LABELS = "1 node(s) didn't match Pod's node affinity/selector"
FULL = "1 max node group size reached"
BACKOFF = "1 in backoff after failed scale-up"
NODE_POOL = {
    "apiVersion": "karpenter.sh/v1",
    "kind": "NodePool",
    "metadata": {"name": "spot", "uid": "spot"},
    "spec": {"template": {"metadata": {"labels": {"pool": "spot"}}, "spec": {}}},
}


def cluster_autoscaler(reasons):
    return "cluster-autoscaler", "NotTriggerScaleUp", f"pod didn't trigger scale-up: {reasons}"


KARPENTER = "karpenter", "FailedScheduling", "Failed to schedule pod, incompatible requirements"
AUTOSCALERS = {
    "refuses": ([status(group("spot", 1, 1, 5))], cluster_autoscaler(WRONG_LABELS)),
    "has not answered": ([status(group("spot", 1, 1, 5))], None),
    "is at its maximum": ([status(group("spot", 1, 1, 1))], cluster_autoscaler(FULL)),
    "is halted": ([status(group("spot", 1, 1, 5), health="Unhealthy")], None),
    "has an empty group": ([status(group("burst", 0, 0, 5))], None),
    "has a failed group": ([status(group("burst", 0, 0, 5, "Backoff"))], cluster_autoscaler(BACKOFF)),
    "has an unmatched group": ([status(group("asg-7c3a", 1, 1, 5))], cluster_autoscaler(WRONG_LABELS)),
    "has no status": ([], cluster_autoscaler(WRONG_LABELS)),
    "is Karpenter": ([NODE_POOL], KARPENTER),
    "is a silent Karpenter": ([NODE_POOL], None),
    "has unread NodePools": ([], KARPENTER),
}
"""The objects of each autoscaler, and its Event about each pending Pod."""


def pending_pods(objects):
    return [each for each in objects if each["kind"] == "Pod" and not each["spec"].get("nodeName")]


def with_two_pools(name):
    """Return a saved cluster whose jobs select its nodes as `pool=fixed`, beside one node of another pool."""
    objects = report(name)
    for each in objects:
        if each["kind"] == "Node":
            each["metadata"]["labels"]["pool"] = "fixed"
        if each["kind"] in ("Pod", "Job"):
            spec = each["spec"].get("template", each)["spec"]
            spec["nodeSelector"] = spec.get("nodeSelector", {}) | {"pool": "fixed"}
    spot = deepcopy(next(each for each in objects if each["kind"] == "Node"))
    spot["metadata"] |= {"name": "spot-0", "uid": "spot-0", "labels": {"pool": "spot", "nodegroup": "spot"}}
    return [*objects, spot]


def event_about(pod, author, reason, message):
    saved = next(each for each in objects_of("typo") if each.get("reason") == "NotTriggerScaleUp")
    metadata = pod["metadata"]
    name, created = f"{metadata['name']}.refused", metadata["creationTimestamp"]
    about = {key: metadata[key] for key in ("name", "namespace", "uid")}
    return saved | {
        "metadata": about | {"name": name, "uid": name, "creationTimestamp": created},
        "involvedObject": about | {"apiVersion": "v1", "kind": "Pod"},
        "firstTimestamp": created,
        "lastTimestamp": created,
        "source": {"component": author},
        "reportingComponent": author,
        "reason": reason,
        "message": message,
    }


def first_finding_and_remedy(objects):
    metadata = pending_pods(objects)[0]["metadata"]
    (owner,) = metadata["ownerReferences"]
    told = answer(objects, f"{owner['kind']}/{metadata['namespace']}/{owner['name']}", forks=20)
    return told.findings[0].text, told.would_help[0]


@cache
def without_autoscaler(name):
    return first_finding_and_remedy(with_two_pools(name))


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("autoscaler", AUTOSCALERS)
@pytest.mark.parametrize("name", SAVED)
def test_autoscaler_of_another_pool_changes_nothing(name, autoscaler):
    objects = with_two_pools(name)
    added, refusal = AUTOSCALERS[autoscaler]
    events = [event_about(pod, *refusal) for pod in pending_pods(objects) if refusal]
    assert first_finding_and_remedy([*objects, *added, *events]) == without_autoscaler(name)
