"""Divides the rejections of a job into waits, and gives each rejection the cause of its wait.

A wait is the rejections of a pending time (`stretches.py`) in a row that have the same cause and outlook. A
job is followed from the beginning of that time, also if that precedes the period that was asked for. So a
rejection has the same cause in each page and each period.

Time may run out, so the newest stretches come first. But a State moves only forward, and an earlier State is
costly to load. So stretches are examined in batches, each in the order of the log.
"""

from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from itertools import groupby, islice
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.audit.reexamination import KnownReasons, RefusalSign
from ganger.audit.rejection_causes.examination import (
    Examination,
    ExaminationCache,
    PastGangs,
    deletes_gang,
)
from ganger.audit.rejection_causes.stretches import PendingTimes, Stretch
from ganger.audit.rejection_items import Rejection, RejectionCause, to_item
from ganger.audit.rejections import (
    Paging,
    RejectionFilter,
    filter_rejections,
    is_wanted_cause,
    select_rejections,
)
from ganger.domain.kube.phrase import Audience, always_visible
from ganger.domain.kube.times import rfc3339_micro
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.selection import parse_period
from ganger.interpreting.describing.rejection_reasons import attempt_likeness, general_words
from ganger.interpreting.findings.finding import Outlook
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.why.waiting.overview import CheckTimeLimit
from ganger.worker.cluster import Cluster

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


class _Wait(NamedTuple):
    """The rejections that one gang has in a wait."""

    cause: RejectionCause
    rejections: list[LoggedRejection]


def _sign_of(rejection: LoggedRejection) -> RefusalSign:
    attempt = rejection.attempt
    words = general_words(rejection.message) if attempt is None else attempt_likeness(attempt)
    return RefusalSign(rejection.gang, rejection.at, (rejection.reasons, words))


class WaitExaminer:
    """Finds the causes and jobs of rejections for one reader, within `deadline` seconds (None: no limit).

    `sees` and `may_ask_why` take a subject. `unwanted` returns True once the reader has left.
    """

    def __init__(
        self,
        cluster: Cluster,
        deadline: float | None = None,
        *,
        cache: ExaminationCache | None = None,
        sees: Callable[[str], bool] = always_visible,
        may_ask_why: Callable[[str], bool] = always_visible,
        unwanted: Callable[[], bool] = lambda: False,
    ) -> None:
        self._cluster = cluster
        self._past = PastGangs(cluster, cache or ExaminationCache())
        self._time_limit = CheckTimeLimit(deadline)
        self._sees = sees
        self._may_ask_why = may_ask_why
        self._unwanted = unwanted
        self._jobs: dict[str, tuple[str | None, int]] = {}
        self.notes: set[str] = set()
        self.codes: set[str] = set()

    def causes_of(self, rejections: Sequence[LoggedRejection]) -> dict[int, RejectionCause]:
        """Return the causes by the positions of `rejections`. A rejection that was not examined has none."""
        waits = self._waits_of(rejections, until=0)
        return {rejection.position: wait.cause for wait in waits for rejection in wait.rejections}

    def newest_waits(self, wanted: RejectionFilter, *, before: int, until: int) -> Iterator[FoldedWait]:
        """Yield each wait whose last wanted rejection up to `until` precedes `before`, the newest first.

        So a wait is on only one page. A rejection that was not examined stands alone.
        """
        period = parse_period(self._cluster, wanted)
        selected = select_rejections(self._cluster, wanted, Paging(before=before, newest_first=True))
        in_scope: Container[int] = range(period.last + 1)
        if wanted.object is not None:  # a Pod has only some rejections of its gang
            in_scope = {each.position for each in select_rejections(self._cluster, wanted, Paging())}
        folded: dict[int, FoldedWait] = {}
        skipped: set[int] = set()
        remaining = (each for each in selected if each.position not in skipped)
        while part := list(islice(remaining, _WAITS_AT_ONCE)):
            unknown = [each for each in part if each.position not in folded]
            for wait in self._waits_of(unknown, min(until, period.last)):
                skipped.update(each.position for each in wait.rejections)
                shown = [
                    each
                    for each in filter_rejections(wait.rejections, wanted)
                    if each.position in in_scope and each.stood_in(period.after, period.last)
                ]
                if shown and is_wanted_cause(wait.cause, wanted):
                    last = shown[-1]
                    skipped.remove(last.position)
                    folded[last.position] = FoldedWait(
                        to_item(last, wait.cause), len(shown), rfc3339_micro(shown[0].at)
                    )
            for rejection in part:
                if rejection.position not in skipped:
                    yield folded.get(rejection.position) or FoldedWait(
                        to_item(rejection, None), 1, rfc3339_micro(rejection.at)
                    )

    def job_of(self, rejection: LoggedRejection) -> str | None:
        """Return the subject of the gang's job; None if it is not examined. Ask in the order of the log."""
        gang = rejection.gang
        job, known_at = self._jobs.get(gang, (None, 0))
        if job is not None:
            events = self._cluster.log.history(gang, after=known_at, until=rejection.position)
            if any(deletes_gang(gang, event) for event in events):
                job = None
        if job is None and self._has_time():
            with left_out_if_unreadable():
                job = self._past.job_of(rejection)
        self._jobs[gang] = job, rejection.position
        return job

    def _is_allowed(self, gang: str) -> bool:
        if self._may_ask_why(gang):
            return True
        self.notes.add(FORBIDDEN_NOTE)
        return False

    def _has_time(self) -> bool:
        if self._time_limit.allows_another() and not self._unwanted():
            return True
        self.notes.add(LATE_NOTE)
        return False

    def _waits_of(self, rejections: Sequence[LoggedRejection], until: int) -> list[_Wait]:
        """Return the waits around `rejections`. A wait also has its later rejections, up to `until`."""
        allowed = [each for each in rejections if self._is_allowed(each.gang)]
        if not allowed:
            return []
        allowed.sort(key=attrgetter("position"), reverse=True)
        times: list[Sequence[Stretch]] = []
        examinations: dict[int, Examination] = {}
        for batch in self._in_batches(self._stretches_by_urgency(allowed, until, times)):
            examinations.update(self._examine(batch))
        waits = [wait for stretches in times for wait in self._join_into_waits(stretches, examinations)]
        asked = {each.position for each in rejections}
        for wait in waits:
            if any(each.position in asked for each in wait.rejections):
                self.codes.add(wait.cause.code)
        return waits

    def _stretches_by_urgency(
        self, newest_first: Sequence[LoggedRejection], until: int, times: list[Sequence[Stretch]]
    ) -> Iterator[Stretch]:
        """Yield the stretches of some rejections, and then the other stretches of their pending times.

        Each pending time is added to `times` when it is read.
        """
        reader = PendingTimes(self._cluster, max(newest_first[0].position, until))
        by_position: dict[int, Stretch] = {}
        yielded: set[Stretch] = set()
        for rejection in newest_first:
            if rejection.position not in by_position and self._has_time():
                times.append(reader.stretches_around(rejection))
                by_position.update((each.position, part) for part in times[-1] for each in part.rejections)
            stretch = by_position.get(rejection.position)
            if stretch is not None and stretch not in yielded:
                yielded.add(stretch)
                yield stretch
        yield from (each for stretches in times for each in reversed(stretches) if each not in yielded)

    def _in_batches(self, stretches: Iterator[Stretch]) -> Iterator[list[Stretch]]:
        """Yield growing batches. At the pace of the last batch, each takes at most half of the time left."""
        before = self._time_limit.seconds_left()
        if before is None:
            yield list(stretches)
            return
        size = 1
        while batch := list(islice(stretches, size)):
            yield batch
            left = self._time_limit.seconds_left() or 0
            spent = before - left
            if 2 * spent * _BATCH_GROWTH <= left or spent <= 0:
                size *= _BATCH_GROWTH
            else:
                size = max(1, int(size * left / (2 * spent)))
            before = left

    def _examine(self, batch: Iterable[Stretch]) -> Iterator[tuple[int, Examination]]:
        """Yield the position of each rejection with the examination that explains it, while there is time."""
        steps = [(each, stretch) for stretch in batch for each in stretch.rejections]
        steps.sort(key=lambda step: step[0].position)
        known: defaultdict[Stretch, KnownReasons] = defaultdict(KnownReasons)
        latest: dict[Stretch, Examination] = {}
        for rejection, stretch in steps:
            follows_placement = stretch in latest and rejection.position in stretch.after_placement
            if follows_placement and latest[stretch].outlook is not Outlook.WAITING:
                known.pop(stretch, None)  # what kept such Pods from the nodes has ended
            if not self._may_ask_why(rejection.gang):
                continue
            sign = _sign_of(rejection)
            if not known[stretch].explains(sign):
                found = self._examine_if_possible(rejection)
                if found is None:
                    del known[stretch]
                    continue
                latest[stretch] = found
                known[stretch].add(sign, found.cause_key, needs_change=found.needs_change)
            yield rejection.position, latest[stretch]

    def _examine_if_possible(self, rejection: LoggedRejection) -> Examination | None:
        if self._has_time():
            with left_out_if_unreadable():
                return self._past.examine(rejection)
        return None

    def _join_into_waits(
        self, stretches: Iterable[Stretch], examinations: Mapping[int, Examination]
    ) -> Iterator[_Wait]:
        """Yield the waits of a pending time. Each has the cause of its first examined rejection."""
        examined = (each for part in stretches for each in part.rejections if each.position in examinations)
        for _, in_a_row in groupby(examined, key=lambda each: examinations[each.position].cause_key):
            rejections = list(in_a_row)
            first = rejections[0]
            cause = examinations[first.position].render_for(Audience(first.namespace, self._sees))
            rejections.sort(key=attrgetter("gang"))
            for _, of_gang in groupby(rejections, key=attrgetter("gang")):
                yield _Wait(cause, list(of_gang))
