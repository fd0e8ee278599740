"""A copy of a cluster on which only a few jobs have ended: enough, by a count, for one job to get its nodes.

The full copy ends these jobs, too, and more room does a job no harm. So a job that starts here also starts
there, and the other running jobs need no examination. If the job does not start here, nothing is proven.

Further ends can harm some jobs, which therefore get no small copy. A Pod can lose the Pods that its affinity
needs, or the balance that its spread constraint needs. Kueue can choose another flavor, which has no nodes.
"""

from collections.abc import Collection, Hashable, Iterator, Sequence
from itertools import islice
from typing import Final

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Pod
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.planned_pods import plan_job_with_all_pods
from ganger.why.outlook.later_copies import (
    LaterCopy,
    copy_after_jobs,
    own_part_of_copies,
    spared_jobs,
    users_among,
)

_MAX_KEPT_COPIES: Final = 4


def small_copy_for(case: Case) -> LaterCopy | None:
    """Return a copy without the jobs on as many usable nodes as the job lacks Pods; None if it is no use."""
    job = case.job
    waiting = _waiting_pods(case)
    if not waiting or _may_suffer_from_further_ends(case, waiting):
        return None
    lacking = _count_lacking_pods(case, waiting)
    spared = spared_jobs(case)
    ended = _ending_jobs_among(case, job.bound, spared)  # their end changes the job itself
    for jobs in islice(_ending_jobs_by_usable_node(case, waiting, spared), lacking):
        ended += jobs
    ended = list(dict.fromkeys(ended))
    room = FreeRoom(case.state)
    room.subtract_pods(_bound_pods_of(case, ended), times=-1)
    if room.count_fitting_pods(waiting) < lacking:
        return None
    return _shared_copy_after(case, tuple(ended))


def _shared_copy_after(case: Case, ended: tuple[Ref, ...]) -> LaterCopy:
    """Equal jobs of one moment choose the same jobs to end. Copies are large, so only a few are kept."""
    copies = case.cached_for_all_jobs(_new_copy_cache)
    key = ended, own_part_of_copies(case)
    if key not in copies:
        if len(copies) == _MAX_KEPT_COPIES:
            del copies[next(iter(copies))]
        copies[key] = copy_after_jobs(case, ended)
    return copies[key]


def _new_copy_cache(_: Case) -> dict[Hashable, LaterCopy]:
    return {}


def _waiting_pods(case: Case) -> Sequence[Pod]:
    """Return the Pods that need nodes, with those that are not created yet; none if any is unknown."""
    job = case.job
    queued = queued_workload(case)
    if queued is not None and not queued.has_reservation:
        return ()
    if not job.missing:
        return job.pending
    planned = plan_job_with_all_pods(case).pods
    is_complete = len(planned) == len(job.pending) + sum(role.number for role in job.missing)
    return planned if is_complete else ()


def _may_suffer_from_further_ends(case: Case, waiting: Sequence[Pod]) -> bool:
    tried_together = () if case.unit is None else case.unit.pods
    return any(map(needs_other_pods, (*case.job.pods, *waiting, *tried_together)))


def needs_other_pods(pod: Pod) -> bool:
    terms = pod.spec.peer.terms
    return bool(pod.spec.shape.spread or (terms and terms.affinity))


def _count_lacking_pods(case: Case, waiting: Sequence[Pod]) -> int:
    job = case.job
    if job.pods_need_each_other is None:
        return 1
    if not job.needed:
        return len(waiting)
    return max(job.needed - len(job.bound), 1)


def _ending_jobs_by_usable_node(
    case: Case, waiting: Sequence[Pod], spared: Collection[Ref]
) -> Iterator[list[Ref]]:
    """Yield the ending jobs of each node that has such jobs, and that a waiting Pod could use if empty."""
    empty_nodes = FreeRoom(case.state, is_empty=True)
    pods_by_node = case.state.bound_pods_by_node()
    for node in empty_nodes.nodes_with_room(waiting):
        if jobs := _ending_jobs_among(case, pods_by_node.get(node, ()), spared):
            yield jobs


def _ending_jobs_among(case: Case, pods: Collection[Pod], spared: Collection[Ref]) -> list[Ref]:
    return [job for job in users_among(case, pods).ending if job not in spared]


def _bound_pods_of(case: Case, jobs: Collection[Ref]) -> Iterator[Pod]:
    return (pod for job in jobs for pod in case.for_other_job(job).job.bound)
