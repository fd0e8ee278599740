"""A holder of quota that has no Pods and wants none is stalled. A holder that wants Pods is not."""

import pytest

from support.objects.job_objects import TEMPLATE, condition, new_job
from support.objects.queued_jobs import (
    FIT,
    NOW,
    full_kai_queue,
    full_kueue_queue,
    full_volcano_queue,
    volcano_pod_group,
)
from support.objects.small_jobs import service
from support.questions.asking import answer

DELETE_GROUP = "kubectl delete podgroup.scheduling.volcano.sh pg-holder -n team"
DELETE_WORKLOAD = "kubectl delete workload.kueue.x-k8s.io job-holder -n team"


def named(objects, name):
    return next(each for each in objects if each["metadata"]["name"] == name)


def without_pod(objects, status=None, **spec):
    """Return the cluster in which the holder has these fields, and is admitted but has no Pod."""
    holder = named(objects, "holder")
    holder["spec"] |= spec
    holder["status"] = status or {}
    for each in objects:
        if each["metadata"]["name"] == "pg-holder" and "status" in each:
            each["status"]["phase"] = "Inqueue"
    return [each for each in objects if each["metadata"]["name"] != "holder-0"]


def volcano_queue_with(*objects):
    return [*(each for each in full_volcano_queue() if "holder" not in each["metadata"]["name"]), *objects]


def old_replica_set():
    deployment, *current = service("serve", 1)
    old = new_job("ReplicaSet", "serve-old", by=deployment, replicas=0, template=TEMPLATE)
    return volcano_queue_with(deployment, *current, old, volcano_pod_group("pg-holder", "Inqueue", old))


def deletions(told):
    return [command for each in told.would_help for command in each.commands if " delete " in command]


@pytest.mark.parametrize(
    ("objects", "reason", "command"),
    [
        (without_pod(full_volcano_queue(), parallelism=0), "Job holder is scaled to zero", DELETE_GROUP),
        (without_pod(full_volcano_queue(), suspend=True), "Job holder is suspended", DELETE_GROUP),
        (without_pod(full_volcano_queue(), condition("Complete")), "Job holder has finished", DELETE_GROUP),
        (old_replica_set(), "ReplicaSet serve-old is scaled to zero", DELETE_GROUP),
        (volcano_queue_with(volcano_pod_group("pg-holder", "Inqueue")), "has no owner", DELETE_GROUP),
        (without_pod(full_kueue_queue(), parallelism=0), "Job holder is scaled to zero", DELETE_WORKLOAD),
    ],
    ids=["zero", "suspended", "succeeded", "old ReplicaSet", "no owner", "Kueue"],
)
def test_an_idle_holder_is_named_and_only_its_gang_is_to_be_deleted(objects, reason, command):
    told = answer(objects, FIT, forks=20)
    assert told.outlook == "stuck"
    assert reason in told.findings[0].text
    assert told.would_help[0].proved
    assert list(told.would_help[0].commands) == deletions(told) == [command]


def just_created():
    group = volcano_pod_group("pg-holder", "Inqueue")
    group["metadata"]["creationTimestamp"] = NOW
    return volcano_queue_with(group)


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param(without_pod(full_volcano_queue()), id="Volcano has admitted it"),
        pytest.param(without_pod(full_kueue_queue()), id="Kueue has resumed it"),
        pytest.param(without_pod(full_kueue_queue(), suspend=True), id="Kueue is about to resume it"),
        pytest.param(just_created(), id="a new PodGroup without an owner"),
    ],
)
def test_a_holder_that_is_about_to_get_pods_is_not_to_be_deleted(objects):
    told = answer(objects, FIT, forks=20)
    assert not deletions(told)
    assert told.outlook != "stuck"


def test_the_deletion_of_a_podgroup_that_was_made_by_hand_has_a_condition():
    objects = without_pod(full_volcano_queue(), suspend=True)
    annotations = {"scheduling.k8s.io/group-name": "pg-holder"}
    named(objects, "holder")["spec"]["template"]["metadata"] = {"annotations": annotations}
    told = answer(objects, FIT, forks=20)
    assert told.would_help[0].change == "delete PodGroup pg-holder, if no job will use it"


def test_a_prebuilt_workload_is_not_to_be_deleted():
    objects = without_pod(full_kueue_queue(), parallelism=0)
    named(objects, "holder")["metadata"]["labels"]["kueue.x-k8s.io/prebuilt-workload-name"] = "job-holder"
    told = answer(objects, FIT, forks=20)
    assert "Job holder is scaled to zero" in told.findings[0].text
    assert not deletions(told)


def test_a_podgroup_without_pods_uses_no_quota_of_kai():
    told = answer(without_pod(full_kai_queue(), parallelism=0), FIT, forks=20)
    assert not any("holder" in each.text for each in told.findings)
    assert not deletions(told)
