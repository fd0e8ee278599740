"""Which deletions of running Pods are stops. `why` and `report` must both tell what the script did."""

from random import Random

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.stops import stops_of_job
from ganger.report.projection import build_projection
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.stopped_jobs.cluster import PlayedCluster
from support.stopped_jobs.jobs import BatchJob, CoupledJob, Deployment, JobSet, StatefulSet


def delete_one(played, job):
    pod = job.pods.pop(0)
    played.delete_pod(pod)
    played.wait(1)
    job.react_to_loss(pod)
    job.start(delay=5)


def delete_all_in_turn(played, job):
    while job.pods:
        played.delete_pod(job.pods.popitem()[1])
        played.wait(1)
    job.start(delay=5)


def delete_one_after_recovery(played, job):
    delete_one(played, job)
    played.wait(10)
    played.delete_pod(job.pods.pop(1))


def cordon(played, job):
    played.update(played.node_of(job.pods[0]), spec={"unschedulable": True})


def lose_node(played, job):
    played.set_condition(played.node_of(job.pods[0]), "Ready", "Unknown")


def fail_for(reason):
    def fail(played, job):
        job.delete_pods()
        played.wait(1)
        played.set_condition(job.job, "Failed", True, reason)

    return fail


def suspend_with_late_watch(played, job):
    job.delete_pods()
    played.wait(1)
    played.update(job.job, spec={"suspend": True})


def delete_pods_before_job(played, job):
    job.delete_pods()
    played.wait(20)
    job.delete()


def delete_in_foreground(played, job):
    played.mark_for_deletion(job.job)
    job.delete_pods()


def roll_out(played, job):
    job.roll_out()


def begin_rollout(played, job):
    job.template["spec"]["containers"][0]["image"] = "app:next"
    job.write_template()
    job.delete_pods()


def scale_down(played, job):
    job.scale()


CASES = {
    "by hand": (BatchJob, [delete_one], ["deleted"]),
    "the peers fail": (CoupledJob, [delete_one], ["deleted"]),
    "the peers are deleted": (BatchJob, [delete_all_in_turn], ["deleted"]),
    "twice": (BatchJob, [delete_one_after_recovery], ["deleted", "deleted"]),
    "a drain": (BatchJob, [cordon, delete_one], ["drained"]),
    "the operator restarts it": (JobSet, [cordon, delete_one], ["drained"]),
    "from a lost node": (StatefulSet, [lose_node, delete_one], ["nodeLost"]),
    "the job fails of it": (BatchJob, [fail_for("BackoffLimitExceeded")], ["deleted"]),
    "its deadline": (BatchJob, [cordon, fail_for("DeadlineExceeded")], []),
    "a suspension": (BatchJob, [cordon, suspend_with_late_watch], []),
    "its namespace is emptied": (BatchJob, [cordon, delete_pods_before_job], []),
    "its own deletion": (BatchJob, [cordon, delete_in_foreground], []),
    "a rollout": (Deployment, [cordon, roll_out], []),
    "a rollout without new Pods yet": (StatefulSet, [cordon, begin_rollout], []),
    "a scale-down": (StatefulSet, [scale_down], []),
    "between rollouts": (Deployment, [roll_out, delete_one, *[roll_out] * 25], ["deleted"]),
}


@pytest.mark.parametrize(("kind", "steps", "causes"), CASES.values(), ids=CASES)
def test_deletion_is_a_stop_unless_the_job_accounts_for_it(sqlite_store, kind, steps, causes):
    class OfThreePods(kind):
        def create_objects(self):
            self.size = 3
            return super().create_objects()

    played = PlayedCluster(sqlite_store, Random(1), node_count=6)
    job = OfThreePods(played, "train")
    for step in steps:
        played.wait(600)
        step(played, job)
    played.wait(0)

    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(played.now * SECOND))
    stops = stops_of_job(cluster, cluster.state, Ref(job.manifest["kind"], "team", "train")).stops
    (row,) = build_projection(cluster).jobs
    assert [stop.cause for stop in stops] == causes
    assert [stop.cause for stop in row.dated_stops] == causes
