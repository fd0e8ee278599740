"""Gangs whose Workload is missing, or whose members name two schedulers; and an input without Nodes."""

import pytest

from ganger.why.answer.headline import secondary_findings
from support.objects.build import group, node, pod
from support.objects.job_objects import batch_job, owned
from support.questions.asking import answer

NODE = node("n0", gpu=8)
MESH = [
    pod(f"mesh-{number}", gpu=1, workloadRef={"name": "mesh", "podGroup": name})
    for number, name in enumerate(["crew", "crew", "head"])
]


def remedies(told):
    return [(each.change, each.proved) for each in told.would_help if not each.is_not_enough]


def test_missing_workload_is_created_with_all_its_gangs():
    told = answer([NODE, *MESH], "Pod/default/mesh-0", forks=50)
    assert told.findings[0].code == "scheduling.missingGroup"
    assert "Workload mesh does not exist" in told.findings[0].summary
    assert "scheduling.k8s.io/v1alpha1" in told.findings[0].text
    gangs = "the gangs crew (minCount 2), head (minCount 1) in spec.podGroups"
    assert remedies(told) == [(f"create the missing Workload default/mesh, for example with {gangs}", True)]


def test_workload_without_the_pod_group_is_not_called_missing():
    workload = {
        "apiVersion": "scheduling.k8s.io/v1alpha1",
        "kind": "Workload",
        "metadata": {"name": "mesh", "namespace": "default"},
        "spec": {"podGroups": [{"name": "head", "policy": {"basic": {}}}]},
    }
    told = answer([NODE, workload, *MESH], "Pod/default/mesh-0", forks=50)
    assert told.findings[0].code == "scheduling.missingGroup"
    assert "pod group crew" in told.findings[0].summary
    assert "does not exist" not in told.findings[0].text
    assert [each.kind for each in told.would_help] == ["correctValue"]


@pytest.mark.parametrize("asked", ["PodGroup/default/crew", "Pod/default/a", "Pod/default/b"])
def test_members_that_name_two_schedulers_get_one_cause_and_one_remedy(asked):
    members = [pod("a", group="crew", schedulerName="other"), pod("b", group="crew")]
    told = answer([NODE, group("crew", 2), *members], asked, forks=50)
    assert told.findings[0].code == "scheduling.noScheduler"
    assert "other and default-scheduler" in told.findings[0].summary
    assert secondary_findings(told) == []
    assert remedies(told) == [("recreate Pod a with schedulerName default-scheduler", True)]


@pytest.mark.parametrize("is_other_running", [False, True])
@pytest.mark.parametrize("asked", ["PodGroup/team/crew", "Job/team/a", "Job/team/c"])
def test_job_that_names_another_scheduler_than_its_gang_is_submitted_again(asked, is_other_running):
    objects = [group("crew", 3)]
    for member in (pod("a", group="crew"), pod("b", group="crew"), pod("c", group="crew", schedulerName="x")):
        job = batch_job(
            member["metadata"]["name"], template={"spec": member["spec"] | {"restartPolicy": "Never"}}
        )
        objects += job, owned(member, job)
    if is_other_running:
        objects.append(pod("bound", schedulerName="x", nodeName="n0"))
    for each in objects:
        each["metadata"]["namespace"] = "team"
    told = answer([NODE, *objects], asked, forks=50)
    assert remedies(told) == [("submit Job c with schedulerName default-scheduler", True)]


def test_nothing_is_tested_if_no_node_was_read():
    told = answer([pod("fit", gpu=1, schedulerName="other")], "Pod/default/fit", forks=50)
    assert told.would_help
    assert not any(each.proved or each.then_waits or "add a node" in each.change for each in told.would_help)
