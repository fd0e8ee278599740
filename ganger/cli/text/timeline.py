"""A cluster over time as text: charts of resources, and what happened to an object."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from rich.text import Text

from ganger.cli.console import PIPE, Screen
from ganger.cli.text.lines import FAINT, LABEL, TextLines
from ganger.domain.kube.resources import CPU, MEMORY
from ganger.domain.kube.times import SECOND, parse_rfc3339, strip_zero_micros
from ganger.domain.kube.wording import count_noun, format_gpus
from ganger.history.attempts import SCHEDULED, AttemptInTime
from ganger.history.node_users import NodesHeld
from ganger.history.timeline import GPU_CARDS, GpusInTime, ResourceInTime, Timeline
from ganger.text.ages import format_duration

_MAX_CHART_COLUMNS: Final = 65


class ChartCharacters(NamedTuple):
    """The characters for text charts: `heights` go from an empty to a full cell, `bar` draws time bars."""

    heights: str
    bar: str


BLOCKS: Final = ChartCharacters(" ▁▂▃▄▅▆▇█", "█")
PLAIN: Final = ChartCharacters(" .:#", "#")
"""For terminals that cannot show the others."""

_IN_USE, _WAITING = "green", "yellow"
_LABEL_WIDTH: Final = 15
_MAX_JOB_BARS: Final = 10
_BAR_WIDTH: Final = 30
"""The width of the time in the list of jobs."""
_DAY: Final = 86_400 * SECOND
_ZERO_AMOUNTS: Final = ResourceInTime(allocatable=0, in_use=0, waiting=0)


def chart_column_count(screen: Screen) -> int:
    return min(_MAX_CHART_COLUMNS, screen.width - _LABEL_WIDTH)


def render_timeline(found: Timeline, signs: ChartCharacters = BLOCKS, screen: Screen = PIPE) -> Text:
    """Format a timeline. Usage is scaled to the allocatable amount, waiting demand to its maximum."""
    page = TextLines(screen)
    page.add_line(_title_text(found))
    for name, amounts in _amounts_by_charted_resource(found):
        if len(found.moments) > 1:
            page.add_blank_line()
        _add_chart(page, name, amounts, signs)
    page.add_blank_line()
    if found.attempts:
        _add_attempt_marks(page, found)
    if len(found.moments) > 1:
        _add_chart_lines(page, "", [_time_axis_line(found, page.width - _LABEL_WIDTH)], FAINT)
    end = found.moments[-1]
    page.add_line(
        f"At the end, {count_noun(end.gangs.running, 'gang')} and {count_noun(end.pods.running, 'Pod')} "
        f"were running, and {count_noun(end.gangs.waiting, 'gang')} and "
        f"{count_noun(end.pods.waiting, 'Pod')} were waiting."
    )
    if found.held:
        page.add_blank_line()
        _add_occupying_job_bars(page, found, signs)
    for note in found.notes:
        page.add_blank_line()
        page.add_line((note, FAINT))
    return page.text()


def _title_text(timeline: Timeline) -> str:
    first, last = timeline.moments[0], timeline.moments[-1]
    if len(timeline.moments) == 1:
        return f"At {strip_zero_micros(last.time)}"
    step = format_duration(timeline.step_seconds * SECOND)
    return f"From {strip_zero_micros(first.time)} to {strip_zero_micros(last.time)}, one column is {step}"


def _amounts_by_charted_resource(
    timeline: Timeline,
) -> Iterator[tuple[str, Sequence[ResourceInTime | GpusInTime]]]:
    """Yield the name and time series of each resource to chart: devices first, then cpu and memory.

    Resources that are always zero are skipped. Physical GPU cards come first, if their count differs from the
    GPU resources.
    """
    if any(each.gpus_differ_from_resources for each in timeline.moments):
        yield GPU_CARDS, [each.gpus or _ZERO_AMOUNTS for each in timeline.moments]
    used = {
        name
        for each in timeline.moments
        for name, amounts in each.resources.items()
        if amounts != _ZERO_AMOUNTS
    }
    for name in sorted(used, key=lambda name: (name in (CPU, MEMORY), name)):
        yield name, [each.resources.get(name, _ZERO_AMOUNTS) for each in timeline.moments]


# Charts


def _add_chart(
    page: TextLines, name: str, amounts: Sequence[ResourceInTime | GpusInTime], signs: ChartCharacters
) -> None:
    last = amounts[-1]
    waiting = f", {_format_short_amount(name, last.waiting)} waiting" if last.waiting else ""
    end = " at the end" if len(amounts) > 1 else ""
    in_use = (
        f"{_format_short_amount(name, last.in_use)} of {_format_short_amount(name, last.allocatable)} in use"
    )
    page.add_line((name, LABEL), f"  {in_use}{waiting}{end}")
    if len(amounts) == 1:
        return
    high, low = (1, 1) if name in (CPU, MEMORY) else (3, 2)
    shares = [each.in_use / each.allocatable if each.allocatable else 0.0 for each in amounts]
    _add_chart_lines(page, "in use 100%", _bar_chart_lines(shares, high, signs), _IN_USE)
    most = max(each.waiting for each in amounts)
    if most:
        heights = [each.waiting / most for each in amounts]
        _add_chart_lines(
            page,
            f"waiting {_format_short_amount(name, most)}",
            _bar_chart_lines(heights, low, signs),
            _WAITING,
        )


def _add_chart_lines(page: TextLines, label: str, rows: Iterable[str], style: str) -> None:
    """Add the lines of a chart, with the label to the left of the top line."""
    for row in rows:
        page.add_raw_line(Text.assemble((label.rjust(_LABEL_WIDTH - 1), FAINT), " ", (row, style)))
        label = ""


def _bar_chart_lines(heights: Sequence[float], rows: int, signs: ChartCharacters) -> Iterator[str]:
    """Yield the lines of a bar chart, top first. Heights are from 0 to 1; any above 0 is visible."""
    full = len(signs.heights) - 1
    levels = [max(round(min(height, 1.0) * rows * full), 1 if height else 0) for height in heights]
    for row in reversed(range(rows)):
        yield "".join(signs.heights[min(max(level - row * full, 0), full)] for level in levels)


def _format_short_amount(resource: str, amount: float) -> str:
    """An amount in few characters: cpu in cores, memory in Gi or Ti."""
    if resource == GPU_CARDS and amount < 1_000:
        return format_gpus(amount)
    if resource == CPU:
        return _format_rounded(amount, 1_000)
    if resource == MEMORY:
        return (
            f"{_format_rounded(amount, 1 << 40)}Ti"
            if amount >= 1 << 40
            else f"{_format_rounded(amount, 1 << 30)}Gi"
        )
    return _format_rounded(amount, 1)


def _format_rounded(amount: float, unit: int) -> str:
    """Format `amount / unit` briefly: `2.5`, `120` or `150k`."""
    if amount >= 100_000 * unit:
        return f"{round(amount / unit / 1_000)}k"
    return f"{amount / unit:.1f}".removesuffix(".0") if amount < 10 * unit else str(round(amount / unit))


def _time_axis_line(timeline: Timeline, width: int) -> str:
    moments = timeline.moments
    span = parse_rfc3339(moments[-1].time) - parse_rfc3339(moments[0].time)
    step = timeline.step_seconds * SECOND
    if step >= _DAY:
        first, last = 0, 10
    elif span > _DAY:
        first, last = 5, 16
    else:
        first, last = 11, 16 if step >= 60 * SECOND else 19
    every = last - first + 3
    axis = ""
    for column in range(0, min(len(moments) - 1, max(width, len(moments)) - (last - first)), every):
        axis = f"{axis.ljust(column)}|{moments[column].time[first:last].replace('T', ' ')}"
    return axis


# What happened to an object


def _add_attempt_marks(page: TextLines, timeline: Timeline) -> None:
    """Add a line with a mark in each column in which the object had a scheduling attempt."""
    marks = [" "] * len(timeline.moments)
    for each in timeline.attempts:
        column = _column_of_attempt(timeline, each)
        if marks[column] != "S":
            marks[column] = "S" if each.outcome == SCHEDULED else "x"
    count = len(timeline.attempts) + timeline.more_attempts
    page.add_line(
        (str(timeline.job or timeline.object), LABEL),
        f"  {count_noun(count, 'attempt')}: x not scheduled, S scheduled",
    )
    if len(timeline.moments) > 1:
        _add_chart_lines(page, "attempts", ["".join(marks)], "")


def _column_of_attempt(timeline: Timeline, attempt: AttemptInTime) -> int:
    """Return the index of the chart column in which a scheduling attempt falls."""
    return max(sum(each.time <= attempt.time for each in timeline.moments) - 1, 0)


def _add_occupying_job_bars(page: TextLines, timeline: Timeline, signs: ChartCharacters) -> None:
    """Add a time bar for each of the largest jobs that occupied nodes which the waiting object could use."""
    begin, end = (parse_rfc3339(timeline.moments[place].time) for place in (0, -1))
    bars = [_draw_time_bar(each, begin, end, signs) for each in timeline.held]
    by_size = sorted(
        range(len(bars)), key=lambda each: -timeline.held[each].nodes * bars[each].count(signs.bar)
    )
    shown = sorted(by_size[:_MAX_JOB_BARS])
    page.add_line((f"Jobs that used {timeline.held[0].resource} on its eligible nodes", LABEL))
    for each in shown:
        page.add_with_prefix(
            Text.assemble("  ", (bars[each], _IN_USE), "  "),
            Text(_describe_job_node_usage(timeline.held[each])),
        )
    more = len(bars) + timeline.more_held - len(shown)
    if more:
        page.add_line(f"  and {more} more, which `-o json` lists")


def _draw_time_bar(held: NodesHeld, begin: int, end: int, signs: ChartCharacters) -> str:
    length = max(end - begin, 1)
    since = max(parse_rfc3339(held.since) - begin, 0)
    until = length if held.until is None else min(parse_rfc3339(held.until) - begin, length)
    first = min(since * _BAR_WIDTH // length, _BAR_WIDTH - 1)
    last = max(-(-until * _BAR_WIDTH // length), first + 1)
    return (" " * first + signs.bar * (last - first)).ljust(_BAR_WIDTH)


def _describe_job_node_usage(held: NodesHeld) -> str:
    kind, _, name = (held.workload or held.object).split("/")
    return f"{kind} {name}, {held.amount} on {count_noun(held.nodes, 'node')}"
