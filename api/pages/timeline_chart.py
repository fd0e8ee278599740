"""The chart of a cluster over time: a column for each moment, and the attempts of a gang as marks."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import Final, NamedTuple

from ganger.api.pages.time_axis import Tick, ticks
from ganger.api.pages.words import CARDS, JOBS, short_time, unit
from ganger.domain.kube.readable_amounts import readable, scarce_first
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.kube.wording import gpu_figure, so_many
from ganger.history.holding import AttemptInTime
from ganger.history.time_window import TimeWindow
from ganger.history.timeline import ResourceInTime, TimelineMoment, round_step
from ganger.history.times.moments import Moment
from ganger.report.gpus_in_time import Level

HEIGHT: Final = 100
"""The height of the chart in its own units, which are percent. A column is one unit wide."""

_COLUMNS: Final = 160
"""About the most columns of a chart."""

_SHORT_STEPS: Final = tuple(factor * 10**power for power in range(6) for factor in (1, 2, 5))
"""Widths of a column below a second, in microseconds. A log from a few commands is that short."""

_NOTHING: Final = ResourceInTime(allocatable=0, in_use=0, waiting=0)


class Column(NamedTuple):
    """The cluster at `time`, in microseconds. `text` has the time and the amounts."""

    time: int
    text: str


class AttemptMark(NamedTuple):
    """The attempts in the time of one column; `position` and `outcome` are those of the last one."""

    column: int
    position: int
    outcome: str
    text: str


class Chart(NamedTuple):
    """One resource over time. `in_use`, `admitted`, `requested` and `allocatable` are SVG paths.

    `requested` is all that is in use or waits, and `admitted` the same without what is in a queue.

    `scale` has amounts, in percent from the top. `shown` is the column of the page's moment, if there is one.
    """

    resource: str
    starts: range
    columns: Sequence[Column]
    in_use: str
    admitted: str
    requested: str
    allocatable: str
    scale: Sequence[Tick]
    ticks: Sequence[Tick]
    shown: int | None = None


def column_starts(window: TimeWindow) -> range:
    """Round times at equal distances, just enough to enclose `window`."""
    short = (step for step in _SHORT_STEPS if window.length < step * _COLUMNS)
    step = next(short, None) or round_step(*window, _COLUMNS)
    return range(window.begin - window.begin % step, window.end + -window.end % step + step, step)


def resources_in(moments: Iterable[TimelineMoment]) -> list[str]:
    """The resources that nodes have or Pods request at one of `moments`, GPUs first."""
    names = {name for each in moments for name, amount in each.resources.items() if amount != _NOTHING}
    return sorted(names, key=scarce_first)


def levels_of(moments: Iterable[TimelineMoment], resource: str) -> list[Level]:
    """The amounts of one resource, or of CARDS."""
    amounts = (
        (each.gpus if resource == CARDS else each.resources.get(resource)) or _NOTHING for each in moments
    )
    return [Level(each.allocatable, each.in_use, each.waiting) for each in amounts]


def chart_of(starts: range, times: Sequence[int], levels: Sequence[Level], resource: str) -> Chart:
    """The chart with one of `levels`, taken at one of `times`, for each of `starts`."""
    requested = [each.in_use + each.waiting for each in levels]
    most = max(each.allocatable for each in levels)
    top = max(most, *requested)
    seconds = starts.step < 60 * SECOND
    return Chart(
        resource=resource,
        starts=starts,
        columns=[
            Column(time, f"{short_time(rfc3339(time), seconds=seconds)}: {_in_words(level, resource)}")
            for time, level in zip(times, levels, strict=True)
        ],
        in_use=_path([each.in_use for each in levels], most, top),
        admitted=_path([each.in_use + each.waiting - each.queued for each in levels], most, top),
        requested=_path(requested, most, top),
        allocatable=_path([each.allocatable for each in levels], most, top),
        scale=list(_scale(resource, most, top)),
        ticks=ticks(starts.start, starts.stop),
    )


def marks_of(chart: Chart, attempts: Iterable[AttemptInTime]) -> Iterator[AttemptMark]:
    """A mark for each column with attempts."""
    inside = (each for each in attempts if chart.starts.start <= parse_rfc3339(each.time) < chart.starts.stop)
    for column, group in groupby(inside, lambda each: _column_at(chart.columns, parse_rfc3339(each.time))):
        tried = list(group)
        last = tried[-1]
        when = short_time(last.time, seconds=True)
        text = f"{so_many(len(tried), 'attempt')}, the last on {when}: {last.outcome}"
        yield AttemptMark(column, last.position, last.outcome, text)


def _readable(resource: str, amount: float) -> str:
    return gpu_figure(amount) if resource in (CARDS, JOBS) else readable(resource, int(amount))


def _in_words(level: Level, resource: str) -> str:
    has, used, waiting, queued = (_readable(resource, each) for each in level)
    in_queue = f" ({queued} not yet admitted)" if level.queued else ""
    if resource == JOBS:
        return f"{so_many(int(level.in_use), 'job')} started, {waiting} waiting{in_queue}"
    return f"{used} of {has} {unit(resource)} in use, {waiting} waiting{in_queue}"


def shown_column(chart: Chart, shown: Moment, last_position: int) -> int | None:
    """The column of the page's moment, None if the chart ends before it or begins after it.

    The last column can be the present, which is a little later than the page. So it stands for each moment
    with its position after the column before it.
    """
    starts, columns = chart.starts, chart.columns
    if shown.position == last_position and shown.now > starts[-1] - starts.step:
        return len(columns) - 1
    return _column_at(columns, shown.now) if columns[0].time <= shown.now < starts.stop else None


def _column_at(columns: Sequence[Column], time: int) -> int:
    """The last column that does not begin after `time`."""
    return bisect_right(columns, time, key=lambda each: each.time) - 1


def _path(amounts: Sequence[float], allocatable: float, top: float) -> str:
    """A line from left to right, with a step where the amount changes."""
    depths = [_depth(each, allocatable, top) for each in amounts]
    return f"M0 {depths[0]:g}" + "".join(f"V{depth:g}h{len(list(run))}" for depth, run in groupby(depths))


def _depth(amount: float, allocatable: float, top: float) -> float:
    """How far below the top of the chart an amount is.

    A long queue would leave no height for what is in use. So what nodes have gets at least the lower half,
    and the upper half then has a scale of its own.
    """
    if not 0 < 2 * allocatable < top:
        share = amount / (top or 1)
    elif amount <= allocatable:
        share = amount / allocatable / 2
    else:
        share = (1 + (amount - allocatable) / (top - allocatable)) / 2
    return round(HEIGHT - HEIGHT * share, 1)


def _scale(resource: str, allocatable: float, top: float) -> Iterator[Tick]:
    """What nodes have, and the top of the chart if there is room for both labels."""
    depth = _depth(allocatable, allocatable, top)
    if top and depth >= HEIGHT / 5:
        yield Tick(0, _readable(resource, top) + (" (smaller scale)" if 0 < 2 * allocatable < top else ""))
    if allocatable:
        yield Tick(depth, f"{_readable(resource, allocatable)} {unit(resource)}")
