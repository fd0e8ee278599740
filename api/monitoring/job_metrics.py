"""Metrics about jobs: their GPUs and waits, and in a real cluster those that have not started, by cause.

Jobs are checked in a thread of their own, and only when a scrape asks. That thread gives way to the
scheduler. A scrape waits a moment for it, and else gets the last cause of each job, and the number of jobs
that have none yet.
"""

import asyncio
import gc
import logging
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from threading import Event, Thread
from typing import TYPE_CHECKING, Final

from prometheus_client import generate_latest
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from ganger.api.monitoring.gpu_metrics import GpuMetrics, GpuUsage, IsNamed
from ganger.api.monitoring.low_priority import LowPriority
from ganger.domain.errors import GangerError
from ganger.domain.gpus.cards import as_number
from ganger.domain.kube.times import SECOND
from ganger.worker.cluster import Cluster

if TYPE_CHECKING:
    from ganger.why.waiting.by_cause import JobsByCause, JobWithCause

_PREFIX: Final = "ganger_unstarted_"
_LABELS: Final = ("cluster", "namespace", "stage", "code", "outlook")

log = logging.getLogger("ganger.metrics")


@dataclass
class _FollowedCluster:
    """`checked_at` is when the last whole check began, in microseconds; 0 before the first has ended."""

    cluster: Cluster
    by_cause: "JobsByCause"
    checked_at: int = 0


class JobMetrics:
    """The metrics of `clusters`, and of those that are watched later. Others keep their States up to date.

    A scrape waits at most `patience_s` seconds for a check. During a check and after it, its thread rests for
    `pause` times its cpu, so checks get at most a tenth of a core.
    """

    def __init__(self, clusters: Sequence[Cluster] = ()) -> None:
        self.patience_s = 3.0
        self.pause = 9
        self._usages = [GpuUsage(cluster) for cluster in clusters]
        self._followed: dict[str, _FollowedCluster] = {}
        self._is_idle = Event()
        self._is_idle.set()
        self._not_before = 0.0

    def watch(self, cluster: Cluster) -> None:
        """Add the metrics of `cluster`. Its waits are counted from now on."""
        self._usages.append(GpuUsage(cluster))

    async def text(self, is_named: IsNamed) -> bytes:
        """The metrics in Prometheus' text format. Namespaces that are not named are summed up."""
        if self._is_idle.is_set() and time.monotonic() >= self._not_before:
            self._is_idle.clear()
            Thread(target=self._check_all, name="causes", daemon=True).start()  # no exit waits for it
        return await asyncio.to_thread(self._text, is_named)

    def _text(self, is_named: IsNamed) -> bytes:
        self._is_idle.wait(self.patience_s)
        followed = list(self._followed.values())
        by_cause = generate_latest(_OfJobs(followed, is_named)) if followed else b""
        return generate_latest(GpuMetrics(list(self._usages), is_named)) + by_cause

    def _check_all(self) -> None:
        began_s, began_cpu_s = time.monotonic(), time.thread_time()
        try:
            for usage in list(self._usages):
                self._check(usage.cluster)
                _update(usage)
            if self._followed:
                _collect_garbage()
        finally:
            self._not_before = began_s + (1 + self.pause) * (time.thread_time() - began_cpu_s)
            self._is_idle.set()

    def _check(self, cluster: Cluster) -> None:
        name = cluster.log.stream
        try:
            if name not in self._followed and cluster.is_observed:
                from ganger.why.waiting.by_cause import JobsByCause  # slow to import

                self._followed[name] = _FollowedCluster(cluster, JobsByCause(cluster))
            if followed := self._followed.get(name):
                began = cluster.clock.now()
                followed.by_cause.current(LowPriority().give_way)
                followed.checked_at = began
        except GangerError as error:
            log.warning("the jobs of cluster %r were not checked: %s", name, error)


def _update(usage: GpuUsage) -> None:
    try:
        usage.update()
    except GangerError as error:
        log.warning("the GPUs of cluster %r were not counted: %s", usage.cluster.log.stream, error)


def _collect_garbage() -> None:
    """A check leaves its copy of the State in reference cycles. Python does not count the Pods of that copy,
    so it would let hundreds of copies pile up. Old objects are searched every tenth time, as Python does."""
    gc.collect(2 if gc.get_count()[2] >= gc.get_threshold()[2] else 1)


class _OfJobs(Collector):
    def __init__(self, followed: Sequence[_FollowedCluster], is_named: IsNamed) -> None:
        self._followed, self._is_named = followed, is_named

    def collect(self) -> Iterator[Metric]:
        jobs = _gauge("jobs", "Jobs that have not started, by their main cause")
        gpus = _gauge("gpus", "GPUs that these jobs ask for")
        wait = _gauge("longest_wait_seconds", "The longest wait among these jobs")
        checked = _gauge("checked_timestamp_seconds", "When these figures were found", ("cluster",))
        unchecked = _gauge("unchecked_jobs", "Jobs that may wait, and are not counted yet", ("cluster",))
        for each in self._followed:
            name, now = each.cluster.log.stream, each.cluster.clock.now()
            checked.add_metric([name], each.checked_at / SECOND)
            found, left_out = each.by_cause.known()
            unchecked.add_metric([name], left_out)
            for labels, same in sorted(self._by_labels(name, found).items()):
                jobs.add_metric(labels, len(same))
                gpus.add_metric(labels, as_number(sum(job.gpus for job in same)))
                wait.add_metric(labels, max(now - min(job.since for job in same), 0) // SECOND)
        yield from (jobs, gpus, wait, checked, unchecked)

    def _by_labels(
        self, cluster: str, found: "Sequence[JobWithCause]"
    ) -> "dict[tuple[str, ...], list[JobWithCause]]":
        by_labels: dict[tuple[str, ...], list[JobWithCause]] = defaultdict(list)
        for job in found:
            namespace = job.ref.namespace if self._is_named(cluster, job.ref.namespace) else ""
            stage = job.code.partition(".")[0]
            by_labels[cluster, namespace, stage, job.code, job.outlook.value].append(job)
        return by_labels


def _gauge(name: str, text: str, labels: Sequence[str] = _LABELS) -> GaugeMetricFamily:
    return GaugeMetricFamily(_PREFIX + name, text, labels=labels)
