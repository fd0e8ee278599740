"""The job that is waited for is examined: no answer advises waiting for a job that cannot end."""

import json
import re

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Audience
from ganger.domain.kube.times import SECOND
from ganger.interpreting.workloads.needed_kinds import listed_kind_name
from ganger.why.question import why_job
from support.objects.job_objects import NODE, TEMPLATE, batch_job, condition, new_job, pod
from support.questions.asking import case_of, codes, named_case
from support.questions.creating import CREATED, spec_of, thing

TRAIN = "Job/team/train"
NO_IMAGE = {
    "phase": "Pending",
    "containerStatuses": [
        {"name": "main", "image": "i", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
    ],
}
IN_INIT = {"phase": "Pending", "initContainerStatuses": [{"name": "wait", "state": {"running": {}}}]}


def explain(objects, subject=TRAIN, *, after=120, **options):
    with case_of(objects, subject) as case:
        return why_job(
            case.cluster, case.ref, now=case.now + after * SECOND, budget=SearchBudget(30), **options
        )


def waits(told):
    """For each remedy to wait, the Jobs that it names."""
    return [re.findall(r"Job (\S+)", each.change) for each in told.would_help if each.kind.startswith("wait")]


def commands(told):
    return [command for each in told.would_help for command in each.commands]


def find(objects, kind, prefix):
    return next(o for o in objects if o["kind"] == kind and o["metadata"]["name"].startswith(prefix))


def other_job(name="old", status=None, pod_status=None):
    job = batch_job(name, status=status)
    return [job, pod(f"{name}-0", job) | ({"status": pod_status} if pod_status else {})]


def behind_quota(cpus=1):
    return [NODE, thing("ResourceQuota", "q", spec={"hard": {"cpu": str(cpus)}}), batch_job()]


def on_full_node():
    node = NODE | {"status": {"allocatable": {"cpu": "1", "pods": "9"}}}
    return [node, batch_job(), pod("train-0", batch_job(), "Pending")]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("waiting", [behind_quota, on_full_node])
@pytest.mark.parametrize(
    ("other", "words", "command"),
    [
        (other_job(status=condition("Complete")), "has succeeded, but Pod old-0 is left over", "pod old-0"),
        (other_job(status=condition("Failed")), "has failed, but Pod old-0 is left over", "pod old-0"),
        (other_job(pod_status=NO_IMAGE), "cannot start: image i ", "job.batch old"),
    ],
)
def test_stalled_blocking_job_gets_delete_advice_instead_of_wait(waiting, other, words, command):
    told = explain([*waiting(), *other])
    assert f"Job old {words}" in told.findings[0].text
    assert (waits(told), told.outlook) == ([], "stuck")
    assert f"kubectl delete {command} -n team" in commands(told)


@pytest.mark.parametrize(
    "other",
    [other_job(), other_job(pod_status=IN_INIT), other_job()[1:], other_job(status=condition("Complete"))],
    ids=["it runs", "it is under way", "its object was not saved", "it has just ended"],
)
def test_waiting_is_advised_if_the_blocking_job_may_end(other):
    assert waits(explain([*behind_quota(), *other], after=5)) == [["old"]]


@pytest.mark.parametrize(("restarts", "is_waited_for"), [(6, True), (7, False)])
def test_crash_looping_blocking_job_counts_as_stalled_from_seven_restarts(restarts, is_waited_for):
    container = {
        "name": "main",
        "restartCount": restarts,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": {"exitCode": 1, "reason": "Error"}},
    }
    told = explain(
        [*behind_quota(), *other_job(pod_status={"phase": "Running", "containerStatuses": [container]})]
    )
    assert bool(waits(told)) is is_waited_for
    assert ("Job old cannot start" in told.findings[0].text) is not is_waited_for


def test_job_behind_a_stalled_job_with_a_deadline_is_not_stuck():
    job, its_pod = other_job(status={"startTime": CREATED}, pod_status=NO_IMAGE)
    job["spec"]["activeDeadlineSeconds"] = 3600
    told = explain([*behind_quota(), job, its_pod])
    assert "it stays until its deadline" in told.findings[0].text
    assert told.outlook != "stuck"


def test_stalled_job_is_reported_to_end_at_wait_for_pods_ready_timeout():
    objects = named_case("own-queue-full")
    find(objects, "Pod", "older")["status"] = NO_IMAGE
    conditions = find(objects, "Workload", "job-older")["status"]["conditions"]
    conditions.append(conditions[0] | {"type": "PodsReady", "status": "False"})
    assert (
        "until the timeout of Kueue's waitForPodsReady" in explain(objects, "Job/n02/train").findings[0].text
    )


def test_wait_advice_names_the_running_job_and_not_the_stalled_one():
    told = explain([*behind_quota(2), *other_job(pod_status=NO_IMAGE), *other_job("sound")])
    assert (waits(told), told.outlook) == ([["sound"]], "waiting")


def test_a_tenant_does_not_learn_why_a_job_of_another_namespace_cannot_start():
    other = json.loads(json.dumps(other_job("secret", pod_status=NO_IMAGE)).replace('"team"', '"other"'))
    told = explain([*on_full_node(), *other], sees=Audience.for_tenant("team").sees)
    assert "a Job in another namespace cannot start" in told.findings[0].clauses
    assert "secret" not in repr((told.findings, told.would_help))


def test_raise_quota_remedy_lists_unsuspended_jobs_as_competitors():
    others = [batch_job("rival", parallelism=3), batch_job("paused", suspend=True)]
    told = explain([*behind_quota(), *other_job(), *others])
    assert [
        (each.after, each.proved, each.rivals) for each in told.would_help if each.kind == "raiseQuota"
    ] == [("2", True, ("Job/team/rival",))]


def without_job(objects, name):
    gone = find(objects, "Job", name), find(objects, "Pod", name)
    return [each for each in objects if each not in gone]


def test_ownerless_workload_gets_delete_advice_instead_of_wait():
    objects = without_job(named_case("own-queue-full"), "older")
    assert not any("delete" in each for each in commands(explain(objects, "Job/n02/train")))  # only unsaved
    del find(objects, "Workload", "job-older")["metadata"]["ownerReferences"]
    told = explain(objects, "Job/n02/train")
    assert "has no owner" in told.findings[0].text
    assert waits(told) == [["old"]]
    assert "kubectl delete workload.kueue.x-k8s.io job-older-a1d9d -n n02" in commands(told)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("listed_in", "after", "is_deleted"),
    [("", 120, True), ("n02", 120, True), ("other", 120, False), ("", 5, False)],
)
def test_only_a_list_of_the_jobs_proves_that_an_owner_is_deleted(listed_in, after, is_deleted):
    with case_of(without_job(named_case("own-queue-full"), "older"), "Job/n02/train") as case:
        case.cluster.state.listed.add((listed_kind_name("batch", "Job"), listed_in))
        told = why_job(case.cluster, case.ref, now=case.now + after * SECOND, budget=SearchBudget(30))
    assert ("its owner Job older does not exist" in told.findings[0].text) is is_deleted
    assert ("kubectl delete workload.kueue.x-k8s.io job-older-a1d9d -n n02" in commands(told)) is is_deleted


def test_workload_of_a_finished_job_is_reported_as_leftover():
    objects = named_case("own-queue-full")
    find(objects, "Job", "older")["status"] = condition("Complete")
    find(objects, "Pod", "older")["status"]["phase"] = "Succeeded"
    told = explain(objects, "Job/n02/train")
    assert "Job older has succeeded, but Workload job-older-a1d9d is left over" in told.findings[0].text


def test_workload_stuck_on_finalizer_gets_advice_to_check_kueue_controller():
    objects = without_job(named_case("own-queue-full"), "older")
    metadata = find(objects, "Workload", "job-older")["metadata"]
    del metadata["ownerReferences"]
    metadata["deletionTimestamp"] = metadata["creationTimestamp"]
    told = explain(objects, "Job/n02/train")
    assert "finalizer" in told.findings[0].text
    assert any("Kueue" in each.change for each in told.would_help if each.kind == "checkController")
    assert not any("delete workload" in each for each in commands(told))


def test_prebuilt_workload_is_reported_ownerless_without_delete_advice():
    objects = without_job(named_case("own-queue-full"), "older")
    metadata = find(objects, "Workload", "job-older")["metadata"]
    del metadata["ownerReferences"], metadata["labels"]
    told = explain(objects, "Job/n02/train")
    assert [each.split()[1] for each in told.findings[0].clauses if "no owner" in each] == [metadata["name"]]
    assert waits(told) == [["old"]]
    assert not any("delete" in each for each in commands(told))


def test_wait_advice_skips_admitted_job_that_fits_no_node():
    objects = named_case("own-queue-full")
    find(objects, "Pod", "older").update(spec=spec_of({"cpu": "9000"}), status={"phase": "Pending"})
    told = explain(objects, "Job/n02/train")
    assert "Job older cannot start" in told.findings[0].text
    assert waits(told) == [["old"]]


def test_job_is_stuck_behind_strict_fifo_head_that_exceeds_the_quota():
    objects = named_case("strict-head-of-line")
    assert explain(objects, "Job/n07/train").outlook == "waiting"
    find(objects, "Job", "big")["spec"].update(parallelism=100, completions=100)
    head = find(objects, "Workload", "job-big")
    head["spec"]["podSets"][0]["count"] = 100
    del head["status"]["resourceRequests"]
    told = explain(objects, "Job/n07/train")
    cause = "Job big cannot start: it needs 800 nvidia.com/gpu, and ClusterQueue n07-a allows 16"
    assert cause in told.findings[0].text
    assert told.outlook == "stuck"
    assert "kubectl delete job.batch big -n n07" in commands(told)


def test_leftover_workload_of_earlier_job_with_same_name_blocks_the_job():
    objects = named_case("own-queue-full")
    metadata = find(objects, "Workload", "job-train")["metadata"]
    del metadata["ownerReferences"]
    metadata["labels"]["kueue.x-k8s.io/job-uid"] = "earlier"
    assert codes(explain(objects, "Job/n02/train"))[0] == ("queue.leftoverWorkload", "blocks")


def training(kind, field, leader, phase, status=None):
    job = new_job(
        kind,
        status=status,
        **{field: {role: {"replicas": 1, "template": TEMPLATE} for role in (leader, "Worker")}},
    )
    label = "training.kubeflow.org/replica-type"
    first = pod("first", job, phase, labels={label: leader.lower()})
    return [NODE, job, first, pod("worker", job, labels={label: "worker"}) | {"status": IN_INIT}]


PYTORCH = ("PyTorchJob", "pytorchReplicaSpecs", "Master")


@pytest.mark.parametrize("kind", [PYTORCH, ("MPIJob", "mpiReplicaSpecs", "Launcher")])
@pytest.mark.parametrize("by_pod", [True, False])
def test_worker_is_reported_as_blocked_when_master_or_launcher_has_ended(kind, by_pod):
    subject = "Pod/team/worker" if by_pod else f"{kind[0]}/team/train"
    told = explain(training(*kind, "Succeeded"), subject)
    assert codes(told)[0] == ("startup.leaderEnded", "blocks")
    assert kind[2].lower() in told.findings[0].summary
    assert "startup.leaderEnded" not in dict(codes(explain(training(*kind, "Running"), subject)))


@pytest.mark.parametrize("subject", ["Pod/team/worker", "PyTorchJob/team/train"])
def test_unschedulable_worker_whose_master_ended_gets_only_read_logs_advice(subject):
    *objects, worker = training(*PYTORCH, "Succeeded")
    worker["spec"] = TEMPLATE["spec"] | {"nodeSelector": {"pool": "none"}}
    told = explain([*objects, worker | {"status": {"phase": "Pending"}}], subject)
    assert codes(told)[0] == ("startup.leaderEnded", "blocks")
    assert [each.kind for each in told.would_help] == ["readLogs"]


def test_a_job_that_has_succeeded_notes_its_leftover_pods():
    told = explain(training(*PYTORCH, "Succeeded", condition("Succeeded")), "PyTorchJob/team/train")
    assert told.started
    assert ("startup.podsLeftOver", "cleared") in codes(told)


def test_stalled_owner_of_workflow_lock_is_named_instead_of_advising_to_wait():
    lock = "team/ConfigMap/limits/nightly"
    job = new_job("Workflow", status={"phase": "Pending", "message": f"Waiting for {lock} lock."})
    held = {"semaphore": {"holding": [{"semaphore": lock}]}}
    other = new_job("Workflow", "first", status={"phase": "Running", "synchronization": held})
    told = explain([NODE, job, other, pod("step", other) | {"status": NO_IMAGE}], "Workflow/team/train")
    assert (waits(told), commands(told)) == ([], ["ganger why workflow/first -n team"])
    assert "Workflow first cannot start: image i " in told.would_help[0].change
