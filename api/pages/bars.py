"""Jobs on a time axis: a row for each, with bars for the times in which it waited and ran."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from itertools import zip_longest
from typing import Final, Literal, NamedTuple

from ganger.api.pages.formatting import format_short_time
from ganger.api.pages.time_axis import Tick, time_ticks
from ganger.domain.kube.times import format_day, rfc3339
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.interpreting.workloads.lives.standings import JobPeriod
from ganger.text.ages import format_duration

_MIN_BAR_WIDTH: Final = 0.4
"""The width in percent of a bar that would be too thin to see."""

_VERBS: Final = {"waits": "waited", "runs": "ran"}
_PRESENT_VERBS: Final = {"waits": "waiting", "runs": "running"}


class BarPeriod(NamedTuple):
    """A time in which a job waited or ran, in microseconds. `end` is None if it still does."""

    kind: Literal["waits", "runs"]
    begin: int
    end: int | None

    @property
    def text(self) -> str:
        """A description such as `ran for 3 hours from 14 Jan 06:43`."""
        begin = format_short_time(rfc3339(self.begin))
        if self.end is None:
            return f"{_PRESENT_VERBS[self.kind]} since {begin}"
        return f"{_VERBS[self.kind]} for {format_duration(self.end - self.begin)} from {begin}"


def bars_of_life(periods: Sequence[JobPeriod]) -> Iterator[BarPeriod]:
    """Yield the waits and the runs of a job. A suspension and a teardown leave a gap."""
    for period, following in zip_longest(periods, periods[1:]):
        end = None if following is None else following.since
        if period.activity is PeriodActivity.RUNNING:
            yield BarPeriod("runs", period.since, end)
        elif period.activity is PeriodActivity.WAITING and not period.is_teardown:
            yield BarPeriod("waits", period.since, end)


class BarRow(NamedTuple):
    """One job's row in a bar chart: a linked name, a note and bars. `own` marks the job being viewed."""

    name: str
    link: str
    note: str
    periods: Sequence[BarPeriod]
    own: bool = False


class PlacedPeriod(NamedTuple):
    """A bar in a chart: a period with its left edge and width, in percent of the time axis."""

    period: BarPeriod
    left: float
    width: float


class BarChart(NamedTuple):
    """A chart of jobs' waits and runs between two times (µs). A line marks the time `shown`."""

    rows: Sequence[BarRow]
    begin: int
    end: int
    shown: int | None = None

    @property
    def ticks(self) -> Sequence[Tick]:
        return time_ticks(self.begin, self.end)

    @property
    def day(self) -> str:
        """The day on which the axis begins; empty if its first label is a date."""
        has_clock = any(":" in each.label for each in self.ticks[:1])
        return format_day(datetime.fromisoformat(rfc3339(self.begin))) if has_clock else ""

    def percent(self, time: int) -> float:
        """Return the place of `time` on the axis, clamped to 0 to 100."""
        return round(min(max((time - self.begin) / max(self.end - self.begin, 1), 0), 1) * 100, 2)

    def bars(self, row: BarRow) -> Iterable[PlacedPeriod]:
        """Yield the row's bars that lie within the chart's time range, omitting waits of zero length."""
        for period in row.periods:
            end = self.end if period.end is None else period.end
            no_wait = period.kind == "waits" and period.end == period.begin
            if end >= self.begin and period.begin <= self.end and not no_wait:
                left = min(self.percent(period.begin), 100 - _MIN_BAR_WIDTH)
                yield PlacedPeriod(period, left, round(max(self.percent(end) - left, _MIN_BAR_WIDTH), 2))
