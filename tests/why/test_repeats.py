"""A further finding is left out only if it is known to end with the first."""

import copy

from ganger.why.answer.headline import secondary_findings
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


def test_a_minimum_that_the_refused_pod_would_not_reach_is_a_second_cause():
    objects = said_once_cluster("consequence-is-no-cause")
    find(objects, "PodGroup", "fold")["spec"]["schedulingPolicy"]["gang"]["minCount"] = 4

    assert "scheduling.minimum" in shown_causes(answer(objects, FOLD))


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


def test_a_gang_without_members_takes_the_finding_of_the_job_that_should_create_them():
    objects = said_once_cluster("cause-of-child")
    of_job = answer(objects, "Job/genomics/rlhf-rollout").findings[0]

    of_tree = answer(objects, "CompositePodGroup/genomics/rlhf").findings[0]

    assert set(of_job.clauses) <= set(of_tree.clauses)
    assert of_tree.said == of_job.said


def test_a_minimum_above_the_size_of_the_job_names_both_fields():
    told = answer(said_once_cluster("minimum-above-parallelism"), FOLD)

    assert "minCount of PodGroup fold is 4, but parallelism of Job fold is 2" in told.findings[0].clauses


def test_the_cordon_in_another_rack_is_said_once():
    main = answer(said_once_cluster("cordon-once"), FOLD, forks=20).findings[0]

    assert [each for each in main.clauses if "cordoned" in each] == ["in rack r1, b200-02 is cordoned"]
