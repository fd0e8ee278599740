"""A plan as text: a row for each run, and the sentences that sum them up."""

from collections.abc import Collection, Iterator, Sequence
from functools import partial
from math import inf
from typing import Final

from rich.text import Text

from ganger.cli.console import PIPE, Screen
from ganger.cli.text.lines import TextLines
from ganger.cli.text.tables import add_listing_table, style_rows
from ganger.domain.kube.times import SECOND, format_go_duration
from ganger.domain.kube.wording import by_count, count_noun
from ganger.plan.goal import WaitGoal
from ganger.plan.job_sets import GoalRun
from ganger.plan.plan import NEVER_MODELLED, CapacityPlan, RecordedWaits, RunName, run_name_of
from ganger.plan.queues.queue_files import RECORDED_QUEUES
from ganger.plan.run import RunFigures
from ganger.plan.verdict import GoalVerdict
from ganger.plan.waits import GroupWaits
from ganger.text.ages import format_seconds

_WAIT_COLUMNS: Final = ("MEAN", "P95", "LONGEST", "GPU-WEIGHTED")
_DROPPABLE_COLUMNS: Final = ("GPU-WEIGHTED", "PREEMPTIONS", "JOBS", "GPU USE", "LONGEST", "P95", "MEAN")
_HEADER_OF_FIGURE: Final = {"mean": "MEAN", "p95": "P95", "max": "LONGEST"}

_MAX_GROUPS_SHOWN: Final = 3
_SAME_WAIT_TOLERANCE: Final = 0.05
"""A mean wait that changes by less than this part of it, or by less than a second, counts as the same."""


def render_plan(
    plan: CapacityPlan,
    goal: WaitGoal | None,
    baseline: RunName,
    asked: Collection[int],
    *,
    by: str | None,
    is_as_it_was: bool,
    last_sentence: str | None = None,
    screen: Screen = PIPE,
) -> Text:
    """Format a capacity plan as its answer, a table of simulation runs, and notes.

    `is_as_it_was` means that the baseline run has the recorded setup. After a search for a node count, only
    runs within one node of the result are shown, and those with a count in `asked`.
    """
    if not plan.runs:
        return Text("No run has finished.")
    jobs, plan = plan.runs[0].jobs, plan.with_only_goal_job_waits()
    first = next((run for run in plan.runs if run_name_of(run) == baseline), None)
    same = first if is_as_it_was else None
    nodes_needed = {(each.policy, each.queues): each.searched_node_count for each in plan.enough}
    shown = (
        run
        for run in plan.runs
        if run is same
        or run.nodes in asked
        or (near := nodes_needed.get((run.policy, run.queues))) is None
        or abs(run.nodes - near) <= 1
    )
    runs = sorted(shown, key=lambda run: run is not same)
    has_queues = any(run.queues for run in runs)
    page = TextLines(screen)
    for sentence in _summary_sentences(plan, goal, by, has_queues=has_queues):
        page.add_line(sentence, hang=4)
    page.add_blank_line()
    _add_runs_table(page, plan, runs, same, goal, by)
    page.add_blank_line()
    lines = list(_caveat_sentences(plan.enough, has_queues=has_queues))
    if first is not None and goal is None and (has_queues or by):
        lines += _baseline_comparison_lines(first, runs, by or "queue")
    if any(each.searched_node_count is None and each.queues for each in plan.enough):
        lines.append("Adding nodes does not raise the quota of a queue. Try other quotas with --queues.")
    lines += _pods_without_node_warning(runs, goal)
    lines += _withdrawn_jobs_note(runs, goal)
    if plan.recorded is not None and same is not None:
        lines.append(_describe_simulated_vs_real(plan.recorded, same, by))
    left_out = "; ".join(f"{count} {reason}" for reason, count in plan.left_out.items())
    were = by_count(plan.already_running, "was", "were")
    running = f", beside {plan.already_running} that {were} already running" if plan.already_running else ""
    counted = " or ".join(map(str, sorted({run.jobs for run in runs})))
    lines.append(
        f"Each run simulates {count_noun(jobs, 'job')}{running}."
        + (f" The table has only the jobs that the goal counts: {counted}." if counted != str(jobs) else "")
        + (f" Left out: {left_out}." if left_out else "")
    )
    if limits := [each for each in plan.not_modelled if each not in NEVER_MODELLED]:
        lines.append(f"The runs do not model {', or '.join(limits)}.")
    for line in filter(None, (*lines, last_sentence)):
        page.add_line(line, hang=4)
    return page.text()


def _caveat_sentences(answers: Sequence[GoalVerdict], *, has_queues: bool) -> Iterator[str]:
    """Yield caveats on whether the wait goal is met. One that applies to only some policies names them."""
    whose: dict[str, list[GoalVerdict]] = {}
    for each in answers:
        for sentence in (*(doubt.message for doubt in each.doubts), *each.notes):
            whose.setdefault(sentence, []).append(each)
    for sentence, some in whose.items():
        under = ", ".join(_policy_and_queues_text(each, has_queues=has_queues) for each in some)
        yield sentence if len(some) == len(answers) else f"Under {under}: {sentence}"


def _policy_and_queues_text(one: RunFigures | GoalVerdict, *, has_queues: bool) -> str:
    policy = f"policy {one.policy}"
    return f"{policy} and {_describe_queue_set(one.queues)}" if has_queues else policy


def _pods_without_node_warning(runs: Sequence[RunFigures], goal: WaitGoal | None) -> Iterator[str]:
    """Yield a warning if Pods of already started jobs lack a node, for the last such simulation run."""
    longest = goal.seconds if goal is not None and goal.figure == "max" else inf
    found = [run for run in runs if run.pod_waits.stranded or run.pod_waits.max > longest]
    for run in found[-1:]:
        pods, where = run.pod_waits, f"Under policy {run.policy} with {format_node_count(run, 'node')}"
        where += f" and {_describe_queue_set(run.queues)}" if run.queues else ""
        if pods.stranded:
            jobs = count_noun(pods.stranded, "job")
            yield f"{where}, Pods of {jobs} that had started are left without a node, such as {pods.job}."
        else:
            wait = format_seconds(pods.max)
            yield f"{where}, a Pod of {pods.job} waits {wait} for a node after the job's start."


def _withdrawn_jobs_note(runs: Sequence[RunFigures], goal: WaitGoal | None) -> Iterator[str]:
    """Yield a note on jobs that were deleted while waiting, for the last such simulation run."""
    for run in [run for run in runs if run.withdrawn.jobs][-1:]:
        jobs, wait = run.withdrawn.jobs, format_seconds(run.withdrawn.max)
        said = (
            f"Under policy {run.policy} with {format_node_count(run, 'node')}, "
            f"NEVER STARTED includes {count_noun(jobs, 'job')} "
            f"that {by_count(jobs, 'was', 'were')} deleted after a wait of up to {wait}."
        )
        yield said if goal is None else f"{said} Such a wait misses the goal only if it exceeds the limit."


def _add_runs_table(
    page: TextLines,
    plan: CapacityPlan,
    runs: Sequence[RunFigures],
    same: RunFigures | None,
    goal: WaitGoal | None,
    by: str | None,
) -> None:
    was, met = plan.recorded, "unknown" if any(each.doubts for each in plan.enough) else "met"
    has_queues = any(run.queues for run in runs)
    columns = {
        "POLICY": True,
        "QUEUES": has_queues,
        "NODES": True,
        str(by).upper(): by is not None,
        "JOBS": by is not None,
        **dict.fromkeys((*_WAIT_COLUMNS, "GPU USE", "NEVER STARTED"), True),
        "PREEMPTIONS": has_queues or any(run.preemptions for run in runs),
        "GOAL": goal is not None,
    }
    rows: list[dict[str, object]] = []
    if was is not None:
        own = {} if same is None else {"QUEUES": same.queues or "none", "NODES": format_node_count(same)}
        rows += _total_and_group_rows(was, {"POLICY": "as it was", **own}, by)
    for run in runs:
        cells = {
            "POLICY": run.policy,
            "QUEUES": run.queues or "none",
            "NODES": format_node_count(run),
            "GPU USE": "-" if run.gpu_use is None else f"{run.gpu_use:.0%}",
            "PREEMPTIONS": run.preemptions,
            "GOAL": None if goal is None else met if goal.is_met_by(run) else _goal_missed_text(goal, run),
        }
        rows += _total_and_group_rows(run, cells, by)
    headers = [name for name, is_shown in columns.items() if is_shown]
    blank = ["-" if "POLICY" in row else " " for row in rows]
    cells_of_rows = ([str(row.get(name, blank[n])) for name in headers] for n, row in enumerate(rows))
    spare = [
        each for each in _DROPPABLE_COLUMNS if goal is None or each != _HEADER_OF_FIGURE.get(goal.figure)
    ]
    add_listing_table(page, headers, style_rows(cells_of_rows), spare=spare)


def _goal_missed_text(goal: WaitGoal, run: RunFigures) -> str:
    return "missed elsewhere" if isinstance(run, GoalRun) and goal.is_met_by(run.counted) else "missed"


def _total_and_group_rows(
    whole: RunFigures | RecordedWaits, cells: dict[str, object], by: str | None
) -> Iterator[dict[str, object]]:
    yield {**cells, **_wait_cells(whole), str(by).upper(): "(all)"}
    if by is not None:
        yield from ({**_wait_cells(each), by.upper(): each.name} for each in whole.groups)


def _wait_cells(of: RunFigures | RecordedWaits | GroupWaits) -> dict[str, object]:
    """Return the cells with job counts and waits; the waits are `-` if no job started."""
    waits, has_waits = of.wait_seconds, of.never_started < of.jobs
    lengths = (
        format_seconds(each) if has_waits else "-"
        for each in (waits.mean, waits.p95, waits.max, waits.gpu_weighted)
    )
    return {
        "JOBS": of.jobs,
        **dict(zip(_WAIT_COLUMNS, lengths, strict=True)),
        "NEVER STARTED": of.never_started,
    }


def _summary_sentences(
    plan: CapacityPlan, goal: WaitGoal | None, by: str | None, *, has_queues: bool
) -> list[str]:
    under = partial(_policy_and_queues_text, has_queues=has_queues)
    if not plan.complete:
        return ["The plan was interrupted. These are the runs that had finished."]
    if goal is not None:
        within = format_go_duration(round(goal.seconds * SECOND)) + (f" in each {by}" if by else "")
        setups: dict[str, list[str]] = {}
        for each in plan.enough:
            setups.setdefault(_describe_nodes_needed(each, plan.runs[-1].nodes), []).append(under(each))
        first, *others = (f"{' or '.join(some)}, {answer}." for answer, some in setups.items())
        return [
            f"For a {goal.figure} wait within {within} under {first}",
            *(f"Under {each}" for each in others),
        ]
    ranked = sorted(
        plan.runs,
        key=lambda run: (run.never_started, run.pod_waits.stranded, run.wait_seconds.gpu_weighted, run.nodes),
    )
    best, worst = ranked[0], ranked[-1]
    said = f"Under {under(best)} with {format_node_count(best, 'node')}, {_describe_run_outcome(best)}"
    if (best.never_started, best.wait_seconds) == (worst.never_started, worst.wait_seconds):
        return [f"{said}{', as in the other runs' if ranked[1:] else ''}."]
    worst_setup = f"{under(worst)} with {format_node_count(worst, 'node')}"
    return [f"{said}.", f"Under {worst_setup}, {_describe_run_outcome(worst)}."]


def _describe_nodes_needed(answer: GoalVerdict, most: int) -> str:
    if answer.doubts:
        need = "" if answer.estimate is None else f" (the runs need {count_noun(answer.estimate, 'node')})"
        return answer.sentence + need
    if (nodes := answer.nodes) is None:
        return f"{answer.sentence} (up to {most} were tested)"
    fewer = f" and {nodes - 1} {by_count(nodes - 1, 'is', 'are')} not" if nodes else ""
    return answer.sentence + fewer


def _describe_run_outcome(run: RunFigures) -> str:
    if run.never_started == run.jobs:
        return "no job starts"
    waits = run.wait_seconds
    never = f", and {count_noun(run.never_started, 'job')} never started" if run.never_started else ""
    mean, longest = format_seconds(waits.mean), format_seconds(waits.max)
    return f"jobs wait {mean} on average and {longest} at most{never}"


def _describe_simulated_vs_real(recorded: RecordedWaits, run: RunFigures, by: str | None) -> str:
    was, more = recorded.wait_seconds, run.never_started - recorded.never_started
    if was == run.wait_seconds and not more:
        return "With the same nodes and policy, the simulation gives exactly the recorded waits."
    pairs = (("mean", was.mean, run.wait_seconds.mean), ("p95", was.p95, run.wait_seconds.p95))
    errors = (
        f"{name} by {'+' if ran > real - 1 else '-'}{format_seconds(abs(ran - real))}"
        for name, real, ran in pairs
    )
    never = f", never started by {more:+}" if more else ""
    rows = "rows" if by is None else "rows for all jobs"
    return f"The first two {rows} differ by the error of the model: {', '.join(errors)}{never}."


def _baseline_comparison_lines(baseline: RunFigures, runs: Sequence[RunFigures], by: str) -> Iterator[str]:
    """Yield lines that say, for each run, which job groups wait less or more than in the baseline run."""
    if not (others := [run for run in runs if run is not baseline]):
        return
    yield f"The mean wait by {by}, compared with {' and '.join(_differing_settings(baseline, others))}:"
    for run in others:
        changes = [
            _wait_change_rank_and_text(*pair, by) for pair in zip(baseline.groups, run.groups, strict=True)
        ]
        gain = [text for worse, text in sorted(changes) if worse < (0, 0)]
        lose = [text for worse, text in sorted(changes, reverse=True) if worse > (0, 0)]
        winners = _format_winners_or_losers(gain, "gain", by)
        comparison = f"{winners}, while {_format_winners_or_losers(lose, 'lose', by)}"
        if not (gain or lose):
            comparison = f"every {by} waits about as long as before"
        if (more := _count_jobs_lacking_nodes(run) - _count_jobs_lacking_nodes(baseline)) > 0:
            comparison += f". That is no improvement, because {count_noun(more, 'more job')} cannot run"
        yield f"  With {' and '.join(_differing_settings(run, [baseline]))}, {comparison}."


def _describe_queue_set(name: str | None) -> str:
    return "no queues" if name is None else "the recorded queues" if name == RECORDED_QUEUES else name


def format_node_count(run: RunFigures, noun: str | None = None) -> str:
    """Format a run's node count as `3`, or as `up to 3` if nodes came and went."""
    count = str(run.nodes) if noun is None else count_noun(run.nodes, noun)
    return f"up to {count}" if run.nodes_as_recorded else count


def _differing_settings(run: RunFigures, others: Sequence[RunFigures]) -> list[str]:
    def setting_texts(one: RunFigures) -> tuple[str, ...]:
        return f"policy {one.policy}", _describe_queue_set(one.queues), format_node_count(one, "node")

    return [
        own for own, *theirs in zip(*map(setting_texts, (run, *others)), strict=True) if set(theirs) != {own}
    ]


def _wait_change_rank_and_text(old: GroupWaits, new: GroupWaits, by: str) -> tuple[tuple[int, float], str]:
    """Compare a job group's waits in two runs; return a sort key (higher is worse) and a description."""
    name = f"size {new.name}" if by == "size" else new.name
    if more := new.never_started - old.never_started:
        jobs = count_noun(abs(more), "fewer job" if more > 0 else "more job")
        return (more, 0), f"{name} ({jobs} {by_count(abs(more), 'starts', 'start')})"
    was, now = old.wait_seconds.mean, new.wait_seconds.mean
    before, after = format_seconds(was), format_seconds(now)
    is_same = abs(now - was) < max(was * _SAME_WAIT_TOLERANCE, 1) or before == after
    return (0, 0 if is_same else now - was), f"{name} ({before} to {after})"


def _format_winners_or_losers(groups: list[str], verb: str, by: str) -> str:
    if len(groups) > _MAX_GROUPS_SHOWN:
        groups = [*groups[:_MAX_GROUPS_SHOWN], f"{len(groups) - _MAX_GROUPS_SHOWN} more"]
    *first, last = groups or [f"no {by}"]
    return f"{', '.join(first)} and {last} {verb}" if first else f"{last} {verb}s"


def _count_jobs_lacking_nodes(run: RunFigures) -> int:
    return run.never_started + run.pod_waits.stranded
