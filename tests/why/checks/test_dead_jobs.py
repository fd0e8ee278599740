"""A job that keeps quota without running is no job to wait for, and a failed group is no success."""

import json
from copy import deepcopy

import pytest
from msgspec import Raw

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.events import PodUpdated
from ganger.why.question import why_job
from support.commands.cli_world import Ganger
from support.objects import build, job_objects
from support.questions.asking import answer, case_of, report
from support.running.live_cluster import Live

EVICTED = "kueue-evicted-keeps-quota"
FAILED = "kueue-group-no-replacement"
HOLDER = "jobset-pretrain-0cccc"
FINETUNE = "Job/ml/finetune"
DELETE_HOLDER = f"kubectl delete workload.kueue.x-k8s.io {HOLDER} -n ml"
NOW = "2026-12-31T08:49:23Z"
"""The time of the newest object of `EVICTED`."""


def named(objects, name):
    return next(each for each in objects if each["metadata"]["name"] == name)


def condition(workload, name):
    return next(each for each in workload["status"]["conditions"] if each["type"] == name)


def gpu_quota(queue):
    return queue["spec"]["resourceGroups"][0]["flavors"][0]["resources"][2]


def commands(told, *, proved=False):
    return [command for each in told.would_help if each.proved or not proved for command in each.commands]


def running_pod(name, job):
    pod = named(report(FAILED), "align-2")
    owner = {"apiVersion": "batch/v1", "kind": "Job", "controller": True}
    owner |= {field: job["metadata"][field] for field in ("name", "uid")}
    pod["metadata"] = {"name": name, "namespace": "ml", "uid": name, "creationTimestamp": NOW}
    pod["metadata"] |= {"ownerReferences": [owner], "labels": job["metadata"]["labels"]}
    pod["status"] = {"phase": "Running"}
    return pod


def alone(objects):
    return objects


def in_cohort(objects):
    own = named(objects, "research")
    own["spec"]["cohortName"] = "all"
    borrower = deepcopy(own)
    borrower["metadata"] |= {"name": "borrower", "uid": "borrower"}
    gpu_quota(borrower)["nominalQuota"] = "0"
    named(objects, HOLDER)["status"]["admission"]["clusterQueue"] = "borrower"
    return [*objects, borrower]


def as_victim(objects):
    named(objects, "research")["spec"]["preemption"] = {"withinClusterQueue": "LowerPriority"}
    named(objects, HOLDER)["spec"]["priority"] = -1
    return objects


def beside_live_job(objects, quota="32"):
    gpu_quota(named(objects, "research"))["nominalQuota"] = quota
    job = deepcopy(named(objects, "finetune"))
    job["metadata"] |= {"name": "live", "uid": "live"}
    job["spec"] |= {"suspend": False, "parallelism": 1, "completions": 1}
    job["status"] = {"active": 1}
    workload = deepcopy(named(objects, HOLDER))
    pod = running_pod("live-0", job)
    workload["metadata"] |= {"name": "job-live", "uid": "job-live"}
    workload["metadata"]["ownerReferences"] = pod["metadata"]["ownerReferences"]
    workload["spec"]["podSets"][0]["count"] = 1
    assignment = workload["status"]["admission"]["podSetAssignments"][0]
    assignment |= {"count": 1, "resourceUsage": {"cpu": "4", "memory": "16Gi", "nvidia.com/gpu": "8"}}
    del workload["status"]["conditions"][2:]
    return [*objects, job, workload, pod]


def just_evicted(objects):
    condition(named(objects, HOLDER), "Evicted")["lastTransitionTime"] = NOW
    return objects


def in_grace_period(objects):
    pod = running_pod("pretrain-node-0-0", named(objects, "pretrain-node-0"))
    pod["metadata"] |= {"deletionTimestamp": "2026-12-31T09:48:17Z", "deletionGracePeriodSeconds": 7200}
    return [*objects, pod]


@pytest.fixture
def run_on(capsys, monkeypatch, tmp_path):
    ganger = Ganger(capsys, monkeypatch)

    def run(objects, *words):
        dump = tmp_path / "cluster.json"
        dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        code, out, _ = ganger(*words, "--from", str(dump))
        return code, " ".join(out.split())

    return run


@pytest.mark.parametrize("arrange", [alone, in_cohort, as_victim, beside_live_job])
def test_job_behind_overdue_eviction_is_stuck_and_names_the_holder(arrange):
    told = answer(arrange(report(EVICTED)), FINETUNE, forks=20)
    assert told.outlook == "stuck"
    assert "JobSet pretrain keeps its quota, although it was evicted 61m ago" in told.findings[0].clauses
    assert DELETE_HOLDER in commands(told, proved=True)
    assert not any(each.is_wait_for_jobs for each in told.would_help)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("arrange", [just_evicted, in_grace_period])
@pytest.mark.parametrize("job", [FINETUNE, "JobSet/ml/pretrain"])
def test_eviction_under_way_is_a_turn(arrange, job):
    told = answer(arrange(report(EVICTED)), job, forks=20)
    assert told.outlook == "waiting", [each.text for each in told.findings]
    assert DELETE_HOLDER not in commands(told)


def test_job_waits_only_for_the_live_holder():
    told = answer(beside_live_job(report(EVICTED), quota="40"), FINETUNE, forks=20)
    assert told.outlook == "waiting"
    [wait] = (each.change for each in told.would_help if each.is_wait_for_jobs)
    assert "Job live" in wait
    assert "pretrain" not in wait
    assert DELETE_HOLDER in commands(told, proved=True)


@pytest.mark.parametrize(
    ("name", "section", "fields"),
    [
        pytest.param(HOLDER, "spec", {"active": False}, id="deactivated"),
        pytest.param(
            "pretrain",
            "metadata",
            {"labels": {"kueue.x-k8s.io/prebuilt-workload-name": HOLDER}},
            id="prebuilt",
        ),
    ],
)
def test_harmful_deletion_is_not_suggested(name, section, fields):
    objects = report(EVICTED)
    named(objects, name)[section] |= fields
    told = answer(objects, FINETUNE, forks=20)
    assert told.outlook == "stuck"
    assert not any("delete" in each for each in commands(told))


@pytest.mark.parametrize("arrange", [alone, as_victim])
def test_tenant_does_not_learn_the_name_of_the_holder(arrange):
    objects = arrange(report(EVICTED))
    for name in (HOLDER, "pretrain", "pretrain-node-0"):
        named(objects, name)["metadata"]["namespace"] = "other"
    with case_of(objects, FINETUNE) as case:
        told = why_job(
            case.cluster,
            case.ref,
            now=case.now,
            budget=SearchBudget(20),
            sees=lambda subject: "/other/" not in subject,
        )
    shown = repr((told.findings, told.would_help))
    assert "keeps its quota" in shown
    assert "pretrain" not in shown


@pytest.mark.parametrize(("has_timeout", "outlook"), [(False, "stuck"), (True, "unknown")])
def test_job_behind_failed_group_names_the_holder(has_timeout, outlook):
    objects = report(FAILED)
    workload = named(objects, "align")
    if not has_timeout:
        workload["status"]["conditions"].remove(condition(workload, "PodsReady"))
    told = answer(objects, "Job/ml/score", forks=20)
    assert told.outlook == outlook
    assert "although its 3 Pods have failed" in told.findings[0].text
    assert "kubectl delete workload.kueue.x-k8s.io align -n ml" in commands(told, proved=True)
    assert not any(each.is_wait_for_jobs for each in told.would_help)


@pytest.mark.parametrize(("created", "is_dead"), [(NOW, False), ("2026-12-31T07:00:00Z", True)])
def test_controller_gets_time_to_replace_failed_pods(run_on, created, is_dead):
    objects = beside_live_job(report(EVICTED))
    pod = named(objects, "live-0")
    pod["metadata"]["creationTimestamp"] = created
    pod["status"]["phase"] = "Failed"
    _, out = run_on(objects, "quota")
    assert ("Job ml/live keeps its quota, although its Pod has failed" in out) is is_dead


def test_listings_name_the_holders(run_on):
    assert (
        "JobSet ml/pretrain keeps its quota, although it was evicted" in run_on(report(EVICTED), "quota")[1]
    )
    assert "Workload ml/align keeps its quota, although its 3 Pods" in run_on(report(FAILED), "quota")[1]
    assert run_on(report(EVICTED), "why", "-A")[1].count(" stuck ") == 2


@pytest.mark.parametrize(("arrange", "expected"), [(alone, 1), (as_victim, 1), (just_evicted, 0)])
def test_whatif_expects_only_the_quota_of_a_fresh_eviction(run_on, tmp_path, arrange, expected):
    objects = arrange(report(EVICTED))
    job = named(objects, "finetune")
    spec = {"template": {"spec": job["spec"]["template"]["spec"]}, "suspend": True}
    metadata = {"name": "new", "namespace": "ml", "labels": job["metadata"]["labels"]}
    manifest = tmp_path / "new.json"
    manifest.write_text(
        json.dumps({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec})
    )
    named(objects, HOLDER)["status"]["requeueState"]["requeueAt"] = "2027-01-01T00:00:00Z"
    code, out = run_on(objects, "whatif", "--require-start", "-f", str(manifest))
    assert code == expected, out


def test_failed_group_that_kueue_calls_succeeded_is_no_success(run_on):
    objects = report(FAILED)
    finished = {
        "type": "Finished",
        "status": "True",
        "reason": "Succeeded",
        "message": "Pods succeeded: 0/3.",
    }
    named(objects, "align")["status"]["conditions"].append(finished)
    code, out = run_on(objects, "why", "workload/align", "-n", "ml")
    assert code == 1
    assert out.startswith("Workload ml/align is not running: its 3 Pods have failed")


def group_of(system, phases, *, has_job):
    """Return the objects of the group `team/g` with a minimum of 2, whose Pods have `phases`."""
    job = job_objects.batch_job(parallelism=2)
    pods = [job_objects.pod(f"g-{index}", job, phase) for index, phase in enumerate(phases)]
    group = {"kind": "PodGroup", "metadata": {"name": "g", "namespace": "team", "uid": "g"}}
    for pod in pods:
        if not has_job:
            del pod["metadata"]["ownerReferences"]
        if system == "volcano":
            pod["metadata"]["annotations"] = {"scheduling.k8s.io/group-name": "g"}
            pod["spec"] = pod["spec"] | {"schedulerName": "volcano"}
        else:
            pod["spec"] = pod["spec"] | {"schedulingGroup": {"podGroupName": "g"}}
    if system == "volcano":
        group |= {"apiVersion": "scheduling.volcano.sh/v1beta1", "spec": {"minMember": 2}}
    else:
        group |= {
            "apiVersion": "scheduling.k8s.io/v1beta1",
            "spec": {"schedulingPolicy": {"gang": {"minCount": 2}}},
        }
    return [job_objects.NODE, job, group, *pods]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("level", ["0", "1"])
@pytest.mark.parametrize("system", ["native", "volcano"])
@pytest.mark.parametrize(
    ("phases", "has_job", "expected"),
    [
        ("Failed Failed", False, 1),
        ("Failed Failed", True, 1),
        ("Failed Succeeded", False, 1),
        ("Failed Succeeded Succeeded", False, 0),
        ("Succeeded Succeeded", False, 0),
    ],
)
def test_ended_group_exits_0_only_if_its_minimum_succeeded(run_on, system, phases, has_job, expected, level):
    objects = group_of(system, phases.split(), has_job=has_job)
    code, out = run_on(objects, "why", "podgroup/g", "-n", "team", "--level", level)
    assert code == expected, out


def test_simulated_group_whose_pods_failed_is_a_failed_group(sqlite_store):
    members = [build.pod(name, group="g") for name in ("a", "b")]
    live = Live(sqlite_store).apply(build.node("n"), build.group("g", 2), *members).settle()
    failed = Raw(b'{"phase":"Failed"}')
    pods = live.cluster.state.pods.values()
    live.cluster.append(
        [PodUpdated(key=pod.key, group=pod.group, node=pod.node, status=failed) for pod in pods], actor="test"
    )
    told = live.why("PodGroup/default/g")
    assert told.is_failed_group
    assert told.findings[0].summary == "its 2 Pods have failed"


def test_failed_group_that_was_evicted_is_not_called_partly_scheduled(run_on):
    _, out = run_on(report(FAILED), "why", "workload/align", "-n", "ml")
    assert out.startswith("Workload ml/align is not running: its 3 Pods have failed Details")


def test_failed_group_gets_no_cure_for_the_evictions_that_followed():
    summary = answer(report(FAILED), "PodGroup/ml/align").stop_summary
    assert summary.by_cause["evictedByQueue"] == 4  # the first of 5 is a part of the failure
    assert summary.cures == ()
