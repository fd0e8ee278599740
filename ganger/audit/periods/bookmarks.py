"""Lets the cutting of a wait go on from what is final (`finality.py`), when the log has grown.

A bookmark has no blockers. So in the parts that began before it, only the final fields are right.
The same holds for those that begin after what is final, since no reader gets their blockers yet.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

from ganger.audit.periods.cutter import CutterMemory
from ganger.audit.periods.doubts import Doubt
from ganger.audit.periods.examination import Examination
from ganger.history.times.moments import Moment


class Bookmark(NamedTuple):
    """How far a wait was cut. `parts` has the beginning, the cause and the doubt of each part.

    Other jobs triggered no examination up to the position `looked_at`, which is None if they need no further
    look. `foreign` is when one of them may have changed the cause since the last examination.
    """

    parts: tuple[tuple[Moment, Examination | None, Doubt | None], ...]
    cutter: CutterMemory
    examined: Moment
    last_event_trigger: int
    examinations: int
    calm_until: int
    looked_at: int | None
    foreign: Moment | None = None
    is_done: bool = False


@dataclass
class Bookmarks:
    """The latest bookmark in each part of one wait. None lies beyond `final`."""

    final: Moment
    marks: list[Bookmark] = field(default_factory=list)

    def before(self, time: int, final: Moment) -> Bookmarks:
        """Return those from which the parts that begin at a time or later get all their fields."""
        marks = [each for each in self.marks if each.parts[-1][0].now < time]
        return Bookmarks(final, marks)

    def is_final(self, moment: Moment) -> bool:
        return moment.position <= self.final.position and moment.now <= self.final.now

    def put(self, mark: Bookmark) -> None:
        self.marks[len(mark.parts) - 1 :] = [mark]


def with_cause_only(found: Examination | None) -> Examination | None:
    """Findings are large, and a bookmark needs only the first."""
    return found and found._replace(findings=found.findings[:1])
