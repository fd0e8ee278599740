"""A plan as text: a row for each run, and one sentence that sums them up."""

from collections.abc import Collection

from ganger.cli.console import align
from ganger.domain.kube.durations import go_duration
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import number_of, so_many
from ganger.replay.planning.goal import Goal
from ganger.replay.planning.plan import Enough, Plan, Recorded
from ganger.replay.planning.run import Run
from ganger.replay.planning.waits import WaitSeconds

_HEADERS = ("POLICY", "NODES", "MEAN", "P95", "LONGEST", "GPU-WEIGHTED", "GPU USE", "NEVER STARTED")


def plan_lines(
    plan: Plan, goal: Goal | None, same: tuple[str, int] | None, asked: Collection[int]
) -> list[str]:
    """`same` names the run with the policy and the nodes of the store.

    Of a search, only the neighbours of its answer are shown, and the numbers of nodes that were `asked` for.
    """
    if not plan.runs:
        return ["No run has ended."]
    first = next((run for run in plan.runs if (run.policy, run.nodes) == same), None)
    found = {each.policy: each.nodes for each in plan.enough}
    shown = (
        run
        for run in plan.runs
        if run is first
        or run.nodes in asked
        or (near := found.get(run.policy)) is None
        or abs(run.nodes - near) <= 1
    )
    runs = sorted(shown, key=lambda run: run is not first)
    rows: list[tuple[str, ...]] = [_HEADERS if goal is None else (*_HEADERS, "GOAL")]
    if (was := plan.recorded) is not None:
        cells = (
            "as it was",
            str(same[1]) if same else "-",
            *_waits(was.wait_seconds),
            "-",
            str(was.never_started),
        )
        rows.append(cells if goal is None else (*cells, "-"))
    rows += (_row(run, goal) for run in runs)
    lines = [*align(rows), "", _summary(plan, goal)]
    if was is not None and first is not None:
        lines.append(_error(was, first))
    left_out = "; ".join(f"{count} {reason}" for reason, count in plan.left_out.items())
    lines.append(
        f"The load has {so_many(runs[0].jobs, 'job')}." + (f" Left out: {left_out}." if left_out else "")
    )
    lines.append(f"Runs do not model: {'; '.join(plan.not_modelled)}.")
    return lines


def _row(run: Run, goal: Goal | None) -> tuple[str, ...]:
    use = "-" if run.gpu_use is None else f"{run.gpu_use:.0%}"
    row = (run.policy, str(run.nodes), *_waits(run.wait_seconds), use, str(run.never_started))
    return row if goal is None else (*row, "met" if goal.is_met_by(run) else "missed")


def _waits(waits: WaitSeconds) -> tuple[str, ...]:
    return tuple(map(_length, (waits.mean, waits.p95, waits.max, waits.gpu_weighted)))


def _length(seconds: float) -> str:
    """In one unit, so that a column is easy to compare."""
    amount, unit = (
        (seconds / 3600, "h") if seconds >= 3600 else (seconds / 60, "m") if seconds >= 60 else (seconds, "s")
    )
    return f"{amount:.{1 if 0 < amount < 100 else 0}f}{unit}"


def _summary(plan: Plan, goal: Goal | None) -> str:
    if not plan.complete:
        return "The plan was interrupted. These are the runs that had ended."
    if goal is not None:
        within = go_duration(round(goal.seconds * SECOND))
        return f"For a {goal.figure} wait within {within}: {'; '.join(map(_enough, plan.enough))}."
    ranked = sorted(plan.runs, key=lambda run: (run.never_started, run.wait_seconds.gpu_weighted, run.nodes))
    best, worst = ranked[0], ranked[-1]
    said = f"Under {best.policy} with {so_many(best.nodes, 'node')}, {_outcome(best)}"
    if (best.never_started, best.wait_seconds) == (worst.never_started, worst.wait_seconds):
        return f"{said}{', as in the other runs' if ranked[1:] else ''}."
    return f"{said}; under {worst.policy} with {worst.nodes}, {_outcome(worst)}."


def _enough(found: Enough) -> str:
    if found.nodes is None:
        return f"under {found.policy}, no number of nodes is enough"
    fewer = f" and {found.nodes - 1} {number_of(found.nodes - 1, 'is', 'are')} not" if found.nodes else ""
    nodes = f"{so_many(found.nodes, 'node')} {number_of(found.nodes, 'is', 'are')}"
    return f"under {found.policy}, {nodes} enough{fewer}"


def _outcome(run: Run) -> str:
    waits = run.wait_seconds
    never = f", and {so_many(run.never_started, 'job')} never started" if run.never_started else ""
    return f"jobs wait {_length(waits.mean)} on average and {_length(waits.max)} at most{never}"


def _error(recorded: Recorded, run: Run) -> str:
    was, more = recorded.wait_seconds, run.never_started - recorded.never_started
    if was == run.wait_seconds and not more:
        return "With the same nodes and policy, a run has exactly the waits of the store."
    pairs = (("mean", was.mean, run.wait_seconds.mean), ("p95", was.p95, run.wait_seconds.p95))
    errors = (
        f"{name} by {'+' if ran >= real else '-'}{_length(abs(ran - real))}" for name, real, ran in pairs
    )
    never = f", never started by {more:+}" if more else ""
    return f"The first two rows differ by the error of the model: {', '.join(errors)}{never}."
