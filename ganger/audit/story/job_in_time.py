"""The time of a job's waits, for a chart. Only the page loads this."""

from collections.abc import Sequence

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
from ganger.interpreting.workloads.lives.standings import SteadyPeriod
from ganger.worker.cluster_view import ClusterView


def gang_timeline_of(cluster: ClusterView, job: Ref, position: int, possible: TimeWindow) -> GangTimeline:
    """Return the attempts of the job or gang that has the name at `position`. Raises NotFound.

    The window has all waits of its life, and the attempts for its spare Pods.
    """
    job = _as_logged(cluster, job)
    span = span_of_name(cluster, job, position)
    attempts = attempts_of(cluster, job, after=span.after, until=span.until)
    periods = periods_of_namesake(cluster, job, position)
    created = possible.clamp(periods[0].since if periods else possible.begin)
    waits = (each for each in periods if each.is_wait)
    ends = [created, *(each.until for each in waits), *(parse_rfc3339(each.time) for each in attempts[-1:])]
    end = max(min(max(ends), cluster.log.head().at), created)
    return GangTimeline(created, attempts, chart_window_around_wait(created, end, possible))


def periods_of_namesake(cluster: ClusterView, job: Ref, position: int) -> Sequence[SteadyPeriod]:
    """Return the whole life of the job, gang or Pod that has the name at `position`. Raises NotFound."""
    job = _as_logged(cluster, job)
    after = span_of_name(cluster, job, position).after
    excerpt = Excerpt(cluster, job).require_existing()
    history = next(each for each in excerpt.object_lifetimes if each.events[0].position > after)
    return PastJob(excerpt).job_life(history).periods


def _as_logged(cluster: ClusterView, job: Ref) -> Ref:
    if (kind := find_kind(job.kind)) is None:
        return job
    kind, key = resolve_logged_kind_and_key(cluster, kind, job.key)
    return Ref.parse(f"{kind.name}/{key}")
