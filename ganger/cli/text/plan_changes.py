"""Which groups of jobs gain in a run of a plan and which lose, against the baseline."""

from collections.abc import Iterator, Sequence
from typing import Final

from ganger.domain.kube.ages import duration_of_seconds
from ganger.domain.kube.wording import number_of, so_many
from ganger.plan.queues.files import RECORDED
from ganger.plan.run import Run
from ganger.plan.waits import GroupWaits

_SHOWN: Final = 3
_SAME_SHARE: Final = 0.05
"""A mean wait that changes by less than this part of it, or by less than a second, counts as the same."""


def change_lines(baseline: Run, runs: Sequence[Run], by: str) -> Iterator[str]:
    """A line for each of the other `runs`. Which jobs start counts before how long they wait."""
    if not (others := [run for run in runs if run is not baseline]):
        return
    yield f"The mean wait by {by}, compared with {' and '.join(_differences(baseline, others))}:"
    for run in others:
        changes = [_change(*pair, by) for pair in zip(baseline.groups, run.groups, strict=True)]
        gain = [text for worse, text in sorted(changes) if worse < (0, 0)]
        lose = [text for worse, text in sorted(changes, reverse=True) if worse > (0, 0)]
        said = f"{_some(gain, 'gain', by)}; {_some(lose, 'lose', by)}"
        if not (gain or lose):
            said = f"every {by} waits about as long as before"
        if (more := _without_nodes(run) - _without_nodes(baseline)) > 0:
            said += f". That is no improvement: {so_many(more, 'more job')} cannot run"
        yield f"  With {' and '.join(_differences(run, [baseline]))}, {said}."


def queues_of(name: str | None) -> str:
    return "no queues" if name is None else "the recorded queues" if name == RECORDED else name


def nodes_of(run: Run, noun: str | None = None) -> str:
    """`3`, or `up to 3` if they came and went."""
    count = str(run.nodes) if noun is None else so_many(run.nodes, noun)
    return f"up to {count}" if run.nodes_as_recorded else count


def _differences(run: Run, others: Sequence[Run]) -> list[str]:
    def words(one: Run) -> tuple[str, ...]:
        return f"policy {one.policy}", queues_of(one.queues), nodes_of(one, "node")

    return [own for own, *theirs in zip(*map(words, (run, *others)), strict=True) if set(theirs) != {own}]


def _change(old: GroupWaits, new: GroupWaits, by: str) -> tuple[tuple[int, float], str]:
    """How much worse off the group is, and that in words."""
    name = f"size {new.name}" if by == "size" else new.name
    if more := new.never_started - old.never_started:
        jobs = so_many(abs(more), "fewer job" if more > 0 else "more job")
        return (more, 0), f"{name} ({jobs} {number_of(abs(more), 'starts', 'start')})"
    was, now = old.wait_seconds.mean, new.wait_seconds.mean
    before, after = duration_of_seconds(was), duration_of_seconds(now)
    is_same = abs(now - was) < max(was * _SAME_SHARE, 1) or before == after
    return (0, 0 if is_same else now - was), f"{name} ({before} to {after})"


def _some(groups: list[str], verb: str, by: str) -> str:
    if len(groups) > _SHOWN:
        groups = [*groups[:_SHOWN], f"{len(groups) - _SHOWN} more"]
    *first, last = groups or [f"no {by}"]
    return f"{', '.join(first)} and {last} {verb}" if first else f"{last} {verb}s"


def _without_nodes(run: Run) -> int:
    return run.never_started + run.pod_waits.stranded
