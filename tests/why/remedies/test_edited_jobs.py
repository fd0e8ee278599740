"""What an edited job keeps on a copy, and what it loses."""

import gzip
import json
from copy import deepcopy

import pytest

from ganger.domain.state.stored_manifests import REQUIRED_TOPOLOGY
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.testing.manifests import GPU
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.whatif import whatif
from ganger.why.outlook.prospect import findings_left
from support.objects import devices, volumes
from support.objects.job_objects import NODE, batch_job, owned, pod
from support.objects.sample_jobs import SAMPLES
from support.objects.submitted_jobs import VOLCANO, cluster_of, job, thing, volcano_queues
from support.paths import DATA
from support.questions.asking import answer, case_of
from support.questions.submitting import whatif_submit


def saved(name):
    return json.loads(gzip.decompress((DATA / "copies" / f"{name}.json.gz").read_bytes()))["items"]


def remedies_of_submission(name):
    with case_of(saved(name), "Job/asr/any") as case:
        jobs = whatif(case.cluster, lambda fork: apply_to_fork(fork, saved(f"{name}-job"))).submitted
    return [remedy for each in jobs for remedy in each.would_help]


def test_preferred_topology_is_tested_without_the_old_workload():
    remedies = answer(saved("kueue-rack"), "Job/asr/tune", forks=200).would_help
    assert [each.proved for each in remedies if "preferred" in each.change] == [True]


def test_recreated_tree_is_not_its_own_rival():
    assert {each.rivals for each in remedies_of_submission("whatif-own-rival")} == {()}


def test_job_that_is_not_submitted_has_no_pods_to_recreate():
    (remedy,) = (each for each in remedies_of_submission("whatif-claims-search") if "Template" in each.change)
    assert remedy.change.endswith("in request gpu")


@pytest.mark.parametrize(
    ("rewrite", "is_in_place"),
    [
        pytest.param(lambda spec: spec.update(parallelism=1), True, id="size"),
        pytest.param(lambda spec: spec["template"]["metadata"].update(labels={"a": "b"}), True, id="labels"),
        pytest.param(
            lambda spec: spec["template"]["metadata"]["annotations"].pop(REQUIRED_TOPOLOGY),
            False,
            id="topology",
        ),
    ],
)
def test_suspended_job_keeps_its_workload_only_after_an_edit_in_place(rewrite, is_in_place):
    with case_of(saved("kueue-rack"), "Job/asr/tune") as case:
        after = case.after_edits([ChangeObject("Job.batch", "asr/tune", lambda job: rewrite(job["spec"]))])
        assert bool(list(after.objects(KUEUE_WORKLOAD))) == is_in_place


def test_deleted_job_takes_its_own_claims_and_frees_the_devices_of_a_shared_claim():
    train = batch_job()
    member = pod("train-0", train)
    kept, own = (volumes.with_metadata(volumes.claim(name), namespace="team") for name in ("kept", "own"))
    shared = volumes.with_metadata(
        devices.allocated("shared", "d0"),
        namespace="team",
        finalizers=["resource.kubernetes.io/delete-protection"],
    )
    shared["status"]["reservedFor"] = [{"resource": "pods", "name": "train-0", "uid": "uid-train-0"}]
    with case_of([NODE, train, member, kept, owned(own, member), shared], "Job/team/train") as case:
        state = case.after_edits([DeleteObject("Job.batch", "team/train")]).state
    assert list(state.volumes.claims) == ["team/kept"]
    assert state.devices.claims["team/shared"].allocation is None


@pytest.mark.parametrize(("gpus", "codes"), [("2", []), ("4", ["queue.overLimit"])])
def test_job_set_that_is_submitted_again_stays_in_the_queue_of_its_childs_group(gpus, codes):
    def pod_spec(job_set):
        return job_set["spec"]["replicatedJobs"][0]["template"]["spec"]["template"]["spec"]

    def set_gpus(job_set):
        pod_spec(job_set)["containers"][0]["resources"]["limits"][GPU] = gpus

    kind = "JobSet.jobset.x-k8s.io"
    (top,), (child, *pods) = deepcopy(SAMPLES[kind](2, 8))
    gang = thing(VOLCANO, "PodGroup", "gang", {"minMember": 2, "queue": "small"}, "team")
    gang["status"] = {"phase": "Inqueue"}
    pod_spec(top)["schedulerName"] = "volcano"
    for each in pods:
        each["spec"]["schedulerName"] = "volcano"
        each["metadata"]["annotations"] = {"scheduling.k8s.io/group-name": "gang"}
    objects = cluster_of(*volcano_queues(4), top, child, owned(gang, child), *pods)
    with case_of(objects, "JobSet/team/train") as case:
        left = findings_left(case.after_edits([ChangeObject(kind, "team/train", set_gpus)]), ())
    assert [each.code for each in left if each.needs_change] == codes


def test_min_resources_of_the_users_own_group_do_not_follow_the_job():
    gang = thing(VOLCANO, "PodGroup", "gang", {"minMember": 2, "queue": "small", "minResources": {GPU: "8"}})
    notes = {"annotations": {"scheduling.k8s.io/group-name": "gang"}}
    submitted = whatif_submit(
        cluster_of(*volcano_queues(4), gang), [job(2, 1, of_pods=notes, schedulerName="volcano")]
    )
    assert (submitted.starts, submitted.findings[0].code) == (False, "queue.overLimit")
