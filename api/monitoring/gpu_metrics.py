"""Metrics of the GPUs of a cluster and of the waits of its jobs, by the definitions of `ganger report`.

A JobTracker follows the log from where it was when this process began to watch it. Rows that are closed are
counted and forgotten. If the tracker cannot go on from its position, a new one begins at a later State. That
gives the same GPUs, and misses the waits which ended in between.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate
from typing import TYPE_CHECKING, Final, NamedTuple

from prometheus_client.core import GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString

from ganger.domain.gpus.cards import Gpus, as_number
from ganger.domain.kube.times import SECOND
from ganger.domain.log.upcasters import CURRENT
from ganger.report.projection import with_claims_divided
from ganger.report.rows import JobRow, Period
from ganger.worker.cluster import Cluster

if TYPE_CHECKING:
    from ganger.report.tracker import JobTracker

IsNamed = Callable[[str, str], bool]
"""Whether the reader may learn the name of a namespace, given after that of its cluster."""

_JobKey = tuple[str, str, str, int]

_BUCKETS_S: Final = (1, 5, 15, 60, 300, 900, 1800, 3600, 10_800, 21_600, 43_200, 86_400, 259_200, 604_800)
_MOST_EVENTS: Final = 50_000
"""If there are more new events than these, they are skipped, so that the cost of a scrape has a limit."""


class _Gpus(NamedTuple):
    """`allocated` and `waiting` have the namespaces whose jobs have or want GPUs."""

    allocatable: Gpus
    allocated: Counter[str]
    waiting: Counter[str]


class _Waits(NamedTuple):
    """How many waits are in each bucket and not in the one before it. The last bucket has no limit."""

    counts: tuple[int, ...] = (0,) * (len(_BUCKETS_S) + 1)
    sum_us: int = 0


class GpuUsage:
    """Follows `cluster`. One thread may `update` it while others read `gpus` and `waits`."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.gpus: _Gpus | None = None
        """None until the first update has ended, and after one that failed."""
        self.waits = _Waits()
        self._log, self._position = cluster.log, cluster.position
        self._tracker: JobTracker | None = None
        self._on_nodes: dict[str, Gpus] = {}
        self._counted: dict[str, _JobKey] = {}
        """The open rows whose wait is not to be counted again, by their ids."""

    def update(self) -> None:
        """Follow the log to its end. Raises GangerError, and then the next update tries again."""
        try:
            self._follow()
        except BaseException:
            self._tracker = self.gpus = None  # the tracker may have taken a part of the events
            raise

    def _follow(self) -> None:
        from ganger.report.tracker import JobTracker  # slow to import

        log = self.cluster.log
        after, head = max(self._position, log.begins_after()), log.head().position
        if log is not self._log or head - after > _MOST_EVENTS:  # it is another log if the store went back
            after = head
        if self._tracker is None or (log, after) != (self._log, self._position):
            self._tracker, self._on_nodes = JobTracker(self.cluster, self.cluster.state_at(after)), {}
            rows, known = self._tracker.open_rows(), set(self._counted.values())
            self._counted = {
                row.id: _key_of(row) for row in rows if row.started is not None or _key_of(row) in known
            }
        elif after == head:
            return
        self._tracker.follow(CURRENT.event(each.type, each.line) for each in log.read(after, head))
        (closed, steps), rows = self._tracker.take_closed(), self._tracker.open_rows()
        self._count([*closed, *rows])
        self._counted = {row.id: self._counted[row.id] for row in rows if row.id in self._counted}
        on_nodes = self._on_nodes | {step.node: step.gpus for step in steps}
        self._on_nodes = {node: gpus for node, gpus in on_nodes.items() if gpus}
        gpus = _Gpus(sum(on_nodes.values()), Counter(), Counter())
        for row in with_claims_divided(rows):
            allocated, waiting = _gpus_now(row.allocated), _gpus_now(row.waiting)
            if allocated or waiting:
                gpus.allocated[row.namespace] += allocated
                gpus.waiting[row.namespace] += waiting
        self.gpus, self._log, self._position = gpus, log, head

    def _count(self, rows: Iterable[JobRow]) -> None:
        counts, sum_us = list(self.waits.counts), self.waits.sum_us
        for row in rows:
            if row.started is not None and row.id not in self._counted:
                self._counted[row.id] = _key_of(row)
                counts[bisect_left(_BUCKETS_S, (row.started - row.created) / SECOND)] += 1
                sum_us += row.started - row.created
        self.waits = _Waits(tuple(counts), sum_us)


def _key_of(row: JobRow) -> _JobKey:
    """What a job is known by in every tracker. Its `id` is valid in one tracker only."""
    return row.kind, row.namespace, row.name, row.created


def _gpus_now(periods: Iterable[Period]) -> Gpus:
    return sum(period.gpus for period in periods if period.end is None)


class GpuMetrics(Collector):
    """What `usages` had at their last update. Namespaces that are not named are summed up."""

    def __init__(self, usages: Sequence[GpuUsage], is_named: IsNamed) -> None:
        self._usages, self._is_named = usages, is_named

    def collect(self) -> Iterator[Metric]:
        labels = ("cluster", "namespace")
        allocatable = GaugeMetricFamily("ganger_allocatable_gpus", "GPUs of the nodes", labels=labels[:1])
        allocated = GaugeMetricFamily("ganger_allocated_gpus", "GPUs of the Pods on nodes", labels=labels)
        waiting = GaugeMetricFamily("ganger_waiting_gpus", "GPUs that jobs request and lack", labels=labels)
        waits = HistogramMetricFamily(
            "ganger_job_wait_seconds", "From the creation of a job to its first start", labels=labels[:1]
        )
        limits = [*map(floatToGoString, _BUCKETS_S), "+Inf"]
        for usage in self._usages:
            name, gpus, (counts, sum_us) = usage.cluster.log.stream, usage.gpus, usage.waits
            waits.add_metric([name], list(zip(limits, accumulate(counts), strict=True)), sum_us / SECOND)
            if gpus is not None:
                allocatable.add_metric([name], as_number(gpus.allocatable))
                for family, by_namespace in ((allocated, gpus.allocated), (waiting, gpus.waiting)):
                    shown: Counter[str] = Counter()
                    for namespace, count in by_namespace.items():
                        shown[namespace if self._is_named(name, namespace) else ""] += count
                    for namespace, count in sorted(shown.items()):
                        family.add_metric([name, namespace], as_number(count))
        yield from (allocatable, allocated, waiting, waits)
