"""Puts a wait into words: its length and cause, whom the job preempted, who was in its way, and its end."""

from collections.abc import Iterator, Sequence
from typing import Final

from ganger.audit.periods.blockers import Blockers
from ganger.audit.periods.doubts import Doubt
from ganger.audit.story.blocker_texts import summarize_blockers
from ganger.audit.story.credit import Placement, needed_freers, placement_at, spare_room
from ganger.audit.story.endings import GOT_ROOM, OTHER_CAUSE, PASSED, UNGATED, UNTOLD
from ganger.audit.story.items import LineKind, StoryLine
from ganger.audit.story.past_job import PastJob
from ganger.audit.story.wait_ends import (
    LONGEST_REACTION_US,
    STALE_REFUSAL_US,
    EndedWait,
    job_that_unblocked,
    operations_that_ended,
)
from ganger.audit.story.waits import StoryWait
from ganger.domain.kube.phrase import Audience, Ref, RefList
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import by_count, count_noun
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Outlook, Stage
from ganger.text.ages import format_two_units
from ganger.why.answer.shown_changes import render_operation
from ganger.why.doors.audit import Release, Rivals, spare_quota

CAUSE_THEN: Final = "Cause at the time"
"""Introduces the cause of a wait that is over, since a cause is worded in the present tense."""

_NO_CAUSE: Final = "ganger cannot tell why"

_TOGETHER_US: Final = 10 * SECOND
"""Jobs that free capacity within this time end a wait together."""


class WaitWriter:
    """Words some `waits` that have one cause. Only the last of them can still last."""

    def __init__(self, waits: Sequence[StoryWait], past: PastJob, audience: Audience) -> None:
        self.waits = waits
        self._wait = waits[0]
        self._past = past
        self._audience = audience
        self._is_over = waits[-1].end is not None
        self._length = sum(map(past.length_of, waits))
        self.blockers = Blockers()
        for wait in waits:
            self.blockers.merge(wait.period.blockers)
        found = self._wait.period.examination
        self.cause = "" if found is None else audience.render(found.summary)
        previous = self._wait.previous
        before = None if previous is None else previous.period.examination
        if found is not None and before is not None and audience.render(before.summary) == self.cause:
            helps = "will not help" if found.outlook is Outlook.STUCK else "may help"
            self.cause = f"the same cause as before, but waiting {helps}"

    def opening_line(self, *, since: bool, words: str = "") -> StoryLine:
        """Return the length, with `since` its beginning, and the cause or else another program's `words`."""
        waited = self.describe_length()
        if waited and since and len(self.waits) == 1:
            waited += f" since {rfc3339(self._wait.period.since)}"
        separator = self._separator() if self.cause and waited else ": "
        instant = "not started" if self._is_over else "is waiting"
        text = separator.join(
            filter(None, (waited or ("" if words else instant), self.cause or words or _NO_CAUSE))
        )
        return StoryLine(self._wait.kind, text)

    def _separator(self) -> str:
        """A wait has the cause of its beginning, whose figures can change while it lasts."""
        if self._is_over:
            return f". {CAUSE_THEN}: "
        cause, (findings, _) = self._wait.cause, self._past.present_findings
        still_holds = cause is None or any(each.summary == cause.summary for each in findings)
        return ": " if still_holds else ". Cause when it began: "

    def describe_length(self) -> str:
        length, last = format_two_units(self._length), self.waits[-1]
        pods = max(each.pending_pods for each in self.waits) if last.is_spare else 0
        who = f"{count_noun(pods, 'spare Pod')} " if pods else ""
        if len(self.waits) > 1 and last.period.until is not None and last.kind is not LineKind.TEARDOWN:
            return (
                f"{who}waited {len(self.waits)} times until {rfc3339(last.period.until)}, {length} in total"
            )
        if self._length < SECOND:
            return who and f"{who}got no {by_count(pods, 'node', 'nodes')}"
        if last.kind is LineKind.TEARDOWN:
            return f"did not run for {length} before its end, which is no wait"
        if self._is_over:
            return f"{who}waited {length}"
        return f"{who}{by_count(pods or 1, 'has', 'have')} waited at least {length}"

    def further_lines(self) -> Iterator[StoryLine]:
        rejections = 0 if self._past.is_snapshot else sum(len(each.period.rejections) for each in self.waits)
        if rejections:
            at_least = "at least " if self._wait.period.doubt is Doubt.NOT_LOGGED else ""
            yield StoryLine(LineKind.REJECTIONS, at_least + count_noun(rejections, "rejection"))
        if victims := dict.fromkeys(job for each in self.waits for job in each.period.victims):
            yield StoryLine(LineKind.VICTIMS, self._audience.render(("it preempted ", RefList.of(*victims))))
        for clause in summarize_blockers(self.blockers):
            yield StoryLine(LineKind.BLOCKERS, self._audience.render(clause))
        is_notable = rejections or self._length >= SECOND
        if (
            (end := self._wait.end)
            and len(self.waits) == 1
            and is_notable
            and (words := self._describe_end(end))
        ):
            yield StoryLine(LineKind.END, words)

    def _describe_end(self, end: Moment) -> str:
        """Say what ended the wait: a change, or else the jobs that freed capacity."""
        wait, ending = self._wait, self._wait.ending
        if ending == OTHER_CAUSE and wait.following and self._past.blame_of(wait.following).changes:
            return ""  # the next wait names the change
        if ending in (*PASSED, OTHER_CAUSE) and (reason := self._reason_of_end(end)):
            return f"{ending} after {reason}"
        is_news = ending == UNGATED or (wait.runs and ending not in UNTOLD)
        return f"then {ending}" if is_news else ""

    def _reason_of_end(self, end: Moment) -> str:
        wait, past = self._wait, self._past
        got_nodes = wait.stage is Stage.SCHEDULING and wait.ending in GOT_ROOM
        if wait.cause is None or not (wait.runs or wait.cause.needs_change or self.blockers.users):
            return ""
        placement = placement_at(end, past, since=wait.period.since) if got_nodes else {}
        rivals = self._last_rivals(end) if got_nodes or wait.stage is Stage.QUEUE else Rivals()
        since = Moment(wait.period.position, wait.period.since)
        ended = EndedWait(wait.cause, since, wait.last_refusal.now, end, has_passed=wait.ending in PASSED)
        if operations := operations_that_ended(ended, past, placement, rivals.nodes):
            summaries = (render_operation(each, self._audience).summary for each in operations)
            return " and ".join(dict.fromkeys(summaries))
        if not (wait.ending in GOT_ROOM or (wait.ending == OTHER_CAUSE and self._has_quota_at(end))):
            return ""
        freers = self._needed_freers(end, rivals, placement)
        if not freers and (
            job := job_that_unblocked(ended, past, _last_releases(wait, end, rivals.releases))
        ):
            freers = [job]  # it freed something else, such as a port
        return self._describe_freers(freers) if freers else ""

    def _last_rivals(self, end: Moment) -> Rivals:
        """Return the jobs that can have freed the room. A period does not include the events that end it."""
        wait, log = self._wait, self._past.excerpt.cluster.log
        recent = (
            wait.last_refusal.position
            if wait.has_attempts
            else log.position_at(end.now - LONGEST_REACTION_US)
        )
        return self._past.rivals_between(max(wait.settled, recent), end, wait.stage)

    def _needed_freers(self, end: Moment, rivals: Rivals, placement: Placement) -> list[str]:
        """Return the jobs that freed the capacity which the job then got, the largest first."""
        taken = [each for each in rivals.releases if not placement or each.place in placement]
        releases = _last_releases(self._wait, end, taken)
        case = self._past.case_at(end.position - 1) if releases else None
        if case is None:
            spare = {}
        elif self._wait.stage is Stage.QUEUE:
            spare = spare_quota(case, rivals.resource)
        else:
            spare = spare_room(case, placement, rivals.resource)
        return list(needed_freers(releases, spare))

    def _describe_freers(self, jobs: list[str]) -> str:
        if self._wait.period.victims.keys() >= set(jobs):
            return "its victims had stopped"
        largest, *others = jobs
        more = f" and {len(others)} more" if others else ""
        freed = "quota" if self._wait.stage is Stage.QUEUE else "capacity"
        return self._audience.render((Ref.parse(largest), f"{more} freed {freed}"))

    def _has_quota_at(self, end: Moment) -> bool:
        """Whether the quota is free at the end of a wait, so that Kueue only has to admit the job."""
        if self._wait.stage is not Stage.QUEUE:
            return False
        return any(each.code == Code.QUEUE_HAS_QUOTA for each in self._past.findings_at(end.position - 1))


def _last_releases(wait: StoryWait, end: Moment, releases: list[Release]) -> list[Release]:
    """Return the releases after the last rejection, or those just before a stale rejection."""
    recent = [each for each in releases if each.position > wait.last_refusal.position]
    if wait.has_attempts:
        return recent
    recent = recent or [each for each in releases if end.now - each.at <= STALE_REFUSAL_US]
    newest = max((each.at for each in recent), default=0)
    if end.now - newest > LONGEST_REACTION_US:
        return []
    return [each for each in recent if newest - each.at <= _TOGETHER_US]
