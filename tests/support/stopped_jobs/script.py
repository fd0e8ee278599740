"""Stops jobs at random, between normal ends, scaling and rollouts. The jobs' diaries say what happened."""

from support.stopped_jobs.jobs import (
    BatchJob,
    CoupledJob,
    Deployment,
    JobSet,
    QueuedJob,
    StatefulSet,
    create_queue,
)

KINDS = (BatchJob, CoupledJob, JobSet, QueuedJob, StatefulSet, Deployment)
STEPS = 8


def play(cluster, kind):
    """Play three jobs, and return them. The first is deleted, and the second gets its name.

    The third has a name that begins like those of their Pods.
    """
    random = cluster.random
    create_queue(cluster)
    deleted = kind(cluster, "train")
    similar = random.choice(KINDS)(cluster, "train-0")
    _act_at_random(cluster, deleted)
    deleted.delete()
    cluster.wait(60)
    main = kind(cluster, "train")
    for _ in range(random.randint(STEPS // 2, STEPS)):
        _act_at_random(cluster, random.choice([main, main, similar]))
    for job in (main, similar):
        if isinstance(job, BatchJob) and random.random() < 0.3:
            job.finish()
    cluster.wait(11 * 60)  # so that a restarted container has proved to run
    cluster.add_node()  # a record ends at its last change
    cluster.wait(0)
    return deleted, main, similar


def _act_at_random(cluster, job):
    cluster.wait(60 * cluster.random.randint(1, 8))
    cluster.random.choice(job.actions())()
    cluster.wait(60)
