"""The chart of a plan as an SVG file: each figure of the waits over the nodes.

The scale of the waits is logarithmic, so that a crowded run does not flatten the others.
Near zero it is linear.
"""

from collections.abc import Sequence
from math import log1p
from textwrap import wrap
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.api.pages.templating import render_template
from ganger.api.pages.time_axis import MAX_TICKS, Tick, axis_percent
from ganger.plan.goal import WaitGoal
from ganger.plan.plan import CapacityPlan
from ganger.plan.run import RunFigures
from ganger.plan.verdict import GoalVerdict
from ganger.text.ages import format_seconds

_TITLES: Final = {"mean": "mean", "p95": "p95", "max": "longest", "gpu_weighted": "GPU-weighted"}
_LINEAR_S: Final = 5
_NOTE_WIDTH: Final = 110
_MARKS: Final = {
    0: "0s",
    10: "10s",
    60: "1m",
    600: "10m",
    3600: "1h",
    21_600: "6h",
    86_400: "1d",
    604_800: "7d",
    2_592_000: "30d",
    31_536_000: "1y",
}


class PlanSeries(NamedTuple):
    """One chart line: the simulations of one policy and queue setup. `enough` nodes meet the wait goal."""

    name: str
    runs: list[RunFigures]
    enough: int | None
    verdict: str = ""


class Point(NamedTuple):
    """A simulation's point in a chart, in percent from the top left. `is_whole`: all jobs got nodes."""

    x: float
    y: float
    text: str
    is_whole: bool
    is_answer: bool


class Panel(NamedTuple):
    """The chart of one wait statistic: the points of each series, and the y of the `goal`, if any."""

    title: str
    lines: list[list[Point]]
    scale: list[Tick]
    goal: float | None


def render_plan_chart(plan: CapacityPlan, goal: WaitGoal | None) -> str:
    """Return the chart as SVG. `plan` must have a run."""
    # A run whose nodes came and went is no point on the line of those with a fixed number.
    plan = replace(plan, runs=tuple(run for run in plan.runs if not run.nodes_as_recorded) or plan.runs)
    whole, plan = plan, plan.with_only_goal_job_waits()
    fewest, most = plan.runs[0].nodes, plan.runs[-1].nodes
    left, right = (fewest, most) if fewest < most else (fewest - 1, most + 1)
    step = next(
        n * 10**power
        for power in range(7)
        for n in (1, 2, 5)
        if (most - fewest) // (n * 10**power) < MAX_TICKS
    )
    ticks = [
        Tick(axis_percent(each, left, right), str(each))
        for each in range(fewest + -fewest % step, most + 1, step)
    ]
    series: dict[tuple[str, str | None], list[RunFigures]] = {}
    for run in plan.runs:
        series.setdefault((run.policy, run.queues), []).append(run)
    answers = {(each.policy, each.queues): each.nodes for each in plan.enough}
    verdicts = {(each.policy, each.queues): _describe_goal_verdict(each) for each in plan.enough}
    has_queues = any(run.queues for run in plan.runs)
    lines = [
        PlanSeries(
            f"{policy}, queues: {queues or 'none'}" if has_queues else policy,
            runs,
            answers.get((policy, queues)),
            verdicts.get((policy, queues), ""),
        )
        for (policy, queues), runs in series.items()
    ]
    panels = [_build_panel(figure, lines, (left, right), goal) for figure in _TITLES]
    is_partial = not all(map(_all_jobs_got_nodes, plan.runs))
    sentences = [doubt.message for each in plan.enough for doubt in each.doubts]
    if any(run.jobs != every.jobs for run, every in zip(plan.runs, whole.runs, strict=True)):
        sentences.append("The waits are those of the jobs that the goal counts, not of all jobs.")
    notes = [line for each in dict.fromkeys(sentences) for line in wrap(each, _NOTE_WIDTH)]
    return render_template(
        "plan_chart.html",
        {"lines": lines, "notes": notes, "panels": panels, "ticks": ticks, "is_partial": is_partial},
    )


def _describe_goal_verdict(answer: GoalVerdict) -> str:
    if answer.doubts:
        return answer.sentence
    if answer.nodes is None:
        others = "" if answer.estimate is None else ", because jobs on other nodes miss the goal"
        return answer.sentence + others
    alone = answer.for_gpu_jobs_alone
    fewer = "" if alone is None else f" ({alone} if the jobs without GPUs ran on other nodes)"
    return f"◇ {answer.sentence}{fewer}"


def _build_panel(
    figure: str, lines: Sequence[PlanSeries], nodes: tuple[int, int], goal: WaitGoal | None
) -> Panel:
    def wait_seconds(run: RunFigures) -> float:
        return max(float(getattr(run.wait_seconds, figure)), run.pod_waits.max if figure == "max" else 0)

    limit = goal.seconds if goal is not None and goal.figure == figure else None
    longest = max(1, limit or 0, *(wait_seconds(run) for line in lines for run in line.runs))
    top = next((mark for mark in _MARKS if mark >= longest), longest)

    def y_percent(seconds: float) -> float:
        return round(100 - 100 * log1p(seconds / _LINEAR_S) / log1p(top / _LINEAR_S), 2)

    def chart_point(line: PlanSeries, run: RunFigures) -> Point:
        text = f"{line.name}, {run.nodes} nodes: {format_seconds(wait_seconds(run))}"
        return Point(
            axis_percent(run.nodes, *nodes),
            y_percent(wait_seconds(run)),
            text,
            _all_jobs_got_nodes(run),
            run.nodes == line.enough,
        )

    return Panel(
        _TITLES[figure],
        [[chart_point(line, run) for run in line.runs] for line in lines],
        [Tick(y_percent(mark), label) for mark, label in _MARKS.items() if mark <= top],
        None if limit is None else y_percent(limit),
    )


def _all_jobs_got_nodes(run: RunFigures) -> bool:
    return not run.never_started and not run.pod_waits.stranded
