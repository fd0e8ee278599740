"""The timeline for a resolved name, which the command and the server share."""

from ganger.domain.kube.kinds import POD
from ganger.history.timeline import Timeline, build_timeline
from ganger.history.times.moments import Moment
from ganger.questions.named_objects import ResolvedName
from ganger.worker.cluster_view import ClusterView


def build_timeline_of(
    cluster: ClusterView,
    named: ResolvedName | None,
    since: Moment | None,
    until: Moment | None,
    *,
    points: int,
) -> Timeline:
    """Return the timeline of the cluster, with the attempts of a name that was resolved to an object."""
    if named is None:
        return build_timeline(cluster, since, until, points=points)
    member = named.stored_object
    is_job_without_gang = named.job is not None and member.kind is POD
    job = named.named if is_job_without_gang else None
    return build_timeline(cluster, since, until, points=points, about=(member.kind, member.key), job=job)
