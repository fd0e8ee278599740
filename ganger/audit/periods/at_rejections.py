"""Gives each rejection the latest examination of its wait.

The turns are those of the job's periods (`cutter.py`), but `why` is asked only at the first rejection after
each. So a rejection has the outlook of its own position, and a turn that no rejection follows costs nothing.
Schedulers report much between two rejections, such as nominations and Events. The next rejection's reasons
show what that has changed, so only an edit of the job is a turn here.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Final, Protocol, Self

from ganger.audit.periods.cutter import Cutter, JobTurns, OwnEvent
from ganger.audit.periods.examination import Examination
from ganger.audit.periods.exposure import Reach
from ganger.audit.periods.sweep import Sweep
from ganger.audit.periods.turns import WaitTurns, reasons_of
from ganger.history.history import MAX_PAUSE_US
from ganger.history.logged_rejections import LoggedRejection
from ganger.store.bounded_store import BoundedStore
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import left_out_if_unreadable

_MAX_FOLDED: Final = 20_000
"""After so many events, a new examination is cheaper than following the other jobs."""


@dataclass(eq=False)
class RejectedWait:
    """Some rejections in a row, of a gang or of the equal Pods of a job."""

    rejections: Sequence[LoggedRejection]
    turns: JobTurns

    @classmethod
    def of_job(
        cls, rejections: Sequence[LoggedRejection], placements: Iterable[StoredEvent], changes: WaitTurns
    ) -> Self:
        """Take the job's own events that its rejections do not show: its edits and `placements`."""
        edits = changes.edits_between(rejections[0].position, rejections[-1].position)
        events = [
            *(OwnEvent(each.position, each.now) for each in edits),
            *(OwnEvent(each.position, each.at, is_progress=True) for each in placements),
            *_first_of_each_round(rejections),
        ]
        return cls(rejections, JobTurns(sorted(events, key=attrgetter("position")), changes))

    def split(self) -> list[RejectedWait]:
        """Return the smallest parts whose examinations do not depend on each other."""
        parts: list[list[LoggedRejection]] = []
        for rejection in self.rejections:
            if not parts or self.turns.has_certain_turn(parts[-1][-1].position, rejection.position):
                parts.append([])
            parts[-1].append(rejection)
        return [RejectedWait(each, self.turns) for each in parts]


def _first_of_each_round(rejections: Sequence[LoggedRejection]) -> Iterator[OwnEvent]:
    """Leave out the rejections that only say of a further Pod what was just said."""
    first, known = rejections[0], None
    for rejection in rejections:
        reasons = reasons_of(rejection)
        if reasons != known or rejection.gang == first.gang or rejection.at - first.at > MAX_PAUSE_US:
            first, known = rejection, reasons
            yield OwnEvent(rejection.position, rejection.at, reasons)


class _HasExamination(Protocol):
    @property
    def found(self) -> Examination: ...


@dataclass(frozen=True)
class RejectionPass[Examined: _HasExamination]:
    """Goes through waits in the order of the log, while it `has_time`.

    `examine` uses the same `sweep`, and returns None for a rejection that cannot be examined. `outdated`
    keeps whether other jobs have caused a turn, by the positions of an examination and a later rejection.
    """

    sweep: Sweep
    examine: Callable[[LoggedRejection], Examined | None]
    has_time: Callable[[], bool]
    outdated: BoundedStore[bool]

    def examinations_of(self, waits: Iterable[RejectedWait]) -> Iterator[tuple[int, Examined]]:
        """Yield the position of each rejection with the examination that explains it."""
        cutters = {wait: Cutter(wait.turns) for wait in waits}
        steps = [(each, wait) for wait in cutters for each in wait.rejections]
        holds_until: dict[RejectedWait, int] = {}
        latest: dict[RejectedWait, Examined | None] = {}
        followed_until = 0
        for rejection, wait in sorted(steps, key=lambda step: step[0].position):
            cutter, position, last = cutters[wait], rejection.position, wait.rejections[-1].position
            self.sweep.may_skip = position > followed_until
            if position > holds_until.get(wait, 0) or self._has_foreign_turn(cutter, position):
                examined = latest[wait] = self.examine(rejection)
                cutter.note(None if examined is None else examined.found, position, position)
                if cutter.found is not None and position < last:
                    turn = cutter.next_logged_turn(last)
                    holds_until[wait] = last if turn is None else turn.position - 1
                if cutter.exposure.reach is not Reach.NONE:
                    followed_until = max(followed_until, last)
            if (examined := latest[wait]) is not None:
                yield position, examined
        self.sweep.may_skip = True

    def _has_foreign_turn(self, cutter: Cutter, position: int) -> bool:
        """Whatever cannot be looked at counts as a turn."""
        if cutter.found is None:
            return True
        after = cutter.found.position
        if cutter.exposure.reach is Reach.NONE or position <= after:
            return False
        has_turn = self.outdated.get((after, position))
        if has_turn is None and position - after <= _MAX_FOLDED and self.has_time():
            with left_out_if_unreadable():
                has_turn = cutter.turn_of_stays(self.sweep, after, position) is not None
                self.outdated.put((after, position), has_turn)
        return has_turn is not False
