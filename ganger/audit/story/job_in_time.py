"""The time of a job's wait, for a chart. It is apart from `excerpt.py`, since only the page loads charts."""

from ganger.domain.events import ObjectGone
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.attempts import SCHEDULED, attempts_of
from ganger.history.excerpt import Excerpt
from ganger.history.timeline import GangTimeline, TimeWindow, chart_window_around_wait


def job_wait_chart_data(excerpt: Excerpt, possible: TimeWindow) -> GangTimeline:
    """Return chart data on a job's scheduling attempts until its last start, deletion or the log's end.

    Raises NotFound.
    """
    log = excerpt.cluster.log
    attempts = attempts_of(excerpt.cluster, excerpt.ref)
    created = possible.clamp(next(excerpt.events()).at)
    (last,) = log.history(excerpt.subjects[0], limit=1, newest_first=True)
    if attempts and attempts[-1].outcome == SCHEDULED:
        end = parse_rfc3339(attempts[-1].time)
    else:
        end = last.at if last.type == ObjectGone.__name__ else log.head().at
    return GangTimeline(created, attempts, chart_window_around_wait(created, max(end, created), possible))
