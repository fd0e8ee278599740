"""Plays jobs that Kueue and the API server refuse, and notes after each step which refusals stand.

The messages are those of real clusters.
"""

from support.stopped_jobs.cluster import name_of
from support.week.jobs import Job, QueuedJob
from support.week.script import Week

_FLAVORS = "couldn't assign flavors to pod set main: flavor l4 doesn't match node affinity, "
_FORBIDDEN = 'Error creating: pods "a-{figure}" is forbidden: '
KUEUE_MESSAGES = {
    "insufficient unused quota for nvidia.com/gpu": (
        _FLAVORS + "insufficient unused quota for nvidia.com/gpu in flavor gpu, {figure} more needed"
    ),
    "the ClusterQueue is inactive": "ClusterQueue all is inactive",
}
API_SERVER_MESSAGES = {
    "exceeded a ResourceQuota": (
        _FORBIDDEN + "exceeded quota: q, requested: pods=1, used: pods={figure}, limited: pods={figure}"
    ),
    "a ValidatingAdmissionPolicy denied the request": (
        _FORBIDDEN + "ValidatingAdmissionPolicy 'cost' with binding 'cost' denied request: no cost center"
    ),
}


def play_refusals(store, random, steps):
    """Return the reason by gang that stood after each step, by the time of the step. Steps are 70 s apart."""
    cluster = Week(store, random).cluster
    kinds = {"q0": QueuedJob, "q1": QueuedJob, "j0": Job, "j1": Job}
    jobs = {}
    standing = {}
    diary = {}
    for step in range(steps):
        name = random.choice(list(kinds))
        if name not in jobs:
            jobs[name] = kinds[name](cluster, name, 2)
        job = jobs[name]
        is_queued = isinstance(job, QueuedJob)
        gang = f"PodGroup/team/{name_of(job.workload)}" if is_queued else f"Job/team/{name}"
        standing.pop(gang, None)
        if random.random() < 0.15:
            jobs.pop(name).delete()
        elif reason := (_step_of_kueue if is_queued else _step_of_controller)(cluster, job, step):
            standing[gang] = reason
        diary[cluster.now] = dict(standing)
        cluster.wait(70)
    cluster.record_until_now()
    return diary


def _step_of_kueue(cluster, job, figure):
    if not job.is_held:
        job.is_held = True
        job._take_quota("ClusterQueueStopped", "The ClusterQueue is stopped")
        return None
    if cluster.random.random() < 0.3:
        job.admit()
        return None
    reason, message = cluster.random.choice(list(KUEUE_MESSAGES.items()))
    cluster.set_condition(job.workload, "QuotaReserved", False, "Pending", message.format(figure=figure))
    return reason


def _step_of_controller(cluster, job, figure):
    if job.pods:
        cluster.delete_pod(job.pods.popitem()[1])
    if cluster.random.random() < 0.3:
        job.start()
        return None
    reason, message = cluster.random.choice(list(API_SERVER_MESSAGES.items()))
    cluster.emit(job.job, "job-controller", "FailedCreate", message.format(figure=figure), level="Warning")
    return reason
