"""Queues of Volcano and KAI in a cluster that is too small, or in which several gangs wait."""

import re

import pytest

from support.objects.job_objects import NODE, new_job, owned, pod
from support.questions.asking import answer
from support.questions.creating import CREATED, spec_of, thing

VOLCANO, TRAIN = "scheduling.volcano.sh/v1beta1", "Job/team/train"


def queue(**spec):
    return thing("Queue", "default", api=VOLCANO, namespace="", spec=spec, status={"state": "Open"})


def gang(name, cpus, phase="Pending", **more):
    spec = spec_of({"cpu": str(cpus)}, schedulerName="volcano", **more)
    job = new_job(
        "Job-volcano", name, minAvailable=1, tasks=[{"name": "w", "replicas": 1, "template": {"spec": spec}}]
    )
    minimum = {"minMember": 1, "minResources": {"cpu": str(cpus)}, "minTaskMember": {"w": 1}}
    group = owned(thing("PodGroup", name, api=VOLCANO, spec=minimum, status={"phase": phase}), job)
    if phase != "Pending":
        member = pod(
            f"{name}-w-0",
            job,
            "Running" if "nodeName" in more else "Pending",
            annotations={"scheduling.k8s.io/group-name": name},
        )
        return [job, group, member | {"spec": spec}]
    refusal = thing(
        "Event",
        f"{name}.1",
        involvedObject={"apiVersion": VOLCANO, "kind": "PodGroup", **group["metadata"]},
        reason="Unschedulable",
        message="queue resource quota insufficient: insufficient cpu",
        lastTimestamp=CREATED,
        type="Normal",
        source={"component": "volcano"},
    )
    return [job, group, refusal]


def proved_remedies(told):
    return {each.kind: each for each in told.would_help if each.proved}


@pytest.mark.parametrize(
    ("gangs", "words"),
    [
        (gang("train", 65), "cluster-wide limit allows 64"),
        ([*gang("old", 40, "Running", nodeName="n"), *gang("train", 30)], "cluster-wide limit has 24 free"),
    ],
)
def test_volcano_quota_message_is_explained_as_cluster_too_small_or_full(gangs, words):
    told = answer([NODE, queue(), *gangs], TRAIN, forks=40)
    assert words in told.findings[0].summary
    assert any(kind.startswith("addNode") for kind in proved_remedies(told))
    assert not any(each.remains for each in told.would_help)


def test_remedies_stay_untested_when_volcano_queues_were_not_read():
    told = answer([NODE, *gang("train", 65)], TRAIN, forks=40)
    assert {(each.proved, each.remains) for each in told.would_help} == {(False, "")}


def test_add_nodes_remedy_lists_earlier_gang_without_pods_as_competitor():
    gangs = [*gang("old", 64, "Running", nodeName="n"), *gang("first", 64), *gang("train", 64)]
    told = answer([NODE, queue(), *gangs], TRAIN, forks=40)
    nodes = proved_remedies(told)["addNodes"]
    assert (nodes.change, nodes.rivals) == ("add a node like n", ("Job/team/first",))


def test_raise_capability_remedy_lists_earlier_gangs_as_competitors():
    gangs = [
        *gang("old", 8, "Running", nodeName="n"),
        *gang("first", 4),
        *gang("huge", 99),
        *gang("train", 2),
    ]
    told = answer([NODE, queue(capability={"cpu": "8"}), *gangs], TRAIN, forks=40)
    raised = proved_remedies(told)["raiseQuota"]
    assert (raised.after, raised.rivals) == ("10", ("Job/team/first",))
    assert told.would_help[0].kind == "waitForJobs"
    assert re.findall(r"Job (\w+)", told.would_help[0].change) == ["first"]


def test_waiting_is_not_advised_behind_enqueued_gang_that_fits_no_node():
    gangs = [*gang("old", 8, "Inqueue", nodeSelector={"pool": "none"}), *gang("train", 2)]
    told = answer([NODE, queue(capability={"cpu": "8"}), *gangs], TRAIN, forks=40)
    assert "Job old cannot start" in told.findings[0].text
    assert [each.kind for each in told.would_help] == ["repairOtherJob", "raiseQuota", "delete"]


def test_raise_kai_limit_remedy_lists_earlier_gangs_as_competitors():
    api = "scheduling.run.ai/v2"
    objects = [NODE, thing("Queue", "a", api=api, namespace="", spec={"resources": {"cpu": {"limit": 1000}}})]
    for name in ("first", "train"):
        member = thing("Pod", f"{name}-0", spec=spec_of({"cpu": "2"}, schedulerName="kai-scheduler"))
        member["metadata"]["annotations"] = {"pod-group-name": name}
        objects += (member, thing("PodGroup", name, api=f"{api}alpha2", spec={"minMember": 1, "queue": "a"}))
    raised = proved_remedies(answer(objects, "PodGroup/team/train", forks=20))["raiseQuota"]
    assert (raised.after, raised.rivals) == ("2000", ("PodGroup/team/first",))
