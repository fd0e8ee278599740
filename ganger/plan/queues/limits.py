"""Checks of a load's queues before a run: what is not modelled, and which jobs can get no quota."""

from bisect import bisect_right
from collections.abc import Iterator
from typing import NamedTuple

import msgspec

from ganger.domain.kube.readable_amounts import format_amount
from ganger.interpreting.quota.bids import compute_flavors_and_victims
from ganger.interpreting.quota.draft import QuotaDraft
from ganger.interpreting.quota.objects import KueueWorkload, QuotaObjects
from ganger.interpreting.quota.stop_reasons import cluster_queue_stop_reasons, local_queue_stop_reasons
from ganger.interpreting.quota.tree import QuotaTree
from ganger.plan.load import Load
from ganger.plan.queues.jobs import QueuedJobs
from ganger.plan.queues.objects import cluster_queue_and_blockers, quota_objects_over_time

_PODS_READY_NOTE = (
    "Kueue's waitForPodsReady (a job whose Pods wait for nodes keeps its quota, also after 30 minutes)"
)
"""It is on by default, and no object shows its settings. Source: Kueue 0.19, apis/config/v1beta2."""

_STOP_MESSAGES = {
    "missing": "{kind} {name} does not exist",
    "held": "{kind} {name} has stopPolicy {value}",
    "namespaceNotSelected": "the namespaceSelector of {kind} {name} does not select the job's namespace",
    "cycle": "the cohorts form a cycle: {value}",
}


class InadmissibleReason(NamedTuple):
    """Why a job can get no quota. `about` has the kind and key of the object that decides."""

    text: str
    about: tuple[str, str]
    is_uncovered_resource: bool = False


def unmodelled_queue_features(load: Load) -> list[str]:
    """Describe the Kueue features of `load` that a run does not model, and what it does instead."""
    if not load.queues:
        return []
    found = [each for _, objects in quota_objects_over_time(load) for each in _unmodelled_settings(objects)]
    sets = (each for job in load.jobs if job.workload is not None for each in job.workload.pod_sets)
    if any(each.min_count not in (None, each.count) for each in sets):
        found.append("partial admission (a job waits for all its quota)")
    return [*dict.fromkeys(found), _PODS_READY_NOTE]


def _unmodelled_settings(objects: QuotaObjects) -> Iterator[str]:
    tree = QuotaTree(objects)
    stops = [
        stop for queue in objects.cluster_queues.values() for stop in cluster_queue_stop_reasons(tree, queue)
    ]
    for local in objects.local_queues.values():
        stops += local_queue_stop_reasons(
            objects, KueueWorkload(namespace=local.namespace, name="", queue=local.name)
        )
    for stop in stops:
        if stop.cause == "unknownPolicy":
            yield f"{stop.field}: {stop.value} of {stop.kind} {stop.name} (an unknown value)"
        elif stop.cause == "unread":
            yield "the labels of Namespaces that are not in the input (each namespaceSelector selects them)"
    for queue in objects.cluster_queues.values():
        if queue.checks:
            yield "admission checks (they pass at once)"
        if queue.admission_mode == "UsageBasedAdmissionFairSharing":
            yield "admission fair sharing (a queue is ordered by priority and age)"
        if any(each.topology for pair in queue.quotas if (each := objects.flavors.get(pair.flavor))):
            yield "the topology of flavors (the scheduler places the Pods)"


def inadmissible_job_reasons(load: Load) -> dict[int, InadmissibleReason]:
    """Return why each job would get no quota even if nothing else ran, by its index in `load.jobs`.

    Reasons refer to the latest queue configuration. Running jobs are skipped. Empty if there are no queues.
    """
    jobs, reasons = QueuedJobs(load), {}
    times = [at for at, _ in jobs.versions]
    drafts = [QuotaDraft(QuotaTree(objects), None) for _, objects in jobs.versions]
    reason_cache: dict[bytes, InadmissibleReason | None] = {}
    for number, job in enumerate(load.jobs if load.queues else ()):
        if job.workload is not None and not job.is_already_running:
            workload, first = jobs.workload_of(job, number), max(bisect_right(times, job.created_us) - 1, 0)
            alike = msgspec.json.encode((first, workload.namespace, workload.queue, workload.pod_sets))
            if alike not in reason_cache:
                is_hopeless = all(_find_inadmissible_reason(draft, workload) for draft in drafts[first:])
                reason_cache[alike] = _find_inadmissible_reason(drafts[-1], workload) if is_hopeless else None
            if reason := reason_cache[alike]:
                reasons[number] = reason
    return reasons


def _find_inadmissible_reason(draft: QuotaDraft, workload: KueueWorkload) -> InadmissibleReason | None:
    queue, stops = cluster_queue_and_blockers(draft.tree, workload)
    if queue is None or stops:
        stop = stops[0]
        text = _STOP_MESSAGES[stop.cause].format(**msgspec.structs.asdict(stop))
        return InadmissibleReason(text, (stop.kind, stop.name))
    if (bid := compute_flavors_and_victims(draft, workload, queue)).succeeds:
        return None
    about = ("ClusterQueue", queue.name)
    if bid.choice.uncovered:
        text = f"ClusterQueue {queue.name} has no quota for {', '.join(bid.choice.uncovered)}"
        return InadmissibleReason(text, about, is_uncovered_resource=True)
    for each in (one for grade in reversed(bid.choice.grades) for one in grade.resources):
        if each.request > each.most:
            flavor, resource = each.pair
            most = format_amount(resource, each.most)
            text = f"ClusterQueue {queue.name} can give a job at most {most} {resource} of flavor {flavor}"
            return InadmissibleReason(text, about)
    text = f"no flavor of ClusterQueue {queue.name} suits the job's node selector, tolerations or topology"
    return InadmissibleReason(text, about)
