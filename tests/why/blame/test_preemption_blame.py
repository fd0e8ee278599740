"""A change is blamed for a preemption only if the job would have been no victim without it."""

from copy import deepcopy
from random import Random

import pytest

from ganger.changes.listing import list_changes
from ganger.cli.text.why import render_why
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.why.question import search_budget, why_job
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.questions.creating import spec_of, thing
from support.stopped_jobs.cluster import PlayedCluster
from support.stopped_jobs.disruptions import mark_as_victim
from support.stopped_jobs.jobs import GPUS, KUEUE, BatchJob, QueuedJob, create_queue

pytestmark = pytest.mark.slow(one_in=4)


def of_one_pod(kind, played, name="train"):
    class OfOnePod(kind):
        def create_objects(self):
            self.size = 1
            return super().create_objects()

    played.wait(60)
    job = OfOnePod(played, name)
    played.wait(60)
    return job


def blamed_objects(store, played):
    """Return what `why` blames for the job, which runs again. `changes` must name the same operations."""
    played.wait(0)
    cluster = Cluster.open(store, "default", clock=VirtualClock(played.now * SECOND))
    answer = why_job(cluster, Ref("Job", "team", "train"), budget=search_budget(None))
    listed = list_changes(cluster).operations
    stopping = {each.position for each in listed if any(job.harm == "stopped" for job in each.hurt)}
    assert len(answer.stops) == 1
    assert not answer.changes_limits
    assert ("Changed" in render_why(answer).plain) == bool(answer.changes)
    assert stopping == {each.operation.position for each in answer.changes or ()}
    return [each.object for each in answer.changes or ()]


@pytest.mark.parametrize("spare_is", ["idle", "busy", "awaited", "cordoned before the start"])
def test_cordon_is_blamed_only_if_the_preemptor_would_have_got_its_node(sqlite_store, spare_is):
    played = PlayedCluster(sqlite_store, Random(1), node_count=2)
    spare, used = played.nodes

    def submit(name, priority):
        spec = spec_of(GPUS, GPUS, priority=priority, restartPolicy="Never")
        return played.create("Pod", name, spec=spec, status={"phase": "Pending"})

    occupant = submit("occupant", 1000)
    played.bind_pod(occupant, spare)
    played.wait(60)
    if spare_is == "cordoned before the start":
        played.update(played.nodes[spare], spec={"unschedulable": True})
    job = of_one_pod(BatchJob, played)
    played.update(played.nodes[spare], spec={"unschedulable": True})
    played.update(played.nodes[used], spec={"taints": [{"key": "innocent", "effect": "PreferNoSchedule"}]})
    if spare_is != "busy":
        played.remove(occupant)
    if spare_is == "awaited":
        submit("rival", 0)
    played.wait(60)
    preemptor = submit("hot", 100)
    played.wait(1)
    mark_as_victim(played, job.pods[0], preemptor)
    job.delete_pods()
    played.remove(preemptor)
    played.add_node()
    job.start(delay=60)

    assert blamed_objects(sqlite_store, played) == ([f"Node/{spare}"] if spare_is == "idle" else [])


@pytest.mark.parametrize(("quota_before", "is_blamed"), [(16, True), (12, False)])
def test_lower_quota_is_blamed_only_if_both_jobs_had_fitted(sqlite_store, quota_before, is_blamed):
    played = PlayedCluster(sqlite_store, Random(1), node_count=2)
    create_queue(played, quota_before)
    (queue,) = (each for each in played.dump()["items"] if each["kind"] == "ClusterQueue")
    played.update(queue, spec={"preemption": {"withinClusterQueue": "LowerPriority"}})
    job = of_one_pod(QueuedJob, played)
    groups = deepcopy(queue["spec"]["resourceGroups"])
    groups[0]["flavors"][0]["resources"][0]["nominalQuota"] = "8"
    played.update(queue, spec={"resourceGroups": groups})
    played.create("LocalQueue", "innocent", api=KUEUE, spec={"clusterQueue": "all"})
    played.wait(60)
    job.preempt(queue="innocent", priority=100)

    assert blamed_objects(sqlite_store, played) == ["ClusterQueue/all"] * is_blamed


def test_job_that_cannot_start_again_is_offered_the_scale_back_of_its_preemptor(sqlite_store):
    played = PlayedCluster(sqlite_store, Random(1), node_count=2)
    service = thing("StatefulSet", "chat", api="apps/v1")

    def add_replica(name):
        spec = spec_of(GPUS, GPUS, priority=100, restartPolicy="Always")
        return played.create("Pod", name, owner=service, spec=spec, status={"phase": "Pending"})

    played.start_pod(add_replica("chat-0"))
    played.wait(3600)
    job = of_one_pod(BatchJob, played)
    preemptor = add_replica("chat-1")
    played.wait(1)
    mark_as_victim(played, job.pods[0], preemptor)
    job.delete_pods()
    played.start_pod(preemptor)
    job.create_member(0)
    played.wait(60)

    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(played.now * SECOND))
    answer = why_job(cluster, Ref("Job", "team", "train"), budget=search_budget(None))
    assert answer.outlook == "stuck"
    assert (answer.would_help[0].kind, answer.would_help[0].proved) == ("scaleBack", True)
