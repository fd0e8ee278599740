"""The page "Report": what `ganger report` tells, with charts."""

from collections.abc import Iterator
from functools import cache
from typing import Annotated, Final

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field

from ganger.api.auth.access import access_of
from ganger.api.clusters import Existing
from ganger.api.concurrency_limits import Slots, slots_of
from ganger.api.errors import bad_value
from ganger.api.pages.frame import At, PageFrame, PageRoute
from ganger.api.pages.kept_answers import timer
from ganger.api.pages.key_figures import KeyFigure
from ganger.api.pages.links import ROOT
from ganger.api.pages.longest_waits import longest_waits
from ganger.api.pages.report_chart import gpu_chart
from ganger.api.pages.report_table import table_of
from ganger.api.pages.words import exact_moment
from ganger.api.queries import state_in, time
from ganger.api.routers.report import ONLY_SEEN
from ganger.domain.kube.ages import duration_of_seconds
from ganger.domain.kube.times import EARLIEST, LATEST, SECOND, rfc3339
from ganger.history.time_window import TimeWindow, until_now
from ganger.history.times.moments import FORMS, is_moment, written_in_utc
from ganger.report.projection import Unfinished, projection_of
from ganger.report.report import report_of
from ganger.report.summary import percent, summary_of
from ganger.report.totals import BY_LABEL, GROUPINGS, GroupBy, Report, check_grouping, label_in
from ganger.worker.cluster import Cluster

_PRESETS: Final = {"hour": 1, "24 hours": 24, "7 days": 7 * 24, "30 days": 30 * 24}


class _Query(BaseModel):
    """The table leaves out the first `after` groups. `label` overrides `by`. An empty field is as none."""

    at: At = None
    since: At = None
    until: At = None
    by: GroupBy = "namespace"
    label: str = ""
    namespace: str = ""
    sort: str = ""
    after: int = Field(0, ge=0)


class _SlowPage(PageRoute):
    def slots(self, request: Request) -> Slots:
        return slots_of(request).questions


router = APIRouter(prefix=ROOT, include_in_schema=False, route_class=_SlowPage)


@router.get("/report")
def report(request: Request, served: Existing, query: Annotated[_Query, Query()]) -> Response:
    """The page does not follow the cluster, since each answer adds up all jobs of the window."""
    cluster, access = served.cluster, access_of(request)
    with state_in(cluster, query.at) as (state, now):
        page = PageFrame(request, cluster, query.at, state, now)
    since, until = _edge(cluster, "since", query.since), _edge(cluster, "until", query.until)
    if until is None and query.at and (since is None or since < now):
        until = now
    given = {name: value for name in ("since", "until", "by") if (value := request.query_params.get(name))}
    by = BY_LABEL + query.label.strip() if query.label else query.by
    check_grouping(by)
    page.chosen |= given | ({"by": by} if query.label else {})
    page.repeat(since=query.since or "", until=query.until or "", by=by)

    sees = cache(query.namespace.__eq__ if query.namespace else access.sees)  # the route's rule checks it
    try:
        projection = projection_of(cluster, since, until, timer(page.within_s(served.pages)))
    except Unfinished:
        return page.html("unfinished.html", title="Report")
    found = report_of(projection, since=since, until=until, by=by, is_shown=sees)
    window = range(EARLIEST if since is None else since, LATEST if until is None else until)
    begin, end = max(window.start, projection.begin), min(window.stop, projection.end)
    jobs = [each for each in projection.jobs if each.created in window and sees(each.namespace)]
    asked = {
        "since": None if since is None else exact_moment(since),
        "until": None if until is None else exact_moment(until),
        "namespace": query.namespace,
    }
    return page.html(
        "report.html",
        title="Report",
        presets=list(_presets(projection.begin, min(now, projection.end), None if query.at else now)),
        summary=summary_of(found) if begin < end or found.groups else ["There is nothing to report."],
        notes=[*found.notes, *([] if access.sees_all or query.namespace else [ONLY_SEEN])],
        figures=list(_figures(found)),
        chart=gpu_chart(projection, begin, end, sees) if begin < end else None,
        longest=longest_waits(jobs, TimeWindow(until_now(cluster).begin, projection.end), page.now),
        as_json=[
            (f"by {each}", page.now.api("/report", **asked, by=each))
            for each in dict.fromkeys((*GROUPINGS, by))
        ],
        label=label_in(by) or "",
        **table_of(found, by, query.sort, query.after, page),
    )


def _edge(cluster: Cluster, field: str, text: str | None) -> int | None:
    """The time in a field of the form, which can also be written as people do."""
    if text is None or is_moment(text):
        return time(cluster, field, text)
    try:
        exact = written_in_utc(cluster, text)
    except ValueError as error:
        raise bad_value(field, text, str(error)) from error
    if exact is None:
        raise bad_value(field, text, f"must be a time (yesterday 14:30, 14 Jan 06:43, 2 hours ago), {FORMS}")
    return time(cluster, field, exact)


def _presets(begin: int, end: int, now: int | None) -> Iterator[tuple[str, str]]:
    """Names and values of `since`, for the last hours and days of a source. An age stays right tomorrow."""
    yield "all", ""
    for name, hours in _PRESETS.items():
        if (span := hours * 3_600 * SECOND) < end - begin:
            yield f"last {name}", f"-{hours}h" if end == now else rfc3339(end - span)


def _figures(found: Report) -> Iterator[KeyFigure]:
    hours, waits = found.gpu_hours, found.total.wait_seconds
    if hours.allocatable and found.knows_free_gpus:
        yield KeyFigure(percent(hours.allocated, hours.allocatable), "of the GPU-hours allocated")
        yield KeyFigure(percent(hours.idle_while_jobs_waited, hours.allocatable), "idle while jobs waited")
    if found.total.jobs:
        yield KeyFigure(f"{found.total.jobs:,}", "job created" if found.total.jobs == 1 else "jobs created")
        yield KeyFigure(duration_of_seconds(waits.median), "is the median wait")
        yield KeyFigure(duration_of_seconds(waits.p95), "is the p95 wait")
