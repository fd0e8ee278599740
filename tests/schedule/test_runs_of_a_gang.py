"""A gang has nothing of an earlier run with its name, and its minimum falls only once it has started."""

import pytest

from ganger.domain.state.gating import GANG_MINIMUM
from tests.schedule.test_gang_terms import DELETED, Gang, each_way
from tests.schedule.test_rules import manifest, pod

FOREIGN = ("labels", "LeaderWorkerSet", "Volcano", "coscheduling", "KAI")
LEFT_OVER = {
    "succeeded": {"phase": "Succeeded"},
    "failed": {"phase": "Failed"},
    "terminating": DELETED,
    "not collected yet": {"owner": "job", "uid": "of-the-deleted-job"},
}


def with_spec(job, **spec):
    return {**job, "metadata": {**job["metadata"], "generation": 2}, "spec": {**job["spec"], **spec}}


@pytest.mark.slow(one_in=12)
@pytest.mark.parametrize("way", FOREIGN)
@pytest.mark.parametrize("left_over", LEFT_OVER)
@pytest.mark.parametrize("old_first", [True, False])
@pytest.mark.parametrize(("before", "now"), [(100, 0), (0, 100)])
def test_a_gang_has_the_priority_of_its_present_pods(way, left_over, old_first, before, now):
    world = Gang(way)
    old = world.pods("old", on="gone", priority=before, **{"owner": "earlier", **LEFT_OVER[left_over]})
    new = world.pods("new", priority=now)
    world.see(pod("other", on="n", priority=10), *(old + new if old_first else new + old))
    world.run()
    assert list(world.state.evicted) == ["default/other"] * (now > 10)


def test_a_victim_of_another_scheduler_has_the_priority_of_its_present_pods():
    world = Gang("Volcano")
    world.see(*world.pods("old", on="n", scheduler="volcano"))
    world.see(*world.pods("old", on="n", scheduler="volcano", phase="Succeeded"))
    world.see(*world.pods("new", on="n", scheduler="volcano", priority=100))
    assert world.state.groups["default/g"].priority == 100


def test_a_new_run_has_its_own_age_minimum_and_backoff():
    world = Gang(gpus=2)
    old = world.pods("old", uid="of-the-deleted-job")
    world.see(*old)
    assert world.run() == []
    before = world.state.groups["default/g"]
    world.labels = {**world.labels, GANG_MINIMUM: "2"}
    new = world.pods("new", 2)
    for each in new:
        each["metadata"]["creationTimestamp"] = "2026-12-17T08:00:00Z"
    world.see(*new)
    world.see(*old, change="DELETED")
    group = world.state.groups["default/g"]
    assert (group.min_count, group.created_us - before.created_us) == (2, 3600_000_000)
    assert world.run() == ["new0", "new1"]


def started_gang(way="labels", completions=4):
    world = Gang(way)
    job, pods = world.job(completions, 0), world.pods("a", on="n")
    world.see(job, *world.pods("a"), *pods)
    return world, job, pods


@pytest.mark.slow(one_in=2)
@each_way
def test_scaling_down_a_started_job_lowers_gang_minimum_for_replacements(way):
    world, job, pods = started_gang(way)
    world.see(with_spec(job, parallelism=2))
    world.see(*pods[2:], change="DELETED")
    assert not world.state.is_below_minimum(world.state.group_of(f"PodGroup/{world.pod('a0').group}"))
    world.see(*world.pods("a", 2, on="n", phase="Failed"), *world.pods("b", 1))
    assert world.run() == []
    world.see(*world.pods("b", 2))
    assert world.run() == ["b0", "b1"]


@pytest.mark.parametrize("bound", [0, 1])
def test_the_minimum_stays_for_a_job_that_has_not_started_whole(bound):
    world = Gang()
    job = world.job(4, 0)
    world.see(
        job, *world.pods("a", bound, on="n"), with_spec(job, parallelism=2), *world.pods("b", 2 - bound)
    )
    assert world.run() == []


def test_the_minimum_stays_if_an_index_fails_before_the_start():
    world = Gang()
    world.see(world.job(4, 0), *world.pods("a", 3), world.job(4, 0, failedIndexes="3"))
    assert world.run() == []


@pytest.mark.parametrize("how", ["resumed", "made again", "another Job"])
def test_resumed_or_recreated_job_needs_the_full_gang_minimum_again(how):
    world, job, pods = started_gang()
    ending = with_spec(job, suspend=True)
    if how != "resumed":
        ending["metadata"] |= DELETED
    world.see(ending, *world.pods("a", on="n", **DELETED))
    world.see(*pods, change="DELETED")
    name, uid = {"resumed": ("job", "uid-job"), "made again": ("job", "new"), "another Job": ("b", "new")}[
        how
    ]
    again = with_spec(world.job(4, 0, name), parallelism=2)
    again["metadata"]["uid"] = uid
    world.see(again, *world.pods("b", 2, owner=name, uid=uid))
    assert world.run() == []


def test_the_last_indexes_start_together_also_after_a_suspension():
    world, _, pods = started_gang(completions=6)
    job = world.job(6, 0, failedIndexes="0-3")
    world.see(*pods, change="DELETED")
    world.see(job, with_spec(job, suspend=True), *world.pods("b", 1))
    assert world.run() == []
    world.see(with_spec(job))
    assert world.run() == []
    world.see(*world.pods("b", 2))
    assert world.run() == ["b0", "b1"]


@pytest.mark.parametrize("job_first", [True, False])
@pytest.mark.parametrize(
    ("parallelism", "failed", "trace", "starts"),
    [
        pytest.param(2, "", "Running", 1, id="a member runs"),
        pytest.param(1, "", "Failed", 1, id="a member has failed"),
        pytest.param(4, "0-3", None, 1, id="a whole wave has failed"),
        pytest.param(1, "", None, 0, id="no trace"),
    ],
)
def test_new_store_infers_from_pods_and_job_status_that_gang_had_started(
    job_first, parallelism, failed, trace, starts
):
    world = Gang()
    job = with_spec(world.job(5, 0, failedIndexes=failed), parallelism=parallelism)
    pods = [*world.pods("a", 1), *world.pods("b", bool(trace), on="n", phase=trace)]
    world.see(*([job, *pods] if job_first else [*pods, job]))
    assert len(world.run()) == starts


@pytest.mark.parametrize("workload_first", [True, False])
@pytest.mark.parametrize(
    ("label", "asked", "starts"),
    [
        pytest.param(4, 4, 2, id="admitted in part"),
        pytest.param(3, 4, 2, id="with Pods to spare"),
        pytest.param(4, 2, 0, id="admitted in full"),
        pytest.param(8, 4, 0, id="another Job is missing"),
    ],
)
def test_partial_admission_by_kueue_lowers_the_gang_minimum(workload_first, label, asked, starts):
    world = Gang()
    world.labels = {**world.labels, GANG_MINIMUM: str(label)}
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "job", "uid": "uid-job", "controller": True}
    spec = {"podSets": [{"name": "main", "count": asked, "minCount": 1}]}
    workload = manifest("kueue.x-k8s.io/v1beta2", "Workload", "job-job-1", spec, ownerReferences=[owner])
    workload["status"] = {"admission": {"podSetAssignments": [{"name": "main", "count": 2}]}}
    job, pods = world.job(4, 0), world.pods("a", 2)
    world.see(*[workload] * workload_first, job, with_spec(job, parallelism=2), pods[0])
    assert world.run() == []
    world.see(pods[1], workload)
    assert len(world.run()) == starts
