"""Puts a step of a story into words: what happened, how long it took, and what ended it."""

from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from ganger.audit.story.event_runs import EventRun
from ganger.audit.story.items import StoryItem
from ganger.audit.story.past_job import MAX_MOMENTS, PastJob, first_blocking_finding
from ganger.audit.story.rivals import Rivals
from ganger.audit.story.steps import (
    CHOSEN,
    GOT_ROOM,
    GREW,
    OTHER_CAUSE,
    PASSED,
    STARTED,
    StoryStep,
    UnrefusedWait,
    key_of_cause,
)
from ganger.audit.story.stop_rows import stop_lines
from ganger.audit.story.wait_ends import (
    LONGEST_REACTION_US,
    STALE_REFUSAL_US,
    EndedWait,
    operations_that_ended,
)
from ganger.domain.findings.changes import Operation
from ganger.domain.findings.codes import Code, Trait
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
from ganger.store.chain import StoredEvent
from ganger.why.answer.shown_changes import (
    change_lines,
    describe_search_limits,
    render_changes,
    render_operation,
)

_LONGEST_QUOTE: Final = 150
"""Characters of another program's words in a row. Longer ones are only in the details."""

_TOGETHER_US: Final = 10 * SECOND
"""Jobs that free capacity within this time end a wait together."""


class _ItemText(NamedTuple):
    """What an item says. `findings` is None for a step that has no cause to explain."""

    lines: list[str]
    findings: list[Finding] | None
    details: str = ""


def build_story_item(
    step: StoryStep, life: ObjectLife, past: PastJob, audience: Audience, on_rivals: Callable[[Rivals], None]
) -> StoryItem:
    writer = _ItemWriter(step, life, past, audience)
    text = writer.describe_events() if step.stage is None else writer.describe_wait(on_rivals)
    return writer.build_item(text)


class _ItemWriter:
    """Words a step together with its repeats. `_shown` is the run that stands for all their events."""

    def __init__(self, step: StoryStep, life: ObjectLife, past: PastJob, audience: Audience) -> None:
        self._step = step
        self._life = life
        self._past = past
        self._audience = audience
        self._rounds = [step, *step.repeats]
        self._runs = [run for each in self._rounds for run in each.runs]
        self._shown = self._runs[0].merged_with(self._runs[1:]) if step.stage is None else step.main_run
        self._time = (past.is_snapshot and _creation_time(step)) or step.first_event.at
        words = self._shown.describe(past.excerpt.ref.subject, audience.sees)
        self._words = past.titles.replace_kinds_in(words, audience.namespace, audience.sees)

    def describe_events(self) -> _ItemText:
        """Describe a step that is no wait, and the waits without a rejection that follow it."""
        repetition = _repetition_clause(self._shown, self._runs, len(self._rounds))
        lines = [self._words + repetition, *self._stop_lines()]
        findings = self._past.findings_of_step(self._step) if self._needs_cause() else None
        unrefused = [wait for each in self._rounds for wait in each.unrefused]
        if not unrefused:
            return _ItemText(lines, findings)
        clauses, wait_findings = _describe_waits_without_refusal(unrefused, self._past, self._audience)
        return _ItemText([*lines, *clauses, *self._blame_lines()], findings or wait_findings)

    def describe_wait(self, on_rivals: Callable[[Rivals], None]) -> _ItemText:
        findings = self._past.findings_of_wait(self._step)
        cause = first_blocking_finding(findings)
        rivals = self._find_rivals(cause)
        on_rivals(rivals)
        waited, *facts = self._wait_lines(cause, rivals)
        named_jobs = [self._audience.render(each) for each in rivals.clauses_naming_jobs()]
        lines = [waited, *self._stop_lines(), *self._blame_lines(), *facts]
        return _ItemText(lines, findings, details=_join_clauses(self._words, named_jobs))

    def build_item(self, text: _ItemText) -> StoryItem:
        first_line, *further_lines = text.lines
        findings = tuple(render_finding(each, self._audience) for each in text.findings or ())
        return StoryItem(
            position=self._step.first_event.position,
            time=rfc3339_micro(self._time),
            type=self._shown.first.type,
            count=sum(len(run.payloads) for run in self._runs),
            text=_join_clauses(first_line, further_lines),
            lines=tuple(text.lines) if further_lines else UNSET,
            uid=self._life.uid,
            message=self._message_about_nodes(),
            details=text.details or UNSET,
            findings=UNSET if text.findings is None else findings,
        )

    def _needs_cause(self) -> bool:
        """Return True for a failure before the job's end. A stop has its cause in its own line."""
        shown = self._shown
        if self._step.is_late or shown.lifecycle_change is LifecycleChange.EVICTED:
            return False
        return shown.is_blocking_event and not _reports_stopped_pod(shown, self._past.stops_of(self._life))

    def _find_rivals(self, cause: Finding | None) -> Rivals:
        """Return the jobs in the way. If the cause is another, return only what may explain a start."""
        are_in_the_way = cause is not None and _may_wait_for_other_jobs(cause)
        if not are_in_the_way and self._step.ending not in (STARTED, CHOSEN, GREW):
            return Rivals()
        rivals = Rivals(is_cut_off=len(self._rounds) > MAX_MOMENTS)
        for wait in self._rounds[:MAX_MOMENTS]:
            rivals.merge(self._past.rivals_during(wait, self._life))
        return rivals if are_in_the_way else Rivals(releases=rivals.releases, nodes=rivals.nodes)

    def _describe_cause(self, cause: Finding | None) -> str:
        """Return another program's words if they are short, and else the summary of the cause."""
        is_short_quote = not self._step.attempt_count and len(self._words) <= _LONGEST_QUOTE
        if is_short_quote or cause is None or not cause.summary:
            return self._words
        return ": ".join(filter(None, (self._shown.refusal_reason, self._audience.render(cause.summary))))

    def _wait_lines(self, cause: Finding | None, rivals: Rivals) -> list[str]:
        """Return `waited 6m49s: CAUSE` and further facts, for one wait or for several that are alike."""
        at_least = "at least " if self._past.may_have_begun_earlier(self._step) else ""
        waited = self._describe_length(at_least)
        attempts = sum(self._past.failed_attempts_in(wait, self._life) for wait in self._rounds)
        words = self._describe_cause(cause)
        lines = [f"{waited}: {words}" if waited else words]
        if attempts:
            lines.append(at_least + count_noun(attempts, "failed attempt"))
        lines += map(self._audience.render, rivals.summary_clauses())
        if self._step.end is not None and not self._step.repeats and (waited or attempts):
            lines.append(self._describe_end(self._step.end, cause, rivals))
        return lines

    def _describe_end(self, end: StoredEvent, cause: Finding | None, rivals: Rivals) -> str:
        """Say what ended the wait: a change, or else the jobs that freed capacity."""
        ending = self._step.ending
        reason = ""
        if cause is not None and ending in (*PASSED, OTHER_CAUSE):
            wait = EndedWait(
                cause, self._step.first_event, self._step.last_refusal.at, end, has_passed=ending in PASSED
            )
            reason = _describe_operations(
                operations_that_ended(wait, self._past, rivals.nodes), self._audience
            )
        if not reason and (ending in GOT_ROOM or (ending == OTHER_CAUSE and self._has_quota_at(end))):
            reason = self._audience.render(_describe_releases(self._step, end, rivals))
        return f"{ending} after {reason}" if reason else f"then {ending}"

    def _has_quota_at(self, end: StoredEvent) -> bool:
        """Whether the quota is free at the end of a wait, so that Kueue only has to admit the job."""
        if self._step.stage is not Stage.QUEUE:
            return False
        return any(each.code == Code.QUEUE_HAS_QUOTA for each in self._past.findings_at(end.position))

    def _describe_length(self, at_least: str) -> str:
        waits = self._rounds
        ends = [self._past.excerpt.end_time if wait.end is None else wait.end.at for wait in waits]
        length = sum(end - wait.first_event.at for end, wait in zip(ends, waits, strict=True))
        if self._step.repeats:
            return f"waited {len(waits)} times until {rfc3339(ends[-1])}, {format_two_units(length)} in all"
        return _waited_clause(length, has_ended=self._step.end is not None, at_least=at_least)

    def _stop_lines(self) -> Iterator[str]:
        stops = self._past.stops_of_step(self._step, self._life)
        return stop_lines(stops, self._shown, self._time, self._audience)

    def _blame_lines(self) -> Iterator[str]:
        blame = self._past.blame_of_step(self._step, self._life)
        for line in change_lines(render_changes(blame, self._audience)):
            yield "changed " + line.describe(lambda time: f"at {truncate_to_seconds(time)}")
        if blame.limits:
            yield describe_search_limits(blame.limits)

    def _message_about_nodes(self) -> str | UnsetType:
        attempt = self._shown.found
        return attempt.shapes[0].message if attempt and attempt.shapes else UNSET


def _reports_stopped_pod(run: EventRun, stops: JobStops) -> bool:
    """Return True for the status of a Pod that failed in a stop, whose line already gives the cause."""
    name = run.objects[0][0].rpartition("/")[2]
    return run.reports_failed_pod and any(name in stop.pods for stop in stops.stops)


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
    if cause.has(Trait.BEHIND_OTHERS):
        return False  # the job ahead of it lacks the resources, and the cause names that job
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
        elif cause is not None and cause.needs_change and last.end is not None:
            ended = EndedWait(cause, last.since, last.since.at, last.end, has_passed=False)
            if reason := _describe_operations(operations_that_ended(ended, past), audience):
                clauses.append(f"that wait ended after {reason}")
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


def _waited_clause(length: int, *, has_ended: bool, at_least: str = "") -> str:
    verb = f"waited {at_least}" if has_ended else "has waited at least "
    return verb + format_two_units(length) if length >= SECOND else ""


def _join_clauses(words: str, clauses: list[str]) -> str:
    return "; ".join((words.removesuffix("."), *clauses)) if clauses else words


def _describe_operations(operations: list[Operation], audience: Audience) -> str:
    return " and ".join(dict.fromkeys(render_operation(each, audience).summary for each in operations))


def _describe_releases(wait: StoryStep, end: StoredEvent, rivals: Rivals) -> Phrase:
    """Name the jobs that freed capacity after the last rejection, or just before a stale rejection."""
    refusal = wait.last_refusal
    releases = [each for each in rivals.releases if each.position > refusal.position]
    if not wait.attempt_count:
        if not releases:
            releases = [each for each in rivals.releases if end.at - each.at <= STALE_REFUSAL_US]
        newest = max((each.at for each in releases), default=0)
        if end.at - newest > LONGEST_REACTION_US:
            return ()
        releases = [each for each in releases if newest - each.at <= _TOGETHER_US]
    amounts = Counter[str]()
    for each in releases:
        amounts[each.job] += each.amount
    if not amounts:
        return ()
    more = f" and {len(amounts) - 1} more" if len(amounts) > 1 else ""
    freed = "quota" if wait.stage is Stage.QUEUE else "room"
    return Ref.parse(amounts.most_common(1)[0][0]), f"{more} freed {freed}"
