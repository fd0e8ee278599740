"""Metrics about jobs: their GPUs and waits, and in a real cluster those that have not started, by cause.

Jobs are checked in a thread of their own, and only when a scrape asks. That thread gives way to the
scheduler. A scrape waits a moment for it, and else gets the last cause of each job, and the number of jobs
that have none yet. Last, the thread tests some of the next runs of CronJobs.
"""

import asyncio
import gc
import logging
import time
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate
from threading import Event, Thread
from typing import Final, NamedTuple

from prometheus_client import generate_latest
from prometheus_client.core import GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString

from ganger.api.monitoring.namespace_labels import IsNamed, namespace_label
from ganger.api.monitoring.next_run_metrics import NextRunMetrics
from ganger.api.thread_throttle import ThreadThrottle
from ganger.domain.errors import GangerError
from ganger.domain.kube.times import SECOND
from ganger.interpreting.gpus.cards import Gpus, to_card_count
from ganger.report.projection import folded_rows
from ganger.report.rows import GpuPeriod, JobRow
from ganger.worker.cluster_view import ClusterView
lazy from ganger.why.waiting.by_cause import JobsByCause, JobWithCause
lazy from ganger.why.waiting.next_run_rounds import NextRunRounds

_JobKey = tuple[str, str, str, int]

_BUCKETS_S: Final = (1, 5, 15, 60, 300, 900, 1800, 3600, 10_800, 21_600, 43_200, 86_400, 259_200, 604_800)

_PREFIX: Final = "ganger_unstarted_"
_LABELS: Final = ("cluster", "namespace", "stage", "code", "outlook")

_NEXT_RUNS_CPU_S: Final = 1.0
"""The time for the tests of next runs in one round. All clusters share it."""

log = logging.getLogger("ganger.metrics")


class _GpuTotals(NamedTuple):
    """A cluster's allocatable GPUs, and its allocated and waiting GPUs by namespace."""

    allocatable: Gpus
    allocated: Counter[str]
    waiting: Counter[str]


class _WaitHistogram(NamedTuple):
    """The number of waits in each bucket, not cumulative. The last bucket has no limit."""

    counts: tuple[int, ...] = (0,) * (len(_BUCKETS_S) + 1)
    sum_us: int = 0


class GpuUsage:
    """A cluster's GPU totals and job waits, from the fold of its reports. Others may read during `update`."""

    def __init__(self, cluster: ClusterView) -> None:
        self.cluster = cluster
        self.gpus: _GpuTotals | None = None
        """None until the first update has ended, and after one that failed."""
        self.waits = _WaitHistogram()
        self._counts_after = self._updated_at = cluster.state.at
        """The log's time when the counting began, and at the last update."""
        self._counted: set[_JobKey] = set()

    def update(self) -> None:
        """Bring the totals up to date. After a GangerError, the next update tries again."""
        throttle = ThreadThrottle()

        def give_way() -> bool:
            throttle.sleep_if_others_busy()
            return False

        try:
            at = self.cluster.log.head().at
            rows, capacity = folded_rows(self.cluster, self._updated_at, give_way, saves_at_end=False)
        except BaseException:
            self.gpus = None
            raise
        self._add_waits_to_histogram(rows)
        gpus = _GpuTotals(sum({step.node: step.gpus for step in capacity}.values()), Counter(), Counter())
        for row in rows:
            allocated, waiting = _sum_ongoing_gpus(row.allocated), _sum_ongoing_gpus(row.waiting)
            if allocated or waiting:
                gpus.allocated[row.namespace] += allocated
                gpus.waiting[row.namespace] += waiting
        self.gpus, self._updated_at = gpus, at

    def _add_waits_to_histogram(self, rows: Iterable[JobRow]) -> None:
        counts, sum_us = list(self.waits.counts), self.waits.sum_us
        counted = set()
        for row in rows:
            key = row.kind, row.namespace, row.name, row.created  # its `id` changes if the store goes back
            if key in self._counted:
                counted.add(key)
            elif (started := row.known_start) is not None and started > self._counts_after:
                counted.add(key)
                wait = sum(row.known_wait(started))
                counts[bisect_left(_BUCKETS_S, wait / SECOND)] += 1
                sum_us += wait
        self.waits, self._counted = _WaitHistogram(tuple(counts), sum_us), counted


def _sum_ongoing_gpus(periods: Iterable[GpuPeriod]) -> Gpus:
    return sum(period.gpus for period in periods if period.end is None)


class GpuMetrics(Collector):
    """Collects GPU and job wait metrics. Namespaces hidden from the reader share an empty label."""

    def __init__(self, usages: Sequence[GpuUsage], is_named: IsNamed) -> None:
        self._usages, self._is_named = usages, is_named

    def collect(self) -> Iterator[Metric]:
        labels = ("cluster", "namespace")
        allocatable = GaugeMetricFamily("ganger_allocatable_gpus", "GPUs of the nodes", labels=labels[:1])
        allocated = GaugeMetricFamily("ganger_allocated_gpus", "GPUs that bound Pods request", labels=labels)
        waiting = GaugeMetricFamily("ganger_waiting_gpus", "GPUs that jobs wait for", labels=labels)
        waits = HistogramMetricFamily(
            "ganger_job_wait_seconds", "How long jobs have waited for their first start", labels=labels[:1]
        )
        limits = [*map(floatToGoString, _BUCKETS_S), "+Inf"]
        for usage in self._usages:
            name, gpus, (counts, sum_us) = usage.cluster.log.stream, usage.gpus, usage.waits
            waits.add_metric([name], list(zip(limits, accumulate(counts), strict=True)), sum_us / SECOND)
            if gpus is not None:
                allocatable.add_metric([name], to_card_count(gpus.allocatable))
                for family, by_namespace in ((allocated, gpus.allocated), (waiting, gpus.waiting)):
                    shown: Counter[str] = Counter()
                    for namespace, count in by_namespace.items():
                        shown[namespace_label(self._is_named, name, namespace)] += count
                    for namespace, count in sorted(shown.items()):
                        family.add_metric([name, namespace], to_card_count(count))
        yield from (allocatable, allocated, waiting, waits)


@dataclass
class _FollowedCluster:
    """A cluster with its jobs. `checked_at` is when the last full check of `by_cause` began (µs; 0: none)."""

    cluster: ClusterView
    by_cause: "JobsByCause"  # noqa: UP037 - or the class would load it
    next_runs: "NextRunRounds"  # noqa: UP037 - or the class would load it
    checked_at: int = 0


class JobMetrics:
    """Prometheus metrics about the jobs of clusters. The caller must keep the clusters' States current.

    A background thread diagnoses the jobs, and a scrape waits at most `patience_s` seconds for it. The thread
    idles for `pause` times the CPU time that it used, so it takes at most a tenth of a core.
    """

    def __init__(self, clusters: Sequence[ClusterView] = ()) -> None:
        self.patience_s = 3.0
        self.pause = 9
        self._usages = [GpuUsage(cluster) for cluster in clusters]
        self._followed: dict[str, _FollowedCluster] = {}
        self._is_idle = Event()
        self._is_idle.set()
        self._not_before = 0.0

    def add_cluster(self, cluster: ClusterView) -> None:
        """Start collecting metrics for `cluster`. Job wait times are counted from now on."""
        self._usages.append(GpuUsage(cluster))

    async def prometheus_text(self, is_named: IsNamed) -> bytes:
        """Render the metrics. Namespaces hidden from the reader are summed under an empty label."""
        if self._is_idle.is_set() and time.monotonic() >= self._not_before:
            self._is_idle.clear()
            # No exit waits for it.
            Thread(target=self._update_all_clusters, name="causes", daemon=True).start()
        return await asyncio.to_thread(self._wait_and_render, is_named)

    def _wait_and_render(self, is_named: IsNamed) -> bytes:
        self._is_idle.wait(self.patience_s)
        followed = list(self._followed.values())
        text = generate_latest(GpuMetrics(list(self._usages), is_named))
        if followed:
            next_runs = {each.cluster.log.stream: each.next_runs.known_runs() for each in followed}
            text += generate_latest(_UnstartedJobsCollector(followed, is_named))
            text += generate_latest(NextRunMetrics(next_runs, is_named))
        return text

    def _update_all_clusters(self) -> None:
        began_s, began_cpu_s = time.monotonic(), time.thread_time()
        try:
            for usage in list(self._usages):
                self._update_job_causes(usage.cluster)
                _update_gpu_usage_or_warn(usage)
            for followed in self._followed.values():
                _test_next_runs_or_warn(followed, _NEXT_RUNS_CPU_S / len(self._followed))
            if self._followed:
                _collect_garbage()
        finally:
            self._not_before = began_s + (1 + self.pause) * (time.thread_time() - began_cpu_s)
            self._is_idle.set()

    def _update_job_causes(self, cluster: ClusterView) -> None:
        name = cluster.log.stream
        try:
            if name not in self._followed and cluster.is_observed:
                self._followed[name] = _FollowedCluster(cluster, JobsByCause(cluster), NextRunRounds(cluster))
            if followed := self._followed.get(name):
                began = cluster.clock.now()
                followed.by_cause.refresh_jobs(ThreadThrottle().sleep_if_others_busy)
                followed.checked_at = began
        except GangerError as error:
            log.warning("the jobs of cluster %r were not checked: %s", name, error)


def _update_gpu_usage_or_warn(usage: GpuUsage) -> None:
    try:
        usage.update()
    except GangerError as error:
        log.warning("the GPUs of cluster %r were not counted: %s", usage.cluster.log.stream, error)


def _test_next_runs_or_warn(followed: _FollowedCluster, cpu_s: float) -> None:
    try:
        followed.next_runs.run_round(cpu_s, ThreadThrottle().sleep_while_others_busy)
    except GangerError as error:
        log.warning("the next runs of cluster %r were not tested: %s", followed.cluster.log.stream, error)


def _collect_garbage() -> None:
    """Run the garbage collector, to free the copies of the State that a round leaves behind.

    A copy has reference cycles, and its Pods do not count towards Python's GC threshold, so hundreds of
    copies would pile up. The oldest generation is collected every tenth time, as Python does.
    """
    gc.collect(2 if gc.get_count()[2] >= gc.get_threshold()[2] else 1)


class _UnstartedJobsCollector(Collector):
    def __init__(self, followed: Sequence[_FollowedCluster], is_named: IsNamed) -> None:
        self._followed, self._is_named = followed, is_named

    def collect(self) -> Iterator[Metric]:
        jobs = _gauge("jobs", "Jobs that have not started, by their main cause")
        gpus = _gauge("gpus", "GPUs that unstarted jobs request")
        wait = _gauge("longest_wait_seconds", "How long the oldest unstarted job has waited, for any cause")
        checked = _gauge("checked_timestamp_seconds", "Time of the last whole check, or 0", ("cluster",))
        unchecked = _gauge("unchecked_jobs", "Jobs that may wait, and are not counted yet", ("cluster",))
        for each in self._followed:
            name, now = each.cluster.log.stream, each.cluster.clock.now()
            checked.add_metric([name], each.checked_at / SECOND)
            found, left_out = each.by_cause.cached_jobs()
            unchecked.add_metric([name], left_out)
            for labels, same in sorted(self._group_by_labels(name, found).items()):
                jobs.add_metric(labels, len(same))
                gpus.add_metric(labels, to_card_count(sum(job.gpus for job in same)))
                wait.add_metric(labels, max(now - min(job.since for job in same), 0) // SECOND)
        yield from (jobs, gpus, wait, checked, unchecked)

    def _group_by_labels(
        self, cluster: str, jobs: Sequence[JobWithCause]
    ) -> dict[tuple[str, ...], list[JobWithCause]]:
        by_labels: dict[tuple[str, ...], list[JobWithCause]] = defaultdict(list)
        for job in jobs:
            namespace = namespace_label(self._is_named, cluster, job.ref.namespace)
            stage = job.code.partition(".")[0]
            by_labels[cluster, namespace, stage, job.code, job.outlook.value].append(job)
        return by_labels


def _gauge(name: str, text: str, labels: Sequence[str] = _LABELS) -> GaugeMetricFamily:
    return GaugeMetricFamily(_PREFIX + name, text, labels=labels)
