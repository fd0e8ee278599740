"""The time of a job's waits, for a chart. Only the page loads this."""

from ganger.audit.story.past_job import PastJob
from ganger.domain.kube.kinds import find_kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.attempts import attempts_of
from ganger.history.excerpt import Excerpt
from ganger.history.namesakes import span_of_name
from ganger.history.timeline import (
    GangTimeline,
    TimeWindow,
    chart_window_around_wait,
    resolve_logged_kind_and_key,
)
from ganger.worker.cluster_view import ClusterView


def gang_timeline_of(cluster: ClusterView, job: Ref, position: int, possible: TimeWindow) -> GangTimeline:
    """Return the attempts of the job or gang that has the name at `position`. Raises NotFound.

    The window has all waits of its life, and the attempts for its spare Pods.
    """
    if (kind := find_kind(job.kind)) is not None:
        kind, key = resolve_logged_kind_and_key(cluster, kind, job.key)
        job = Ref.parse(f"{kind.name}/{key}")
    span = span_of_name(cluster, job, position)
    attempts = attempts_of(cluster, job, after=span.after, until=span.until)
    excerpt = Excerpt(cluster, job).require_existing()
    history = next(each for each in excerpt.object_lifetimes if each.events[0].position > span.after)
    created = possible.clamp(history.events[0].at)
    waits = (each for each in PastJob(excerpt).job_life(history).periods if each.is_wait)
    ends = [created, *(each.until for each in waits), *(parse_rfc3339(each.time) for each in attempts[-1:])]
    end = max(min(max(ends), cluster.log.head().at), created)
    return GangTimeline(created, attempts, chart_window_around_wait(created, end, possible))
