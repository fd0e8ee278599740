"""The first line of a story: how the job stands at the end, and the cause that matters most."""

from typing import Final

from ganger.audit.story.event_runs import EventRun
from ganger.audit.story.past_job import PastJob, first_blocking_finding
from ganger.audit.story.steps import StoryStep, UnrefusedWait, final_event
from ganger.domain.kube.ages import format_two_units
from ganger.domain.kube.phrase import Audience, Phrase
from ganger.domain.kube.times import SECOND
from ganger.history.lives import ObjectLife
from ganger.interpreting.describing.stop_words import describe_stop_as_cause
from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.workloads.lives.runs import Activity

CAUSE_THEN: Final = "Cause at the time"
"""Introduces the cause of a wait that is over, since a cause is worded in the present tense."""

_FAILED: Final = "failed"
_SUCCEEDED: Final = "succeeded"


def describe_standing(past: PastJob, life: ObjectLife, audience: Audience) -> str:
    """Return the words that follow the job's name, such as `is waiting: CAUSE`."""
    runs, steps = past.runs_and_steps_of(life, past.excerpt.position_before_start)
    end = final_event(runs, life.deletion)
    last_run = next((run for run in runs if run.first == end), None)
    periods = past.job_life(life).periods
    is_over = end is not None or life.deletion is not None or not periods
    if not is_over and periods[-1].is_wait:
        cause, is_stuck = past.present_cause()
        return _with_cause("cannot start" if is_stuck else "is waiting", cause and cause.summary, audience)
    activity = Activity.IDLE if is_over else periods[-1].activity
    if activity is Activity.RUNS:
        standing = "is running"
    elif activity is Activity.SUSPENDED:
        standing = "is suspended"
    else:
        standing = _describe_end(past, life, last_run)
    if standing == _FAILED:
        return _with_cause(standing, _cause_of_failure(past, life, last_run), audience)
    return ". ".join(filter(None, (standing, _describe_longest_wait(past, steps, audience))))


def _with_cause(words: str, cause: Phrase | None, audience: Audience) -> str:
    return f"{words}: {audience.render(cause)}" if cause else words


def _describe_end(past: PastJob, life: ObjectLife, last_run: EventRun | None) -> str:
    """A job reports its own end. That of a group or a Pod shows only in the phases of its Pods."""
    if last_run is not None and last_run.first != life.deletion:
        return _FAILED if last_run.is_blocking_event else _SUCCEEDED if last_run.is_success else "finished"
    phases = {pod.phase for pod in past.followed(life).pods}
    if phases == {"Succeeded"}:
        return _SUCCEEDED
    if life.deletion is not None:
        return "was deleted"
    return _FAILED if phases == {"Failed"} and past.excerpt.kind is not None else "is not running"


def _cause_of_failure(past: PastJob, life: ObjectLife, last_run: EventRun | None) -> Phrase | None:
    if last_run is not None and (cause := first_blocking_finding(past.findings_at(last_run.settled))):
        return cause.summary
    stops = past.stops_of(life).stops
    return describe_stop_as_cause(stops[-1]) if stops else None


def _describe_longest_wait(past: PastJob, steps: list[StoryStep], audience: Audience) -> str:
    rounds = [each for step in steps for each in (step, *step.repeats)]
    waits: list[StoryStep | UnrefusedWait] = [each for each in rounds if each.stage is not None]
    waits += (wait for each in rounds for wait in each.unrefused)

    def length(wait: StoryStep | UnrefusedWait) -> int:
        begin = wait.first_event if isinstance(wait, StoryStep) else wait.since
        return 0 if wait.end is None else wait.end.at - begin.at

    longest = max(waits, key=length, default=None)
    if longest is None or length(longest) < SECOND or (cause := _cause_of_wait(past, longest)) is None:
        return ""
    at_least = "at least " if isinstance(longest, StoryStep) and past.may_have_begun_earlier(longest) else ""
    lasted = f"Its longest wait lasted {at_least}{format_two_units(length(longest))}"
    return f"{lasted}. {CAUSE_THEN}: {audience.render(cause.summary)}"


def _cause_of_wait(past: PastJob, wait: StoryStep | UnrefusedWait) -> Finding | None:
    if isinstance(wait, StoryStep):
        return first_blocking_finding(past.shown_findings_of(wait))
    middle = past.cause_in_middle_of(wait)
    return None if middle is None else middle.cause
