"""The chart of a report: allocated GPUs by namespace, and above them the GPUs that jobs waited for.

A queue can be a hundred times as large as its cluster. So each of the two panels has its own scale, and
nothing is cut off.
"""

from collections.abc import Callable, Sequence
from itertools import accumulate, count, groupby, pairwise
from typing import Final, NamedTuple

from ganger.api.pages.time_axis import Tick, percent_of, ticks
from ganger.api.pages.words import short_time
from ganger.domain.kube.ages import duration
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.history.timeline import round_step
from ganger.report.gpus_in_time import series_of
from ganger.report.rows import Projection

_COLUMNS: Final = 200
_NAMED: Final = 6
"""So many namespaces have a colour of their own in `report.css`."""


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
    step = round_step(since, until, _COLUMNS)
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
