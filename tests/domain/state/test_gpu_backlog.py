"""The queue keeps the backlog of the policy `gpu` up to date, in a State and in each of its forks."""

from ganger.testing.manifests import configuration
from support.objects.gpu_cluster import GpuCluster, job, nodes

WAITING = "Pod/default/waiting"


def cluster_with_a_refused_job():
    return GpuCluster(*nodes(1)).submit(job("running", 8), job("waiting", 8))


def test_fork_updates_its_own_backlog():
    state = cluster_with_a_refused_job().state
    fork = state.fork()
    assert fork.gpu.backlog.classes.class_of(WAITING) is not None
    fork.queue.drop(WAITING)
    assert fork.gpu.backlog.classes.class_of(WAITING) is None
    assert not fork.queue.has_several_due
    assert state.gpu.backlog.classes.class_of(WAITING) is not None
    assert state.queue.has_several_due


def test_refused_job_moves_between_backlog_and_queue_with_the_policy():
    cluster = cluster_with_a_refused_job()
    assert (cluster.state.gpu.backlog.has_refused, cluster.state.queue.any_waits_for_change) == (True, False)
    cluster.configure(configuration(ganger={"policy": "kube-scheduler"}))
    cluster.run(20)
    assert (cluster.state.gpu.backlog.has_refused, cluster.state.queue.any_waits_for_change) == (False, True)
    cluster.configure(configuration(ganger={"policy": "gpu"}))
    cluster.run(20)
    assert (cluster.state.gpu.backlog.has_refused, cluster.state.queue.any_waits_for_change) == (True, False)
