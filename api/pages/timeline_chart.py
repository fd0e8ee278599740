"""The chart of a cluster over time, and the choice of its view. Marks are attempts and changes."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from itertools import groupby
from typing import Final, NamedTuple

from fastapi import Request

from ganger.api.access import user_access_of
from ganger.api.pages.formatting import CARDS, JOBS, format_short_time, resource_display_name
from ganger.api.pages.frame import MarkedChange, PageFrame
from ganger.api.pages.page_cache import make_timeout_check
from ganger.api.pages.time_axis import Tick, time_ticks
from ganger.api.served_cluster import ServedCluster
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key
from ganger.domain.kube.resources import CPU
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.kube.wording import count_noun, format_gpus
from ganger.history.attempts import AttemptInTime
from ganger.history.timeline import ResourceInTime, TimelineMoment, TimeWindow, choose_sample_interval
from ganger.history.times.moments import Moment
from ganger.report.finished_jobs import JobSums
from ganger.report.gpu_time_series import (
    Level,
    add_gpu_counts_to_moments,
    describe_guessed_gpu_shares,
    gpu_supply_and_demand_at,
    job_counts_at,
)
from ganger.report.projection import ProjectionStopped, sum_jobs_at_times
from ganger.report.rows import Projection

HEIGHT: Final = 100
"""The height of the chart in its own units, which are percent. A column is one unit wide."""

_LABEL_HEIGHT: Final = 14
"""The least distance between two labels of the scale, in percent."""

_COLUMNS: Final = 160
"""About the most columns of a chart."""

_SHORT_STEPS: Final = tuple(factor * 10**power for power in range(6) for factor in (1, 2, 5))
"""Widths of a column below a second, in microseconds. A log from a few commands is that short."""

_NO_AMOUNTS: Final = ResourceInTime(allocatable=0, in_use=0, waiting=0)


class Column(NamedTuple):
    """One column of the timeline chart: its `time` in µs, and a tooltip with the time and amounts."""

    time: int
    text: str


class AttemptMark(NamedTuple):
    """A chart marker for the scheduling attempts in one column, with the last one's position and outcome."""

    column: int
    position: int
    outcome: str
    text: str


class ChangeMark(NamedTuple):
    """A chart marker for the changes in one column. It stands for the first that hurt a job."""

    percent: float
    link: str
    text: str
    is_harmful: bool


class Chart(NamedTuple):
    """The chart of one resource's usage over time.

    `in_use`, `admitted`, `requested` and `allocatable` are SVG paths. `requested` is usage plus waiting
    demand; `admitted` is the same without jobs that a queue has not admitted. `scale` has the y-axis ticks,
    in percent from the top, and `unit` says what they count. `shown` is the column of the selected time.
    """

    resource: str
    starts: range
    columns: Sequence[Column]
    in_use: str
    admitted: str
    requested: str
    allocatable: str
    scale: Sequence[Tick]
    unit: str
    ticks: Sequence[Tick]
    shown: int | None = None


def column_start_times(window: TimeWindow) -> range:
    """Return the start times of the chart's columns: round, evenly spaced, and covering `window`."""
    short = (step for step in _SHORT_STEPS if window.length < step * _COLUMNS)
    step = next(short, None) or choose_sample_interval(*window, _COLUMNS)
    return range(window.begin - window.begin % step, window.end + -window.end % step + step, step)


def _resource_names_in(moments: Iterable[TimelineMoment]) -> list[str]:
    """The resources that nodes have or Pods request at one of `moments`, GPUs first."""
    names = {name for each in moments for name, amount in each.resources.items() if amount != _NO_AMOUNTS}
    return sorted(names, key=gpus_first_key)


def _resource_amounts_over_time(moments: Iterable[TimelineMoment], resource: str) -> list[Level]:
    """Return the allocatable, used and waiting amounts of a resource (or of GPU cards) at each moment."""
    amounts = (
        (each.gpus if resource == CARDS else each.resources.get(resource)) or _NO_AMOUNTS for each in moments
    )
    return [Level(each.allocatable, each.in_use, each.waiting) for each in amounts]


def build_chart(starts: range, times: Sequence[int], levels: Sequence[Level], resource: str) -> Chart:
    """Build the chart of a resource's usage over time. The three sequences have one item per column."""
    requested = [each.in_use + each.waiting for each in levels]
    most = max(each.allocatable for each in levels)
    top = max(most, *requested)
    seconds = starts.step < 60 * SECOND
    return Chart(
        resource=resource,
        starts=starts,
        columns=[
            Column(
                time,
                (
                    f"{format_short_time(rfc3339(time), seconds=seconds)}: "
                    f"{_describe_used_and_waiting(level, resource)}"
                ),
            )
            for time, level in zip(times, levels, strict=True)
        ],
        in_use=_svg_step_path([each.in_use for each in levels], most, top),
        admitted=_svg_step_path([each.in_use + each.waiting - each.queued for each in levels], most, top),
        requested=_svg_step_path(requested, most, top),
        allocatable=_svg_step_path([each.allocatable for each in levels], most, top),
        scale=list(_y_axis_ticks(resource, most, top)),
        unit=_describe_unit(resource, most, top),
        ticks=time_ticks(starts.start, starts.stop),
    )


def attempt_marks(chart: Chart, attempts: Iterable[AttemptInTime]) -> Iterator[AttemptMark]:
    """Yield one mark for each chart column that has scheduling attempts."""
    inside = (each for each in attempts if chart.starts.start <= parse_rfc3339(each.time) < chart.starts.stop)
    for column, group in groupby(
        inside, lambda each: _column_index_at(chart.columns, parse_rfc3339(each.time))
    ):
        tried = list(group)
        last = tried[-1]
        when = format_short_time(last.time, seconds=True)
        text = f"{count_noun(len(tried), 'attempt')}, the last on {when}: {last.outcome}"
        yield AttemptMark(column, last.position, last.outcome, text)


def change_marks(chart: Chart, changes: Iterable[MarkedChange]) -> Iterator[ChangeMark]:
    """Yield one mark for each chart column that has changes. `changes` are in the order of time."""
    inside = (each for each in changes if chart.starts.start <= parse_rfc3339(each.time) < chart.starts.stop)
    for column, group in groupby(
        inside, lambda each: _column_index_at(chart.columns, parse_rfc3339(each.time))
    ):
        first, *later = sorted(group, key=lambda each: not each.is_harmful)
        more = f", and {count_noun(len(later), 'more change')}" if later else ""
        percent = round(100 * (column + 0.5) / len(chart.columns), 2)
        text = f"{format_short_time(first.time)}: {first.text}{more}"
        yield ChangeMark(percent, first.link, text, first.is_harmful)


def _format_amount(resource: str, amount: float) -> str:
    return format_gpus(amount) if resource in (CARDS, JOBS) else format_amount(resource, int(amount))


def _describe_used_and_waiting(level: Level, resource: str) -> str:
    has, used, waiting, queued = (_format_amount(resource, each) for each in level)
    in_queue = f" ({queued} not yet admitted)" if level.queued else ""
    if resource == JOBS:
        return f"{count_noun(int(level.in_use), 'job')} started, {waiting} waiting{in_queue}"
    return f"{used} of {has} {resource_display_name(resource)} in use, {waiting} waiting{in_queue}"


def column_index_of_moment(
    chart: Chart, shown: Moment, last_position: int, *, is_present: bool
) -> int | None:
    """Return the index of the chart column for the selected time; None if that is outside the chart.

    The last column has the State at `last_position`. For a page at that position, it also matches any time
    after the previous column. It matches the present in any case: the chart can be drawn seconds after the
    rest of the page, and the column of the page's own time may begin before the newest event.
    """
    starts, columns = chart.starts, chart.columns
    if shown.position == last_position and (is_present or shown.now > starts[-1] - starts.step):
        return len(columns) - 1
    return _column_index_at(columns, shown.now) if columns[0].time <= shown.now < starts.stop else None


def _column_index_at(columns: Sequence[Column], time: int) -> int:
    """Return the index of the last chart column that starts at or before `time`."""
    return bisect_right(columns, time, key=lambda each: each.time) - 1


def _svg_step_path(amounts: Sequence[float], allocatable: float, top: float) -> str:
    depths = [_y_coordinate(each, allocatable, top) for each in amounts]
    return f"M0 {depths[0]:g}" + "".join(f"V{depth:g}h{len(list(run))}" for depth, run in groupby(depths))


def _y_coordinate(amount: float, allocatable: float, top: float) -> float:
    """Return how far below the top of the chart an amount is drawn.

    A large backlog would flatten the usage curve. So amounts up to `allocatable` get at least the lower half
    of the chart, and the upper half then has its own scale.
    """
    if not _is_compressed(allocatable, top):
        share = amount / (top or 1)
    elif amount <= allocatable:
        share = amount / allocatable / 2
    else:
        share = (1 + (amount - allocatable) / (top - allocatable)) / 2
    return round(HEIGHT - HEIGHT * share, 1)


def _is_compressed(allocatable: float, top: float) -> bool:
    return 0 < 2 * allocatable < top


def _y_axis_ticks(resource: str, allocatable: float, top: float) -> list[Tick]:
    """Return ticks at zero, the allocatable amount, the maximum and halfway, as far as their labels fit."""
    whole = allocatable or top
    ticks: list[Tick] = []
    for amount in (0, whole, top, *(() if whole % 2 else (whole / 2,))):
        depth = _y_coordinate(amount, allocatable, top)
        if all(abs(depth - each.percent) >= _LABEL_HEIGHT for each in ticks):
            ticks.append(Tick(depth, _format_amount(resource, amount) if amount else "0"))
    return sorted(ticks)


def _describe_unit(resource: str, allocatable: float, top: float) -> str:
    unit = "CPU cores" if resource == CPU else resource_display_name(resource)
    if _is_compressed(allocatable, top):
        return f"{unit} (the scale is compressed above {_format_amount(resource, allocatable)})"
    return unit


# What the chart of a cluster over time shows: a resource, GPU cards, or the number of jobs.
#
# The totals of the log have only the requests of Pods. Cards and jobs come from the projection of `report`,
# which also has the jobs that wait in a queue. So in a cluster with queues they come first.


class ChartView(NamedTuple):
    """The data series that the timeline chart shows, and the resources that the user can switch to.

    `is_unfinished` is true if counting the queued jobs timed out.
    """

    resources: Sequence[str]
    resource: str
    levels: Sequence[Level]
    note: str = ""
    is_unfinished: bool = False

    def template_values(self) -> dict[str, object]:
        keys = list(self._legend_entries())
        return {
            "resources": self.resources,
            "keys": keys,
            "note": self.note,
            "is_unfinished": self.is_unfinished,
        }

    def _legend_entries(self) -> Iterator[tuple[str, str]]:
        """Yield the CSS class and the label of each entry in the chart's legend."""
        yield "key runs", "started" if self.resource == JOBS else "in use"
        if self.resource == JOBS or any(each.queued for each in self.levels):
            yield from (
                ("key waits", "waiting: admitted or evicted"),
                ("key queued", "waiting: not yet admitted"),
            )
        else:
            yield "key waits", f"requested by {'waiting jobs' if self.resource == CARDS else 'pending Pods'}"
        if self.resource != JOBS:
            yield "allocatable", "allocatable"


def choose_chart_view(
    request: Request,
    served: ServedCluster,
    page: PageFrame,
    times: Sequence[int],
    moments: Sequence[TimelineMoment],
) -> ChartView:
    """Return the chart data for the resource that the user selected, by default the first available."""
    resources, chosen = _resource_names_in(moments), page.chosen.get("resource")
    if page.has_queues:
        try:
            is_late = make_timeout_check(page.time_budget_s(served.pages))
            projection, sums = sum_jobs_at_times(served.cluster, times, is_late)
        except ProjectionStopped:
            chosen = None if chosen in (CARDS, JOBS) else chosen
            return _pod_requests_chart_view(moments, resources, chosen)._replace(is_unfinished=True)
        view = backlog_chart_view(request, page, projection, sums, times)
        every = [*view.resources, *resources]
        if chosen in (None, *view.resources):
            return view._replace(resources=every)
        note = (
            "This chart counts the requests of Pods. Most jobs that are waiting in a queue have no Pods yet."
        )
        return _pod_requests_chart_view(moments, every, chosen)._replace(note=note)
    if not page.sees_all:
        return _pod_requests_chart_view(moments, resources, chosen)
    counted = add_gpu_counts_to_moments(served.cluster, moments, is_asked=chosen == CARDS)
    if counted is None:  # it takes long, so the cards come last
        return _pod_requests_chart_view(moments, [*resources, CARDS] if resources else [], chosen)
    if chosen == CARDS or any(each.gpus_differ_from_resources for each in counted.moments):
        view = _pod_requests_chart_view(counted.moments, [CARDS, *resources], chosen)
        return view._replace(note=counted.guessed if view.resource == CARDS else "")
    return _pod_requests_chart_view(moments, resources, chosen)


def backlog_chart_view(
    request: Request, page: PageFrame, projection: Projection, sums: JobSums, times: Sequence[int]
) -> ChartView:
    """Return chart data in GPUs, or in job counts if the user chose that or there are no GPUs.

    Only jobs that the user may see count as waiting.
    """
    is_shown = cache(user_access_of(request).can_see_namespace)
    cards = gpu_supply_and_demand_at(projection, sums, times, is_shown)
    resources = [CARDS, JOBS] if any(map(any, cards)) else [JOBS]
    if CARDS not in resources or page.chosen.get("resource") == JOBS:
        note = "" if page.sees_all else "Only the jobs of your namespaces are counted."
        return ChartView(resources, JOBS, job_counts_at(sums, is_shown), note)
    if page.sees_all:
        return ChartView(
            resources, CARDS, cards, describe_guessed_gpu_shares(projection, times[0], times[-1])
        )
    return ChartView(resources, CARDS, cards, "Only the waiting jobs of your namespaces are counted.")


def _pod_requests_chart_view(
    moments: Sequence[TimelineMoment], resources: Sequence[str], chosen: str | None
) -> ChartView:
    resource = chosen or next(iter(resources), CPU)
    if resource not in (*resources, CPU):
        resource = ""  # any word of the user: to hide a name in it would confirm a guess
    return ChartView(resources, resource, _resource_amounts_over_time(moments, resource))
