"""`apply` and `delete` of jobs that ask for a gang, in the store and on a server."""

import json
from copy import deepcopy

import httpx2
import pytest

from ganger.domain.state.gating import GANG_NAME
from ganger.testing import manifests
from support.commands.cli_world import MemoryCluster
from support.objects import gang_jobs as jobs
from support.objects.gang_jobs import GANG, IN_RACK, nodes_in_racks, with_minimum
from support.running.threaded_server import serving


def as_json(*objects):
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})


def apply(ganger, *objects, options=()):
    return ganger("apply", "-f", "-", *options, stdin=as_json(*objects))


def settle(ganger):
    assert ganger("run", "--until-settled", "--virtual-time").code == 0


def stored(ganger, plural, *options):
    return json.loads(ganger("get", plural, "-o", "json", *options).out)["items"]


def bound(ganger):
    return sum("nodeName" in pod["spec"] for pod in stored(ganger, "pods"))


def minimums(ganger, *options):
    return [
        each["spec"]["schedulingPolicy"]["gang"]["minCount"] for each in stored(ganger, "podgroups", *options)
    ]


def test_a_gang_of_five_waits_on_four_nodes_and_is_bound_in_one_batch_on_five(ganger):
    *four, fifth = nodes_in_racks(5)
    assert apply(ganger, *four, jobs.job(5, GANG)).err == ""
    settle(ganger)
    assert bound(ganger) == 0
    assert "minCount (5) cannot be satisfied: 4 scheduled" in ganger.out("history", "job/train")

    apply(ganger, fifth)
    settle(ganger)
    events = [json.loads(line).get("event", {}) for line in ganger("log", "export").out.splitlines()]
    bindings = [each for each in events if each.get("type") == "PodBound"]
    assert len(bindings) == 5
    assert len({each["batch"] for each in bindings}) == 1
    assert ganger("replay").code == 0


def test_the_pods_of_a_job_keep_their_names(ganger):
    apply(ganger, jobs.job(2, GANG), jobs.leader_worker_set(1, 2, {}))
    names = [pod["metadata"]["name"] for pod in stored(ganger, "pods")]
    assert names == ["train-0", "train-1", "train-leader-0", "train-worker-0"]


def test_applying_a_job_again_updates_its_groups(ganger):
    apply(ganger, *nodes_in_racks(4), jobs.job(5, with_minimum(GANG, 5)))
    assert {
        line.split()[1] for line in apply(ganger, jobs.job(5, with_minimum(GANG, 5))).out.splitlines()
    } == {"unchanged"}
    assert apply(ganger, jobs.job(5, with_minimum(GANG, 4))).err == ""
    settle(ganger)
    assert (minimums(ganger), bound(ganger)) == ([4], 4)


def test_a_smaller_job_loses_the_pods_and_groups_that_it_no_longer_wants(ganger):
    apply(ganger, jobs.leader_worker_set(2, 2, {}))
    assert "pod/train-worker-1 deleted" in apply(ganger, jobs.leader_worker_set(1, 2, {})).out
    assert (len(stored(ganger, "pods")), minimums(ganger)) == (2, [2])


def test_a_pod_that_is_no_longer_wanted_does_not_take_the_place_of_a_member(ganger):
    def job_set(size):
        return jobs.job_set([jobs.replicated("a", 1, size), jobs.replicated("b", 1, 1)], GANG)

    apply(ganger, *nodes_in_racks(4), job_set(4))
    apply(ganger, job_set(3))
    settle(ganger)
    assert len(stored(ganger, "pods")) == bound(ganger) == 4


@pytest.mark.parametrize("command", ["apply", "delete"])
def test_the_pods_of_another_job_with_the_same_name_are_not_touched(ganger, command):
    apply(ganger, jobs.job(2, GANG))
    other = as_json(jobs.job_set([jobs.replicated("a", 1, 2)], GANG))
    assert 'train-0 belongs to Job "train"' in ganger.error(command, "-f", "-", stdin=other)
    assert len(stored(ganger, "pods")) == 2


def test_a_train_job_is_deleted_without_its_runtime(ganger):
    apply(ganger, jobs.runtime(GANG), jobs.train_job(2))
    assert ganger("delete", "-f", "-", stdin=as_json(jobs.train_job(2))).code == 0
    assert [stored(ganger, each) for each in ("pods", "podgroups", "workloads")] == [[], [], []]


def test_whatif_deletes_the_pods_of_an_applied_job_and_does_not_take_them_for_rivals(ganger, folder):
    (folder / "job.json").write_text(as_json(jobs.job(2, GANG)))
    apply(ganger, *nodes_in_racks(2), jobs.job(2, GANG))
    settle(ganger)
    assert "Cannot tell whether Job default/train" in ganger("whatif", "-f", "job.json").out
    assert (
        "would start" in ganger("whatif", "-f", "job.json", "--delete-file", "job.json").out.splitlines()[0]
    )


def _not_indexed(job):
    """An Indexed Job cannot have every name, since its Pods get hostnames from it."""
    return {**job, "spec": {**job["spec"], "completionMode": "NonIndexed"}}


def _with_generate_name(job):
    return {**job, "metadata": {"generateName": "train-"}}


@pytest.mark.parametrize(
    ("job", "groups"),
    [
        (jobs.job_set([jobs.replicated(f"r{index}", 1, 2, GANG) for index in range(9)], None), 9),
        (jobs.job_set([jobs.replicated("a", 1, 2, GANG), jobs.replicated("a-0", 1, 2, GANG)], None), 2),
        (_with_generate_name(jobs.job(2, GANG)), 1),
        (_with_generate_name(jobs.job_set([jobs.replicated("a", 1, 2)], GANG)), 1),
        (_not_indexed(jobs.job(2, GANG, name="a." + "b" * 61)), 1),
    ],
)
def test_the_groups_of_a_valid_job_have_valid_names(ganger, job, groups):
    assert apply(ganger, job).err == ""
    assert minimums(ganger) == [2] * groups


def _in_stages(status, scheduling):
    later = {**jobs.replicated("b", 1, 2), "dependsOn": [{"name": "a", "status": status}]}
    return jobs.job_set([jobs.replicated("a", 1, 2), later], {"replicatedJobs": scheduling})


@pytest.mark.parametrize(
    ("job", "warning"),
    [
        (
            _in_stages("Complete", [{"targetReplicatedJobs": [each]} for each in "ab"]),
            "no Pods and no gang for b",
        ),
        (_in_stages("Ready", [{"targetReplicatedJobs": ["a", "b"]}]), "one by one"),
        (jobs.with_pod_metadata(jobs.job(2, {}), {"labels": {GANG_NAME: "train"}}), "one by one"),
    ],
)
def test_a_gang_that_is_not_formed_gets_a_warning(ganger, job, warning):
    assert warning in apply(ganger, job).err


def test_a_changed_topology_is_refused_and_changes_nothing(ganger):
    apply(ganger, jobs.job(2, GANG))
    result = apply(ganger, jobs.job(3, IN_RACK))
    assert result.code == 2
    assert "delete the job and apply it again" in result.err
    assert "schedulingConstraints" in result.err
    assert minimums(ganger) == [2]


def test_pods_that_are_stored_without_a_group_are_left_until_the_job_is_deleted(ganger):
    apply(ganger, jobs.job(2, None))
    with_gang = jobs.job(3, GANG)
    result = apply(ganger, with_gang, manifests.node("n"))
    assert (result.code, result.out) == (1, "node/n created\n")
    assert "must be deleted with `ganger delete job.batch/train -n default`, and applied again" in result.err
    assert (len(stored(ganger, "pods")), minimums(ganger)) == (2, [])

    assert ganger("delete", "job.batch/train", "-n", "default").code == 0
    assert apply(ganger, with_gang).err == ""
    assert minimums(ganger) == [3]


def test_a_job_is_not_applied_into_its_terminating_group(ganger):
    train = jobs.job(2, GANG)
    apply(ganger, *nodes_in_racks(2), train)
    settle(ganger)
    ganger("delete", "-f", "-", stdin=as_json(train))
    for options in ([], ["--dry-run"]):
        result = apply(ganger, train, options=options)
        assert (result.code, result.out) == (1, "")
        assert "still being deleted" in result.err
    settle(ganger)
    assert apply(ganger, train).err == ""
    settle(ganger)
    assert bound(ganger) == 2


def test_jobs_of_one_name_in_two_namespaces_keep_their_own_groups(ganger):
    train = jobs.job(2, GANG)
    del train["metadata"]["namespace"]
    for namespace in ("a", "b"):
        assert apply(ganger, train, options=["-n", namespace]).err == ""
    ganger("delete", "-f", "-", "-n", "a", stdin=as_json(train))
    assert [each["metadata"]["namespace"] for each in stored(ganger, "podgroups", "-A")] == ["b"]


def test_a_job_joins_a_stored_workload_which_outlives_it(ganger):
    apply(ganger, jobs.workload(GANG, 2))
    apply(ganger, jobs.joining_job(3))
    assert minimums(ganger) == [2]
    apply(ganger, jobs.workload(GANG, 3))
    assert minimums(ganger) == [3]
    ganger("delete", "-f", "-", stdin=as_json(jobs.joining_job(3)))
    assert (minimums(ganger), len(stored(ganger, "workloads"))) == ([], 1)


@pytest.mark.parametrize(
    ("job", "error"),
    [
        (jobs.joining_job(2), "would get no Pods: Workload shapes does not exist"),
        (jobs.joining_job(2, {jobs.WORKLOAD_NAME: "shapes"}), f"but not {jobs.TEMPLATE_NAME}"),
        (jobs.job(2, {"disruptionMode": {"all": {}}}), "spec.scheduling.disruptionMode: Invalid value"),
        (jobs.job(2, with_minimum(GANG, 3)), "must not be greater than parallelism (2)"),
        (jobs.job(2, {"schedulingPolicy": {"gagn": {}}}), "gagn: Forbidden: unknown field"),
        (jobs.job_set([jobs.replicated("a", 1, 2)], with_minimum(GANG, 1)), "gang.minCount: Forbidden"),
        (jobs.train_job(2), "give its runtime, too"),
        (jobs.leader_worker_set(1, "3", {"replica": {"worker": GANG}}), "size: Invalid value"),
    ],
)
def test_a_job_that_would_get_no_gang_in_a_real_cluster_is_refused(ganger, job, error):
    assert error in ganger.error("apply", "-f", "-", stdin=as_json(job))


def test_pods_for_an_absent_scheduler_get_one_warning(ganger):
    pods = [manifests.pod(name, schedulerName="volcano") for name in "ab"]
    (warning,) = apply(ganger, *pods, manifests.pod("c", schedulerName="ganger")).err.splitlines()
    assert "2 Pods will not be scheduled: they name the scheduler volcano" in warning


@pytest.mark.parametrize(
    "template",
    [
        {"spec": {"schedulingGroup": {"podGroupName": "mine"}}},
        {"metadata": {"labels": {GANG_NAME: "mine"}}},
    ],
)
def test_a_job_whose_pods_are_in_a_gang_gets_no_warning(ganger, template):
    train = jobs.pytorch_job(2, 2)
    own = train["spec"]["pytorchReplicaSpecs"]["Worker"]["template"]
    for part, fields in deepcopy(template).items():
        own.setdefault(part, {}).update(fields)
    assert "one by one" not in apply(ganger, train).err


def test_a_server_makes_updates_and_deletes_the_groups_and_tells_their_history(ganger, folder):
    cluster = MemoryCluster(folder)
    with serving(cluster) as url:
        server = ["--server", url]
        assert apply(ganger, *nodes_in_racks(4), jobs.job(6, GANG), options=server).err == ""
        assert apply(ganger, jobs.job(6, with_minimum(GANG, 5)), options=server).err == ""
        assert minimums(ganger, *server) == [5]
        for_volcano = jobs.job(2, None, name="other", schedulerName="volcano")
        assert "scheduler volcano" in apply(ganger, for_volcano, options=[*server, "--dry-run"]).err
        cluster.wait(1)
        history = httpx2.get(f"{url}/ganger/v1/namespaces/default/jobs/train/history")
        assert "minCount (5) cannot be satisfied: 4 scheduled" in history.text
        assert ganger("delete", "-f", "-", *server, stdin=as_json(jobs.job(6, GANG))).code == 0
        assert [stored(ganger, each, *server) for each in ("pods", "podgroups", "workloads")] == [[], [], []]
    cluster.store.close()
