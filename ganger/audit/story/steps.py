"""The steps of a story: the runs that matter, with each wait as one step, and repetitions together.

A wait in which nothing refused the job, such as one for missing Pods, has no event. It belongs to the step
with which it began, if there is one.

Steps in a row that are alike are one step. In a long story, so are all steps that are alike, but for the
last of them. So the first and the last round are in their order, and the length of a story depends on how
many different things happened, not on how often.
"""

from collections import deque
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from typing import Final

from ganger.audit.periods.sweep import BURST_US
from ganger.audit.story.event_runs import PAUSE_US, EventRun
from ganger.audit.story.waits import StoryWait
from ganger.domain import events as ev
from ganger.history.read_object_changes import LifecycleChange
from ganger.interpreting.findings.finding import Stage
from ganger.store.chain import StoredEvent

_MOST_UNFOLDED_STEPS: Final = 24


@dataclass(eq=False)
class StoryStep:
    """One item of a job's history: events that are shown as one, and their later repetitions.

    A step either is a `wait`, or has other events. `unrefused` has the waits that began with it.
    `is_late` means that the job had ended before.
    """

    key: Hashable
    runs: list[EventRun]
    wait: StoryWait | None = None
    unrefused: list[StoryWait] = field(default_factory=list)
    repeats: list[StoryStep] = field(default_factory=list)
    is_late: bool = False

    @property
    def position(self) -> int:
        if self.wait is not None and not self.runs:
            return self.wait.period.position
        return self.runs[0].first.position

    @property
    def waits(self) -> list[StoryWait]:
        """Return the waits of all its rounds."""
        return [wait for each in self.rounds for wait in (each.wait, *each.unrefused) if wait is not None]

    @property
    def rounds(self) -> list[StoryStep]:
        return [self, *self.repeats]


def build_steps(
    runs: Sequence[EventRun], waits: Sequence[StoryWait], end: StoredEvent | None
) -> list[StoryStep]:
    """Return the history steps of one job, group or Pod. `end` is its `final_event`."""
    steps: list[StoryStep] = []
    wait_of = {run.first.position: wait for wait in waits for run in wait.runs}
    unrefused = deque(wait for wait in waits if not wait.runs)
    for run in runs:
        while unrefused and unrefused[0].settled < run.first.position:
            _add_unrefused_wait(steps, unrefused.popleft())
        wait = wait_of.get(run.first.position)
        if wait is None:
            _add_events(steps, run, is_late=end is not None and run.first.position > end.position)
        elif run is wait.runs[0]:
            steps.append(StoryStep(wait.key, wait.runs, wait))
    for wait in unrefused:
        _add_unrefused_wait(steps, wait)
    return steps if len(steps) <= _MOST_UNFOLDED_STEPS else _fold_repetitions(steps)


def final_event(runs: Sequence[EventRun], deletion: StoredEvent | None) -> StoredEvent | None:
    """Return the event by which the job or object ended for good; None if it has not, or was resumed."""
    end = None
    for run in runs:
        if run.first == deletion or (run.is_of_subject and run.lifecycle_change is LifecycleChange.ENDED):
            end = end or run.first
        elif run.is_of_subject and run.lifecycle_change is LifecycleChange.RESUMED:
            end = None
    return end


def _add_unrefused_wait(steps: list[StoryStep], wait: StoryWait) -> None:
    last, period = steps[-1] if steps else None, wait.period
    if last is not None and (
        period.position <= last.position
        or (last.wait is None and period.since - last.runs[-1].last.at <= BURST_US)
    ):
        last.unrefused.append(wait)
    else:
        steps.append(StoryStep(wait.key, [], wait))


def _add_events(steps: list[StoryStep], run: EventRun, *, is_late: bool) -> None:
    before = next((step for step in reversed(steps) if step.wait is None), None)
    if run.is_bookkeeping or (before is not None and _is_effect_of_previous_step(before, run)):
        return
    if steps and _is_made_by_queue(steps[-1].wait, run):
        return
    if is_late and _repeats_failure(run, steps):
        return
    if steps and _is_announced_by_previous_step(steps[-1], run):
        steps.pop()
    if (continued := _step_continued_by(steps, run)) is not None:
        continued.runs.append(run)
    else:
        steps.append(StoryStep(run.similarity_key, [run], is_late=is_late))


def _step_continued_by(steps: Sequence[StoryStep], run: EventRun) -> StoryStep | None:
    """Return the last step if `run` is like it. Groups and Pods that are created in turn are no rounds."""
    for step in reversed(steps):
        if step.wait is not None:
            break
        if step.key == run.similarity_key and (step is steps[-1] or not step.unrefused):
            return step
        if (
            step.unrefused
            or not all(
                isinstance(each.payloads[0], ev.Added | ev.PodAdded) and not each.is_of_subject
                for each in (step.runs[0], run)
            )
            or run.first.at - step.runs[-1].last.at >= PAUSE_US
        ):
            break
    return None


def _is_effect_of_previous_step(before: StoryStep, run: EventRun) -> bool:
    """Return True if the events merely carry out the previous step's admission or eviction."""
    main = before.runs[0]
    if main.lifecycle_change is not LifecycleChange.EVICTED:
        return (
            main.lifecycle_change is LifecycleChange.ADMITTED
            and run.lifecycle_change is LifecycleChange.RESUMED
        )
    if not isinstance(run.payloads[0], ev.PodDeleted):
        return run.lifecycle_change is LifecycleChange.EVICTED and not run.preemptors
    victims = {pod for each in before.runs for pod in each.objects}
    return main.change is not None or victims.issuperset(run.objects)


def _is_made_by_queue(wait: StoryWait | None, run: EventRun) -> bool:
    """Return True for the group that a queue creates for a job which already waits in it."""
    is_queued = wait is not None and wait.stage in (Stage.CONTROLLER, Stage.QUEUE)
    return is_queued and isinstance(run.payloads[0], ev.PodGroupAdded) and not run.is_of_subject


def _repeats_failure(run: EventRun, steps: Sequence[StoryStep]) -> bool:
    """Return True for an Event with the reason and the message that the job's failure already has."""
    if not (run.is_blocking_event and run.change and run.change.said):
        return False
    changes = filter(None, (step.runs[0].change for step in steps if step.wait is None))
    words = run.change.said[-1]
    return any(each.turn is LifecycleChange.ENDED and each.end_quote == words for each in changes)


def _is_announced_by_previous_step(before: StoryStep, run: EventRun) -> bool:
    """Return True if the previous step is just an early sign of the success in `run`."""
    has_succeeded = before.key == ("PodUpdated", False, "Succeeded") and not before.unrefused
    return run.lifecycle_change is LifecycleChange.ENDED and not run.is_blocking_event and has_succeeded


def _fold_repetitions(steps: Sequence[StoryStep]) -> list[StoryStep]:
    last = {step.key: step for step in steps}
    earliest: dict[Hashable, StoryStep] = {}
    distinct = []
    for step in steps:
        first = earliest.setdefault(step.key, step)
        if step is first or step is last[step.key]:
            distinct.append(step)
        else:
            first.repeats.append(step)
    return distinct
