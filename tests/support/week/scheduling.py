"""The queue, the controllers and the scheduler of a week."""

from collections import Counter

from support.real_cluster.cluster import condition_of
from support.week.cluster import CONTROLLERS, GPU, GPU_QUOTA, NODE_GPUS
from support.week.jobs import QueuedJob

QUOTA_PODS = 3
PULL_TIMES_S = (2, 2, 2, 9, 40, 1200, 4000)


def settle(cluster, jobs, pull_times=PULL_TIMES_S, *, retries=False):
    """Admit the jobs that have quota, create the missing Pods, and bind those that fit.

    With `retries`, a Pod is rejected again whenever the reasons have changed.
    """
    jobs = sorted(jobs, key=lambda each: -each.priority)
    cluster.wait(1)
    _admit(cluster, [each for each in jobs if isinstance(each, QueuedJob)])
    cluster.wait(cluster.random.choice([1, 10, 20]))
    for job in jobs:
        if not job.is_held:
            _create_pods(cluster, job)
    cluster.wait(1)
    for job in jobs:
        _bind(cluster, job, pull_times)
    for job in jobs:
        _reject(cluster, job, retries)


def _admit(cluster, jobs):
    for job in jobs:
        if not job.is_held:
            continue
        if (
            job.size + sum(each.size for each in jobs if not each.is_held)
            <= cluster.queue_quota() // NODE_GPUS
        ):
            job.admit()
        else:
            job.refuse_quota()


def _create_pods(cluster, job):
    """Under a ResourceQuota, each job has a single Pod."""
    used = cluster.gpus_used(job.truth.namespace)
    quota = cluster.gpu_quota(job.truth.namespace)
    if job.pods or used + job.truth.pod_gpus <= quota:
        job.start()
        return
    message = (
        f'Error creating: pods "{job.name}-0-" is forbidden: exceeded quota: gpus, '
        f"requested: {GPU_QUOTA}={job.truth.pod_gpus}, used: {GPU_QUOTA}={used}, limited: {GPU_QUOTA}={quota}"
    )
    cluster.emit(job.job, "job-controller", "FailedCreate", message, level="Warning")
    job.truth.refusals.append(("creation", cluster.now))


def update_quota_status(cluster, namespace):
    for quota in cluster.find("ResourceQuota", namespace):
        status = {"hard": dict(quota["spec"]["hard"]), "used": {GPU_QUOTA: str(cluster.gpus_used(namespace))}}
        if status != quota.get("status"):
            cluster.write(CONTROLLERS, quota, ("status",), status)


def free_places(cluster, demand):
    """Return a node's name for each further Pod that fits, the fullest node first."""
    rooms = sorted(cluster.rooms().items(), key=lambda each: each[1].gpus)
    return [node for node, room in rooms for _ in range(room.places_for(demand))]


def _bind(cluster, job, pull_times):
    bindings = list(zip(job.pending_pods, free_places(cluster, job.truth.demand), strict=False))
    if not bindings or (job.is_gang and len(job.bound_pods) + len(bindings) < job.needs):
        return
    job.show_verdict(True, "Scheduled")
    pull_time = cluster.random.choice(pull_times)
    for pod, node in bindings:
        cluster.bind_pod(pod, node)
        cluster.pull_image(pod, pull_time + cluster.random.choice([0, 0, 5]))


def _reject(cluster, job, retries):
    if not job.pending_pods:
        return
    message = _rejection_message(cluster, job.truth.demand)
    untried = [
        each
        for each in job.pending_pods
        if not condition_of(each) or (retries and condition_of(each)["message"] != message)
    ]
    if not untried:
        return
    for pod in untried:
        cluster.set_condition(pod, "PodScheduled", False, "Unschedulable", message)
    job.show_verdict(False, "Unschedulable", f"pod group is unschedulable, {message}")
    job.truth.rejections.add(cluster.now)


def _rejection_message(cluster, demand):
    rooms = cluster.rooms()
    reasons = Counter(
        reason for name, node in cluster.nodes.items() for reason in _reasons(node, rooms.get(name), demand)
    )
    counted = sorted(f"{count} {reason}" for reason, count in reasons.items())
    return f"0/{len(cluster.nodes)} nodes are available: {', '.join(counted)}."


def _reasons(node, room, demand):
    """Yield why a node takes no further Pod, once it has the members that fit."""
    if node["spec"].get("unschedulable"):
        yield "node(s) were unschedulable"
    elif room is None:
        yield "node(s) had untolerated taint(s)"
    elif not room.is_selected_by(demand):
        yield "node(s) didn't match Pod's node affinity/selector"
    else:
        pods = room.places_for(demand) + 1
        if pods * demand.millicores > room.millicores:
            yield "Insufficient cpu"
        if pods * demand.gpus > room.gpus:
            yield f"Insufficient {GPU}"
