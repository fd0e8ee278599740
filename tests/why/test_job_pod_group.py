"""A Job with `spec.scheduling`: its objects, its minimum, its condition, and where a remedy goes."""

import pytest

from ganger.domain.errors import BadRequest
from ganger.interpreting.workloads.jobs.pods_of_jobs import expand_job
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.testing import manifests
from support.questions.asking import answer, codes
from tests.schedule.test_gangs_of_kueue import owned_by
from tests.schedule.test_rules import manifest, node, pod

TRAIN = "Job/default/train"
GANG = {"schedulingPolicy": {"gang": {}}}
IN_RACK = {**GANG, "schedulingConstraints": {"topology": [{"key": "rack"}]}}
NODES = [node(name, 2) for name in "ab"]
for each in NODES:
    each["metadata"]["labels"] = {"rack": each["metadata"]["name"]}


def job(scheduling, size=6, template=(), **metadata):
    spec = {**manifests.pod("any", gpu=1, restartPolicy="Never")["spec"], **dict(template)}
    spec = {"parallelism": size, "template": {"spec": spec}, "scheduling": scheduling}
    return manifest("batch/v1", "Job", "train", spec, **metadata)


def with_pods(train):
    """The Job, its Workload, its PodGroup and its Pods."""
    made = expand_job(train)
    return [
        train,
        *(
            manifest(
                each["apiVersion"], each["kind"], each["metadata"]["name"], each["spec"], **owned_by(train)
            )
            for each in (*made.objects, *made.pods)
        ),
    ]


def helps(objects, subject=TRAIN):
    return {
        one.change: list(one.commands) for one in answer([*NODES, *objects], subject, forks=40).would_help
    }


@pytest.mark.parametrize(
    ("scheduling", "size", "policy"),
    [
        (GANG, 6, {"gang": {"minCount": 6}}),
        ({"schedulingPolicy": {"gang": {"minCount": 2}}}, 6, {"gang": {"minCount": 2}}),
        ({}, 6, {"basic": {}}),
    ],
)
def test_generated_pod_group_has_scheduling_policy_of_its_job(scheduling, size, policy):
    made = expand_job(job(scheduling, size, {"priorityClassName": "high"}))
    workload, group = made.objects
    assert group["spec"]["schedulingPolicy"] == policy
    assert workload["spec"]["podGroupTemplates"][0]["schedulingPolicy"] == policy
    assert group["spec"]["priorityClassName"] == "high"
    assert {each["spec"]["schedulingGroup"]["podGroupName"] for each in made.pods} == {
        group["metadata"]["name"]
    }


@pytest.mark.parametrize(
    "train",
    [
        job(None),
        job(GANG, template={"schedulingGroup": {"podGroupName": "mine"}}),
        job(GANG, annotations={"scheduling.k8s.io/group-template-name": "workers"}),
        job(GANG, 0),
    ],
)
def test_no_pod_group_is_generated_without_scheduling_or_with_external_group(train):
    assert expand_job(train).objects == []


@pytest.mark.parametrize("count", [0, -1, "four"])
def test_invalid_min_count_raises_error_with_field_path(count):
    with pytest.raises(BadRequest, match=r"spec\.scheduling\.schedulingPolicy\.gang\.minCount: Invalid"):
        expand_job(job({"schedulingPolicy": {"gang": {"minCount": count}}}))


def test_min_count_is_the_minimum_of_the_job():
    assert BatchJobReader().parse_job(job({"schedulingPolicy": {"gang": {"minCount": 2}}})).minimum == 2


@pytest.mark.parametrize("subject", [TRAIN, "Pod/default/train-0"])
def test_lower_minimum_remedy_patches_min_count_in_the_job(subject):
    (command,) = helps(with_pods(job(GANG)), subject)[
        "lower minCount of Job train from 6 to 4, if it can run with 4"
    ]
    assert command.startswith("kubectl patch job.batch train ")
    assert '{"spec":{"scheduling":{"schedulingPolicy":{"gang":{"minCount":4}}}}}' in command


def test_remedy_removes_topology_constraint_from_the_job():
    found = helps(with_pods(job(IN_RACK, 4)))
    assert (
        found["remove the topology constraint (rack) from spec.scheduling of Job train, and submit it again"]
        == []
    )


def test_remedy_widens_topology_constraint_in_the_job():
    nodes = [manifests.node(name, gpu=2, labels={"rack": name, "zone": "z"}) for name in "ab"]
    first, *_ = answer([*nodes, *with_pods(job(IN_RACK, 4))], TRAIN, forks=40).would_help
    where = "the topology constraint in spec.scheduling of Job train"
    assert first.change == f"change {where} from rack to zone, and submit it again"
    assert first.proved


def test_the_minimum_of_a_delegated_group_is_lowered_in_its_workload():
    train, workload, group, *pods = with_pods(job(GANG))
    del train["spec"]["scheduling"]
    del workload["metadata"]["ownerReferences"]
    name = workload["metadata"]["name"]
    change = (
        f"lower minCount of the template train-pgt-0 in Workload {name} from 6 to 4, if it can run with 4"
    )
    assert helps([train, workload, group, *pods])[change] == []


def blocked(status, **metadata):
    condition = {
        "type": "SchedulingBlocked",
        "status": status,
        "reason": "SchedulingDependencyNotFound",
        "message": "Workload default/shared not found for Job train",
    }
    return job(None, 2, **metadata) | {"status": {"conditions": [condition]}}


def test_the_condition_scheduling_blocked_is_the_cause_without_an_event():
    told = answer([*NODES, blocked("True"), pod("other", on="a")], TRAIN)
    assert codes(told)[0] == ("controller.schedulingBlocked", "blocks")
    assert "controller.podsNotMade" not in dict(codes(told))


def test_a_blocked_job_is_the_cause_for_its_cron_job():
    spec = {"schedule": "0 0 1 1 *", "jobTemplate": {"spec": job(None, 2)["spec"]}}
    cron = manifest("batch/v1", "CronJob", "yearly", spec)
    told = answer(
        [*NODES, cron, blocked("True", **owned_by(cron)), pod("o", on="a")], "CronJob/default/yearly"
    )
    assert codes(told)[0] == ("controller.schedulingBlocked", "blocks")


def test_false_scheduling_blocked_condition_is_not_reported():
    told = answer([*NODES, blocked("False"), pod("other", on="a")], TRAIN)
    assert "controller.schedulingBlocked" not in dict(codes(told))
