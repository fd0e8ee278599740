"""The page "Report": what `ganger report` tells, as a chart and a table."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, partial
from itertools import accumulate, count, groupby, pairwise
from operator import attrgetter
from typing import Annotated, Final, NamedTuple

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field

from ganger.api.access import access_of
from ganger.api.clusters import Existing
from ganger.api.concurrency_limits import Slots, slots_of
from ganger.api.errors import bad_value
from ganger.api.pages.frame import At, PageFrame, PageRoute
from ganger.api.pages.gantt import longest_waits
from ganger.api.pages.kept_answers import timer
from ganger.api.pages.key_figures import KeyFigure
from ganger.api.pages.links import ROOT
from ganger.api.pages.paging import page_of
from ganger.api.pages.time_axis import Tick, percent_of, ticks
from ganger.api.pages.words import exact_moment, short_time
from ganger.api.queries import state_in, time
from ganger.api.routers.report import ONLY_SEEN
from ganger.domain.kube.ages import duration, duration_of_seconds
from ganger.domain.kube.times import EARLIEST, LATEST, SECOND, rfc3339
from ganger.history.timeline import TimeWindow, round_step, until_now
from ganger.history.times.moments import FORMS, is_moment, written_in_utc
from ganger.report.gpus_in_time import series_of
from ganger.report.projection import Unfinished, projection_of
from ganger.report.report import report_of
from ganger.report.rows import Projection
from ganger.report.summary import percent, readable_hours, summary_of
from ganger.report.totals import BY_LABEL, GROUPINGS, GroupBy, Report, ReportGroup, check_grouping, label_in
from ganger.worker.cluster import Cluster

_PRESETS: Final = {"hour": 1, "24 hours": 24, "7 days": 7 * 24, "30 days": 30 * 24}

_CHART_COLUMNS: Final = 200
_NAMED: Final = 6
"""So many namespaces have a colour of their own in `report.css`."""

GROUPS: Final = 20
"""Most rows on one page."""

_PARTS: Final = ("queue", "scheduling", "startup")

_OF_SEVERAL: Final = ("jobs", "median", "p95", "max")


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


# The chart of a report: allocated GPUs by namespace, and above them the GPUs that jobs waited for.
#
# A queue can be a hundred times as large as its cluster. So each of the two panels has its own scale, and
# nothing is cut off.


class Layer(NamedTuple):
    """`path` is the upper edge of a namespace, on top of the layers before it. `style` is its CSS class."""

    name: str
    style: str
    path: str


class GpuChart(NamedTuple):
    """Paths are in percent of a panel, from its upper left. A column is its left, its width and its text."""

    layers: Sequence[Layer]
    allocatable: str
    most_allocatable: str
    scale: Sequence[Tick]
    waiting: str
    waiting_scale: Sequence[Tick]
    columns: Sequence[tuple[float, float, str]]
    ticks: Sequence[Tick]
    step: str


def gpu_chart(projection: Projection, since: int, until: int, sees: Callable[[str], bool]) -> GpuChart | None:
    """None if no node had GPUs and no job asked for any. `since` must be before `until`."""
    step = round_step(since, until, _CHART_COLUMNS)
    edges = [since, *range(since - since % step + step, until, step), until]
    places = [percent_of(each, since, until) for each in edges]
    series = series_of(projection, edges, sees)
    if not (series.allocated or any(series.waiting) or any(series.allocatable)):
        return None
    parts = list(series.allocated.items())
    if others := [means for _, means in parts[_NAMED:]]:
        name = f"{len(others)} others" if len(others) > 1 else parts[-1][0]
        parts[_NAMED:] = [(name, list(map(sum, zip(*others, strict=True))))]
    stacked = [list(accumulate(means[column] for _, means in parts)) for column in range(len(edges) - 1)]
    in_use = [max(each, default=0) for each in stacked]
    top, scale = _scale(max(*in_use, *series.allocatable), lines=5)
    most, waiting_scale = _scale(max(series.waiting), lines=3)

    def text(column: int) -> str:
        time = short_time(rfc3339(edges[column]), seconds=step < 60 * SECOND)
        used, had, wanted = (_number(each[column]) for each in (in_use, series.allocatable, series.waiting))
        names = "".join(f"\n{name}: {_number(means[column])}" for name, means in parts if means[column])
        of_all = f" of {had}" if any(series.allocatable) else ""  # the Nodes may not have been read
        return f"{time}: {used}{of_all} GPUs allocated, {wanted} waiting{names}"

    return GpuChart(
        layers=[
            Layer(name, f"layer-{index}", _path(places, [each[index] for each in stacked], top))
            for index, (name, _) in enumerate(parts)
        ],
        allocatable=_path(places, series.allocatable, top),
        most_allocatable=_number(max(series.allocatable)) if any(series.allocatable) else "",
        scale=scale,
        waiting=_path(places, series.waiting, most),
        waiting_scale=waiting_scale,
        columns=[(x, round(end - x, 2), text(column)) for column, (x, end) in enumerate(pairwise(places))],
        ticks=ticks(since, until),
        step=duration(step),
    )


def _number(value: float) -> str:
    """`12,340`, `7.3`, `0.04`. Only nothing is `0`."""
    if 0 < value < 0.005:
        return "<0.01"
    return f"{value:,.0f}" if value >= 100 else f"{round(value, 1 if value >= 1 else 2):g}"


def _scale(most: float, *, lines: int) -> tuple[float, list[Tick]]:
    """The amount at the top of a panel, a little above `most`, and at most so many round amounts above 0."""
    top = max(most, 1) * 1.08
    step = next(n * 10**power for power in count() for n in (1, 2, 5) if top // (n * 10**power) <= lines)
    return top, [Tick(_depth(each, top), f"{each:,}") for each in range(0, int(top) + 1, step)]


def _path(places: Sequence[float], amounts: Sequence[float], top: float) -> str:
    """A line from left to right, with a step where the amount changes."""
    runs = groupby(zip(amounts, places[1:], strict=True), lambda each: _depth(each[0], top))
    steps = "".join(f"V{depth:g}H{list(run)[-1][1]:g}" for depth, run in runs)
    return f"M0 {_depth(amounts[0], top):g}{steps}"


def _depth(amount: float, top: float) -> float:
    return round(100 - 100 * amount / top, 1)


class _Column(NamedTuple):
    head: str
    value: Callable[[ReportGroup], float]
    text: Callable[[float], str] = "{:,}".format


def _mean_of(part: str, group: ReportGroup) -> float:
    """In seconds. The three parts add up to the mean wait."""
    return 3_600 * float(getattr(group.wait_hours, part)) / max(group.jobs, 1)


_COLUMNS: Final[Mapping[str, _Column]] = {
    "gpuHours": _Column("GPU-hours", attrgetter("gpu_hours"), readable_hours),
    "allocatable": _Column("allocatable", lambda group: group.allocatable_gpu_hours or 0, readable_hours),
    "jobs": _Column("jobs", attrgetter("jobs")),
    "notStarted": _Column("not started", attrgetter("not_started")),
    "preemptions": _Column("preemptions", attrgetter("preemptions")),
    **{
        each: _Column(f"{each} wait", attrgetter(f"wait_seconds.{each}"), duration_of_seconds)
        for each in ("median", "p95", "max", "mean")
    },
    **{each: _Column(f"in {each}", partial(_mean_of, each), duration_of_seconds) for each in _PARTS},
}
"""By their value of `sort`."""


class _Row(NamedTuple):
    """A part of the `mean` wait is its name, text, left and width, in percent of the longest mean."""

    name: str
    link: str
    cells: Sequence[str]
    mean: str = ""
    parts: Sequence[tuple[str, str, float, float]] = ()


def table_of(report: Report, by: GroupBy, sort: str, after: int, page: PageFrame) -> dict[str, object]:
    """The values for `report.html`. Raises BadRequest."""
    groups: Sequence[ReportGroup] = report.groups
    left_out = () if by == "model" else ("allocatable", *(_OF_SEVERAL if by == "job" else ()))
    columns = {name: each for name, each in _COLUMNS.items() if name not in left_out}
    sort = sort or ("name" if by == "size" else "gpuHours")
    column, is_reversed = sort.removeprefix("-"), sort.startswith("-")
    if column in _COLUMNS:
        groups = sorted(groups, key=_COLUMNS[column].value, reverse=not is_reversed)
    elif column == "name":
        groups = groups if by == "size" else sorted(groups, key=_name)
        groups = groups[::-1] if is_reversed else groups
    else:
        raise bad_value(
            "sort", sort, f"must be one of name, {', '.join(_COLUMNS)}, with or without - before it"
        )
    shown, pages = page_of(groups, after, GROUPS)
    return {
        "groupings": GROUPINGS,
        "heads": [(each.head, name) for name, each in columns.items()],
        "sort": sort,
        "rows": list(_rows(shown, by, columns, page)),
        "total": _Row("total", "", _cells(report.total, columns)),
        "pages": pages,
    }


def _rows(
    groups: Sequence[ReportGroup], by: GroupBy, columns: Mapping[str, _Column], page: PageFrame
) -> Iterator[_Row]:
    longest = max((each.wait_seconds.mean for each in groups), default=0)
    for group in groups:
        parts, left = [], 0.0
        for part in _PARTS:
            if longest and (mean := _mean_of(part, group)):
                parts.append(
                    (part, f"{part}: {duration_of_seconds(mean)}", left, round(100 * mean / longest, 2))
                )
                left = round(left + parts[-1][-1], 2)
        name, link = _name(group), ""
        if by == "job":
            link = page.now.of(f"{group.kind}/{name}")
        elif by == "namespace":
            link = page.changed({"namespace": name, "by": "job"})
        elif by == "size":
            name += " GPU" if name == "1" else " GPUs"
        yield _Row(name, link, _cells(group, columns), duration_of_seconds(group.wait_seconds.mean), parts)


def _name(group: ReportGroup) -> str:
    return f"{group.namespace}/{group.name}" if group.namespace else group.name


def _cells(group: ReportGroup, columns: Mapping[str, _Column]) -> list[str]:
    """A group of older jobs has GPU-hours, but no waits."""
    return [
        each.text(each.value(group)) if group.jobs or each.text is not duration_of_seconds else "-"
        for each in columns.values()
    ]
