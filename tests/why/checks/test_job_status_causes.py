"""The status and the warnings of a job come before what its Pods suggest."""

import gzip
import json
from copy import deepcopy
from pathlib import Path

import pytest

from support.commands.cli_world import Ganger
from support.paths import DATA
from support.questions.asking import answer, codes
from support.running.observed import added

CASES = json.loads(gzip.decompress((DATA / "saved_clusters" / "operators" / "cases.json.gz").read_bytes()))
TOLD = {
    "aborted": ("controller.suspended", "vcctl job resume -N train -n default"),
    "deadline": ("startup.configMissing", "exceeded its activeDeadlineSeconds"),
    "healthy-lws-runs-unready": ("controller.note", "groups are not ready"),
    "healthy-ray-autoscaled-up": ("scheduling.resources", "running, although there is no node"),
    "job-failed-index": (None, "3 wanted"),
    "jobset-depends-on-unready": ("controller.podsNotMade", "probe of Pod tune-driver-0-0-hch2g"),
    "jobset-exclusive-too-large": ("scheduling.resources", "when its first Pod has a node"),
    "jobset-gang-depends-on": ("controller.circle", "without dependsOn"),
    "jobset-quota-of-jobs": ("creation.quotaExceeded", "count/jobs.batch of ResourceQuota team to 3"),
    "jobset-restart-waits-for-terminating": (
        "startup.crashed",
        "Pod tune-node-0-1-gfn8q is still terminating",
    ),
    "lws-gang-exclusive": ("controller.circle", "without the annotation"),
    "lws-surge-quota": ("creation.quotaExceeded", "6 wanted"),
    "mpi-launcher-gave-up": ("scheduling.resources", "fold-worker-1 never got a node"),
    "ray-never-ready": ("controller.notReady", "wget: command not found"),
    "ray-selected-cluster": ("controller.waits", "RayCluster shared has no node"),
    "ray-validation-failed-later": (
        "controller.failed",
        "Said by kuberay-operator The RayJob spec is invalid",
    ),
    "rayjob-pods-only": ("scheduling.resources", "16 nvidia.com/gpu"),
    "spark-dynamic-in-conf": (None, "1 wanted"),
    "spark-restricted-namespace": ("scheduling.resources", "64 cpu"),
    "spark-submission-retried": ("controller.waits", "submit it again"),
    "volcano-podgroup-lost": ("controller.podsNotMade", "needs a PodGroup"),
}


@pytest.fixture
def ganger(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return Ganger(capsys, monkeypatch)


def dump(name):
    Path("dump.json").write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": CASES[name]["items"]})
    )
    return "dump.json"


def editable_case(name, kind):
    """The objects of a case, the first of `kind` among them, and its subject."""
    objects = deepcopy(CASES[name]["items"])
    found = next(each for each in objects if each["kind"] == kind)
    return objects, found, f"{kind}/{found['metadata']['namespace']}/{found['metadata']['name']}"


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("name", CASES)
def test_saved_operator_cases_give_expected_exit_code_and_cause(ganger, name):
    asked, (headline, words) = ("why", *CASES[name]["ask"], "-f", dump(name)), TOLD[name]
    code, out, _ = ganger(*asked)
    assert code == CASES[name]["exit"]
    assert words in " ".join(out.split())
    findings = json.loads(ganger(*asked, "--level", "0", "-o", "json").out).get("findings", ())
    assert (
        next((each["code"] for each in findings if not each["code"].endswith(".notRead")), None) == headline
    )


def test_why_all_lists_unready_ray_job_although_its_pods_run(ganger):
    assert "/embed " in ganger("why", "-A", "-f", dump("ray-never-ready")).out


@pytest.mark.parametrize(
    ("name", "words"),
    [("lws-gang-exclusive", "their leader has a node"), ("ray-selected-cluster", "has no node for")],
)
def test_a_redacted_log_keeps_what_a_job_waits_for(ganger, name, words):
    Path("watch.json").write_text("\n".join(map(json.dumps, added(*CASES[name]["items"]))))
    assert ganger("log", "import", "watch.json").code == 0
    exported = ganger("log", "export", "--redact").out
    assert '"shared"' not in exported
    Path("log.jsonl").write_text(exported)
    assert words in ganger("why", "-A", "-f", "log.jsonl", "-o", "json").out


def test_leader_worker_set_without_annotations_has_no_circular_wait():
    objects, job, subject = editable_case("lws-gang-exclusive", "LeaderWorkerSet")
    job["metadata"]["annotations"] = {}
    assert "controller.circle" not in dict(codes(answer(objects, subject)))


@pytest.mark.parametrize("is_own", [True, False])
def test_already_exists_warning_is_ignored_if_jobset_owns_that_job(is_own):
    objects, _, subject = editable_case("jobset-quota-of-jobs", "JobSet")
    objects = [each for each in objects if each["kind"] != "ResourceQuota"]
    name = next(each["metadata"]["name"] for each in objects if each["kind"] == "Job") if is_own else "other"
    for each in objects:
        if each.get("reason") == "JobCreationFailed":
            each["message"] = f'job "{name}" creation failed with error: jobs.batch "{name}" already exists'
    quoted = [each.said.message for each in answer(objects, subject).findings if each.said]
    assert any("already exists" in each for each in quoted) is not is_own


def test_an_unknown_warning_is_the_cause_unless_a_pod_is_newer():
    objects, _, subject = editable_case("jobset-quota-of-jobs", "JobSet")
    objects = [each for each in objects if each["kind"] != "ResourceQuota"]
    for each in objects:
        if each.get("reason") == "JobCreationFailed":
            each["reason"] = "Stalled"
    assert codes(answer(objects, subject))[0] == ("controller.warns", "blocks")
    next(each for each in objects if each["kind"] == "Pod")["metadata"]["creationTimestamp"] = (
        "2026-12-26T03:40:00Z"
    )
    assert codes(answer(objects, subject))[0] == ("controller.podsNotMade", "waits")


def test_a_pod_beyond_its_grace_period_blocks_the_restart():
    objects, job, subject = editable_case("jobset-restart-waits-for-terminating", "JobSet")
    next(each for each in objects if each["kind"] == "Node")["metadata"]["creationTimestamp"] = (
        "2026-12-26T04:00:00Z"
    )
    found = codes(answer(objects, subject))
    assert found[0] == ("scheduling.memberStuck", "blocks")
    assert ("controller.restarts", "blocks") in found
    job["status"]["restarts"] = job["spec"]["failurePolicy"]["maxRestarts"]
    assert "controller.restarts" in dict(codes(answer(objects, subject)))  # only its condition says otherwise
    del job["spec"]["failurePolicy"]
    assert "controller.childFailed" in dict(codes(answer(objects, subject)))


def test_spark_application_without_submission_retries_left_has_failed():
    objects, job, subject = editable_case("spark-submission-retried", "SparkApplication")
    job["status"]["submissionAttempts"] = 6
    assert codes(answer(objects, subject))[0] == ("controller.failed", "blocks")


def test_malformed_failed_indexes_are_reported_as_invalid_value():
    objects, job, subject = editable_case("job-failed-index", "Job")
    job["status"]["failedIndexes"] = "two"
    assert any(
        "status.failedIndexes: Invalid value" in each.text for each in answer(objects, subject).findings
    )
