"""The chart of a plan as an SVG file: each figure of the waits over the nodes, a line for each policy."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from ganger.api.pages.templating import part
from ganger.api.pages.time_axis import MOST_TICKS, Tick, percent_of
from ganger.domain.kube.ages import duration
from ganger.domain.kube.times import SECOND
from ganger.queries.past.timeline import round_step
from ganger.replay.planning.goal import Goal
from ganger.replay.planning.plan import Plan
from ganger.replay.planning.run import Run

_TITLES: Final = {"mean": "mean", "p95": "p95", "max": "longest", "gpu_weighted": "GPU-weighted"}
_STEPS: Final = 4


class Point(NamedTuple):
    """In percent of a panel, from its upper left. A run in which some jobs never start is not `is_whole`."""

    x: float
    y: float
    text: str
    is_whole: bool


class Panel(NamedTuple):
    """`lines` has the points of each policy. `goal` is its depth, if the panel is about that figure."""

    title: str
    lines: list[list[Point]]
    scale: list[Tick]
    goal: float | None


def plan_chart(plan: Plan, goal: Goal | None) -> str:
    """`plan` must have a run."""
    policies = list(dict.fromkeys(run.policy for run in plan.runs))
    fewest, most = plan.runs[0].nodes, plan.runs[-1].nodes
    left, right = (fewest, most) if fewest < most else (fewest - 1, most + 1)
    step = next(
        n * 10**power
        for power in range(7)
        for n in (1, 2, 5)
        if (most - fewest) // (n * 10**power) < MOST_TICKS
    )
    ticks = [
        Tick(percent_of(each, left, right), str(each))
        for each in range(fewest + -fewest % step, most + 1, step)
    ]
    by_policy = [[run for run in plan.runs if run.policy == each] for each in policies]
    panels = [_panel(figure, by_policy, (left, right), goal) for figure in _TITLES]
    is_partial = any(run.never_started for run in plan.runs)
    return part(
        "plan_chart.html", {"policies": policies, "panels": panels, "ticks": ticks, "is_partial": is_partial}
    )


def _panel(
    figure: str, by_policy: Sequence[Sequence[Run]], nodes: tuple[int, int], goal: Goal | None
) -> Panel:
    def wait(run: Run) -> int:
        return round(float(getattr(run.wait_seconds, figure)) * SECOND)

    limit = round(goal.seconds * SECOND) if goal is not None and goal.figure == figure else None
    longest = max(SECOND, limit or 0, *(wait(run) for runs in by_policy for run in runs))
    step = round_step(0, longest, _STEPS + 1)
    top = longest + -longest % step

    def point(run: Run) -> Point:
        text = f"{run.policy}, {run.nodes} nodes: {duration(wait(run))}"
        return Point(
            percent_of(run.nodes, *nodes), percent_of(top - wait(run), 0, top), text, not run.never_started
        )

    return Panel(
        _TITLES[figure],
        [list(map(point, runs)) for runs in by_policy],
        [Tick(percent_of(top - each, 0, top), duration(each)) for each in range(0, top + 1, step)],
        None if limit is None else percent_of(top - limit, 0, top),
    )
