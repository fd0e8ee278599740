"""Chooses the moment to reproduce for a job that no longer waits: that of its last rejection."""

from typing import NamedTuple

from ganger.audit.rejections import Paging, RejectionFilter, select_rejections
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import rfc3339
from ganger.history.excerpt import Excerpt
from ganger.history.selection import can_be_scheduled
from ganger.history.times.moments import Moment, resolve_moment
from ganger.history.times.present import present_time
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.comparing.same_answer import Answer, answer_of
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of


class PastRejection(NamedTuple):
    """The moment of a rejection, and a sentence that tells the user of this choice."""

    moment: Moment
    note: str


def find_past_rejection(cluster: ClusterView, job: Ref) -> PastRejection | None:
    """Return the last rejection of a job, a group or a Pod; None if it still waits, or was never rejected.

    The rejections of an earlier object with the same name do not count.
    """
    if is_snapshot_without_history(cluster.state) or not can_be_scheduled(job) or _waits(cluster, job):
        return None
    lives = Excerpt(cluster, job).object_lifetimes
    if not lives:
        return None
    in_last_life = Paging(after=lives[-1].events[0].position - 1, newest_first=True)
    rejection = next(select_rejections(cluster, RejectionFilter(object=job), in_last_life), None)
    if rejection is None:
        return None
    position = max(rejection.events)
    if rejection.stage is not Stage.SCHEDULING:  # the object that reports it follows in the same batch
        position = rejection.while_standing(cluster.log.position_at(rejection.at))
    moment = resolve_moment(cluster, str(position))
    outcome = "was deleted" if lives[-1].deletion else "is no longer waiting"
    when = f"position {moment.position} ({rfc3339(moment.now)})"
    return PastRejection(moment, f"the job {outcome}, so ganger used its last rejection, at {when}")


def _waits(cluster: ClusterView, job: Ref) -> bool:
    if job.kind in SCHEDULED_KINDS and record_of(cluster.state, job.kind, job.key) is None:
        return False
    answer = answer_of(Case(cluster, cluster.state, present_time(cluster), job))
    return not answer.is_over and answer != Answer()
