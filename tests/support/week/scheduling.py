"""The queue, the controllers and the scheduler of a week."""

from support.real_cluster.cluster import condition_of
from support.week.cluster import GPU
from support.week.jobs import QueuedJob

QUOTA_PODS = 3
PULL_TIMES_S = (2, 2, 2, 9, 40, 1200, 4000)


def settle(cluster, jobs):
    """Admit the jobs that have quota, create the missing Pods, and bind those that fit."""
    jobs = sorted(jobs, key=lambda each: -each.priority)
    cluster.wait(1)
    _admit([each for each in jobs if isinstance(each, QueuedJob)])
    cluster.wait(cluster.random.choice([1, 10, 20]))
    for job in jobs:
        if not job.is_held:
            job.start()
    cluster.wait(1)
    for job in jobs:
        _bind(cluster, job)
        _reject(cluster, job)


def _admit(jobs):
    for job in jobs:
        if not job.is_held:
            continue
        if job.size + sum(each.size for each in jobs if not each.is_held) <= QUOTA_PODS:
            job.admit()
        else:
            job.refuse_quota()


def free_places(cluster, gpus):
    """Return a node's name for each further Pod that fits, the fullest node first."""
    free = cluster.free_gpus()
    return [node for node in sorted(free, key=free.get) for _ in range(free[node] // gpus)]


def _bind(cluster, job):
    bindings = list(zip(job.pending_pods, free_places(cluster, job.truth.pod_gpus), strict=False))
    if not bindings or (job.is_gang and len(job.bound_pods) + len(bindings) < job.needs):
        return
    job.show_verdict(True, "Scheduled")
    pull_time = cluster.random.choice(PULL_TIMES_S)
    for pod, node in bindings:
        cluster.bind_pod(pod, node)
        cluster.pull_image(pod, pull_time + cluster.random.choice([0, 0, 5]))


def _reject(cluster, job):
    untried = [each for each in job.pending_pods if not condition_of(each)]
    if not untried:
        return
    message = f"0/{len(cluster.nodes)} nodes are available: {len(cluster.nodes)} Insufficient {GPU}."
    for pod in untried:
        cluster.set_condition(pod, "PodScheduled", False, "Unschedulable", message)
    job.show_verdict(False, "Unschedulable", f"pod group is unschedulable, {message}")
    job.truth.rejections.add(cluster.now)
