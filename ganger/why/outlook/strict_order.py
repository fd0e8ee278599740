"""The Workload that blocks a job for ever, since it is ahead in a `StrictFIFO` queue and never starts."""

import dataclasses
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from ganger.interpreting.quota.cycles import run_until_settled
from ganger.interpreting.quota.objects import ClusterQueue, KueueWorkload
from ganger.interpreting.quota.order import queue_sort_key
from ganger.interpreting.quota.stop_reasons import cluster_queue_of, workload_stop_reasons
from ganger.why.case.case import Case
from ganger.why.case.kueue.queued_workload import KueueSnapshot, QueuedWorkload
from ganger.why.outlook.later_copies import LaterCopy

_MOST_TESTED: Final = 20
"""So many differing Workloads of a queue are tested for whether their Pods get nodes."""


def blocking_workload(
    queued: QueuedWorkload, copy: LaterCopy, is_stuck: Callable[[Case], bool]
) -> str | None:
    """Return the key of a Workload that this job may not pass, and that blocks it even on `copy`.

    That one lacks quota, or takes the quota that this job needs and never runs.
    """
    if (queue := queued.queue) is None or not (queued.admission.ahead or queued.admission.blocked_by):
        return None
    later, own = copy.case_of(queued.case), queued.workload
    queues = later.cached_for_all_jobs(KueueSnapshot)
    if queue.queueing_strategy == "StrictFIFO":
        stuck = later.cached_for_all_jobs(
            lambda _: _stuck_workloads(later, queues, queue, is_stuck), (_stuck_workloads, queue.name)
        )
        if ahead := [each for each in stuck if queue_sort_key(each) < queue_sort_key(own)]:
            admitted = (each for each in queues.objects.workloads.values() if each.reservation)
            alone = replace(queues.objects, workloads={each.key: each for each in (*admitted, *ahead, own)})
            is_blocked = _lacks_quota(later, queues, ahead[-1])
            if is_blocked or own.key not in run_until_settled(alone, queues.topology_room.fits).admitted:
                return ahead[-1].key
    heads = queues.admission_predictor.predict(own).blocked_by
    return next((key for key in heads if _lacks_quota(later, queues, queues.objects.workloads[key])), None)


def _stuck_workloads(
    later: Case, queues: KueueSnapshot, queue: ClusterQueue, is_stuck: Callable[[Case], bool]
) -> list[KueueWorkload]:
    """Return the waiting Workloads of `queue` that never start, up to the first that gets no quota."""
    objects, stuck, tested = queues.objects, list[KueueWorkload](), dict[str, bool]()
    waiting = (each for each in objects.workloads.values() if not each.reservation)
    own = (each for each in waiting if (home := cluster_queue_of(objects, each)) and home.name == queue.name)
    for each in sorted(own, key=queue_sort_key):
        if any(workload_stop_reasons(objects, each)):
            continue
        if _lacks_quota(later, queues, each):
            return [*stuck, each]
        if (pods := repr(each.pod_sets)) not in tested and len(tested) < _MOST_TESTED:
            tested[pods] = is_stuck(
                dataclasses.replace(later.for_other_job(queues.job_of(each.key)), tests_next_pod=True)
            )
        stuck += [each] if tested.get(pods) else []
    return stuck[:_MOST_TESTED]


def _lacks_quota(later: Case, queues: KueueSnapshot, workload: KueueWorkload) -> bool:
    return QueuedWorkload(later, queues, workload, ()).lacks_quota
