"""The waits that `changes` looks at, and the times at which the periods of their jobs were examined."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from ganger.audit.kept_results import KeptResults
from ganger.audit.periods.finality import LOOK_AHEAD_US
from ganger.audit.periods.periods import JobOutline, JobPeriods
from ganger.audit.periods.waits import Wait
from ganger.audit.wait_causes import WaitCauses
from ganger.changes.period import ExaminedPeriod
from ganger.changes.victims import HarmSearch
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.finding import Outlook
from ganger.report.rows import JobRow
from ganger.store.read_memory import remembering_reads
from ganger.store.skipped_damage import left_out_if_unreadable

_SHORTEST_WAIT_US: Final = 2 * SECOND
"""A job needs up to this time for its objects and its nodes even if nothing is in its way."""


class EarlierWait(NamedTuple):
    """A time in which a job lacked nodes. It ends with the examined period at the latest."""

    begin: int
    end: int
    job: Ref

    def overlaps(self, begin: int, end: int) -> bool:
        return begin < self.end and self.begin < end


class ExaminedTime(NamedTuple):
    """An examination at `first` held `until` a time. If the job `lacks_room`, waiting was enough."""

    first: Moment
    until: int
    lacks_room: bool


class _Times(NamedTuple):
    """The times of one wait, as they are remembered."""

    times: list[ExaminedTime]


def waits_of(row: JobRow, last: int) -> Iterator[EarlierWait]:
    """Yield the waits of a row up to the time `last`, with overlaps joined."""
    spans = [(row.created, row.bound or row.lifecycle.ended), *row.waits_after_stops]
    spans += ((each.begin, each.end) for each in row.waiting)
    joined: list[tuple[int, int]] = []
    for begin, end in sorted((begin, min(end or last, last)) for begin, end in spans):
        if joined and begin <= joined[-1][1]:
            joined[-1] = joined[-1][0], max(joined[-1][1], end)
        else:
            joined.append((begin, end))
    return (EarlierWait(begin, end, row.ref) for begin, end in joined if end - begin > _SHORTEST_WAIT_US)


class EarlierWaits:
    """Reads the periods of waits, and remembers them for the next search if they are over."""

    def __init__(self, period: ExaminedPeriod, search: HarmSearch, past: KeptResults) -> None:
        self._period = period
        self._log = period.end.cluster.log
        self._causes = WaitCauses(period.end.cluster, period.until)
        self._give_way = search.new_budget().raise_if_stopped
        self._past = past

    def times_of(self, waits: Sequence[EarlierWait]) -> Iterator[tuple[EarlierWait, ExaminedTime]]:
        """Yield the times of some waits that lie in the period. Raises BudgetExhausted after the deadline."""
        known = self._past.recall_all(_Times, waits)
        with remembering_reads(self._log):
            known |= self._read([each for each in waits if each not in known])
        since = self._period.since
        for wait in waits:
            for time in known[wait].times:
                first = max(time.first, since)
                if time.until - first.now > _SHORTEST_WAIT_US:
                    yield wait, time._replace(first=first)

    def _read(self, waits: Sequence[EarlierWait]) -> dict[EarlierWait, _Times]:
        jobs: dict[Ref, list[JobOutline]] = {}
        to_cut: defaultdict[JobOutline, dict[int, Wait]] = defaultdict(dict)
        for wait in waits:
            self._give_way()
            if wait.job not in jobs:
                with left_out_if_unreadable():
                    jobs[wait.job] = self._causes.jobs_named(wait.job)
            for job in jobs.get(wait.job, ()):
                overlapping = (at for at, own in job.waits.items() if wait.overlaps(own.first.now, own.until))
                to_cut[job] |= {index: job.waits[index] for index in overlapping}
        periods = self._causes.periods_of(to_cut, self._give_way)
        found = {}
        for wait in waits:
            times = (time for job in jobs.get(wait.job, ()) for time in _times_in(periods[job]))
            found[wait] = _Times([each for each in times if wait.overlaps(each.first.now, each.until)])
            if wait.end + LOOK_AHEAD_US < self._period.end.state.at:
                self._past.keep(found[wait], wait, until=wait.end + LOOK_AHEAD_US)
        return found


def _times_in(job: JobPeriods) -> Iterator[ExaminedTime]:
    for period in (each for each in job.periods if each.examined):
        found = period.opening
        lacks_room = found is not None and found.outlook is Outlook.WAITING and found.needs_change
        ends = [*(each.now for each in period.examined[1:]), period.since + job.length(period)]
        yield from (
            ExaminedTime(first, end, lacks_room) for first, end in zip(period.examined, ends, strict=True)
        )
