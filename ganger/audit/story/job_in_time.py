"""The time of a job's wait, for a chart. It is apart from `excerpt.py`, since only the page loads charts."""

from ganger.domain.events import ObjectGone
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.attempts import SCHEDULED, attempts_of
from ganger.history.excerpt import Excerpt
from ganger.history.namesakes import span_of_name
from ganger.history.timeline import GangTimeline, TimeWindow, chart_window_around_wait


def job_wait_chart_data(excerpt: Excerpt, position: int, possible: TimeWindow) -> GangTimeline:
    """Return chart data on a job's scheduling attempts until its last start, deletion or the log's end.

    It is the job that has the name at `position`. Raises NotFound.
    """
    log = excerpt.cluster.log
    span = span_of_name(excerpt.cluster, excerpt.ref, position)
    attempts = attempts_of(excerpt.cluster, excerpt.ref, after=span.after, until=span.until)
    events = list(excerpt.events(after=span.after, before=None if span.until is None else span.until + 1))
    created = possible.clamp(events[0].at)
    (last,) = events[-1:] if span.until else log.history(excerpt.subjects[0], limit=1, newest_first=True)
    if attempts and attempts[-1].outcome == SCHEDULED:
        end = parse_rfc3339(attempts[-1].time)
    else:
        end = last.at if span.until or last.type == ObjectGone.__name__ else log.head().at
    return GangTimeline(created, attempts, chart_window_around_wait(created, max(end, created), possible))
