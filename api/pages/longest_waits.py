"""The jobs that waited longest, as bars. Each is a link to the job while it waited."""

from collections.abc import Callable, Iterable
from heapq import nlargest
from itertools import accumulate, pairwise
from typing import Final

from ganger.api.pages.bars import BarChart, BarRow, Period
from ganger.api.pages.frame import PageFrame
from ganger.api.pages.kept_answers import KeptAnswers
from ganger.api.pages.links import Links
from ganger.api.pages.words import exact_moment
from ganger.domain.gpus.cards import as_number
from ganger.domain.kube.ages import duration_of_seconds
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import gpu_figure, gpu_noun
from ganger.history.time_window import TimeWindow, until_now
from ganger.history.timeline import DAY
from ganger.report.projection import Unfinished
from ganger.report.rows import JobRow
from ganger.worker.cluster import Cluster

_LONGEST: Final = 10

_DAYS: Final = 30
"""The first page looks at so much of the end of a log."""


def waits_of_log(
    cluster: Cluster, kept: KeptAnswers, page: PageFrame, is_shown: Callable[[str], bool]
) -> dict[str, object]:
    """The values of `longest_waits.html`. Only the end of a log that has a past gets any waits."""
    head, begin = cluster.log.head(), until_now(cluster).begin
    if page.position < head.position or head.at <= begin:
        return {"longest": None}
    since = max(begin, head.at - _DAYS * DAY)
    try:
        projection = kept.projection(since, page.within_s(kept))
    except Unfinished:
        return {"longest": None, "is_left_out": True}
    jobs = (
        job
        for job in projection.jobs
        if (job.started or job.ended or since) >= since and is_shown(job.namespace)
    )
    longest = longest_waits(jobs, TimeWindow(begin, projection.end), page.now)
    return {"longest": longest, "days": _DAYS if since > begin else None}


def longest_waits(jobs: Iterable[JobRow], logged: TimeWindow, links: Links) -> BarChart | None:
    """The axis is as long as these waits. None if no job waited."""
    rows, ends = [], []
    for job in nlargest(_LONGEST, jobs, key=lambda each: sum(each.life.wait(logged.end))):
        if wait := sum(job.life.wait(logged.end)):
            periods = [Period("waits", job.created, job.ended if job.started is None else job.started)]
            if job.started is not None:
                stopped = next((each for each in job.preempted if each > job.started), job.ended)
                periods.append(Period("runs", job.started, stopped))
            gpus = as_number(job.gpus)
            note = f"{gpu_figure(gpus)} {gpu_noun(gpus)}, {duration_of_seconds(wait / SECOND)}"
            rows.append(
                BarRow(f"{job.namespace}/{job.name}", _while_waiting(job, logged, links), note, periods)
            )
            ends.append(job.created + wait)
    if not rows:
        return None
    begin = min(each.periods[0].begin for each in rows)
    return BarChart(rows, begin, min(max(ends) + (max(ends) - begin) // 10, logged.end))


def _while_waiting(job: JobRow, logged: TimeWindow, links: Links) -> str:
    """The link to the middle of the longest part of the wait that the log has; empty if it has none.

    The page of that moment gives the main reason. Near an edge it may not: Kubernetes writes whole seconds,
    and a record sees each change a little later.
    """
    subject = f"{job.kind}/{job.namespace}/{job.name}"
    edges = (max(each, logged.begin) for each in accumulate((job.created, *job.life.wait(logged.end))))
    length, begin = max((end - begin, begin) for begin, end in pairwise(edges))
    if not length:  # a saved cluster has one moment
        return links.of(subject) if job.started is None and job.ended is None else ""
    middle = begin + length // 2
    return links.of(subject, at=exact_moment(middle - middle % SECOND if length > 4 * SECOND else middle))
