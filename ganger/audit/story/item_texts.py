"""Puts a step of a story into words: what happened, or the waits that it has."""

from collections import Counter
from collections.abc import Hashable, Iterator
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from ganger.audit.story.blocker_texts import name_blockers
from ganger.audit.story.event_runs import EventRun
from ganger.audit.story.items import LineKind, StoryItem, StoryLine
from ganger.audit.story.past_job import PastJob
from ganger.audit.story.steps import StoryStep
from ganger.audit.story.stop_rows import stop_lines
from ganger.audit.story.wait_texts import CAUSE_THEN, WaitWriter
from ganger.audit.story.waits import StoryWait
from ganger.domain import events as ev
from ganger.domain.kube.phrase import Audience
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339, rfc3339_micro, truncate_to_seconds
from ganger.domain.kube.wording import count_noun
from ganger.history.history import MAX_PAUSE_US
from ganger.history.lives import ObjectLife
from ganger.history.read_object_changes import LifecycleChange
from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.findings.shown import render_finding
from ganger.interpreting.findings.stops import JobStops
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.text.ages import format_two_units
from ganger.why.answer.shown_changes import ChangeLine, change_lines, describe_search_limits, render_changes

_LONGEST_QUOTE: Final = 150
"""Characters of another program's words in a row. Longer ones are only in the details."""


def type_of_step(step: StoryStep, past: PastJob) -> str:
    """Return the type of its main event. For a wait without one, that of the event with which it began."""
    if step.runs:
        return _main_run(step).first.type
    return next((each.type for each in past.excerpt.cluster.log.search_positions([step.position])), "")


def _main_run(step: StoryStep) -> EventRun:
    return next((run for run in step.runs if run.is_scheduler_or_queue_refusal), step.runs[0])


class ItemWriter:
    """Words a step together with its repeats. `_shown` is the run that stands for all their events."""

    def __init__(self, step: StoryStep, life: ObjectLife, past: PastJob, audience: Audience) -> None:
        self._step = step
        self._life = life
        self._past = past
        self._audience = audience
        self._runs = [run for each in step.rounds for run in each.runs]
        self._shown: EventRun | None = None
        self._words = ""
        self.changes: list[ChangeLine] = []
        """The changes of the cluster that the built item blames."""
        if step.runs:
            self._shown = _main_run(step) if step.wait else self._runs[0].merged_with(self._runs[1:])
            self._time = (past.is_snapshot and _creation_time(step)) or step.runs[0].first.at
            self._words = self._shown.describe(past.excerpt.ref.subject, audience)
        else:
            self._time = step.waits[0].period.since
        by_cause: dict[Hashable, list[StoryWait]] = {}
        for wait in step.waits:
            by_cause.setdefault((wait.key, wait.end is None), []).append(wait)
        self._writers = [WaitWriter(waits, past, audience) for waits in by_cause.values()]

    def build_item(self, summary: str) -> StoryItem:
        """`summary` is that of the story, which the item's `brief_wait` does not repeat."""
        lines = [*self._event_lines(), *(line for each in self._writers for line in self._wait_lines(each))]
        first_line, *further_lines = texts = [line.text for line in lines]
        findings = self._findings()
        return StoryItem(
            position=self._step.position,
            time=rfc3339_micro(self._time),
            type=type_of_step(self._step, self._past),
            count=sum(len(run.payloads) for run in self._runs),
            text=_join_clauses(first_line, further_lines),
            lines=tuple(texts) if further_lines else UNSET,
            kinds=tuple(line.kind for line in lines),
            reason=self._quoted_reason() or UNSET,
            brief_wait=self._brief_wait(summary) or UNSET,
            uid=self._life.uid,
            message=self._message_about_nodes(),
            details=self._details() or UNSET,
            findings=UNSET
            if findings is None
            else tuple(render_finding(each, self._audience) for each in findings),
        )

    def _quoted_reason(self) -> str:
        """The first line of a wait quotes its event only for lack of a cause."""
        if self._shown is None or (self._step.wait is not None and self._writers[0].cause):
            return ""
        return self._shown.described_reason(self._past.excerpt.ref.subject, self._audience.sees)

    def _event_lines(self) -> Iterator[StoryLine]:
        if self._shown is not None and self._step.wait is None:
            repetition = _repetition_clause(self._shown, self._runs, len(self._step.rounds))
            yield StoryLine(LineKind.EVENT, self._words + repetition)
            yield from self._stop_lines()

    def _wait_lines(self, writer: WaitWriter) -> Iterator[StoryLine]:
        wait = writer.waits[0]
        is_of_row = wait is self._step.wait
        times = (self._time, *(run.first.at for run in self._step.runs if not is_of_row))
        is_apart = all(abs(wait.period.since - at) > MAX_PAUSE_US for at in times)
        yield writer.opening_line(since=is_apart, words=self._words if is_of_row else "")
        if is_of_row:
            if writer.cause and not wait.has_attempts and 0 < len(self._words) <= _LONGEST_QUOTE:
                yield StoryLine(LineKind.QUOTE, self._words)
            yield from self._stop_lines()
        yield from self._blame_lines(wait)
        yield from writer.further_lines()

    def _brief_wait(self, summary: str) -> str:
        """Word the last wait without its length and its cause, as far as the summary has them."""
        if not (summary and self._writers) or self._life is not self._past.excerpt.object_lifetimes[-1]:
            return ""
        writer = self._writers[-1]
        wait, *repeats = writer.waits
        is_of_job = wait.kind is LineKind.WAIT and self._past.excerpt.ref.kind not in REPEATING_KINDS
        if repeats or not (is_of_job and writer.cause):
            return ""
        job = self._past.periods_of(self._life)
        is_only = job.length_of(PeriodActivity.WAITING) == self._past.length_of(wait) >= SECOND
        is_only &= writer.describe_length() in summary
        if wait.end is None and writer.cause in summary:
            return "has waited since then" if is_only else writer.describe_length() or "began to wait"
        return f"began to wait. {CAUSE_THEN}: {writer.cause}" if is_only else ""

    def _findings(self) -> list[Finding] | None:
        """Return those of the first wait, or of a failure. A stop has its cause in its own line."""
        shown = self._shown
        if self._writers:
            return self._past.findings_of_wait(self._writers[0].waits[0])
        if shown is None or self._step.is_late or shown.lifecycle_change is LifecycleChange.EVICTED:
            return None
        if not shown.is_blocking_event or _reports_stopped_pod(shown, self._past.stops_of(self._life)):
            return None
        return self._past.findings_at(self._step.runs[0].settled)

    def _details(self) -> str:
        """Return those of the first wait. The words of an event that is no rejection are no detail."""
        if not self._writers:
            return ""
        words = "" if self._step.wait is None else self._words
        named_jobs = map(self._audience.render, name_blockers(self._writers[0].blockers))
        first, *others = [*filter(None, (words, *named_jobs))] or [""]
        return _join_clauses(first, others)

    def _stop_lines(self) -> Iterator[StoryLine]:
        if self._shown is not None:
            stops = self._past.stops_of_step(self._step, self._life)
            for text in stop_lines(stops, self._shown, self._time, self._audience):
                yield StoryLine(LineKind.STOP, text)

    def _blame_lines(self, wait: StoryWait) -> Iterator[StoryLine]:
        blame = self._past.blame_of(wait)
        for line in change_lines(render_changes(blame, self._audience)):
            self.changes.append(line)
            words = line.describe(lambda time: f"at {truncate_to_seconds(time)}")
            yield StoryLine(LineKind.CHANGE, f"changed {words}")
        if blame.limits:
            yield StoryLine(LineKind.NOTE, describe_search_limits(blame.limits))

    def _message_about_nodes(self) -> str | UnsetType:
        attempt = self._shown and self._shown.found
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
        or (isinstance(each, ev.ObjectObserved) and step.wait is None and not step.runs[0].lifecycle_change)
    )
    stamps = (msgspec.json.decode(each.object)["metadata"].get("creationTimestamp") for each in added)
    return min(map(parse_rfc3339, filter(None, stamps)), default=None)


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


def _join_clauses(words: str, clauses: list[str]) -> str:
    return "; ".join((words.removesuffix("."), *clauses)) if clauses else words
