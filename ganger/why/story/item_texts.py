"""Puts a step of a story into words: what happened, how long it took, and what ended it."""

from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from typing import Final

import msgspec
from msgspec import UNSET

from ganger.domain.findings.changes import Blame
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.domain.findings.phrase import Audience, Phrase, Ref
from ganger.domain.findings.shown import render_finding
from ganger.domain.findings.stops import JobStops
from ganger.domain.kube.ages import format_two_units
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339, rfc3339_micro, truncate_to_seconds
from ganger.domain.kube.wording import count_noun
from ganger.domain.log import events as ev
from ganger.history.lives import ObjectLife
from ganger.history.read_object_changes import LifecycleChange
from ganger.why.answer.shown_changes import change_lines, describe_search_limits, render_changes
from ganger.why.story.event_runs import EventRun
from ganger.why.story.items import StoryItem
from ganger.why.story.past_job import MAX_MOMENTS, PastJob, first_blocking_finding
from ganger.why.story.rivals import Rivals
from ganger.why.story.steps import ADMITTED, CHOSEN, GREW, STARTED, StoryStep, UnrefusedWait, key_of_cause
from ganger.why.story.stop_rows import stop_lines

_LONGEST_QUOTE: Final = 150
"""Characters of another program's words in a row. Longer ones are only in the details."""

_TOGETHER_US: Final = 10 * SECOND

_LONGEST_REACTION_US: Final = 300 * SECOND
"""Changes within the first time end a wait together. Another scheduler retries a Pod within the second."""


def build_story_item(
    step: StoryStep, life: ObjectLife, past: PastJob, audience: Audience, on_rivals: Callable[[Rivals], None]
) -> StoryItem:
    times, subject = [step, *step.repeats], past.excerpt.ref.subject
    runs = [run for each in times for run in each.runs]
    shown = step.main_run if step.stage is not None else runs[0].merged_with(runs[1:])
    words = past.titles.replace_kinds_in(
        shown.describe(subject, audience.sees), audience.namespace, audience.sees
    )
    time = (past.is_snapshot and _creation_time(step)) or step.first_event.at
    stops = list(stop_lines(past.stops_of_step(step, life), shown, time, audience))
    is_stop = shown.lifecycle_change is LifecycleChange.EVICTED or _reports_stopped_pod(
        shown, past.stops_of(life)
    )
    has_findings = step.stage is not None or (shown.is_blocking_event and not is_stop and not step.is_late)
    findings, details = past.findings_of_step(step) if has_findings else None, ""
    if step.stage is not None:
        cause, rivals = first_blocking_finding(findings or []), Rivals(is_cut_off=len(times) > MAX_MOMENTS)
        are_in_the_way = cause is not None and _may_wait_for_other_jobs(cause)
        for wait in times[:MAX_MOMENTS] if are_in_the_way or step.ending in (STARTED, CHOSEN, GREW) else ():
            rivals.merge(past.rivals_during(wait))
        rivals = rivals if are_in_the_way else Rivals(changes=rivals.changes)
        on_rivals(rivals)
        details = _join_clauses(words, [audience.render(each) for each in rivals.clauses_naming_jobs()])
        if cause is not None and cause.summary and (step.attempt_count or len(words) > _LONGEST_QUOTE):
            words = ": ".join(filter(None, (shown.refusal_reason, audience.render(cause.summary))))
        waited, *facts = _wait_lines(times, words, rivals, past, audience)
        lines = [waited, *stops, *_blame_lines(past.blame_of_step(step, life), audience), *facts]
    else:
        lines = [words + _repetition_clause(shown, runs, len(times)), *stops]
        if unrefused := [wait for each in times for wait in each.unrefused]:
            clauses, main = _describe_waits_without_refusal(unrefused, past, audience)
            lines, findings = [*lines, *clauses], findings or main
            lines += _blame_lines(past.blame_of_step(step, life), audience)
    return StoryItem(
        position=step.first_event.position,
        time=rfc3339_micro(time),
        type=shown.first.type,
        count=sum(len(run.payloads) for run in runs),
        text=_join_clauses(lines[0], lines[1:]),
        lines=tuple(lines) if lines[1:] else UNSET,
        uid=life.uid,
        message=shown.found.shapes[0].message
        if step.attempt_count and shown.found and shown.found.shapes
        else UNSET,
        details=details or UNSET,
        findings=UNSET if findings is None else tuple(render_finding(each, audience) for each in findings),
    )


def _reports_stopped_pod(run: EventRun, stops: JobStops) -> bool:
    """Return True for the status of a Pod that failed in a stop, whose line already gives the cause."""
    name = run.objects[0][0].rpartition("/")[2]
    return run.reports_failed_pod and any(name in stop.pods for stop in stops.stops)


def _blame_lines(blame: Blame, audience: Audience) -> Iterator[str]:
    for line in change_lines(render_changes(blame.changes, audience)):
        yield "changed " + line.describe(lambda time: f"at {truncate_to_seconds(time)}")
    if blame.limits:
        yield describe_search_limits(blame.limits)


def _creation_time(step: StoryStep) -> int | None:
    """Return the earliest `creationTimestamp` of the objects that a step adds; None if it adds none."""
    added = (
        each
        for each in step.runs[0].payloads
        if isinstance(each, ev.Added | ev.PodAdded)
        or (isinstance(each, ev.ObjectObserved) and step.stage is None and not step.runs[0].lifecycle_change)
    )
    stamps = (msgspec.json.decode(each.object)["metadata"].get("creationTimestamp") for each in added)
    return min(map(parse_rfc3339, filter(None, stamps)), default=None)


def _may_wait_for_other_jobs(cause: Finding) -> bool:
    is_in_line = cause.status is Effect.WAITS and cause.stage in (Stage.QUEUE, Stage.SCHEDULING)
    return cause.is_contention or cause.is_unmodelled or is_in_line


def _describe_waits_without_refusal(
    waits: list[UnrefusedWait], past: PastJob, audience: Audience
) -> tuple[list[str], list[Finding]]:
    """Describe waits in which nothing rejected the job: one clause per cause.

    Also returns the findings of the final wait, or else of the longest.
    """
    by_cause: dict[Hashable, list[tuple[UnrefusedWait, list[Finding]]]] = {}
    findings: list[Finding] = []
    for number, wait in enumerate(waits):
        if number < MAX_MOMENTS or wait is waits[-1]:
            findings = past.earliest_unpruned_findings(past.middle_position(wait), wait.end)
        cause = first_blocking_finding(findings)
        by_cause.setdefault(cause and key_of_cause(cause), []).append((wait, findings))

    def duration_us(wait: UnrefusedWait) -> int:
        return (past.excerpt.end_time if wait.end is None else wait.end.at) - wait.since.at

    clauses = []
    for alike in by_cause.values():
        last, findings = alike[-1]
        waited = (
            _waited_clause(sum(duration_us(wait) for wait, _ in alike), has_ended=last.end is not None)
            or "not started"
        )
        cause = first_blocking_finding(findings)
        clauses.append(f"{waited}: {audience.render(cause.summary)}" if cause and cause.summary else waited)
        if (
            cause
            and cause.code == Code.SCHEDULING_GATES
            and last.end
            and last.end.type == ev.PodUpdated.__name__
            and not last.is_last
        ):
            clauses.append("then the gates were removed")
    every = [each for alike in by_cause.values() for each in alike]
    return clauses, max(
        every, key=lambda each: (each[0].is_last, duration_us(each[0]), each[0].since.position)
    )[1]


def _repetition_clause(merged: EventRun, runs: list[EventRun], rounds: int) -> str:
    """Return a suffix on how often or how long events repeated, such as ` (in 3 rounds over 2m5s)`."""
    length = merged.last.at - merged.first.at
    if merged.is_described_by_count and len(set(merged.objects)) > 1:
        spans = [f"in {rounds} rounds"] * (rounds > 1)
        spans += [f"over {format_two_units(length)}"] * (len(runs) > 1 and length >= SECOND)
        return f" ({' '.join(spans)})" if spans else ""
    times = max(Counter(each for run in runs for each in set(run.objects)).values())
    if times == 1:
        return ""
    return f" ({count_noun(times - 1, 'more time')} until {rfc3339(runs[-1].first.at)})"


def _wait_lines(
    waits: list[StoryStep], cause: str, rivals: Rivals, past: PastJob, audience: Audience
) -> list[str]:
    """Return `waited 6m49s: CAUSE` and further facts, for one wait or for several that are alike."""
    at_least = "at least " if past.may_have_begun_earlier(waits[0]) else ""
    ends = [past.excerpt.end_time if wait.end is None else wait.end.at for wait in waits]
    length = sum(end - wait.first_event.at for end, wait in zip(ends, waits, strict=True))
    attempts = sum(wait.attempt_count for wait in waits)
    clauses = [at_least + count_noun(attempts, "failed attempt")] if attempts else []
    clauses += map(audience.render, rivals.summary_clauses())
    if len(waits) > 1:
        waited = f"waited {len(waits)} times until {rfc3339(ends[-1])}, {format_two_units(length)} in all"
    elif (
        waited := _waited_clause(length, has_ended=waits[0].end is not None, at_least=at_least)
    ) or attempts:
        clauses += map(audience.render, _describe_wait_end(waits[0], rivals))
    return [f"{waited}: {cause}" if waited else cause, *clauses]


def _waited_clause(length: int, *, has_ended: bool, at_least: str = "") -> str:
    verb = f"waited {at_least}" if has_ended else "has waited at least "
    return verb + format_two_units(length) if length >= SECOND else ""


def _join_clauses(words: str, clauses: list[str]) -> str:
    return "; ".join((words.removesuffix("."), *clauses)) if clauses else words


def _describe_wait_end(wait: StoryStep, rivals: Rivals) -> Iterator[Phrase]:
    """Yield a phrase on what ended the wait; for a start, with the changes since the last rejection."""
    if wait.end is None:
        return
    refused = max(run.last for run in wait.runs).position
    changes = [each for each in rivals.changes if each.position > refused]
    newest = max((each.at for each in changes), default=0)
    is_related = wait.attempt_count or wait.end.at - newest <= _LONGEST_REACTION_US
    if wait.ending not in (STARTED, CHOSEN, GREW, ADMITTED) or not changes or not is_related:
        yield (f"then {wait.ending}",)
        return
    amounts: dict[str, Counter[str]] = {}
    for each in changes:
        if wait.attempt_count or newest - each.at <= _TOGETHER_US:
            amounts.setdefault(each.what, Counter())[each.subject] += each.amount
    parts: list[str | Ref] = []
    for what, subjects in amounts.items():
        more = f" and {len(subjects) - 1} more" if len(subjects) > 1 else ""
        verb = what.replace("was ", "were ") if more else what
        parts += (" and " if parts else " after ", Ref.parse(subjects.most_common(1)[0][0]), f"{more} {verb}")
    yield wait.ending, *parts
