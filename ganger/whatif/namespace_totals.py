"""Who wins and who loses by a change in the past: the totals of each namespace in both forks."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain

import msgspec

from ganger.report.report import to_gpu_hours, to_hours
from ganger.report.rows import JobRow
from ganger.whatif.forking.fork_jobs import ForkJobs
from ganger.whatif.forking.outcomes import WhatIfPart


class SimulatedTotals(WhatIfPart, frozen=True, kw_only=True):
    """The totals of a namespace's jobs in the simulated period, counted as in a report."""

    waiting_hours: float
    """How long its jobs waited, before their first start and after stops."""
    stops: int
    """How often its jobs were stopped."""
    lost_gpu_hours: float
    """What the stopped Pods had used since they got their nodes, within the simulated period."""


class NamespaceTotals(WhatIfPart, frozen=True, kw_only=True):
    """A namespace without and with the change."""

    namespace: str
    without: SimulatedTotals
    changed: SimulatedTotals = msgspec.field(name="with")


def totals_by_namespace(forks: Sequence[ForkJobs], end: int) -> Iterator[NamespaceTotals]:
    """Yield the namespaces whose jobs wait or are stopped in a fork up to the time `end`, by name."""
    without, changed = map(_rows_by_namespace, forks)
    begin = forks[0].begin
    nothing = _totals_of((), begin, end)
    for name in sorted(without.keys() | changed.keys()):
        totals = _totals_of(without[name], begin, end), _totals_of(changed[name], begin, end)
        if totals != (nothing, nothing):
            yield NamespaceTotals(namespace=name, without=totals[0], changed=totals[1])


def _rows_by_namespace(fork: ForkJobs) -> defaultdict[str, list[JobRow]]:
    rows = defaultdict[str, list[JobRow]](list)
    for row in chain.from_iterable(fork.rows.values()):
        rows[row.namespace].append(row)
    return rows


def _totals_of(rows: Sequence[JobRow], begin: int, end: int) -> SimulatedTotals:
    waits = (wait for row in rows for wait in row.waits())
    waited = sum(max(min(until or end, end) - max(since, begin), 0) for since, until in waits)
    stops = [stop for row in rows for stop in row.dated_stops if stop.at >= begin]
    return SimulatedTotals(
        waiting_hours=to_hours(waited),
        stops=len(stops),
        lost_gpu_hours=to_gpu_hours(sum(stop.lost for stop in stops)),
    )
