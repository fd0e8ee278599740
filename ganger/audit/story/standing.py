"""The first line of a story: how the job stands at the end, and the cause that matters most."""

from collections.abc import Hashable, Iterable
from typing import Final, NamedTuple

from ganger.audit.periods.examination import key_of_cause
from ganger.audit.story.event_runs import PAUSE_US, EventRun
from ganger.audit.story.past_job import MAX_MOMENTS, PastJob, first_blocking_finding
from ganger.audit.story.steps import StoryStep, final_event
from ganger.domain.kube.ages import format_two_units
from ganger.domain.kube.phrase import Audience, Phrase
from ganger.domain.kube.times import SECOND
from ganger.history.lives import ObjectLife
from ganger.interpreting.describing.stop_words import describe_stop_as_cause
from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.lives.runs import length_of

CAUSE_THEN: Final = "Cause at the time"
"""Introduces the cause of a wait that is over, since a cause is worded in the present tense."""

_WORDS: Final = {
    LifeState.RUNNING: "is running",
    LifeState.SUSPENDED: "is suspended",
    LifeState.SUCCEEDED: "succeeded",
    LifeState.DELETED: "was deleted",
    LifeState.UNKNOWN: "is not running",
}


def describe_standing(past: PastJob, life: ObjectLife, audience: Audience) -> str:
    """Return the words that follow the job's name, such as `is waiting: CAUSE`."""
    whole = past.job_life(life)
    if whole.state is LifeState.WAITING:
        cause, is_stuck = past.present_cause()
        summary = None if cause is None else cause.summary
        return _with_cause("cannot start" if is_stuck else "is waiting", summary, audience)
    runs, steps = past.runs_and_steps_of(life, past.excerpt.position_before_start)
    if whole.state is LifeState.FAILED:
        end = final_event(runs, life.deletion)
        last_run = next((run for run in runs if run.first == end != life.deletion), None)
        return _with_cause("failed", _cause_of_failure(past, life, last_run), audience)
    waited = length_of((each for each in whole.periods if each.is_wait), past.excerpt.end_time)
    return ". ".join(
        filter(None, (_WORDS[whole.state], _describe_longest_wait(past, steps, waited, audience)))
    )


def _with_cause(words: str, cause: Phrase | None, audience: Audience) -> str:
    return f"{words}: {audience.render(cause)}" if cause else words


def _cause_of_failure(past: PastJob, life: ObjectLife, last_run: EventRun | None) -> Phrase | None:
    if last_run is not None and (cause := first_blocking_finding(past.findings_at(last_run.settled))):
        return cause.summary
    stops = past.stops_of(life).stops
    return describe_stop_as_cause(stops[-1]) if stops else None


class _EndedWait(NamedTuple):
    length: int
    cause: Finding
    may_be_longer: bool = False


def _describe_longest_wait(past: PastJob, steps: list[StoryStep], waited: int, audience: Audience) -> str:
    """`waited` is the whole wait of the job. Only a gap of the record makes a part of it seem longer."""
    longest = None
    rounds = [each for step in steps for each in (step, *step.repeats)]
    for step in sorted(rounds, key=_length_in, reverse=True):
        if _length_in(step) < (SECOND if longest is None else longest.length):
            break
        for wait in _ended_waits_in(past, step):
            if SECOND <= wait.length <= waited + PAUSE_US and (
                longest is None or wait.length > longest.length
            ):
                longest = wait
    if longest is None:
        return ""
    length = ("at least " if longest.may_be_longer else "") + format_two_units(longest.length)
    return f"Its longest wait lasted {length}. {CAUSE_THEN}: {audience.render(longest.cause.summary)}"


def _length_in(step: StoryStep) -> int:
    if step.end is not None:
        return step.end.at - step.first_event.at
    return sum(each.end.at - each.since.at for each in step.unrefused if each.end is not None)


def _ended_waits_in(past: PastJob, step: StoryStep) -> Iterable[_EndedWait]:
    """Return the waits of a step as its row has them: those without a rejection are added up by cause."""
    if step.stage is not None:
        cause = first_blocking_finding(past.shown_findings_of(step))
        return [_EndedWait(_length_in(step), cause, past.may_have_begun_earlier(step))] if cause else []
    by_cause: dict[Hashable, _EndedWait] = {}
    for wait in step.unrefused[:MAX_MOMENTS]:
        if wait.end is not None and (middle := past.cause_in_middle_of(wait)) is not None:
            key = key_of_cause(middle.cause)
            earlier = by_cause[key].length if key in by_cause else 0
            length = earlier + wait.end.at - wait.since.at
            by_cause[key] = _EndedWait(length, middle.cause, len(step.unrefused) > MAX_MOMENTS)
    return by_cause.values()
