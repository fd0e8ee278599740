"""The part of a page that shows the cluster over time, and leads to its other moments.

The URL has all that the user chose: `at` is the moment, `from` and `to` (or `since` and `until`) are the
window, and `resource` is what the chart shows. So each control is a link, and `slider.js` only adds other
ways to follow one.
"""

from collections.abc import Mapping
from functools import partial

from ganger.api.errors import bad_value
from ganger.api.pages.frame import PageFrame
from ganger.api.pages.timeline_chart import chart_of, column_starts, marks_of, resources_in
from ganger.api.pages.words import CARDS
from ganger.api.queries import time, under_either_name
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.resources import CPU
from ganger.domain.kube.times import rfc3339_micro, without_zeros
from ganger.queries.past.gpus_in_time import Counted, moments_with_gpus
from ganger.queries.past.timeline import TimelineMoment, moments_at
from ganger.queries.times.time_window import TimeWindow, gang_in_time, until_now, window_of_log
from ganger.worker.cluster import Cluster

_NO_WINDOW: dict[str, str | None] = dict.fromkeys(("since", "until", "from", "to"))


async def chart_part(cluster: Cluster, page: PageFrame, about: tuple[Kind, str] | None = None) -> str:
    """The cluster since the log begins, or in the time of a gang. The first one of a long log takes long."""
    return await page.later_part("timeline.html", partial(_values, cluster, page, about))


def _values(cluster: Cluster, page: PageFrame, about: tuple[Kind, str] | None) -> dict[str, object]:
    head, possible = cluster.log.head(), until_now(cluster)
    gang = None if about is None else gang_in_time(cluster, *about, possible)
    whole = window_of_log(cluster, possible)
    usual = whole if gang is None else gang.window
    if page.position < head.position and "at" in page.chosen:
        usual = usual.extended_to(whole.nearest(page.moment.now))
    chosen = _chosen_window(cluster, page.chosen, whole, possible)
    window = chosen or usual
    starts = column_starts(window)
    moments = moments_at(cluster, [possible.nearest(each) for each in starts], starts.step)
    resources, guessed = resources_in(moments), ""
    if page.sees_all:
        (moments, guessed), resources = _with_cards(cluster, moments, resources, page.chosen.get("resource"))
    if not resources and chosen is None:
        return {"chart": None}
    resource = page.chosen.get("resource") or next(iter(resources), CPU)
    if resource not in (*resources, CPU):
        resource = ""  # any word of the user: to hide a name in it would confirm a guess
    chart = chart_of(starts, moments, resource, page.moment)
    attempts = [] if gang is None else gang.attempts
    created = possible.begin if gang is None else gang.created  # before that, a gang has no page
    return {
        "chart": chart,
        "is_one_moment": head.at == whole.begin,
        "resources": resources,
        "waiters": "waiting jobs" if resource == CARDS else "pending Pods",
        "guessed": guessed if resource == CARDS else "",
        "first": min(max((created - starts.start) // starts.step, 0), len(starts)),
        "targets": [page.changed({"at": _written(max(each.time, created))}) for each in chart.columns],
        "marks": list(marks_of(chart, attempts)),
        "before": [each.position for each in attempts if each.position < page.position],
        "after": [each.position for each in attempts if each.position > page.position],
        "moves": _moves(page, window, whole) | {"reset": chosen and page.changed(_NO_WINDOW)},
        "is_later": page.moment.now > window.end,
    }


def _with_cards(
    cluster: Cluster, moments: list[TimelineMoment], resources: list[str], chosen: str | None
) -> tuple[Counted, list[str]]:
    """GPU cards come first if they differ from the resources. They come last if counting takes long."""
    counted = moments_with_gpus(cluster, moments, is_asked=chosen == CARDS)
    if counted is None:
        return Counted(moments, ""), [*resources, CARDS] if resources else []
    if chosen == CARDS or any(each.has_other_gpus for each in counted.moments):
        return counted, [CARDS, *resources]
    return Counted(moments, ""), resources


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
    end = None if window.end == whole.end else _written(window.end)
    return page.changed(_NO_WINDOW | {"from": _written(window.begin), "to": end})


def _written(at: int) -> str:
    return without_zeros(rfc3339_micro(at))
