"""`get all`, `delete` of a job by its name, and the exit code of `apply`, in the store and on a server."""

import json
from functools import partial

import pytest

from ganger.domain.state.gating import GANG_NAME
from ganger.testing import manifests
from support.commands.cli_world import MemoryCluster
from support.objects import gang_jobs as jobs
from support.objects.gang_jobs import GANG
from support.running.threaded_server import serving


@pytest.fixture(params=["store", "server"])
def run(request, ganger, folder):
    if request.param == "store":
        yield ganger
    else:
        with serving(MemoryCluster(folder)) as url:
            yield partial(_on_server, ganger, url)


def _on_server(ganger, url, *words, **options):
    return ganger(*words, "--server", url, **options)


def apply(run, *objects):
    return run("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def names(run, *options):
    result = run("get", "all", "-o", "name", *options)
    assert result.code == 0
    return result.out.split()


def renamed(job, **metadata):
    return job | {"metadata": job["metadata"] | metadata}


def test_get_all_lists_what_jobs_consist_of_with_the_kind_of_each(run):
    apply(run, manifests.node("n1"), manifests.pod("lone"))
    assert run("get", "all").out.splitlines()[1].startswith("pod/lone ")
    assert "node/n1 " in run("get", "all,nodes").out
    assert run("get", "all,pods", "-o", "name").out == "pod/lone\n"
    assert "No resources found in other namespace" in run("get", "all", "-n", "other").err
    assert "`all` takes no names" in run("get", "all", "lone").err

    apply(run, jobs.job(1, GANG))
    assert [each.partition("/")[0] for each in names(run)] == ["pod", "pod", "podgroup", "workload"]


def test_a_job_is_deleted_by_name_and_its_namesakes_stay(run):
    apply(run, renamed(jobs.job(2, GANG), namespace="other"), renamed(jobs.job(1, GANG), name="train-2"))
    apply(run, jobs.job_set([jobs.replicated(each, 1, 1) for each in "ab"], None), manifests.pod("train"))
    others = names(run, "-A")
    assert apply(run, jobs.job(2, GANG)).code == 0
    whole = names(run, "-A")
    assert run("delete", "job/train", "--dry-run").out.count("deleted (dry run)") == 4
    assert names(run, "-A") == whole

    assert run("delete", "job/train", "pod/train-0").code == 0
    assert names(run, "-A") == others


@pytest.mark.parametrize(
    ("job", "words"),
    [
        (jobs.job(2, None), "jobs train"),
        (jobs.job(2, GANG), "job.batch/default/train"),
        (jobs.with_pod_metadata(jobs.job(2, None), {"labels": {GANG_NAME: "mine"}}), "Job/train"),
        (jobs.pytorch_job(2, 2), "pytorchjob train"),
        (jobs.job_set([jobs.replicated("a", 1, 2)], GANG), "jobset/train"),
        (jobs.leader_worker_set(1, 2, None), "lws/train"),
    ],
)
def test_nothing_is_left_of_a_job_of_any_kind(ganger, job, words):
    assert apply(ganger, renamed(job, name="train")).code == 0
    assert ganger("delete", *words.split()).code == 0
    assert names(ganger) == []


def test_a_deployment_has_the_pods_of_its_replica_sets(ganger):
    web = manifests.pod("web-5d4-x", labels={"pod-template-hash": "5d4"})
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-5d4", "uid": "1", "controller": True}
    apply(ganger, renamed(web, ownerReferences=[owner]))
    assert ganger("delete", "deploy/web").out == 'pod "web-5d4-x" deleted\n'


def test_nothing_is_deleted_if_a_job_does_not_exist(run):
    apply(run, jobs.job(1, None))
    result = run("delete", "job/train", "jobset/train")
    assert result.code == 2
    assert "belongs to jobset/train; did you mean job.batch/train?" in result.err
    assert run("delete", "job.example.com/train").code == 2
    assert names(run) == ["pod/train-0"]

    assert run("delete", "job/train", "jobset/train", "--ignore-not-found").code == 0
    assert names(run) == []


def test_apply_exits_with_1_if_it_leaves_out_a_suspended_job(run):
    suspended = jobs.job(2, GANG)
    suspended["spec"]["suspend"] = True
    result = apply(run, suspended, manifests.node("n"))
    assert (result.code, result.out) == (1, "node/n created\n")
    assert "is suspended" in result.err


def test_a_job_of_a_known_kind_is_not_skipped_for_lack_of_an_image(ganger):
    spark = {"apiVersion": "sparkoperator.k8s.io/v1beta2", "kind": "SparkApplication"}
    spec = {"driver": {"cores": 1}, "executor": {"cores": 1, "instances": 1}}
    result = apply(ganger, spark | {"metadata": {"name": "pi"}, "spec": spec}, manifests.node("n"))
    assert result.code == 0
    assert names(ganger) == ["pod/pi-driver-0", "pod/pi-executor-0"]
