"""Divides the rejections of a gang into waits, and gives each rejection the cause of its wait.

A wait ends when a member gets a node, the gang is deleted, or the cause or the outlook changes. As in a
story, the cause is looked up again only if something suggests a change: the scheduler's words are new, the
number of usable nodes has changed, or the gang was edited.

A gang is followed from the beginning of its waiting, also if that precedes the period that was asked for. So
a rejection has the same cause in each page and each period.
"""

from collections import defaultdict
from collections.abc import Callable, Container, Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice, takewhile
from typing import Final, NamedTuple, TypeAlias

from ganger.domain.describing.rejection_reasons import attempt_likeness, count_usable_nodes, general_words
from ganger.domain.findings.phrase import Audience, always_visible
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.log import events as ev
from ganger.history.logged_rejections import LoggedRejection, RejectionReader
from ganger.history.rejection_items import Rejection, RejectionCause, to_item
from ganger.history.rejections import (
    Paging,
    RejectionFilter,
    filter_rejections,
    is_wanted_cause,
    select_rejections,
)
from ganger.history.selection import parse_period
from ganger.store.chain import StoredEvent
from ganger.why.rejection_causes.examination import ExaminationCache, PastGangs, deletes_gang, ends_wait
from ganger.why.waiting.overview import CheckTimeLimit
from ganger.worker.cluster import Cluster

_EDITS: Final = frozenset(
    each.__name__ for each in (ev.PodAdded, ev.PodDeleted, ev.PodGroupUpdated, ev.CompositePodGroupUpdated)
)

LATE_NOTE: Final = (
    "Some rejections were not examined before the deadline. Allow more time, or ask for a shorter period."
)
FORBIDDEN_NOTE: Final = "Some rejections were not examined, since you may not ask `why` about their gangs."


_WAITS_AT_ONCE: Final = 26

_Step: TypeAlias = LoggedRejection | StoredEvent
"""A rejection, or an event that edits the gang or ends its wait."""


class FoldedWait(NamedTuple):
    """The last rejection of a wait, the number of its rejections, and the time of the first, in RFC 3339."""

    last: Rejection
    rejections: int
    since: str


@dataclass
class _Wait:
    """The rejections of a gang with one cause. `likenesses` has those that need no further examination."""

    cause: RejectionCause
    cause_key: Hashable
    rejections: list[LoggedRejection] = field(default_factory=list)
    likenesses: set[Hashable] = field(default_factory=set)


def _likeness(rejection: LoggedRejection) -> Hashable:
    attempt = rejection.attempt
    words = general_words(rejection.message) if attempt is None else attempt_likeness(attempt)
    return rejection.reasons, words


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
        self._reader = RejectionReader(cluster)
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
        in_scope: Container[int] = range(period.after + 1, period.last + 1)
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
                    each for each in filter_rejections(wait.rejections, wanted) if each.position in in_scope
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
        """Return the subject of the gang's job; None after the deadline. Call it in the order of the log."""
        gang = rejection.gang
        job, known_at = self._jobs.get(gang, (None, 0))
        if job is not None:
            events = self._cluster.log.history(gang, after=known_at, until=rejection.position)
            if any(deletes_gang(gang, event) for event in events):
                job = None
        if job is None and self._has_time():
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
        positions_by_gang: defaultdict[str, list[int]] = defaultdict(list)
        for rejection in rejections:
            positions_by_gang[rejection.gang].append(rejection.position)
        steps = [
            (gang, step)
            for gang, positions in positions_by_gang.items()
            if self._is_allowed(gang) and self._has_time()
            for step in self._read_steps(gang, min(positions), max(positions), until)
        ]
        steps.sort(key=lambda each: each[1].position)  # so that one State only moves forward
        waits = list(self._follow_waits(steps))
        asked = {each.position for each in rejections}
        for wait in waits:
            if any(each.position in asked for each in wait.rejections):
                self.codes.add(wait.cause.code)
        return waits

    def _read_steps(self, gang: str, first: int, last: int, until: int) -> Iterator[_Step]:
        """Yield the steps of a gang from `first` to `last`, and beyond these to the nearest ends of waits."""
        log = self._cluster.log

        def continues(event: StoredEvent) -> bool:
            return first <= event.position <= last or not ends_wait(gang, event)

        earlier = log.history(gang, after=log.position_before_start(), until=last, newest_first=True)
        events = sorted(takewhile(continues, earlier))
        if until > last:
            events += takewhile(continues, log.history(gang, after=last, until=until))
        if not events:  # the log was pruned meanwhile
            return
        yield from (event for event in events if event.type in _EDITS or ends_wait(gang, event))
        rejections = self._reader.read_containing(
            events, events[0].position - 1, events[-1].position, newest_first=False
        )
        yield from (each for each in rejections if each.gang == gang)

    def _follow_waits(self, steps: Sequence[tuple[str, _Step]]) -> Iterator[_Wait]:
        """Yield each wait at its beginning. Its list of rejections is complete after the last step."""
        open_waits: dict[str, _Wait] = {}
        for gang, step in steps:
            wait = open_waits.pop(gang, None)
            if isinstance(step, StoredEvent):
                if wait is not None and not ends_wait(gang, step):
                    wait.likenesses.clear()
                    open_waits[gang] = wait
            elif (following := self._wait_of(step, wait)) is not None:
                following.rejections.append(step)
                open_waits[gang] = following
                if following is not wait:
                    yield following

    def _wait_of(self, rejection: LoggedRejection, wait: _Wait | None) -> _Wait | None:
        """Return the open `wait` if the rejection continues it, or a new wait; None after the deadline."""
        likeness = _likeness(rejection)
        if wait is not None:
            if count_usable_nodes(rejection.message) != count_usable_nodes(wait.rejections[-1].message):
                wait.likenesses.clear()
            if likeness in wait.likenesses:
                return wait
        if not self._has_time():
            return None
        examination = self._past.examine(rejection)
        if wait is None or wait.cause_key != examination.cause_key:
            wait = _Wait(
                examination.render_for(Audience(rejection.namespace, self._sees)), examination.cause_key
            )
        if examination.needs_change or wait.rejections:  # a cause that may pass by itself must be seen twice
            wait.likenesses.add(likeness)
        return wait
