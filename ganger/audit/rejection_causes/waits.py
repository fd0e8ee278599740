"""Gives rejections their causes for one reader, and folds equal causes into waits.

`periods/at_rejections.py` decides where `why` is asked. That depends only on earlier events, so a rejection
has the same cause in each page and each period.

Time may run out, so the newest parts of waits come first. But a State moves only forward, and an earlier
State is costly to load. So the parts are examined in batches, each in the order of the log.
"""

from collections.abc import Callable, Container, Hashable, Iterator, Mapping, Sequence
from itertools import groupby, islice
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.audit.periods.at_rejections import RejectedWait, RejectionPass
from ganger.audit.periods.sweep import Sweep
from ganger.audit.rejection_causes.examination import (
    ExaminationCache,
    ExaminedGang,
    PastGangs,
    deletes_gang,
)
from ganger.audit.rejection_causes.pending import PendingTimes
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
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.why.waiting.overview import CheckTimeLimit
from ganger.worker.cluster_view import ClusterView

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


class _Explained(NamedTuple):
    rejection: LoggedRejection
    cause: RejectionCause


class WaitExaminer:
    """Finds the causes and jobs of rejections for one reader, within `deadline` seconds (None: no limit).

    `sees` and `may_ask_why` take a subject. `unwanted` returns True once the reader has left.
    """

    def __init__(
        self,
        cluster: ClusterView,
        deadline: float | None = None,
        *,
        cache: ExaminationCache | None = None,
        sees: Callable[[str], bool] = always_visible,
        may_ask_why: Callable[[str], bool] = always_visible,
        unwanted: Callable[[], bool] = lambda: False,
    ) -> None:
        self._cluster = cluster
        sweep, cache = Sweep(cluster), cache or ExaminationCache()
        self._past = PastGangs(sweep, cache)
        self._pass = RejectionPass(sweep, self._examine_if_possible, self._has_time, cache.outdated)
        self._time_limit = CheckTimeLimit(deadline)
        self._sees = sees
        self._may_ask_why = may_ask_why
        self._unwanted = unwanted
        self._jobs: dict[str, tuple[str | None, int]] = {}
        self.notes: set[str] = set()
        self.codes: set[str] = set()

    def causes_of(self, rejections: Sequence[LoggedRejection]) -> dict[int, RejectionCause]:
        """Return the causes by the positions of `rejections`. A rejection that was not examined has none."""
        waits = self._waits_of(rejections, until=None)
        return {each.rejection.position: each.cause for wait in waits for each in wait}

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
                skipped.update(each.rejection.position for each in wait)
                causes = {each.rejection.position: each.cause for each in wait}
                shown = [
                    each
                    for each in filter_rejections((each.rejection for each in wait), wanted)
                    if each.position in in_scope and each.stood_in(period.after, period.last)
                ]
                if shown and is_wanted_cause(wait[0].cause, wanted):
                    last = shown[-1]
                    skipped.remove(last.position)
                    folded[last.position] = FoldedWait(
                        to_item(last, causes[last.position]), len(shown), rfc3339_micro(shown[0].at)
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

    def _waits_of(self, rejections: Sequence[LoggedRejection], until: int | None) -> list[list[_Explained]]:
        """Return the whole waits around `rejections` up to `until`; without it, as much as these need."""
        allowed = [each for each in rejections if self._is_allowed(each.gang)]
        if not allowed:
            return []
        allowed.sort(key=attrgetter("position"), reverse=True)
        times: list[RejectedWait] = []
        examinations: dict[int, ExaminedGang] = {}
        for batch in self._in_batches(self._parts_by_urgency(allowed, until, times)):
            examinations.update(self._pass.examinations_of(batch))
        waits = [wait for time in times for wait in self._fold(time, examinations)]
        asked = {each.position for each in rejections}
        self.codes.update(
            each.cause.code for wait in waits for each in wait if each.rejection.position in asked
        )
        return waits

    def _parts_by_urgency(
        self, newest_first: Sequence[LoggedRejection], until: int | None, times: list[RejectedWait]
    ) -> Iterator[RejectedWait]:
        """Yield the parts of waits that have some rejections, and with `until` the rest of those waits.

        Each pending time is added to `times` when it is read.
        """
        reader = PendingTimes(self._cluster, max(newest_first[0].position, until or 0))
        by_position: dict[int, RejectedWait] = {}
        left: dict[RejectedWait, None] = {}
        for rejection in newest_first:
            is_new = rejection.position not in by_position
            if is_new and self._has_time() and (time := reader.wait_around(rejection)):
                times.append(time)
                for each in reversed(time.split()):
                    left[each] = None
                    by_position.update((own.position, each) for own in each.rejections)
            if (part := by_position.get(rejection.position)) is not None and part in left:
                del left[part]
                yield part
        if until is not None:
            yield from left

    def _in_batches(self, parts: Iterator[RejectedWait]) -> Iterator[list[RejectedWait]]:
        """Yield growing batches. At the pace of the last batch, each takes at most half of the time left."""
        before = self._time_limit.seconds_left()
        if before is None:
            yield list(parts)
            return
        size = 1
        while batch := list(islice(parts, size)):
            yield batch
            left = self._time_limit.seconds_left() or 0
            spent = before - left
            if 2 * spent * _BATCH_GROWTH <= left or spent <= 0:
                size *= _BATCH_GROWTH
            else:
                size = max(1, int(size * left / (2 * spent)))
            before = left

    def _examine_if_possible(self, rejection: LoggedRejection) -> ExaminedGang | None:
        if self._may_ask_why(rejection.gang) and self._has_time():
            with left_out_if_unreadable():
                return self._past.examine(rejection)
        return None

    def _fold(
        self, time: RejectedWait, examinations: Mapping[int, ExaminedGang]
    ) -> Iterator[list[_Explained]]:
        """Yield for each gang of a pending time its rejections in a row that have one cause and outlook."""

        def key_of(rejection: LoggedRejection) -> Hashable:
            found = examinations[rejection.position].found
            return found.code, found.cause_key

        def explained(rejection: LoggedRejection) -> _Explained:
            audience = Audience(rejection.namespace, self._sees)
            return _Explained(rejection, examinations[rejection.position].render_for(audience))

        examined = (
            each for each in time.rejections if each.position in examinations and self._may_ask_why(each.gang)
        )
        for _, in_a_row in groupby(examined, key=key_of):
            for _, of_gang in groupby(sorted(in_a_row, key=attrgetter("gang")), key=attrgetter("gang")):
                yield list(map(explained, of_gang))
