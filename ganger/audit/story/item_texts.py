"""Puts a step of a story into words: what happened, how long it took, and what ended it."""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from ganger.audit.story.credit import Placement, needed_freers, placement_at, spare_room
from ganger.audit.story.event_runs import EventRun
from ganger.audit.story.items import LineKind, StoryItem, StoryLine
from ganger.audit.story.past_job import MAX_MOMENTS, LaterCause, PastJob, first_blocking_finding
from ganger.audit.story.standing import CAUSE_THEN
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
    job_that_unblocked,
    operations_that_ended,
)
from ganger.domain import events as ev
from ganger.domain.kube.ages import format_two_units
from ganger.domain.kube.phrase import Audience, Phrase, Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339, rfc3339_micro, truncate_to_seconds
from ganger.domain.kube.wording import count_noun
from ganger.history.lives import ObjectLife
from ganger.history.read_object_changes import LifecycleChange
from ganger.interpreting.findings.changes import Operation
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.endless_jobs import RESTART_POLICY_ADVICE
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.interpreting.findings.shown import render_finding
from ganger.interpreting.findings.stops import JobStops
from ganger.store.chain import StoredEvent
from ganger.why.answer.shown_changes import (
    change_lines,
    describe_search_limits,
    render_changes,
    render_operation,
)
from ganger.why.doors.audit import Release, Rivals, spare_quota

_LONGEST_QUOTE: Final = 150
"""Characters of another program's words in a row. Longer ones are only in the details."""

_TOGETHER_US: Final = 10 * SECOND
"""Jobs that free capacity within this time end a wait together."""


class _ItemText(NamedTuple):
    """What an item says. `findings` is None for a step that has no cause to explain."""

    lines: list[StoryLine]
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
        lines = [StoryLine(LineKind.EVENT, self._words + repetition), *self._stop_lines()]
        findings = self._past.findings_of_step(self._step) if self._needs_cause() else None
        unrefused = [wait for each in self._rounds for wait in each.unrefused]
        if not unrefused:
            return _ItemText(lines, findings)
        wait_findings = _settled_findings(unrefused[0], self._past)
        clauses = _describe_waits_without_refusal(unrefused, wait_findings, self._past, self._audience)
        return _ItemText([*lines, *clauses, *self._blame_lines()], findings or wait_findings)

    def describe_wait(self, on_rivals: Callable[[Rivals], None]) -> _ItemText:
        findings = self._past.shown_findings_of(self._step)
        settled = first_blocking_finding(findings)
        late = self._past.late_cause_of(self._step)
        obstacle = first_blocking_finding(self._past.findings_of_step(self._step))
        cause = obstacle if late is None else late.cause
        rivals = self._find_rivals(cause)
        on_rivals(rivals)
        told = settled.facts if settled else ()
        later = [] if late is None else _later_cause_lines(late, told, self._audience)
        endless = _lines(LineKind.DETAIL, self._endless_job_lines(cause, settled))
        facts = [*later, *self._wait_facts(cause, rivals), *endless]
        named_jobs = [self._audience.render(each) for each in rivals.clauses_naming_jobs()]
        lines = [*self._opening_lines(settled), *self._stop_lines(), *self._blame_lines(), *facts]
        return _ItemText(lines, findings, details=_join_clauses(self._words, named_jobs))

    def build_item(self, text: _ItemText) -> StoryItem:
        first_line, *further_lines = lines = [line.text for line in text.lines]
        findings = tuple(render_finding(each, self._audience) for each in text.findings or ())
        return StoryItem(
            position=self._step.first_event.position,
            time=rfc3339_micro(self._time),
            type=self._shown.first.type,
            count=sum(len(run.payloads) for run in self._runs),
            text=_join_clauses(first_line, further_lines),
            lines=tuple(lines) if further_lines else UNSET,
            kinds=tuple(line.kind for line in text.lines),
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
        return (
            rivals
            if are_in_the_way
            else Rivals(resource=rivals.resource, releases=rivals.releases, nodes=rivals.nodes)
        )

    @property
    def _at_least(self) -> str:
        return "at least " if self._past.may_have_begun_earlier(self._step) else ""

    def _opening_lines(self, cause: Finding | None) -> Iterator[StoryLine]:
        """Yield the length and the cause of a wait, and then another program's words if they are short."""
        waited = self._describe_length(self._at_least)
        summary = self._audience.render(cause.summary) if cause else ""
        is_over = bool(summary) and self._rounds[-1].end is not None
        yield StoryLine(LineKind.WAIT, _wait_with_cause(waited, summary or self._words, is_over=is_over))
        if summary and not self._step.attempt_count and len(self._words) <= _LONGEST_QUOTE:
            yield StoryLine(LineKind.QUOTE, self._words)

    def _wait_facts(self, cause: Finding | None, rivals: Rivals) -> Iterator[StoryLine]:
        attempts = sum(self._past.failed_attempts_in(wait, self._life) for wait in self._rounds)
        if attempts:
            yield StoryLine(LineKind.REJECTIONS, self._at_least + count_noun(attempts, "rejection"))
        yield from _lines(LineKind.BLOCKERS, map(self._audience.render, rivals.summary_clauses()))
        is_notable = attempts or self._describe_length("")
        if self._step.end is not None and not self._step.repeats and is_notable:
            yield StoryLine(LineKind.END, self._describe_end(self._step.end, cause, rivals))

    def _endless_job_lines(self, cause: Finding | None, settled: Finding | None) -> Iterator[str]:
        """Name the endless jobs that are in the way at the end of a story, if the wait lasts until then."""
        if self._step.end is not None or cause is None or not cause.needs_test_of_waiting:
            return
        if (endless := self._past.endless_jobs_at_end()) is None:
            return
        if settled is None or settled.endless != endless:
            words = self._audience.render(endless.describe())
            yield _dated_line(self._past.time_at(self._past.excerpt.last_position), words)
        yield self._audience.render(RESTART_POLICY_ADVICE)

    def _describe_end(self, end: StoredEvent, cause: Finding | None, rivals: Rivals) -> str:
        """Say what ended the wait: a change, or else the jobs that freed capacity."""
        ending = self._step.ending
        got_nodes = self._step.stage is Stage.SCHEDULING and ending in GOT_ROOM
        placement = placement_at(end, self._past, since=self._step.first_event.at) if got_nodes else {}
        wait = None
        reason = ""
        if cause is not None and ending in (*PASSED, OTHER_CAUSE):
            wait = EndedWait(
                cause, self._step.first_event, self._step.last_refusal.at, end, has_passed=ending in PASSED
            )
            operations = operations_that_ended(wait, self._past, placement, rivals.nodes)
            reason = _describe_operations(operations, self._audience)
        if not reason and (ending in GOT_ROOM or (ending == OTHER_CAUSE and self._has_quota_at(end))):
            freers = self._needed_freers(end, rivals, placement) or self._unblocking_job(wait, rivals)
            reason = self._describe_freers(freers)
        return f"{ending} after {reason}" if reason else f"then {ending}"

    def _needed_freers(self, end: StoredEvent, rivals: Rivals, placement: Placement) -> list[str]:
        """Return the jobs that freed the capacity which the job then got, the largest first."""
        taken = [each for each in rivals.releases if not placement or each.place in placement]
        releases = _last_releases(self._step, end, taken)
        case = self._past.case_at(end.position - 1) if releases else None
        if case is None:
            spare = {}
        elif self._step.stage is Stage.QUEUE:
            spare = spare_quota(case, rivals.resource)
        else:
            spare = spare_room(case, placement, rivals.resource)
        return list(needed_freers(releases, spare))

    def _unblocking_job(self, wait: EndedWait | None, rivals: Rivals) -> list[str]:
        """Return a job that freed something else, such as a port, or a node that the job did not prefer."""
        if wait is None:
            return []
        job = job_that_unblocked(wait, self._past, _last_releases(self._step, wait.end, rivals.releases))
        return [] if job is None else [job]

    def _describe_freers(self, jobs: list[str]) -> str:
        if not jobs:
            return ""
        largest, *others = jobs
        more = f" and {len(others)} more" if others else ""
        freed = "quota" if self._step.stage is Stage.QUEUE else "capacity"
        return self._audience.render((Ref.parse(largest), f"{more} freed {freed}"))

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
            return f"waited {len(waits)} times until {rfc3339(ends[-1])}, {format_two_units(length)} in total"
        return _waited_clause(length, has_ended=self._step.end is not None, at_least=at_least)

    def _stop_lines(self) -> list[StoryLine]:
        stops = self._past.stops_of_step(self._step, self._life)
        return _lines(LineKind.STOP, stop_lines(stops, self._shown, self._time, self._audience))

    def _blame_lines(self) -> Iterator[StoryLine]:
        blame = self._past.blame_of_step(self._step, self._life)
        for line in change_lines(render_changes(blame, self._audience)):
            words = line.describe(lambda time: f"at {truncate_to_seconds(time)}")
            yield StoryLine(LineKind.CHANGE, f"changed {words}")
        if blame.limits:
            yield StoryLine(LineKind.NOTE, describe_search_limits(blame.limits))

    def _message_about_nodes(self) -> str | UnsetType:
        attempt = self._shown.found
        return attempt.shapes[0].message if attempt and attempt.shapes else UNSET


def _lines(kind: LineKind, texts: Iterable[str]) -> list[StoryLine]:
    return [StoryLine(kind, text) for text in texts]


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


class _ExaminedWait(NamedTuple):
    """A wait without a rejection, with its cause when it had settled, and with its cause later on."""

    wait: UnrefusedWait
    settled: Finding | None
    later: LaterCause | None

    @property
    def causes(self) -> tuple[Hashable, Hashable]:
        return self.settled and key_of_cause(self.settled), self.later and key_of_cause(self.later.cause)


def _settled_findings(wait: UnrefusedWait, past: PastJob) -> list[Finding]:
    return past.earliest_unpruned_findings(past.settled_position(wait), wait.end)


def _describe_waits_without_refusal(
    waits: list[UnrefusedWait], findings: list[Finding], past: PastJob, audience: Audience
) -> Iterator[StoryLine]:
    """Describe waits in which nothing rejected the job, once for each cause. `findings` are the item's."""

    def duration_us(wait: UnrefusedWait) -> int:
        return (past.excerpt.end_time if wait.end is None else wait.end.at) - wait.since.at

    by_causes: dict[Hashable, list[_ExaminedWait]] = {}
    settled = later = None
    for number, wait in enumerate(waits):
        if number < MAX_MOMENTS or wait is waits[-1]:
            settled = first_blocking_finding(_settled_findings(wait, past))
            later = past.cause_in_middle_of(wait)
        examined = _ExaminedWait(wait, settled, later)
        by_causes.setdefault(examined.causes, []).append(examined)
    main = max(waits, key=lambda each: (each.is_last, duration_us(each), each.since.position))
    for alike in by_causes.values():
        wait, settled, later = alike[-1]
        length = sum(duration_us(each.wait) for each in alike)
        waited = _waited_clause(length, has_ended=wait.end is not None)
        summary = audience.render(settled.summary) if settled else ""
        words = _wait_with_cause(waited or "not started", summary, is_over=bool(waited and wait.end))
        yield StoryLine(LineKind.WAIT, words)
        if later is None:
            continue
        first = first_blocking_finding(findings)
        told = [settled, first] if wait is main else [settled]
        if any(_is_news(later.cause, each, audience, is_present=wait.end is None) for each in told):
            yield from _later_cause_lines(later, _facts_shown_with(settled, first), audience)
        yield from _lines(LineKind.END, _end_of_unrefused_wait(wait, later.cause, past, audience))


def _is_news(cause: Finding, told: Finding | None, audience: Audience, *, is_present: bool) -> bool:
    """Return True if `cause` differs from the cause `told`. In the present, other figures count, too."""
    if told is None or key_of_cause(cause) != key_of_cause(told):
        return True
    return is_present and audience.render(cause.sentence) != audience.render(told.sentence)


def _end_of_unrefused_wait(
    wait: UnrefusedWait, cause: Finding, past: PastJob, audience: Audience
) -> Iterator[str]:
    if wait.end is None:
        return
    if cause.code == Code.SCHEDULING_GATES and wait.end.type == ev.PodUpdated.__name__ and not wait.is_last:
        yield "then the gates were removed"
    elif cause.needs_change:
        ended = EndedWait(cause, wait.since, wait.since.at, wait.end, has_passed=False)
        if reason := _describe_operations(operations_that_ended(ended, past, {}), audience):
            yield f"that wait ended after {reason}"


def _facts_shown_with(settled: Finding | None, of_item: Finding | None) -> tuple[Phrase, ...]:
    """Return what a reader sees of a wait's cause. Only the item's own finding is shown with its details."""
    if settled is None:
        return ()
    return of_item.facts if of_item and of_item.summary == settled.summary else (settled.summary,)


def _later_cause_lines(later: LaterCause, told: Sequence[Phrase], audience: Audience) -> list[StoryLine]:
    """Return a line for each fact that was not `told`. The first line has the time."""
    lines = [audience.render(fact) for fact in later.cause.facts if fact not in told]
    return _lines(LineKind.DETAIL, [_dated_line(later.at, lines[0]), *lines[1:]] if lines else [])


def _dated_line(at: int, words: str) -> str:
    return f"as of {rfc3339(at)}, {words}"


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


def _wait_with_cause(waited: str, cause: str, *, is_over: bool) -> str:
    separator = f". {CAUSE_THEN}: " if is_over else ": "
    return separator.join(filter(None, (waited, cause)))


def _join_clauses(words: str, clauses: list[str]) -> str:
    return "; ".join((words.removesuffix("."), *clauses)) if clauses else words


def _describe_operations(operations: list[Operation], audience: Audience) -> str:
    return " and ".join(dict.fromkeys(render_operation(each, audience).summary for each in operations))


def _last_releases(wait: StoryStep, end: StoredEvent, releases: list[Release]) -> list[Release]:
    """Return the releases after the last rejection, or those just before a stale rejection."""
    recent = [each for each in releases if each.position > wait.last_refusal.position]
    if wait.attempt_count:
        return recent
    recent = recent or [each for each in releases if end.at - each.at <= STALE_REFUSAL_US]
    newest = max((each.at for each in recent), default=0)
    if end.at - newest > LONGEST_REACTION_US:
        return []
    return [each for each in recent if newest - each.at <= _TOGETHER_US]
