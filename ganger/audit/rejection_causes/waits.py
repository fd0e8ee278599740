"""Gives each rejection the cause of its period, and folds the rejections of one period into a row.

With a deadline, the newest rejections come first. But a State can only move forward, and an earlier one is
costly to load. So the rejections are explained in batches, each in the order of the log.
"""

from collections import defaultdict
from collections.abc import Callable, Container, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import cached_property
from itertools import batched, groupby, islice
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.audit.kept_results import KeptResults
from ganger.audit.periods.finality import LOOK_AHEAD_US, final_moment
from ganger.audit.rejection_causes.wait_progress import WaitProgress
from ganger.audit.rejection_items import Rejection, RejectionCause, to_item
from ganger.audit.rejections import (
    Paging,
    RejectionFilter,
    filter_rejections,
    is_wanted_cause,
    select_rejections,
)
from ganger.domain.kube.phrase import Audience, Phrase, Ref, always_visible
from ganger.domain.kube.times import LATEST, rfc3339_micro
from ganger.history.group_origins import GroupOrigins
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.selection import parse_period
from ganger.history.times.decisions import start_of_decision
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.interpreting.findings.finding import Outlook, Stage
from ganger.store.read_memory import remembering_reads
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.why.waiting.time_limit import CheckTimeLimit
from ganger.worker.cluster_view import ClusterView
lazy from ganger.audit.periods.periods import JobOutline, Period
lazy from ganger.audit.periods.waits import Wait
lazy from ganger.audit.rejection_causes.examination import PastGangs, RejectedJob
lazy from ganger.audit.wait_causes import WaitCauses

LATE_NOTE: Final = (
    "Some rejections were not examined before the deadline. Allow more time, or ask for a shorter period."
)
FORBIDDEN_NOTE: Final = "Some rejections were not examined because you may not ask `why` about their gangs."


_WAITS_AT_ONCE: Final = 26

_BATCH_GROWTH: Final = 4


class FoldedWait(NamedTuple):
    """The last rejection of a wait, the number of its rejections, and the time of the first, in RFC 3339."""

    last: Rejection
    rejections: int
    since: str


class _Cause(NamedTuple):
    """A RejectionCause for no reader yet. `key` is what equal causes have in common.

    While its wait is not final, it holds only for the `present` time of a question.
    """

    position: int
    asked: str
    job: str
    code: str
    outlook: Outlook | None
    summary: Phrase
    detail: Phrase
    is_exact: bool
    key: Hashable
    present: int | None


class _Explained(NamedTuple):
    """A cause, with the rejections by schedulers in its period."""

    cause: _Cause
    of_period: Sequence[LoggedRejection]


@dataclass
class _Reading:
    """One look at the log, which ends at the moment `present`, and is final up to `final`."""

    cluster: ClusterView
    present: Moment
    final: Moment
    kept: KeptResults

    @cached_property
    def gangs(self) -> PastGangs:
        return PastGangs(self.cluster, self.kept)

    @cached_property
    def waits(self) -> WaitCauses:
        return WaitCauses(self.cluster, self.present)


class _OutOfTime(Exception):
    """The deadline has passed, or the reader has left."""


class WaitExaminer:
    """Finds the causes and jobs of rejections for one reader, within `deadline` seconds (None: no limit).

    `sees` and `may_ask_why` take a subject. `unwanted` returns True once the reader has left.
    """

    def __init__(
        self,
        cluster: ClusterView,
        deadline: float | None = None,
        *,
        progress: WaitProgress | None = None,
        sees: Callable[[str], bool] = always_visible,
        may_ask_why: Callable[[str], bool] = always_visible,
        unwanted: Callable[[], bool] = lambda: False,
    ) -> None:
        self._cluster = cluster
        self._progress = progress or WaitProgress()
        self._time_limit = CheckTimeLimit(deadline)
        self._sees = sees
        self._may_ask_why = may_ask_why
        self._unwanted = unwanted
        self._explained: dict[int, _Explained] = {}
        """By the position of a rejection."""
        self.notes: set[str] = set()
        self.codes: set[str] = set()

    def causes_of(self, rejections: Sequence[LoggedRejection]) -> dict[int, RejectionCause]:
        """Return the causes by the positions of `rejections`. A rejection that was not examined has none."""
        allowed = [each for each in rejections if self._is_allowed(each.gang)]
        with self._reading() as reading:
            causes = _recall_causes(allowed, reading)
            self._explain([each for each in allowed if each.position not in causes], reading)
        causes |= self._causes_found(allowed)
        return self._render(allowed, causes)

    def newest_waits(self, wanted: RejectionFilter, *, before: int, until: int) -> Iterator[FoldedWait]:
        """Yield each wait whose last wanted rejection up to `until` precedes `before`, the newest first.

        So a wait is on only one page. A rejection that was not examined stands alone.
        """
        period = parse_period(self._cluster, wanted)
        selected = select_rejections(self._cluster, wanted, Paging(before=before, newest_first=True))
        in_scope: Container[int] = range(period.last + 1)
        if wanted.object is not None:  # a Pod has only some rejections of its gang
            in_scope = {each.position for each in select_rejections(self._cluster, wanted, Paging())}
        last = min(until, period.last)
        folded: set[int] = set()
        for part in batched(
            (each for each in selected if each.position not in folded), _WAITS_AT_ONCE, strict=False
        ):
            self._explain_with_periods(part)
            causes = self._render(part, self._causes_found(part))
            for rejection in (each for each in part if each.position not in folded):
                row = self._row_around(rejection)
                folded.update(each.position for each in row)
                shown = [
                    each
                    for each in filter_rejections(row, wanted)
                    if each.position in in_scope and each.stood_in(period.after, last)
                ]
                cause = causes.get(rejection.position)
                is_on_page = bool(shown) and shown[-1].position == rejection.position
                if is_on_page and (cause is None or is_wanted_cause(cause, wanted)):
                    yield FoldedWait(to_item(rejection, cause), len(shown), rfc3339_micro(shown[0].at))

    def jobs_of(self, rejections: Sequence[LoggedRejection]) -> dict[int, str]:
        """Return the subjects of the jobs by the positions of `rejections`. Ask in the order of the log."""
        jobs = {}
        with suppress(_OutOfTime), self._reading() as reading:
            for rejection in rejections:
                self._require_time()
                with left_out_if_unreadable():
                    jobs[rejection.position] = reading.gangs.owners_of(rejection).top.subject
        return jobs

    @contextmanager
    def _reading(self) -> Iterator[_Reading]:
        cluster = self._cluster
        settled = final_moment(cluster.log, cluster.clock.now())
        head = cluster.log.head()  # after that, so that it has all events that are final
        final = min(settled, Moment(head.position, LATEST))
        present = Moment(head.position, max(present_time(cluster), head.at))
        with remembering_reads(cluster.log), KeptResults(cluster, head.position) as kept:
            yield _Reading(cluster, present, final, kept)

    def _causes_found(self, rejections: Sequence[LoggedRejection]) -> dict[int, _Cause]:
        explained = (each.position for each in rejections if each.position in self._explained)
        return {position: self._explained[position].cause for position in explained}

    def _render(
        self, rejections: Sequence[LoggedRejection], causes: Mapping[int, _Cause]
    ) -> dict[int, RejectionCause]:
        rendered, origins = {}, GroupOrigins(self._cluster, self._sees)
        for rejection in (each for each in rejections if each.position in causes):
            cause = causes[rejection.position]
            audience = Audience(rejection.namespace, self._sees, origins.real_subject)
            self.codes.add(cause.code)
            rendered[rejection.position] = RejectionCause(
                position=cause.position,
                object=cause.asked,
                job=cause.job,
                code=cause.code,
                outlook=cause.outlook,
                summary=audience.render_cause(cause.summary),
                detail=audience.render_cause(cause.detail),
                exact=cause.is_exact,
            )
        return rendered

    def _row_around(self, rejection: LoggedRejection) -> list[LoggedRejection]:
        """Return the gang's rejections in a row that have the period and the cause of this one."""
        explained = self._explained.get(rejection.position)
        if explained is None or rejection.stage is not Stage.SCHEDULING:
            return [rejection]
        of_gang = [each for each in explained.of_period if each.gang == rejection.gang]
        self._explain_with_periods(of_gang)
        known = (each for each in of_gang if each.position in self._explained)
        rows = (
            list(row) for _, row in groupby(known, key=lambda each: self._explained[each.position].cause.key)
        )
        return next(
            (row for row in rows if row[0].position <= rejection.position <= row[-1].position), [rejection]
        )

    def _is_allowed(self, gang: str) -> bool:
        if self._may_ask_why(gang):
            return True
        self.notes.add(FORBIDDEN_NOTE)
        return False

    def _require_time(self) -> None:
        if not self._time_limit.allows_another() or self._unwanted():
            self.notes.add(LATE_NOTE)
            raise _OutOfTime

    def _explain_with_periods(self, rejections: Sequence[LoggedRejection]) -> None:
        """Explain rejections without kept causes, which lack the other rejections of their period."""
        allowed = [each for each in rejections if self._is_allowed(each.gang)]
        if any(each.position not in self._explained for each in allowed):
            with self._reading() as reading:
                self._explain(allowed, reading)

    def _explain(self, rejections: Sequence[LoggedRejection], reading: _Reading) -> None:
        """Explain as many rejections as the time allows."""
        newest_first = sorted(rejections, key=attrgetter("position"), reverse=True)
        unknown = (each for each in newest_first if each.position not in self._explained)
        with suppress(_OutOfTime):
            for batch in self._in_batches(unknown):
                self._explain_in_order(batch[::-1], reading)

    def _in_batches(self, rejections: Iterator[LoggedRejection]) -> Iterator[list[LoggedRejection]]:
        """Yield growing batches. At the pace of the last batch, each takes at most half of the time left."""
        before = self._time_limit.seconds_left()
        size = 1
        while batch := list(islice(rejections, None if before is None else size)):
            yield batch
            left = self._time_limit.seconds_left() or 0
            spent = (before or 0) - left
            if 2 * spent * _BATCH_GROWTH <= left or spent <= 0:
                size *= _BATCH_GROWTH
            else:
                size = max(1, int(size * left / (2 * spent)))
            before = left

    def _explain_in_order(self, rejections: Sequence[LoggedRejection], reading: _Reading) -> None:
        jobs = self._find_jobs(rejections, reading)
        rejections = [each for each in rejections if each.position in jobs]
        waits: defaultdict[JobOutline, dict[int, Wait]] = defaultdict(dict)
        for rejection in rejections:
            if (job := jobs[rejection.position].outline) is not None:
                own, index = waits[job], job.index_at(rejection.position, rejection.at)
                if index in job.waits:
                    own[index] = _up_to_last_rejection(own.get(index) or job.waits[index], rejection)
        with self._progress.going_on(self._cluster.log, waits, reading.final) as with_bookmarks:
            periods = reading.waits.periods_of(with_bookmarks, self._require_time)
        for rejection in (each for each in rejections if each.position not in self._explained):
            job, period = jobs[rejection.position].outline, None
            if job is not None and periods[job].periods:
                period = periods[job].period_at(rejection.position, rejection.at)
            with left_out_if_unreadable():
                self._take_cause(rejection, jobs[rejection.position], period, reading)

    def _find_jobs(self, rejections: Sequence[LoggedRejection], reading: _Reading) -> dict[int, RejectedJob]:
        """Return the jobs by the positions of rejections. Those that need a damaged event are left out."""
        jobs: dict[int, RejectedJob] = {}
        by_name: dict[Ref, list[JobOutline]] = {}
        for rejection in (each for each in rejections if each.position not in jobs):
            self._require_time()
            with left_out_if_unreadable():
                owners = reading.gangs.owners_of(rejection)
                if owners.job not in by_name:
                    by_name[owners.job] = reading.waits.jobs_named(owners.job)
                    for job in by_name[owners.job]:
                        jobs |= {each.position: RejectedJob(owners, job) for each in job.rejections}
                begun = (
                    each for each in by_name[owners.job][::-1] if each.first_position <= rejection.position
                )
                jobs.setdefault(rejection.position, RejectedJob(owners, next(begun, None)))
        return jobs

    def _take_cause(
        self, rejection: LoggedRejection, job: RejectedJob, period: Period | None, reading: _Reading
    ) -> None:
        """Give the cause of a period to all its rejections. If it has none, examine this rejection alone."""
        of_period = [] if period is None else period.rejections
        if period is not None and period.opening is not None:
            found, asked, is_exact = period.opening, job.owners.job.subject, period.doubt is None
            sharing = [rejection, *(each for each in of_period if self._may_ask_why(each.gang))]
        else:
            self._require_time()
            found, asked, is_exact = reading.gangs.examine(rejection), rejection.gang, True
            sharing = [rejection]
        settled = job.end_of_wait(rejection)
        is_final = settled < reading.final.now
        cause = _Cause(
            position=start_of_decision(self._cluster.log, found.position) or found.position,
            asked=asked,
            job=job.owners.top.subject,
            code=found.code,
            outlook=found.outlook,
            summary=found.summary,
            detail=found.detail,
            is_exact=is_exact,
            key=found.cause_key,
            present=None if is_final else reading.present.now,
        )
        self._explained |= {each.position: _Explained(cause, of_period) for each in sharing}
        if found.is_repeatable:
            questions = (each.identity for each in sharing)
            reading.kept.keep(cause, *questions, until=settled + LOOK_AHEAD_US if is_final else LATEST)


def _up_to_last_rejection(wait: Wait, asked: LoggedRejection) -> Wait:
    """Return a wait that is cut only until the causes of its rejections are final."""
    if wait.needed_until == LATEST:
        last = max(
            (each.at for each in wait.triggers.rejections_in(wait.first.position - 1, wait.last)), default=0
        )
        wait = wait._replace(needed_until=last + LOOK_AHEAD_US)
    return wait._replace(needed_until=max(wait.needed_until, asked.at + LOOK_AHEAD_US))


def _recall_causes(rejections: Sequence[LoggedRejection], reading: _Reading) -> dict[int, _Cause]:
    """Return the kept causes that still hold, by the positions of their rejections."""
    positions = {each.identity: each.position for each in rejections}
    kept = reading.kept.recall_all(_Cause, positions)
    return {
        positions[question]: cause
        for question, cause in kept.items()
        if cause.present in (None, reading.present.now)
    }
