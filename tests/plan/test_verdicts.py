"""Which jobs a goal counts, and when a run is far from the record."""

import pytest
from msgspec.structs import replace

from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.times import SECOND
from ganger.plan.goal import WaitGoal, describe_simulation_mismatch, recorded_and_simulated_waits
from ganger.plan.job_sets import split_jobs_for_goal
from ganger.plan.load import KueueChange, LoadWorkload
from ganger.plan.node_pool import indexes_of_similar_nodes
from ganger.simulate.trace_jobs import GPU_MODEL
from ganger.testing.manifests import node, pod
from support.objects.gpu_cluster import job, nodes
from support.questions.goals import TraceJob, answer, load_of
from tests.plan.test_runs import LiveRun

MIXED = [TraceJob(model="H100"), TraceJob(model="A100"), TraceJob(), TraceJob(gpus=0)]


@pytest.mark.parametrize(
    ("jobs", "like", "expected"),
    [
        pytest.param(MIXED, "h100", ((0, 2), (1,), (3,)), id="nodes with GPUs"),
        pytest.param(MIXED, "plain", ((3,), (0, 1, 2), ()), id="nodes without GPUs"),
        pytest.param(MIXED[3:], "h100", ((0,), (), ()), id="no job has GPUs"),
        pytest.param(MIXED[1::2], "h100", ((), (0,), (1,)), id="no GPU job can use the nodes"),
    ],
)
def test_job_sets_splits_jobs_by_gpu_use_and_fit_to_the_node_pool(jobs, like, expected):
    load = load_of(jobs)
    assert split_jobs_for_goal(load, indexes_of_similar_nodes(load, like))[:3] == expected


def test_job_whose_queue_has_no_flavor_for_the_pool_is_not_counted():
    def change(kind, name, spec):
        manifest = {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": kind, "metadata": {"name": name}}
        return KueueChange(0, kind, name, canonical_json({**manifest, "spec": spec}))

    queues, jobs, load = [], [], load_of([TraceJob()] * 2)
    for each, name in zip(load.jobs, ("a100", "h100"), strict=True):
        flavor = {"name": name, "resources": [{"name": "nvidia.com/gpu", "nominalQuota": 8}]}
        group = {"coveredResources": ["nvidia.com/gpu"], "flavors": [flavor]}
        queues.append(change("ResourceFlavor", name, {"nodeLabels": {GPU_MODEL: name.upper()}}))
        queues.append(change("ClusterQueue", name, {"namespaceSelector": {}, "resourceGroups": [group]}))
        jobs.append(replace(each, queue=name, workload=LoadWorkload()))
    load = replace(load, jobs=tuple(jobs), queues=tuple(queues))
    assert split_jobs_for_goal(load, indexes_of_similar_nodes(load, "h100"))[:2] == ((1,), (0,))


@pytest.mark.parametrize(
    ("real", "ran", "limit", "is_far"),
    [
        pytest.param(600, 400, 60, False, id="both miss, within the factor"),
        pytest.param(600, 200, 60, True, id="too short by more than the factor"),
        pytest.param(200, 600, 60, True, id="too long by more than the factor"),
        pytest.param(20, 0, 60, False, id="small beside the limit"),
        pytest.param(40, 0, 60, True, id="large beside the limit"),
        pytest.param(0, 3, 0, False, id="a few seconds"),
        pytest.param(3660, 3540, 3600, True, id="only the run meets the goal"),
        pytest.param(61, 59, 60, False, id="only the run meets it, by a few seconds"),
        pytest.param(59, 61, 60, False, id="only the record meets the goal"),
        pytest.param(0, None, 60, True, id="never starts in the run"),
        pytest.param(None, 0, 60, True, id="still waits, but starts at once in the run"),
        pytest.param(None, 9000, 60, False, id="still waits, and starts after the record in the run"),
        pytest.param(None, None, 60, False, id="never starts in either"),
    ],
)
def test_run_is_flagged_when_its_waits_differ_much_from_recorded_waits(real, ran, limit, is_far):
    load = load_of([TraceJob(wait_s=real)])
    load = replace(load, end_us=load.begin_us + 1000 * SECOND)
    compared = recorded_and_simulated_waits(load, [0], {} if ran is None else {0: ran * SECOND}, "queue")
    assert (describe_simulation_mismatch(WaitGoal("p95", limit), compared) is not None) == is_far


@pytest.mark.parametrize(("deleted_after_s", "needed"), [(10, 1), (90, 2)])
def test_job_deleted_while_pending_counts_only_if_wait_exceeded_goal(deleted_after_s, needed):
    load = load_of([TraceJob(model="H100")] * 2)
    second = replace(load.jobs[1], deleted_after_us=deleted_after_s * SECOND)
    assert answer(replace(load, jobs=(load.jobs[0], second)), WaitGoal("p95", 60)).nodes == needed


@pytest.mark.parametrize(
    ("other", "reason"),
    [
        pytest.param(pod("p", gpu=1, gates=["example.com/x"]), "kept their gates", id="gated with a GPU"),
        pytest.param(pod("p", gates=["example.com/x"]), None, id="gated without"),
        pytest.param(
            pod("p", node="n0", schedulerName="kai-scheduler", annotations={"gpu-fraction": "0.5"}),
            "fractions",
            id="a fraction",
        ),
    ],
)
def test_gated_or_fractional_gpu_pods_give_a_doubt_and_no_node_count(sqlite_store, other, reason):
    load = LiveRun(sqlite_store, *nodes(1), *job("a", 1, runs=5), other).then(10).load()
    found = answer(load, WaitGoal("p95", 60), like="n0")
    assert [reason in each.message for each in found.doubts] == ([True] if reason else [])
    assert found.nodes == (None if reason else 1)


def test_node_added_during_the_record_raises_no_doubt_about_the_plan(sqlite_store):
    story = LiveRun(sqlite_store, *nodes(1), *job("a", 8, runs=900), *job("b", 8, runs=900))
    load = story.then(600, nodes(2)[1]).then(2000).load()
    found = answer(load, WaitGoal("p95", 60), like="n0")
    assert (found.nodes, found.doubts) == (2, ())


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("goal", "others", "is_unknown"),
    [
        pytest.param(WaitGoal("max", 60), 0, True, id="the longest wait"),
        pytest.param(WaitGoal("p95", 60), 0, True, id="one of two jobs"),
        pytest.param(WaitGoal("p95", 60), 30, False, id="one of many jobs"),
        pytest.param(WaitGoal("max", 10), 0, False, id="starts on a further node"),
    ],
)
def test_node_count_is_unknown_if_goal_depends_on_a_still_waiting_job(sqlite_store, goal, others, is_unknown):
    story = LiveRun(sqlite_store, *nodes(1))
    for number in range(others + 1):
        story.then(0, *job(f"short-{number}", 8, runs=1)).then(2)
    story.then(0, *job("runs", 8)).then(5, *job("stuck", 8))
    found = answer(story.then(30, node("later")).load(), goal, like="n0")
    assert [each.cause for each in found.doubts] == ["stillWaiting"] * is_unknown
    assert (found.nodes is None) == is_unknown
    assert all("stuck" in each.message for each in found.doubts)


def test_a_job_that_selects_one_of_the_nodes_by_name_is_counted(sqlite_store):
    first, second = nodes(2)
    second["metadata"]["labels"]["kubernetes.io/hostname"] = "n1"
    pinned = pod("p", gpu=1, nodeSelector={"kubernetes.io/hostname": "n1"})
    load = LiveRun(sqlite_store, first, second, node("other"), pinned).then(10).load()
    assert split_jobs_for_goal(load, indexes_of_similar_nodes(load, "n1")).counted == (0,)


def test_plan_notes_that_recorded_wait_narrowly_missed_the_goal():
    found = answer(load_of([TraceJob(model="H100", wait_s=8)]), WaitGoal("max", 5))
    assert found.nodes == 1
    assert "0s in the run, but it was 8s, which misses the goal" in found.notes[0]
