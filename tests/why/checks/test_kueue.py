"""`why` names the causes for which a real Kueue did not admit a job, and tests their remedies."""

import gzip
import json
import re

import pytest

from ganger.why.case.warnings import current_warnings
from support.commands.cli_world import Ganger
from support.objects.busy_clusters import BusyCluster
from support.objects.job_objects import batch_job, pod
from support.paths import DATA, REPO
from support.questions.asking import answer, case_of, codes
from support.questions.creating import spec_of

NAMED = DATA / "saved_clusters" / "quota" / "named"
NO_CHANGE_ON_A_COPY = {"admission-check-pending"}


def objects_of(name, file="after"):
    return json.loads(gzip.decompress((NAMED / name / f"{file}.json.gz").read_bytes()))["items"]


@pytest.mark.slow(one_in=9)
@pytest.mark.parametrize("file", ["after", "after-v1beta1"])
@pytest.mark.parametrize("folder", sorted(NAMED.glob("*/")), ids=lambda folder: folder.name)
def test_why_names_cause_and_tested_remedy_for_each_recorded_kueue_case(folder, file, capsys, monkeypatch):
    truth = json.loads((folder / "truth.json").read_text())
    words = ("why", truth["probe"], "-n", truth["namespace"], "-f", str(folder / f"{file}.json.gz"))
    level = "1" if file == "after" else "0"
    told = json.loads(Ganger(capsys, monkeypatch)(*words, "--level", level, "-o", "json")[1])
    holding = [each for each in told["findings"] if each["status"] in ("blocks", "waits")]
    if not truth.get("must"):
        assert [each for each in holding if each["stage"] == "queue"] == []
        return
    text = " ".join(" ".join((each["text"], *each["objects"])) for each in holding)
    assert [each for each in truth["must"] if not re.search(each, text, re.IGNORECASE)] == [], text
    if level == "1" and folder.name not in NO_CHANGE_ON_A_COPY:
        assert any(each["proved"] for each in told["wouldHelp"]), told["wouldHelp"]


def test_preemption_remedy_names_the_job_that_it_preempts():
    told = answer(objects_of("priority-without-preemption"), "Job/n10/train", forks=50)
    [found] = [each for each in told.would_help if "withinClusterQueue" in each.change]
    assert found.proved
    assert found.change.endswith("(preempts Job old)")


def test_more_quota_is_not_enough_without_nodes_of_the_flavor():
    told = answer(objects_of("quota-and-flavor-nodes-short"), "Job/n34/train", forks=50)
    raised = next(each for each in told.would_help if each.kind == "raiseQuota")
    assert not raised.proved
    assert re.search("2 nodes .*pool=n34-h100", raised.remains)


def test_predicted_admission_names_the_preemption_victims():
    told = answer(objects_of("preempts-newest", "before"), "Job/n41/train")
    assert told.admission.outcome == "preempts"
    assert ["old" in each and "older" not in each for each in told.admission.victims] == [True]


def test_unknown_queueing_strategy_gives_unknown_finding_and_no_prediction():
    objects = objects_of("own-queue-full")
    for each in objects:
        if each["kind"] == "ClusterQueue":
            each["spec"]["queueingStrategy"] = "Lottery"
    told = answer(objects, "Job/n02/train")
    assert ("queue.notJudged", "unknown") in codes(told)
    assert told.admission is None
    assert "insufficient unused quota" in told.findings[0].said.message


def test_headline_names_queue_position_and_lack_of_quota():
    main = answer(objects_of("own-queue-full"), "Job/n02/train").findings[0]
    assert main.standing == "is waiting"
    assert main.summary == "it needs 8 nvidia.com/gpu, and ClusterQueue n02-a has 4 free"


def test_cohort_cycle_is_named_and_admission_is_not_predicted():
    objects = objects_of("lent-no-reclaim")
    for name, parent in (("n04-org", "top"), ("top", "n04-org")):
        metadata = {"name": name, "uid": name, "creationTimestamp": "2026-12-25T18:00:00Z"}
        cohort = {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": "Cohort", "metadata": metadata}
        objects.append(cohort | {"spec": {"parentName": parent}})
    told = answer(objects, "Job/n04/train")
    [doubt] = [each for each in told.findings if each.code == "queue.notJudged"]
    assert "n04-org > top > n04-org" in doubt.text
    assert "insufficient unused quota" in doubt.said.message
    assert told.admission is None


@pytest.mark.parametrize("phase", ["Running", "Pending"])
def test_job_using_quota_is_flagged_if_none_of_its_pods_runs(phase):
    objects = objects_of("lent-no-reclaim")
    for each in objects:
        if each["kind"] == "Pod":
            each["status"] = {"phase": phase}
    [holder] = [each for each in answer(objects, "Job/n04/train").findings[0].clauses if "used by" in each]
    assert holder.endswith("but none of its Pods runs)") == (phase == "Pending")


def test_why_reports_when_admission_simulation_hits_its_step_limit(monkeypatch):
    monkeypatch.setattr("ganger.interpreting.quota.cycles.MOST_STEPS", -1)
    told = answer(objects_of("preempts-newest", "before"), "Job/n41/train")
    assert told.admission is None
    assert any(
        "than ganger simulates" in each.text for each in told.findings if each.code == "queue.notJudged"
    )


def test_admitted_workload_without_a_job_is_reported_as_missing_its_job():
    told = answer([*objects_of("greedy-pod-sets"), pod("other", batch_job())], "PodGroup/n29/train")
    assert "Kueue has admitted it, but no job was found" in told.findings[0].text
    assert told.admission.outcome == "admitted"


def test_the_node_selector_of_a_flavor_is_not_offered_for_removal():
    told = answer(objects_of("quota-and-flavor-nodes-short"), "Job/n34/train", forks=400)
    assert "addNodes" in {each.kind for each in told.would_help}
    assert not [each.change for each in told.would_help if "nodeSelector" in each.change]


def test_the_jobs_ahead_are_those_that_kueue_would_admit_first():
    objects = objects_of("own-queue-full")
    [own] = [each for each in objects if each["kind"] == "Workload" and "train" in each["metadata"]["name"]]
    earlier, later = "2020-01-01T00:00:00Z", "2030-01-01T00:00:00Z"
    too_large = [{**each, "count": 999} for each in own["spec"]["podSets"]]
    for name, created, spec in (
        ("older", earlier, {}),
        ("urgent", later, {"priority": 10}),
        ("younger", later, {}),
        ("deactivated", earlier, {"active": False}),
        ("too-large", earlier, {"podSets": too_large}),
        ("of-another-queue", earlier, {"queueName": "other"}),
    ):
        metadata = {"name": name, "namespace": "n02", "uid": name, "creationTimestamp": created}
        objects.append({**own, "metadata": metadata, "spec": own["spec"] | spec})
    wait = answer(objects, "Job/n02/train").would_help[0].change
    assert re.findall(r"(?:Workload|Job) ([\w-]+)", wait) == ["urgent", "older"]


@pytest.mark.parametrize("is_admitted", [False, True])
def test_pods_that_are_not_ready_are_a_warning_only_after_the_admission(is_admitted):
    objects = objects_of("own-queue-full")
    name = "old" if is_admitted else "train"
    [own] = [
        each for each in objects if each["kind"] == "Workload" and f"job-{name}-" in each["metadata"]["name"]
    ]
    said = {"reason": "WaitForStart", "message": "Not all pods are ready or succeeded"}
    own["status"]["conditions"].append(
        {**own["status"]["conditions"][0], "type": "PodsReady", "status": "False", **said}
    )
    with case_of(objects, f"Job/n02/{name}") as case:
        assert ("WaitForStart" in [each.said.reason for each in current_warnings(case)]) == is_admitted


@pytest.mark.parametrize(
    ("reason", "message", "is_warning"),
    [
        ("NoReservation", "The workload has no reservation", False),
        ("UnsatisfiedAdmissionChecks", "The workload has not all checks ready", True),
    ],
)
def test_a_workload_without_reservation_is_no_warning(reason, message, is_warning):
    """The texts are those of Kueue's pkg/workload/admissionchecks.go."""
    objects = objects_of("own-queue-full")
    own = next(each for each in objects if each["kind"] == "Workload" and "train" in each["metadata"]["name"])
    conditions = own["status"]["conditions"]
    conditions.append(conditions[0] | {"type": "Admitted", "reason": reason, "message": message})
    with case_of(objects, "Job/n02/train") as case:
        assert (reason in [each.said.reason for each in current_warnings(case)]) == is_warning


@pytest.mark.parametrize(
    ("kind", "name", "shares_quota"),
    [
        ("ClusterQueue", "team-a", True),
        ("ClusterQueue", "team-b", True),
        ("Cohort", "org", True),
        ("Cohort", "elsewhere", False),
    ],
)
def test_effective_quotas_in_the_cohort_are_named_and_the_spec_is_not_used(kind, name, shares_quota):
    """Kueue uses them in place of spec.resourceGroups, even if they are empty (KEP-12382)."""
    objects = json.loads((REPO / "examples/clusters/kueue-lent.json").read_text())["items"]
    if kind == "Cohort":
        metadata = {"name": name, "uid": name}
        objects.append({"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": kind, "metadata": metadata})
    [changed] = [each for each in objects if (each["kind"], each["metadata"]["name"]) == (kind, name)]
    changed.setdefault("status", {})["effectiveQuotas"] = {"resourceGroups": []}
    findings = answer(objects, "Job/research/train").findings
    field = f"{kind} {name} has status.effectiveQuotas"
    assert any(field in each.summary for each in findings) == shares_quota
    assert ("nominalQuota" in repr(findings)) != shares_quota


def add_earlier_workload(objects, name, count=None):
    """A copy of the waiting Workload of Job train, which is ahead of it."""
    own = next(each for each in objects if each["kind"] == "Workload" and "train" in each["metadata"]["name"])
    metadata = {"name": name, "uid": name, "creationTimestamp": "2020-01-01T00:00:00Z"}
    sets = [each | {"count": count or each["count"]} for each in own["spec"]["podSets"]]
    status = {"conditions": own["status"]["conditions"]}
    metadata["namespace"] = own["metadata"]["namespace"]
    objects.append(own | {"metadata": metadata, "spec": own["spec"] | {"podSets": sets}, "status": status})


def test_raise_quota_remedy_does_not_grow_with_the_workloads_ahead():
    def raised(*counts):
        objects = objects_of("own-queue-full")
        for number, count in enumerate(counts):
            add_earlier_workload(objects, f"ahead-{number}", count)
        told = answer(objects, "Job/n02/train", forks=50)
        return next(each.change for each in told.would_help if each.proved and "raiseQuota" in each.kind)

    assert raised(50, None, 50) == raised()


def test_only_gpus_are_named_if_cpu_comes_free_with_them():
    cluster = BusyCluster(1, waiting=8, kueue=True)
    clauses = answer(cluster.objects, "Job/vision/j009").findings[0].clauses
    assert "nvidia.com/gpu" in clauses[0]
    assert [each for each in clauses if "cpu" in each] == []


def test_a_wait_for_a_topology_domain_names_the_jobs_ahead_and_the_users():
    objects = objects_of("topology-rack-too-small")
    namespace = json.loads((NAMED / "topology-rack-too-small" / "truth.json").read_text())["namespace"]
    add_earlier_workload(objects, "first")
    node = next(each for each in objects if each["kind"] == "Node")
    has = node["status"]["allocatable"]
    has["nvidia.com/gpu"] = str(2 * int(has["nvidia.com/gpu"]))  # its rack has room once the user has ended
    user = pod("user-0", batch_job("user"))
    user["spec"] = spec_of({"nvidia.com/gpu": "1"}) | {"nodeName": node["metadata"]["name"]}
    told = answer([*objects, batch_job("user"), user], f"Job/{namespace}/train")
    main = told.findings[0]
    assert main.code == "queue.topology"
    assert re.search("Workload first.* ahead of it", told.would_help[0].change)
    assert "nvidia.com/gpu is used by Job team/user (1)" in main.text
    assert "the best rack" in main.summary


def test_excluded_flavors_are_not_named_while_the_selected_flavor_can_serve():
    cluster = BusyCluster(20, waiting=14, kueue=True)
    job = next(each for each in reversed(cluster.waiting) if each.pool == "l4")
    clauses = answer(cluster.objects, job.subject).findings[0].clauses
    assert clauses[0].endswith("free in flavor l4")
    assert [each for each in clauses if "a100" in each] == []
