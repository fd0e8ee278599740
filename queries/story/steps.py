"""The steps of a story: the runs that matter, with each wait as one step, and repetitions together.

A wait begins with a rejection. It has all further rejections with the same cause, and ends when the cause
changes or the job passes the stage of the cause. So its length is known, however seldom a program repeats
itself. Of steps that are alike, the last stands alone and all before it are one step. So the length of a
story depends on how many different things happened, and not on how often.
"""

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass, field

from ganger.domain.findings.finding import Finding, Stage
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.queries.past.admissions import Turn
from ganger.queries.story.runs import Run
from ganger.store.chain import StoredEvent


@dataclass(eq=False)
class Step:
    """`runs` that are told as one, and the `repeats` of this step. Only a wait has a `stage` and an `end`."""

    key: Hashable
    runs: list[Run]
    stage: Stage | None = None
    end: StoredEvent | None = None
    repeats: list["Step"] = field(default_factory=list)

    @property
    def first(self) -> StoredEvent:
        return self.runs[0].first

    @property
    def told(self) -> Run:
        """The run whose words stand for all: those of a scheduler or a queue, if there are any."""
        return next((run for run in self.runs if run.is_refusal), self.runs[0])


def steps_of(runs: Iterable[Run], cause_of: Callable[[Run], Finding | None]) -> list[Step]:
    """The steps of a job, a group or a Pod, oldest first. `cause_of` finds what blocks it at a rejection."""
    steps: list[Step] = []
    wait: Step | None = None
    pending: set[str] = set()
    for run in runs:
        _follow_pods(pending, run)
        if wait is not None and _has_passed(wait.stage, run, bool(pending)):
            wait.end, wait = run.first, None
        if run.is_bookkeeping or (wait is not None and isinstance(run.payloads[0], ev.PodGroupAdded)):
            continue
        before = next((step for step in reversed(steps) if step.stage is None), None)
        if before is not None and _follows_from(before.told, run):
            continue
        if steps and _only_announces(steps[-1], run):
            steps.pop()
        cause = cause_of(run) if run.is_rejection and run.turn not in (Turn.EVICTED, Turn.ENDED) else None
        if cause is None and not run.is_refusal:
            steps.append(Step(run.likeness, [run]))
            continue
        key = run.likeness if cause is None else (cause.code, cause.resource)
        if wait is not None and cause is not None and wait.key != key and _is_just_before(wait, run):
            steps.remove(wait)  # programs take a moment to agree on the cause
            wait = steps[-1] if steps and steps[-1].end is wait.first else None
        if wait is not None and (wait.key == key or cause is None):
            wait.runs.append(run)
            wait.end = None
            continue
        if wait is not None:
            wait.end = run.first
        wait = Step(key, [run], Stage.SCHEDULING if cause is None else cause.stage)
        steps.append(wait)
    return _without_repetitions(steps)


def _follow_pods(pending: set[str], run: Run) -> None:
    for payload in run.payloads:
        match payload:
            case ev.PodAdded(node=None):
                pending.add(payload.key)
            case ev.PodBound() | ev.PodPlaced() | ev.PodAssumed():
                pending.discard(payload.pod)
            case ev.PodDeleted():
                pending.discard(payload.key)
            case _:
                pass


def _follows_from(before: Run, run: Run) -> bool:
    """Whether `run` only carries out the admission or the eviction `before` it."""
    if before.turn is Turn.EVICTED:
        return isinstance(run.payloads[0], ev.PodDeleted) or (run.turn is Turn.EVICTED and not run.preemptors)
    return before.turn is Turn.ADMITTED and run.turn is Turn.RESUMED


def _only_announces(before: Step, run: Run) -> bool:
    """Whether `run` says better what was said just `before`: that the job is evicted, or has succeeded."""
    if run.turn is Turn.EVICTED:
        return before.stage is not None and _is_just_before(before, run)
    return run.turn is Turn.ENDED and not run.is_rejection and before.key == ("PodUpdated", "Succeeded")


def _is_just_before(step: Step, run: Run) -> bool:
    return run.first.at - step.first.at < SECOND


def _has_passed(stage: Stage | None, run: Run, has_pending: bool) -> bool:
    """Whether `run` ends a wait at `stage`."""
    is_early = stage in (Stage.CONTROLLER, Stage.QUEUE)
    match run.payloads[0]:
        case ev.GroupAttempted(outcome=outcome):
            return outcome == "scheduled"
        case ev.PodBound() | ev.PodPlaced():
            return stage is not Stage.STARTUP and not (has_pending and stage is Stage.SCHEDULING)
        case ev.PodAdded():
            return stage in (Stage.CONTROLLER, Stage.CREATION)
        case ev.PodDeleted():
            return not (is_early or has_pending or stage is Stage.CREATION)
        case ev.PodGroupDeleted():
            return True
        case ev.VerdictObserved(status="True", condition=condition):
            return is_early and condition != "DisruptionTarget"
        case _ if run.turn is Turn.RECOVERED:
            return stage is Stage.STARTUP
        case _:
            is_released = is_early and run.turn in (Turn.ADMITTED, Turn.RESUMED)
            return is_released or run.turn in (Turn.EVICTED, Turn.ENDED)


def _without_repetitions(steps: Sequence[Step]) -> list[Step]:
    last = {step.key: step for step in steps}
    earliest: dict[Hashable, Step] = {}
    kept = []
    for step in steps:
        first = earliest.setdefault(step.key, step)
        if step is first or (step is last[step.key] and not step.told.is_routine):
            kept.append(step)
        else:
            first.repeats.append(step)
    return kept
