"""The first line of a story: how the job stands at the end, and why it waits or has failed."""

from typing import Final

from ganger.audit.story.event_runs import EventRun
from ganger.audit.story.past_job import PastJob, first_blocking_finding
from ganger.audit.story.steps import final_event
from ganger.domain.kube.phrase import Audience, Phrase
from ganger.history.lives import ObjectLife
from ganger.interpreting.describing.stop_words import describe_stop_as_cause
from ganger.interpreting.findings.finding import Outlook
from ganger.interpreting.workloads.lives.ending import LifeState

_WORDS: Final = {
    LifeState.RUNNING: "is running",
    LifeState.SUSPENDED: "is suspended",
    LifeState.SUCCEEDED: "succeeded",
    LifeState.DELETED: "was deleted",
    LifeState.UNKNOWN: "is not running",
}


def describe_standing(past: PastJob, life: ObjectLife, audience: Audience) -> str:
    """Return the words that follow the job's name, such as `is waiting: CAUSE`."""
    state = past.periods_of(life).state
    if state is LifeState.WAITING:
        findings, outlook = past.present_findings
        cause = first_blocking_finding(findings)
        summary = None if cause is None else cause.summary
        return _with_cause("cannot start" if outlook is Outlook.STUCK else "is waiting", summary, audience)
    if state is LifeState.FAILED:
        runs, _ = past.runs_and_steps_of(life)
        end = final_event(runs, life.deletion)
        last_run = next((run for run in runs if run.first == end != life.deletion), None)
        return _with_cause("failed", _cause_of_failure(past, life, last_run), audience)
    return _WORDS[state]


def _with_cause(words: str, cause: Phrase | None, audience: Audience) -> str:
    return f"{words}: {audience.render(cause)}" if cause else words


def _cause_of_failure(past: PastJob, life: ObjectLife, last_run: EventRun | None) -> Phrase | None:
    if last_run is not None and (cause := first_blocking_finding(past.findings_at(last_run.settled))):
        return cause.summary
    stops = past.stops_of(life).stops
    return describe_stop_as_cause(stops[-1]) if stops else None
