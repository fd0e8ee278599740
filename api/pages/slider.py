"""The part of a page that shows the cluster over time, and leads to its other moments.

The URL has all that the user chose: `at` is the moment, `from` and `to` (or `since` and `until`) are the
window, and `resource` is what the chart shows. So each control is a link, and `slider.js` only adds other
ways to follow one.
"""

from collections.abc import Callable, Mapping
from functools import partial

from fastapi import Request

from ganger.api.access import user_access_of
from ganger.api.errors import bad_value_error
from ganger.api.pages.formatting import format_url_time
from ganger.api.pages.frame import PageFrame
from ganger.api.pages.timeline_chart import (
    attempt_marks,
    backlog_chart_view,
    build_chart,
    change_marks,
    choose_chart_view,
    column_index_of_moment,
    column_start_times,
)
from ganger.api.served_cluster import ServedCluster
from ganger.api.url_parameters import parse_time, pick_aliased_parameter
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.timeline import (
    GangTimeline,
    TimeWindow,
    chart_window_of_log,
    sample_cluster_at_times,
    window_from_log_start_to_now,
)
from ganger.history.times.decisions import start_of_decision
from ganger.history.times.present import simulation_end_time
from ganger.report.finished_jobs import JobSums
from ganger.report.projection import ProjectionStopped
from ganger.worker.cluster_view import ClusterView

_NO_WINDOW: dict[str, str | None] = dict.fromkeys(("since", "until", "from", "to"))


Life = Callable[[TimeWindow], GangTimeline]
"""Finds the wait of a gang or a job, given all times that can be asked about."""


async def render_timeline_part(
    request: Request, served: ServedCluster, page: PageFrame, life: Life | None = None
) -> str:
    """Render the chart of cluster usage over the whole log, or over one job's life. Slow at first."""
    return await page.render_slow_part(
        "timeline.html", partial(_timeline_template_values, request, served, page, life)
    )


def _timeline_template_values(
    request: Request, served: ServedCluster, page: PageFrame, life: Life | None
) -> dict[str, object]:
    cluster = served.cluster
    head, possible = cluster.log.head(), window_from_log_start_to_now(cluster)
    if simulation_end_time(cluster):  # the chart needs room to show the state after the last event
        possible = TimeWindow(possible.begin, cluster.clock.now())
    whole = chart_window_of_log(cluster, possible)
    if head.at == whole.begin and page.has_queues:
        return _backlog_chart_values_of_dump(request, served, page)
    gang = None if life is None else life(possible)
    usual = whole if gang is None else gang.window
    if page.position < head.position and "at" in page.chosen:
        usual = usual.extended_to(whole.clamp(page.moment.now))
    if page.marked_changes:
        oldest = parse_rfc3339(page.marked_changes[0].time)
        usual = usual.extended_to(whole.clamp(oldest - (usual.end - oldest) // 10))
        usual = usual.extended_to(parse_rfc3339(page.marked_changes[-1].time))
    chosen = _parse_time_window(cluster, page.chosen, whole, possible)
    window = chosen or usual
    earliest = possible.begin if gang is None else gang.created  # before that, a gang has no page
    if page.period is not None:
        window = possible.subwindow(page.period.begin, page.period.length)
        earliest = page.period.begin
    starts = column_start_times(window)
    times = [possible.clamp(each) for each in starts]
    moments = sample_cluster_at_times(cluster, times, starts.step)
    view = choose_chart_view(request, served, page, times, moments)
    if not view.resources and chosen is None:
        return {"chart": None}
    chart = build_chart(starts, times, view.levels, view.resource)
    attempts = [] if gang is None else gang.attempts
    shown = start_of_decision(cluster.log, page.position) or page.position
    is_present = "at" not in page.chosen and page.period is None
    column = column_index_of_moment(chart, page.moment, moments[-1].position, is_present=is_present)
    return {
        "chart": chart._replace(shown=column),
        "is_one_moment": head.at == whole.begin,
        **view.template_values(),
        "first": min(max((earliest - starts.start) // starts.step, 0), len(starts)),
        "targets": [
            page.link_with_parameters({"at": format_url_time(max(each.time, earliest))})
            for each in chart.columns
        ],
        "marks": list(attempt_marks(chart, attempts)),
        "change_marks": list(change_marks(chart, page.marked_changes)),
        "is_about_job": life is not None,
        "before": [each.position for each in attempts if each.position < shown],
        "after": [each.position for each in attempts if each.position > page.position],
        "moves": _pan_and_zoom_links(page, window, whole)
        | {"reset": chosen and page.link_with_parameters(_NO_WINDOW)},
        "is_later": page.moment.now > window.end,
    }


def _backlog_chart_values_of_dump(
    request: Request, served: ServedCluster, page: PageFrame
) -> dict[str, object]:
    """Return template values for the backlog chart of a cluster dump, derived from its jobs' timestamps."""
    end, is_shown = served.cluster.log.head().at, user_access_of(request).can_see_namespace
    try:
        projection = served.pages.all_jobs(page.time_budget_s(served.pages))
    except ProjectionStopped:
        return {"chart": None, "is_unfinished": True}
    waiting = (job for job in projection.jobs if job.started is None and job.ended is None)
    begin = min((job.created for job in waiting if is_shown(job.namespace)), default=end)
    if begin >= end:
        return {"chart": None}
    starts = column_start_times(TimeWindow(begin - (end - begin) // 10, end))
    times = [min(each, end) for each in starts]
    sums = JobSums(times)
    sums.add_jobs(projection.jobs)
    view = backlog_chart_view(request, page, projection, sums, times)
    return {
        "chart": build_chart(starts, times, view.levels, view.resource),
        "is_still": True,
        **view.template_values(),
    }


def _parse_time_window(
    cluster: ClusterView, query: Mapping[str, str], whole: TimeWindow, possible: TimeWindow
) -> TimeWindow | None:
    """Parse the chart's time range from the URL; None if it has none. Raises BadRequest or Expired."""
    since = pick_aliased_parameter("since", query.get("since"), "from", query.get("from"))
    until = pick_aliased_parameter("until", query.get("until"), "to", query.get("to"))
    begin, end = parse_time(cluster, *since), parse_time(cluster, *until)
    if begin is None and end is None:
        return None
    if begin is not None and end is not None and end < begin:
        raise bad_value_error(*until, f"must not be before {since[0]}, {since[1]}")
    begin = whole.begin if begin is None else possible.clamp(begin)
    if end is None:
        end = whole.end if begin < whole.end else possible.end
    return possible.subwindow(begin, possible.clamp(end) - begin)


def _pan_and_zoom_links(page: PageFrame, window: TimeWindow, whole: TimeWindow) -> dict[str, str | None]:
    """Return the chart's links `earlier`, `later`, `zoom in` and `zoom out`.

    A link is None if it would not change the time range. Zooming leaves the selected time in view.
    """
    limits = whole.extended_to(window.end)
    length, half = window.length, window.length // 2
    moment = limits.clamp(page.moment.now)
    middle = moment if window.contains(moment) else window.begin + half
    others = {
        "earlier": limits.subwindow(window.begin - half, length),
        "later": limits.subwindow(window.begin + half, length),
        "zoom in": window.subwindow(middle - half // 2, half),
        "zoom out": limits.subwindow(window.begin - half, 2 * length),
    }
    return {
        name: None if other == window else _link_to_time_window(page, other, whole)
        for name, other in others.items()
    }


def _link_to_time_window(page: PageFrame, window: TimeWindow, whole: TimeWindow) -> str:
    """Link to this page with another time range, left open-ended if it reaches the end of the log."""
    end = None if window.end == whole.end else format_url_time(window.end)
    query = _NO_WINDOW | {"from": format_url_time(window.begin), "to": end}
    if page.period is not None and "at" in page.chosen and page.moment.now < window.end:
        query["at"] = format_url_time(window.end)  # the moment would cut the new period short
    return page.link_with_parameters(query)
