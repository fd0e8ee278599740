"""A further finding is left out only if it is known to end with the first."""

import copy

import pytest

import ganger
from ganger.why.answer.headline import secondary_findings
from support.paths import DATA
from support.questions.asking import answer
from support.questions.said_once import said_once_cluster

FOLD = "Job/genomics/fold"


def shown_causes(told):
    others = (each for _, each in secondary_findings(told) if each.status.value in ("blocks", "wouldBlock"))
    return [each.code for each in (told.findings[0], *others)]


def find(objects, kind, name):
    return next(each for each in objects if (each["kind"], each["metadata"]["name"]) == (kind, name))


def test_a_missing_member_is_no_second_cause_beside_the_refusal_of_its_pod():
    assert shown_causes(answer(said_once_cluster("consequence-is-no-cause"), FOLD)) == [
        "creation.quotaExceeded"
    ]


def refused_gang(minimum, *, has_pods=True, **pod_spec):
    """The Job wants 3 Pods. A quota refuses the third, or else `pod_spec` has all of them refused."""
    objects = said_once_cluster("consequence-is-no-cause")
    find(objects, "PodGroup", "fold")["spec"]["schedulingPolicy"]["gang"]["minCount"] = minimum
    if has_pods:
        return objects
    job = find(objects, "Job", "fold")
    job["status"] = {}
    job["spec"]["template"]["spec"].update(pod_spec)
    others = [each for each in objects if each["kind"] not in ("Event", "ResourceQuota")]
    return [each for each in others if not each["metadata"]["name"].startswith("fold-")]


@pytest.mark.parametrize("has_pods", [True, False])
@pytest.mark.parametrize("minimum", [3, 4, 5])
def test_lifting_a_refusal_is_tested_only_if_the_job_then_reaches_the_minimum(minimum, has_pods):
    told = answer(refused_gang(minimum, has_pods=has_pods, serviceAccountName="absent"), FOLD, forks=20)

    is_reached = minimum <= 3
    (lifting,) = (each for each in told.would_help if each.change.startswith(("raise", "create Service")))
    assert lifting.proved is is_reached
    fields = f"minCount of PodGroup fold is {minimum}, but parallelism of Job fold is 3"
    assert any(fields in each.clauses for each in told.findings) is not is_reached
    assert ("scheduling.minimum" in shown_causes(told)) is not is_reached
    assert is_reached or told.outlook == "stuck"


def test_a_minimum_is_not_called_too_high_if_another_job_may_join_the_gang():
    objects = refused_gang(4, has_pods=False, serviceAccountName="absent")
    other = copy.deepcopy(find(objects, "Job", "fold"))
    other["metadata"].update(name="second", uid="second")

    assert "scheduling.minimum" not in shown_causes(answer([*objects, other], FOLD))


def test_each_of_two_missing_objects_has_a_shown_remedy():
    objects = refused_gang(3, has_pods=False, serviceAccountName="absent", priorityClassName="gone")
    objects.append(
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "a", "namespace": "b"}}
    )

    shown = {each.change for each in answer(objects, FOLD, forks=20).would_help if each.level == 1}

    assert shown == {"create ServiceAccount absent", "create PriorityClass gone"}


def test_refusals_that_differ_only_in_the_name_of_the_pod_are_one_message():
    with ganger.open(DATA / "changes/kueue-night.jsonl.zst") as cluster:
        told = cluster.why("job/lab/sim-2", level=2, deadline=0)

    assert (
        told.findings[0].said.since == "2027-01-03T15:47:11Z"
    )  # the oldest of the three Events in the State
    assert [each for each in told.warnings if each.message != told.findings[0].said.message] == []


def test_no_second_wait_follows_if_the_holder_of_the_quota_has_the_nodes():
    told = answer(said_once_cluster("no-second-wait"), FOLD, forks=20)

    assert shown_causes(told) == ["queue.quotaExceeded"]


def test_a_second_wait_follows_if_another_job_has_the_nodes():
    objects = said_once_cluster("no-second-wait")
    for pod in (each for each in list(objects) if each["kind"] == "Pod"):
        other = copy.deepcopy(pod)
        name = f"other-{pod['spec']['nodeName']}"
        other["metadata"] = {"name": name, "namespace": "climate", "uid": name}
        objects.append(other)

    told = answer(objects, FOLD, forks=20)

    assert shown_causes(told) == ["queue.quotaExceeded", "scheduling.room"]


def test_a_missing_storage_class_is_one_cause_with_one_remedy():
    told = answer(said_once_cluster("missing-class-once"), FOLD, forks=20)

    assert shown_causes(told) == ["scheduling.volumes"]
    assert [each.change.partition(",")[0] for each in told.would_help] == ["create StorageClass shared-sdd"]
    assert "ProvisioningFailed" in {each.reason for each in told.warnings}


def test_two_missing_storage_classes_are_one_remedy():
    objects = said_once_cluster("missing-class-once")
    claim = copy.deepcopy(find(objects, "PersistentVolumeClaim", "scratch"))
    claim["metadata"].update(name="data", uid="data")
    claim["spec"]["storageClassName"] = "lustre"
    for pod in (each for each in objects if each["kind"] == "Pod" and "volumes" in each["spec"]):
        pod["spec"]["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": "data"}})

    (remedy,) = answer([*objects, claim], FOLD, forks=20).would_help

    assert remedy.change.startswith("create StorageClass shared-sdd, StorageClass lustre")


def test_a_gang_without_members_takes_the_finding_of_the_job_that_should_create_them():
    objects = said_once_cluster("cause-of-child")
    of_job = answer(objects, "Job/genomics/rlhf-rollout").findings[0]

    of_tree = answer(objects, "CompositePodGroup/genomics/rlhf").findings[0]

    assert of_tree.summary.endswith(of_job.summary)
    assert set(of_job.further_clauses) <= set(of_tree.further_clauses)
    assert of_tree.said == of_job.said


def test_a_minimum_above_the_size_of_the_job_names_both_fields():
    told = answer(said_once_cluster("minimum-above-parallelism"), FOLD)

    assert "minCount of PodGroup fold is 4, but parallelism of Job fold is 2" in told.findings[0].clauses


def test_the_cordon_in_another_rack_is_said_once():
    main = answer(said_once_cluster("cordon-once"), FOLD, forks=20).findings[0]

    assert [each for each in main.clauses if "cordoned" in each] == ["in rack r1, b200-02 is cordoned"]
