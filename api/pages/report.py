"""The page "Report": the figures of `ganger report`, as a chart and a table."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, partial
from itertools import accumulate, count, groupby, pairwise
from operator import attrgetter
from typing import Annotated, Final, NamedTuple

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field

from ganger.api.access import user_access_of
from ganger.api.concurrency_limits import ConcurrencyLimit, concurrency_limits_of
from ganger.api.errors import bad_value_error
from ganger.api.pages.formatting import format_short_time, format_url_time
from ganger.api.pages.frame import At, PageFrame, PageRoute
from ganger.api.pages.gantt import longest_waits_chart
from ganger.api.pages.key_figures import KeyFigure
from ganger.api.pages.links import ROOT
from ganger.api.pages.page_cache import make_timeout_check
from ganger.api.pages.paging import paginate
from ganger.api.pages.time_axis import Tick, axis_percent, duration_ticks, time_ticks
from ganger.api.routers.report import PARTIAL_REPORT_NOTE
from ganger.api.served_cluster import ExistingCluster
from ganger.api.tenants.answers import show_own_names
from ganger.api.url_parameters import parse_time, state_as_of
from ganger.domain.kube.times import EARLIEST, LATEST, SECOND, rfc3339
from ganger.history.timeline import TimeWindow, choose_sample_interval, window_from_log_start_to_now
from ganger.history.times.present import OVERDUE_US
from ganger.report.gpu_time_series import mean_gpu_series
from ganger.report.projection import ProjectionStopped, build_projection
from ganger.report.report import build_report
from ganger.report.rows import Projection
from ganger.report.summary import (
    format_hours,
    format_percent,
    mark_lower_bound,
    mark_wait_part,
    summary_sentences,
)
from ganger.report.totals import (
    BY_LABEL,
    GROUPINGS,
    GroupBy,
    Report,
    ReportGroup,
    check_grouping,
    grouping_label_key,
)
from ganger.text.ages import format_duration, format_seconds

_PRESETS: Final = {"hour": 1, "24 hours": 24, "7 days": 7 * 24, "30 days": 30 * 24}

_CHART_COLUMNS: Final = 200
_NAMED_NAMESPACES: Final = 6
"""So many namespaces have a colour of their own in `report.css`."""

ROWS_PER_PAGE: Final = 20

_WAIT_PARTS: Final = ("queue", "scheduling", "startup")

_AGGREGATE_COLUMNS: Final = ("jobs", "median", "p95", "max")

_EXACT_COLUMNS: Final = ("gpuHours", "allocatable", "jobs")
"""They do not depend on the past of a job."""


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


class _LimitedPageRoute(PageRoute):
    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit:
        return concurrency_limits_of(request).questions


router = APIRouter(prefix=ROOT, include_in_schema=False, route_class=_LimitedPageRoute)


@router.get("/report")
def report(request: Request, served: ExistingCluster, query: Annotated[_Query, Query()]) -> Response:
    """The page does not follow the cluster, since each answer adds up all jobs of the window."""
    cluster, access = served.cluster, user_access_of(request)
    with state_as_of(cluster, query.at) as (state, now):
        page = PageFrame(request, cluster, query.at, state, now)
    since, until = parse_time(cluster, "since", query.since), parse_time(cluster, "until", query.until)
    at = now if query.at else None
    url_parameters = {
        name: value for name in ("since", "until", "by") if (value := request.query_params.get(name))
    }
    by = BY_LABEL + query.label.strip() if query.label else query.by
    check_grouping(by)
    page.chosen |= url_parameters | ({"by": by} if query.label else {})
    page.add_unredacted_values(since=query.since or "", until=query.until or "", by=by)

    # The route's rule checks it.
    sees = cache(query.namespace.__eq__ if query.namespace else access.can_see_namespace)
    try:
        projection = build_projection(
            cluster,
            since,
            until,
            make_timeout_check(page.time_budget_s(served.pages)),
            now=None if query.at else now,
            at=at,
        )
    except ProjectionStopped:
        return page.render("unfinished.html", title="Report")
    totals = build_report(projection, since=since, until=until, by=by, is_shown=sees)
    show_own_names(request, (job for job in projection.jobs if sees(job.namespace)))
    window = range(EARLIEST if since is None else since, LATEST if until is None else until)
    begin, end = max(window.start, projection.begin), min(window.stop, projection.end)
    jobs = [each for each in projection.jobs if each.created in window and sees(each.namespace)]
    json_parameters = {
        "since": None if since is None else format_url_time(since),
        "until": None if until is None else format_url_time(until),
        "at": None if at is None else format_url_time(at),
        "namespace": query.namespace,
    }
    is_live = not query.at and cluster.clock.now() - now < OVERDUE_US  # an age counts from the clock
    return page.render(
        "report.html",
        title="Report",
        presets=list(
            _time_range_presets(projection.begin, min(now, projection.end), now if is_live else None, since)
        ),
        period=(totals.since, totals.until) if begin < end else None,
        summary=summary_sentences(totals)
        if begin < end or totals.groups
        else ["There is nothing to report."],
        notes=[*totals.notes, *([] if access.sees_all or query.namespace else [PARTIAL_REPORT_NOTE])],
        figures=list(_headline_report_figures(totals)),
        chart=gpu_chart(projection, begin, end, sees) if begin < end else None,
        longest=longest_waits_chart(
            jobs, TimeWindow(window_from_log_start_to_now(cluster).begin, projection.end), page.links
        ),
        csv_link=page.links.to("/report.csv", **json_parameters, by=by),
        as_json=[
            (f"by {each}", page.links.api("/report", **json_parameters, by=each))
            for each in dict.fromkeys((*GROUPINGS, by))
        ],
        label=grouping_label_key(by) or "",
        **report_table_values(totals, by, query.sort, query.after, page),
    )


def _time_range_presets(
    begin: int, end: int, now: int | None, since: int | None
) -> Iterator[tuple[str, str, bool]]:
    """Yield the label and `since` parameter of each range such as `last 7 days`, and whether it is shown.

    A range that ends now is an age (`-168h`), so that it counts from the click. The page is a little later.
    """
    yield "all", "", since is None
    for name, hours in _PRESETS.items():
        if (span := hours * 3_600 * SECOND) < end - begin:
            is_shown = since is not None and abs(end - span - since) < 60 * SECOND
            yield f"last {name}", f"-{hours}h" if end == now else rfc3339(end - span), is_shown


def _headline_report_figures(totals: Report) -> Iterator[KeyFigure]:
    hours, waits = totals.gpu_hours, totals.total.wait_seconds
    if hours.allocatable and totals.knows_free_gpus:
        yield KeyFigure(format_percent(hours.allocated, hours.allocatable), "of the GPU-hours were allocated")
        yield KeyFigure(
            format_percent(hours.idle_while_jobs_waited, hours.allocatable), "were idle while jobs waited"
        )
    if totals.total.jobs:
        yield KeyFigure(f"{totals.total.jobs:,}", "job created" if totals.total.jobs == 1 else "jobs created")
        yield KeyFigure(mark_lower_bound(format_seconds(waits.median), totals.total), "is the median wait")
        yield KeyFigure(mark_lower_bound(format_seconds(waits.p95), totals.total), "is the p95 wait")


# The chart of a report: allocated GPUs by namespace, and above them the GPUs that jobs waited for.
#
# A queue can be a hundred times as large as its cluster. So each of the two panels has its own scale, and
# nothing is cut off.


class Layer(NamedTuple):
    """One namespace's area in the stacked GPU chart: its CSS class, and the SVG path of its top edge."""

    name: str
    style: str
    path: str


class GpuChart(NamedTuple):
    """The chart of allocated and waiting GPUs over time.

    The SVG paths are in percent. Each of `columns` is a tuple of left edge, width and tooltip.
    """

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
    """Chart allocated and waiting GPUs between two different times; None if there are no GPUs at all."""
    step = choose_sample_interval(since, until, _CHART_COLUMNS)
    edges = [since, *range(since - since % step + step, until, step), until]
    places = [axis_percent(each, since, until) for each in edges]
    series = mean_gpu_series(projection, edges, sees)
    if not (series.allocated or any(series.waiting) or any(series.allocatable)):
        return None
    parts = list(series.allocated.items())
    if others := [means for _, means in parts[_NAMED_NAMESPACES:]]:
        name = f"{len(others)} others" if len(others) > 1 else parts[-1][0]
        parts[_NAMED_NAMESPACES:] = [(name, list(map(sum, zip(*others, strict=True))))]
    stacked = [list(accumulate(means[column] for _, means in parts)) for column in range(len(edges) - 1)]
    in_use = [max(each, default=0) for each in stacked]
    top, scale = _y_axis_scale(max(*in_use, *series.allocatable), lines=5)
    most, waiting_scale = _y_axis_scale(max(series.waiting), lines=3)

    def column_tooltip(column: int) -> str:
        time = format_short_time(rfc3339(edges[column]), seconds=step < 60 * SECOND)
        used, had, wanted = (
            _format_number(each[column]) for each in (in_use, series.allocatable, series.waiting)
        )
        names = "".join(
            f"\n{name}: {_format_number(means[column])}" for name, means in parts if means[column]
        )
        of_all = f" of {had}" if any(series.allocatable) else ""  # the Nodes may not have been read
        return f"{time}: {used}{of_all} GPUs allocated, {wanted} waiting{names}"

    return GpuChart(
        layers=[
            Layer(name, f"layer-{index}", _svg_step_path(places, [each[index] for each in stacked], top))
            for index, (name, _) in enumerate(parts)
        ],
        allocatable=_svg_step_path(places, series.allocatable, top),
        most_allocatable=_format_number(max(series.allocatable)) if any(series.allocatable) else "",
        scale=scale,
        waiting=_svg_step_path(places, series.waiting, most),
        waiting_scale=waiting_scale,
        columns=[
            (x, round(end - x, 2), column_tooltip(column)) for column, (x, end) in enumerate(pairwise(places))
        ],
        ticks=time_ticks(since, until),
        step=format_duration(step),
    )


def _format_number(value: float) -> str:
    """Format as `12,340`, `7.3` or `0.04`. Only zero is `0`."""
    if 0 < value < 0.005:
        return "<0.01"
    return f"{value:,.0f}" if value >= 100 else f"{round(value, 1 if value >= 1 else 2):g}"


def _y_axis_scale(most: float, *, lines: int) -> tuple[float, list[Tick]]:
    """Return the y-axis maximum, a little above the largest value, and ticks at round numbers."""
    top = max(most, 1) * 1.08
    step = next(n * 10**power for power in count() for n in (1, 2, 5) if top // (n * 10**power) <= lines)
    return top, [Tick(_y_percent(each, top), f"{each:,}") for each in range(0, int(top) + 1, step)]


def _svg_step_path(places: Sequence[float], amounts: Sequence[float], top: float) -> str:
    runs = groupby(zip(amounts, places[1:], strict=True), lambda each: _y_percent(each[0], top))
    steps = "".join(f"V{depth:g}H{list(run)[-1][1]:g}" for depth, run in runs)
    return f"M0 {_y_percent(amounts[0], top):g}{steps}"


def _y_percent(amount: float, top: float) -> float:
    return round(100 - 100 * amount / top, 1)


class _Column(NamedTuple):
    head: str
    value: Callable[[ReportGroup], float]
    text: Callable[[float], str] = "{:,}".format


def _mean_seconds_in_wait_phase(part: str, group: ReportGroup) -> float:
    """Return the jobs' mean seconds in one phase (queue, scheduling or startup) of their total wait."""
    return 3_600 * float(getattr(group.wait_hours, part)) / max(group.jobs, 1)


_COLUMNS: Final[Mapping[str, _Column]] = {
    "gpuHours": _Column("GPU-hours", attrgetter("gpu_hours"), format_hours),
    "allocatable": _Column("allocatable", lambda group: group.allocatable_gpu_hours or 0, format_hours),
    "jobs": _Column("jobs", attrgetter("jobs")),
    "notStarted": _Column("not started", attrgetter("not_started")),
    "preemptions": _Column("preemptions", attrgetter("preemptions")),
    **{
        each: _Column(f"{each} wait", attrgetter(f"wait_seconds.{each}"), format_seconds)
        for each in ("median", "p95", "max", "mean")
    },
    **{
        each: _Column(f"in {each}", partial(_mean_seconds_in_wait_phase, each), format_seconds)
        for each in _WAIT_PARTS
    },
    "stops": _Column("stops", attrgetter("stops")),
    "afterStops": _Column("after stops", lambda group: 3_600 * group.wait_after_stops_hours, format_seconds),
}
"""The table's columns, by their value of `sort`."""


class _ReportTableRow(NamedTuple):
    """A row of the report's table.

    `parts` are the segments of the bar for the mean wait: name, text, left edge and width, in percent.
    """

    name: str
    link: str
    cells: Sequence[str]
    mean: str = ""
    parts: Sequence[tuple[str, str, float, float]] = ()


def report_table_values(
    report: Report, by: GroupBy, sort: str, after: int, page: PageFrame
) -> dict[str, object]:
    """Return the template values of the sorted, paginated table. Raises BadRequest."""
    groups: Sequence[ReportGroup] = report.groups
    left_out = () if by == "model" else ("allocatable", *(_AGGREGATE_COLUMNS if by == "job" else ()))
    if not (report.total.stops or report.total.wait_after_stops_hours):
        left_out = (*left_out, "stops", "afterStops")
    columns = {name: each for name, each in _COLUMNS.items() if name not in left_out}
    sort = sort or ("name" if by == "size" else "gpuHours")
    column, is_reversed = sort.removeprefix("-"), sort.startswith("-")
    if column in _COLUMNS:
        groups = sorted(groups, key=_COLUMNS[column].value, reverse=not is_reversed)
    elif column == "name":
        groups = groups if by == "size" else sorted(groups, key=_group_name)
        groups = groups[::-1] if is_reversed else groups
    else:
        raise bad_value_error(
            "sort", sort, f"must be one of name, {', '.join(_COLUMNS)}, with or without - before it"
        )
    shown, pages = paginate(groups, after, ROWS_PER_PAGE)
    longest = max((each.wait_seconds.mean for each in shown), default=0)
    return {
        "groupings": GROUPINGS,
        "heads": [(each.head, name) for name, each in columns.items()],
        "sort": sort,
        "rows": list(_table_rows(shown, by, columns, page, longest)),
        "total": _ReportTableRow("total", "", _format_cells(report.total, columns)),
        "pages": pages,
        "wait_ticks": duration_ticks(longest),
    }


def _table_rows(
    groups: Sequence[ReportGroup],
    by: GroupBy,
    columns: Mapping[str, _Column],
    page: PageFrame,
    longest: float,
) -> Iterator[_ReportTableRow]:
    """Yield the rows. A mean wait of `longest` seconds fills the width of its chart."""
    for group in groups:
        parts, left = [], 0.0
        for part in _WAIT_PARTS:
            if longest and (mean := _mean_seconds_in_wait_phase(part, group)):
                parts.append((part, f"{part}: {format_seconds(mean)}", left, round(100 * mean / longest, 2)))
                left = round(left + parts[-1][-1], 2)
        name, link = _group_name(group), ""
        if by == "job":
            link = page.links.of(f"{group.kind}/{name}")
        elif by == "namespace":
            link = page.link_with_parameters({"namespace": name, "by": "job"})
        elif by == "size":
            name += " GPU" if name == "1" else " GPUs"
        mean_wait = mark_lower_bound(format_seconds(group.wait_seconds.mean), group)
        yield _ReportTableRow(name, link, _format_cells(group, columns), mean_wait, parts)


def _group_name(group: ReportGroup) -> str:
    return f"{group.namespace}/{group.name}" if group.namespace else group.name


def _format_cells(group: ReportGroup, columns: Mapping[str, _Column]) -> list[str]:
    """Format a row's cells. Wait times are `-` if the row has only jobs created before the period."""
    cells = []
    for name, column in columns.items():
        text = column.text(column.value(group)) if group.jobs or column.text is not format_seconds else "-"
        if name in _WAIT_PARTS:
            text = mark_wait_part(text, group)
        elif name not in _EXACT_COLUMNS:
            text = mark_lower_bound(text, group)
        cells.append(text)
    return cells
