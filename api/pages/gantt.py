"""Gantt charts of jobs: those that had the nodes while a gang or a Pod waited, and the longest waits."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from heapq import nlargest
from itertools import pairwise
from typing import Final

from ganger.api.pages.bars import BarChart, BarPeriod, BarRow, bars_of_life
from ganger.api.pages.formatting import amount_with_unit, display_name, format_url_time
from ganger.api.pages.frame import PageFrame
from ganger.api.pages.links import Links
from ganger.api.pages.page_cache import PageCache, make_timeout_check
from ganger.audit.story.job_in_time import periods_of_namesake
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.times import LATEST, SECOND, parse_rfc3339, rfc3339
from ganger.domain.kube.wording import format_gpus, gpu_noun
from ganger.history.attempts import SCHEDULED, first_scheduled_moment_in
from ganger.history.namesakes import span_of_name
from ganger.history.node_users import NodesHeld
from ganger.history.timeline import (
    DAY,
    MIN_POINTS,
    TimeWindow,
    build_timeline,
    last_moment,
    window_from_log_start_to_now,
)
from ganger.history.times.moments import Moment
from ganger.interpreting.gpus.cards import to_card_count
from ganger.interpreting.workloads.lives.standings import whole_periods
from ganger.report.finished_jobs import jobs_with_longest_waits
from ganger.report.projection import ProjectionStopped, build_projection
from ganger.report.rows import JobRow
from ganger.text.ages import format_seconds
from ganger.why.answer.explanation import Explanation
from ganger.worker.cluster_view import ClusterView

ROWS: Final = 12
"""Jobs that are drawn at first. The others are folded."""

_MAX_LEAD_TIME: Final = 2 * 3_600 * SECOND
"""How much of the time before a short wait is drawn at most."""

_LONGEST_WAITS_SHOWN: Final = 10

_DAYS: Final = 30
"""The first page looks at so much of the end of a log."""


async def render_gantt_part(cluster: ClusterView, page: PageFrame, answer: Explanation) -> str:
    """Render the chart of the jobs that used the nodes during the object's current or last wait."""
    return await page.render_slow_part("gantt.html", lambda: _gantt_template_values(cluster, page, answer))


def _gantt_template_values(
    cluster: ClusterView, page: PageFrame, answer: Explanation
) -> Mapping[str, object]:
    target = answer.object
    about = kind_named(target.kind), target.subject.partition("/")[2]
    if answer.entity is not None:
        ref = Ref.parse(target.subject)
        span = span_of_name(cluster, ref, page.position)
        until = first_scheduled_moment_in(cluster, ref, span._replace(after=page.position))
        if until is None and span.until is not None:
            until = last_moment(cluster, *about, span)
    elif answer.before is not None and answer.since is not None:  # it is deleted
        until = Moment(page.position, parse_rfc3339(answer.since))
    else:
        until = page.moment
    history = build_timeline(cluster, until=until, points=MIN_POINTS, about=about)
    if history.waiting_since is None or not history.held:
        return {"chart": None}
    since, last = parse_rfc3339(history.waiting_since), history.attempts[-1] if history.attempts else None
    started = parse_rfc3339(last.time) if last and last.outcome == SCHEDULED else None
    end = parse_rfc3339(history.moments[-1].time) if started is None else started
    first = min(since, *(parse_rfc3339(each.since) for each in history.held))
    begin = max(first, since - max((end - since) // 16, _MAX_LEAD_TIME))
    most = sorted(history.held, key=lambda each: -_resource_time_used(each, since, end))[:ROWS]
    rows = {each: _usage_bar_row(page, each, target.namespace) for each in history.held}
    job = target.subject if answer.job is None else answer.job.subject
    life = list(bars_of_life(whole_periods(periods_of_namesake(cluster, Ref.parse(job), page.position))))
    waits = [each for each in life if each.kind == "waits"]
    own_row = BarRow(display_name(job, target.namespace), page.links.of(job), "this job", waits, own=True)
    wait = _wait_before_start(life, since, end)
    chart = BarChart(
        [], begin, end + max((end - begin) // 50, 1), min(page.moment.now, end) if answer.entity else None
    )
    return {
        "chart": chart._replace(rows=[own_row, *(row for each, row in rows.items() if each in most)]),
        "others": chart._replace(rows=[row for each, row in rows.items() if each not in most]),
        "later": sum(each.came_later for each in history.held),
        "left_out": history.more_held,
        "waited": wait and wait[1] - wait[0],
        "started": wait and rfc3339(wait[1]),
        "refusals": [] if answer.entity else [each for each in history.attempts if each.outcome != SCHEDULED],
        "subject": job,
    }


def _wait_before_start(life: Sequence[BarPeriod], since: int, end: int) -> tuple[int, int] | None:
    """Return the beginning and the end of the last wait that touches a time span and ends in a run."""
    waits = [
        (wait.begin, run.begin)
        for wait, run in pairwise(life)
        if (wait.kind, wait.end) == ("waits", run.begin)
    ]
    return max((each for each in waits if each[0] <= end and each[1] >= since), default=None)


def _resource_time_used(usage: NodesHeld, since: int, end: int) -> float:
    """Return the amount that a job used, multiplied by its time between `since` and `end`."""
    until = end if usage.until is None else min(parse_rfc3339(usage.until), end)
    return float(parse_quantity(usage.amount)) * max(until - max(parse_rfc3339(usage.since), since), 1)


def _usage_bar_row(page: PageFrame, usage: NodesHeld, namespace: str | None) -> BarRow:
    started = parse_rfc3339(usage.since)
    return BarRow(
        name=display_name(usage.workload or usage.object, namespace),
        link=page.links.of_maybe_later(page.names.titles.job_of(usage.object)),
        note=amount_with_unit(usage.amount, usage.resource),
        periods=[
            BarPeriod("waits", parse_rfc3339(usage.created), started),
            BarPeriod("runs", started, None if usage.until is None else parse_rfc3339(usage.until)),
        ],
    )


def longest_waits_template_values(
    cluster: ClusterView, kept: PageCache, page: PageFrame, is_shown: Callable[[str], bool]
) -> dict[str, object]:
    """Return the template values for the chart of the longest job waits. Views of the past get none."""
    head, begin = cluster.log.head(), window_from_log_start_to_now(cluster).begin
    if page.position < head.position or head.at <= begin:
        return {"longest": None}
    since = max(begin, head.at - _DAYS * DAY)

    def is_wanted(job: JobRow) -> bool:
        return (job.started or job.ended or since) >= since and is_shown(job.namespace)

    try:
        projection = build_projection(
            cluster,
            since,
            stop=make_timeout_check(page.time_budget_s(kept)),
            pick=partial(jobs_with_longest_waits, _LONGEST_WAITS_SHOWN, is_wanted),
        )
    except ProjectionStopped:
        return {"longest": None, "is_left_out": True}
    jobs = filter(is_wanted, projection.jobs)
    longest = longest_waits_chart(jobs, TimeWindow(begin, projection.end), page.links)
    return {"longest": longest, "days": _DAYS if since > begin else None}


def longest_waits_chart(jobs: Iterable[JobRow], logged: TimeWindow, links: Links) -> BarChart | None:
    """Build a bar chart of the jobs that waited longest; None if no job waited."""
    rows, ends = [], []
    for job in nlargest(_LONGEST_WAITS_SHOWN, jobs, key=lambda each: sum(each.known_wait(logged.end))):
        if wait := sum(job.known_wait(logged.end)):
            periods = [each for each in bars_of_life(job.periods) if job.known_start or each.kind == "waits"]
            gpus = to_card_count(job.gpus)
            at_least = "at least " if job.missing_past else ""
            note = f"{format_gpus(gpus)} {gpu_noun(gpus)}, {at_least}{format_seconds(wait / SECOND)}"
            rows.append(
                BarRow(f"{job.namespace}/{job.name}", _link_to_mid_wait(job, logged, links), note, periods)
            )
            ends.append(_first_waits(job, logged)[-1][1])
    if not rows:
        return None
    begin = min(each.periods[0].begin for each in rows)
    return BarChart(rows, begin, min(max(ends) + (max(ends) - begin) // 10, logged.end))


def _first_waits(job: JobRow, logged: TimeWindow) -> list[tuple[int, int]]:
    """Return the beginning and the end of each wait before the first start, as far as the log has it."""
    waits = ((since, until or logged.end) for since, until in job.waits() if since < (job.started or LATEST))
    return [(max(since, logged.begin), max(until, logged.begin)) for since, until in waits]


def _link_to_mid_wait(job: JobRow, logged: TimeWindow, links: Links) -> str:
    """Link to the job's page as of the middle of its longest logged wait; empty if there is none.

    The middle shows the main reason for the wait. The start or end may not, since Kubernetes writes whole
    seconds, and the recorder sees each change a little late.
    """
    subject = f"{job.kind}/{job.namespace}/{job.name}"
    length, begin = max((end - begin, begin) for begin, end in _first_waits(job, logged))
    if not length:  # a saved cluster has one moment
        return links.of(subject) if job.started is None and job.ended is None else ""
    middle = begin + length // 2
    return links.of(subject, at=format_url_time(middle - middle % SECOND if length > 4 * SECOND else middle))
