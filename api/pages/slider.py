"""The part of a page that shows the cluster over time, and leads to its other moments.

The URL has all that the user chose: `at` is the moment, `from` and `to` (or `since` and `until`) are the
window, and `resource` is what the chart shows. So each control is a link, and `slider.js` only adds other
ways to follow one.
"""

from collections.abc import Callable, Mapping
from functools import partial

from fastapi import Request

from ganger.api.access import access_of
from ganger.api.clusters import Served
from ganger.api.errors import bad_value
from ganger.api.pages.frame import PageFrame
from ganger.api.pages.timeline_chart import (
    chart_of,
    column_starts,
    marks_of,
    shown_column,
    view_of,
    view_of_backlog,
)
from ganger.api.pages.words import exact_moment
from ganger.api.queries import time, under_either_name
from ganger.history.timeline import GangInTime, TimeWindow, moments_at, until_now, window_of_log
from ganger.report.projection import Unfinished
from ganger.worker.cluster import Cluster

_NO_WINDOW: dict[str, str | None] = dict.fromkeys(("since", "until", "from", "to"))


Life = Callable[[TimeWindow], GangInTime]
"""Finds the wait of a gang or a job, given all times that can be asked about."""


async def chart_part(request: Request, served: Served, page: PageFrame, life: Life | None = None) -> str:
    """The cluster since the log begins, or in the time of a job. The first one of a long log takes long."""
    return await page.later_part("timeline.html", partial(_values, request, served, page, life))


def _values(request: Request, served: Served, page: PageFrame, life: Life | None) -> dict[str, object]:
    cluster = served.cluster
    head, possible = cluster.log.head(), until_now(cluster)
    whole = window_of_log(cluster, possible)
    if head.at == whole.begin and page.has_queues:
        return _of_one_moment(request, served, page)
    gang = None if life is None else life(possible)
    usual = whole if gang is None else gang.window
    if page.position < head.position and "at" in page.chosen:
        usual = usual.extended_to(whole.nearest(page.moment.now))
    chosen = _chosen_window(cluster, page.chosen, whole, possible)
    window = chosen or usual
    starts = column_starts(window)
    times = [possible.nearest(each) for each in starts]
    moments = moments_at(cluster, times, starts.step)
    view = view_of(request, served, page, times, moments)
    if not view.resources and chosen is None:
        return {"chart": None}
    chart = chart_of(starts, times, view.levels, view.resource)
    attempts = [] if gang is None else gang.attempts
    created = possible.begin if gang is None else gang.created  # before that, a gang has no page
    return {
        "chart": chart._replace(shown=shown_column(chart, page.moment, moments[-1].position)),
        "is_one_moment": head.at == whole.begin,
        **view.for_template(),
        "first": min(max((created - starts.start) // starts.step, 0), len(starts)),
        "targets": [page.changed({"at": exact_moment(max(each.time, created))}) for each in chart.columns],
        "marks": list(marks_of(chart, attempts)),
        "before": [each.position for each in attempts if each.position < page.position],
        "after": [each.position for each in attempts if each.position > page.position],
        "moves": _moves(page, window, whole) | {"reset": chosen and page.changed(_NO_WINDOW)},
        "is_later": page.moment.now > window.end,
    }


def _of_one_moment(request: Request, served: Served, page: PageFrame) -> dict[str, object]:
    """A saved cluster has no past to go to. But its objects tell since when its backlog has grown."""
    end, is_shown = served.cluster.log.head().at, access_of(request).sees
    try:
        projection = served.pages.projection(0, page.within_s(served.pages))
    except Unfinished:
        return {"chart": None, "is_unfinished": True}
    waiting = (job for job in projection.jobs if job.started is None and job.ended is None)
    begin = min((job.created for job in waiting if is_shown(job.namespace)), default=end)
    if begin >= end:
        return {"chart": None}
    starts = column_starts(TimeWindow(begin - (end - begin) // 10, end))
    times = [min(each, end) for each in starts]
    view = view_of_backlog(request, page, projection, times)
    return {
        "chart": chart_of(starts, times, view.levels, view.resource),
        "is_still": True,
        **view.for_template(),
    }


def _chosen_window(
    cluster: Cluster, query: Mapping[str, str], whole: TimeWindow, possible: TimeWindow
) -> TimeWindow | None:
    """The window in `query`, None if it has neither end. Raises BadRequest, Expired as `time`."""
    since = under_either_name("since", query.get("since"), "from", query.get("from"))
    until = under_either_name("until", query.get("until"), "to", query.get("to"))
    begin, end = time(cluster, *since), time(cluster, *until)
    if begin is None and end is None:
        return None
    if begin is not None and end is not None and end < begin:
        raise bad_value(*until, f"must not be before {since[0]}, {since[1]}")
    begin = whole.begin if begin is None else possible.nearest(begin)
    if end is None:
        end = whole.end if begin < whole.end else possible.end
    return possible.part(begin, possible.nearest(end) - begin)


def _moves(page: PageFrame, window: TimeWindow, whole: TimeWindow) -> dict[str, str | None]:
    """The links to other windows, None where the log has no more. Zooming keeps the page's moment in view."""
    limits = whole.extended_to(window.end)
    length, half = window.length, window.length // 2
    moment = limits.nearest(page.moment.now)
    middle = moment if window.has(moment) else window.begin + half
    others = {
        "earlier": limits.part(window.begin - half, length),
        "later": limits.part(window.begin + half, length),
        "zoom in": window.part(middle - half // 2, half),
        "zoom out": limits.part(window.begin - half, 2 * length),
    }
    return {name: None if other == window else _link(page, other, whole) for name, other in others.items()}


def _link(page: PageFrame, window: TimeWindow, whole: TimeWindow) -> str:
    """The page with another window. One that ends with the log has no `to`, so that it grows with the log."""
    end = None if window.end == whole.end else exact_moment(window.end)
    return page.changed(_NO_WINDOW | {"from": exact_moment(window.begin), "to": end})
