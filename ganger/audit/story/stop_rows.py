"""Finds the row of a story that shows each stop of its job, and words the stop there."""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from ganger.audit.story.event_runs import PAUSE_US, EventRun
from ganger.audit.story.steps import StoryStep
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import rfc3339
from ganger.history.read_object_changes import LifecycleChange
from ganger.interpreting.describing.stop_words import describe_stop, time_run_suffix
from ganger.interpreting.findings.stops import Stop, StopSign

_MAX_LINES: Final = 4


class NumberedStop(NamedTuple):
    """A stop of the job, or with `is_reaction` the eviction with which a queue reacted to it."""

    number: int
    stop: Stop
    is_reaction: bool = False


def stops_by_step(
    stops: Sequence[Stop], steps: Sequence[StoryStep], after: int
) -> dict[StoryStep, list[NumberedStop]]:
    """Give each stop after the position `after` to the step that has its first event.

    If no step shows that event, the stop goes to a step that follows at once, or else to the step before.
    A step with repeats stands at its first round, so it gets no stop that would precede an earlier stop.
    """
    runs = [(run, step) for step in steps for each in step.rounds for run in each.runs]
    runs.sort(key=lambda each: each[0].first.position)
    first_rounds = [(step.runs[0], step) for step in steps if step.runs]
    by_step: dict[StoryStep, list[NumberedStop]] = {}
    previous = 0
    for number, stop in enumerate(stops, 1):
        if not runs or (after and stop.position <= after):
            continue
        step = _step_of(stop, runs)
        if step.position < previous:
            step = _step_of(stop, [each for each in first_rounds if each[0].first.position >= previous])
        previous = step.position
        by_step.setdefault(step, []).append(NumberedStop(number, stop))
        later = _step_of_eviction(stop.reaction, runs) if stop.reaction else None
        if later is not None and later is not step:
            by_step.setdefault(later, []).append(NumberedStop(number, stop, is_reaction=True))
    return by_step


def _step_of(stop: Stop, runs: Sequence[tuple[EventRun, StoryStep]]) -> StoryStep:
    following = bisect_right(runs, stop.position, key=lambda each: each[0].first.position)
    run, step = runs[max(following - 1, 0)]
    if run.last.position < stop.position and following < len(runs):
        next_run, next_step = runs[following]
        if next_run.first.at - stop.at <= PAUSE_US:
            return next_step
    return step


def _step_of_eviction(eviction: StopSign, runs: Sequence[tuple[EventRun, StoryStep]]) -> StoryStep | None:
    evictions = ((run, step) for run, step in runs if run.lifecycle_change is LifecycleChange.EVICTED)
    return next((step for run, step in evictions if abs(run.first.at - eviction.at) <= PAUSE_US), None)


def stop_lines(
    stops: Sequence[NumberedStop], row: EventRun, row_time: int, audience: Audience
) -> Iterator[str]:
    """Yield lines such as `stop 2: it was preempted by Job hot after 40m`.

    A preemptor that the `row` already names is left out. Many stops are only counted.
    """
    named = [each for each in row.preemptors if audience.sees(each.subject)]
    shown = stops if len(stops) <= _MAX_LINES else stops[: _MAX_LINES - 1]
    for number, stop, is_reaction in shown:
        when = "" if abs(stop.at - row_time) <= PAUSE_US else f", at {rfc3339(stop.at)}"
        if is_reaction:
            yield f"that was part of stop {number}"
        elif stop.preemptor and Ref.parse(stop.preemptor) in named:
            yield f"that was stop {number}{when}{time_run_suffix(stop)}"
        else:
            yield f"stop {number}{when}: it {audience.render(describe_stop(stop))}"
    if more := len(stops) - len(shown):
        yield f"{more} more stops until {rfc3339(stops[-1].stop.at)}"
