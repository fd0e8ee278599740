"""The Workload that blocks a job for ever, since it is ahead in a `StrictFIFO` queue and gets no quota."""

from ganger.domain.quota.objects import ClusterQueue, KueueWorkload
from ganger.domain.quota.order import queue_sort_key
from ganger.domain.quota.stop_reasons import cluster_queue_of
from ganger.why.case.case import Case
from ganger.why.case.kueue.queued_workload import KueueSnapshot, QueuedWorkload
from ganger.why.outlook.later_copies import LaterCopy


def blocking_workload(queued: QueuedWorkload, copy: LaterCopy) -> str | None:
    """Return the key of a Workload that lacks quota even on `copy`, and that this job may not pass."""
    if (queue := queued.queue) is None or not (queued.admission.ahead or queued.admission.blocked_by):
        return None
    later = copy.case_of(queued.case)
    queues = later.cached_for_all_jobs(KueueSnapshot)
    if queue.queueing_strategy == "StrictFIFO":
        first = later.cached_for_all_jobs(
            lambda _: _first_without_quota(later, queues, queue), (_first_without_quota, queue.name)
        )
        if (
            first
            and first.key != queued.workload.key
            and queue_sort_key(first) < queue_sort_key(queued.workload)
        ):
            return first.key
    heads = queues.admission_predictor.predict(queued.workload).blocked_by
    return next((key for key in heads if _lacks_quota(later, queues, queues.objects.workloads[key])), None)


def _first_without_quota(later: Case, queues: KueueSnapshot, queue: ClusterQueue) -> KueueWorkload | None:
    objects = queues.objects
    waiting = (each for each in objects.workloads.values() if not (each.reservation or each.finished))
    own = (each for each in waiting if (home := cluster_queue_of(objects, each)) and home.name == queue.name)
    return next((each for each in sorted(own, key=queue_sort_key) if _lacks_quota(later, queues, each)), None)


def _lacks_quota(later: Case, queues: KueueSnapshot, workload: KueueWorkload) -> bool:
    other = QueuedWorkload(later, queues, workload, ())
    admission = other.admission
    return admission.outcome == "waits" and bool(other.failed_flavor_attempts or admission.no_topology)
