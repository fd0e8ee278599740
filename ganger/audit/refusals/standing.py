"""Folds the reports of one gang at one stage into rejections that *stand* for a time.

A scheduler's rejection is one attempt. But a queue writes its refusal once and leaves it there, or rewrites
it whenever a figure changes, and a controller repeats its error at its own pace. So here a rejection begins
with a report, takes in the repeats, and ends when the reasons change or the refusal is lifted:

    10:00 quota, 8 more needed | 10:20 quota, 4 more needed | 11:00 queue stopped | 12:00 admitted

are two rejections, from 10:00 to 11:00 and from 11:00 to 12:00. At most one stands at a time.
"""

from collections.abc import Hashable
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.history.history import MAX_PAUSE_US
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.finding import Stage
from ganger.store.chain import StoredEvent

REFUSED: Final = "refused"


class Report(NamedTuple):
    """One event in which `by` refuses a gang.

    `source` is the subject of the object that carries the words. `detail` keeps refusals with equal reasons
    apart, such as those of two webhooks. A report that `is_vague` names no cause.
    """

    event: StoredEvent
    source: str
    by: str
    reasons: tuple[str, ...]
    message: str
    detail: Hashable = None
    outcome: str = REFUSED
    is_vague: bool = False


class StandingRefusals:
    """The `rejections` of a gang at one stage. It must be told of all events in the order of the log."""

    def __init__(self, gang: str, stage: Stage) -> None:
        self.rejections: list[LoggedRejection] = []
        self._gang = gang
        self._stage = stage
        self._repeatable: Report | None = None
        """The report behind the last rejection, as long as an equal report would belong to it."""
        self._positions: list[int] = []
        self._sources: set[str] = set()

    @property
    def standing(self) -> LoggedRejection | None:
        return self.rejections[-1] if self.rejections and self.rejections[-1].end is None else None

    def add(self, report: Report) -> None:
        """Begin a rejection, or continue the last one if `report` repeats it or gives its exact reasons."""
        last = self._repeatable
        if last and (report.is_vague or (report.reasons, report.detail) == (last.reasons, last.detail)):
            self.rejections[-1] = replace(self.rejections[-1], end=None)
        elif last and last.is_vague and report.event.at - last.event.at <= MAX_PAUSE_US:
            self._repeatable = report
            self.rejections[-1] = self._to_rejection(report, last.event)
        else:
            self.lift(report.event)
            self._repeatable = report
            self._positions = []
            self.rejections.append(self._to_rejection(report, report.event))
        self._positions.append(report.event.position)
        self._sources.add(report.source)

    def add_late(self, report: Report) -> None:
        """Take a report that has reached the log after its refusal was over."""
        if self.rejections and (self.standing or self.rejections[-1].reasons == report.reasons):
            return
        self.add(report)
        self.pause(report.event)

    def pause(self, event: StoredEvent) -> None:
        """End the rejection that stands, unless it is repeated later."""
        if self.standing:
            self.rejections[-1] = replace(self.standing, end=Moment(event.position, event.at))

    def lift(self, event: StoredEvent) -> None:
        """End the rejection that stands for good."""
        self.pause(event)
        self._repeatable = None
        self._sources.clear()

    def withdraw(self, source: str, event: StoredEvent) -> None:
        """Note that an object is gone, or no longer reports the refusal. That ends with its last source."""
        if self._sources == {source}:
            self.lift(event)
        self._sources.discard(source)

    def _to_rejection(self, report: Report, first: StoredEvent) -> LoggedRejection:
        return LoggedRejection(
            position=first.position,
            at=first.at,
            gang=self._gang,
            stage=self._stage,
            scheduler=report.by,
            outcome=report.outcome,
            reasons=report.reasons,
            message=report.message,
            events=self._positions,
            vague_for_us=report.event.at - first.at,
        )
