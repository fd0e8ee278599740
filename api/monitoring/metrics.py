"""Metrics for Prometheus, with kube-scheduler's names where they mean the same.

Attempts are counted from the start of this server on, as they are added to the log by any process. Pending
Pods are counted in the State at each request. Source: kube-scheduler 1.37, pkg/scheduler/metrics.
"""

import asyncio
import math
from collections import Counter as Count
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

from prometheus_client import CollectorRegistry, Counter, Histogram, disable_created_metrics, generate_latest
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector
from starlette.responses import Response

from ganger.api.errors import ServiceUnavailable
from ganger.api.monitoring.job_metrics import JobMetrics
from ganger.domain.errors import CorruptLog
from ganger.domain.events import Event, GroupAttempted, PodEvicted
from ganger.domain.queue.queue import Lane
from ganger.domain.scheduler_version import VERSION
from ganger.domain.scheduling.gpu.reservation import ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.state import State
from ganger.store.background_verifier import BackgroundVerifier
from ganger.store.errors import StoreError
from ganger.worker.cluster_view import ClusterView

disable_created_metrics()  # or each counter has a second series, with the time at which it was made

RESULTS = {
    "scheduled": "scheduled",
    "unschedulable": "unschedulable",
    "waitingOnPreemption": "waiting_on_preemption",
    "error": "error",
}
"""The outcomes of attempts on groups, with their names in kube-scheduler's metrics."""

POD_RESULTS = RESULTS | {"waitingOnPreemption": "unschedulable"}
"""The outcomes of attempts on single Pods, with their names in kube-scheduler's metrics."""

_BUCKETS = [0.001 * 2**i for i in range(15)]
_LABELS = ("cluster", "result", "profile")


class Metrics:
    """The Prometheus metrics of all clusters of one server.

    Values are cached for `fresh_s` seconds, and a scrape waits at most `patience_s` seconds for new ones. If
    `refresh` is set, each cluster first reads the new events of its log.
    """

    def __init__(self, *, refresh: bool = True) -> None:
        self.fresh_s = 1.0
        self.patience_s = 0.5
        self._newest: bytes | None = None
        self._measured_at = -math.inf
        self._measuring: asyncio.Future[None] | None = None
        self.registry = CollectorRegistry()
        self.current = CollectorRegistry()
        """Metrics that must never be old. They are measured at each request, so they must not wait."""
        self._clusters: list[ClusterView] = []
        self.jobs = JobMetrics()
        # It is collected first, since the counters count the attempts which it reads from the logs.
        self.registry.register(_QueueCollector(self._clusters, refresh=refresh))
        self.registry.register(PolicyMetrics(self._clusters))
        self._released = Counter(
            "ganger_released_pods",
            "Pods that were deleted because their gang stayed below its minimum",
            ["cluster"],
            registry=self.registry,
        )
        counter, histogram = _attempts_counter, _duration_histogram
        self._group_attempts = counter("podgroup_schedule_attempts", "pod groups", self.registry)
        self._pod_attempts = counter("schedule_attempts", "single Pods", self.registry)
        self._group_seconds = histogram("podgroup_scheduling_attempt", "pod groups", self.registry)
        self._pod_seconds = histogram("scheduling_attempt", "single Pods", self.registry)

    async def prometheus_text(self) -> bytes:
        """The newest metrics in Prometheus' text format. Raises ServiceUnavailable if there are none yet."""
        if asyncio.get_running_loop().time() - self._measured_at >= self.fresh_s:
            if self._measuring is None or self._measuring.done():
                self._measuring = asyncio.ensure_future(self._refresh_metrics())
            measured, _ = await asyncio.wait((self._measuring,), timeout=self.patience_s)
            for each in measured:
                each.result()  # raises the error, if there was one
        if self._newest is None:
            raise ServiceUnavailable("the metrics are being measured for the first time: try again")
        return self._newest + generate_latest(self.current)

    async def _refresh_metrics(self) -> None:
        """Collect the metrics in another thread, since that may have to wait for a busy cluster."""
        self._newest = await asyncio.to_thread(generate_latest, self.registry)
        self._measured_at = asyncio.get_running_loop().time()

    def add_cluster(self, cluster: ClusterView) -> None:
        """Count the attempts and releases in `cluster` from now on."""
        name = cluster.log.stream
        released = self._released.labels(name)
        for counter, results in ((self._group_attempts, RESULTS), (self._pod_attempts, POD_RESULTS)):
            for result in results.values():
                counter.labels(name, result, _profile_label(cluster.state))

        def count_events(state: State, events: Sequence[Event]) -> None:
            for event in events:
                if isinstance(event.payload, GroupAttempted):
                    attempt = event.payload
                    counter = self._pod_attempts if _is_single_pod_attempt(attempt) else self._group_attempts
                    counter.labels(name, _result_label(attempt), _profile_label(state)).inc()
                elif isinstance(event.payload, PodEvicted) and event.payload.released:
                    released.inc()

        cluster.listen(count_events)
        self._clusters.append(cluster)
        self.jobs.add_cluster(cluster)

    def make_attempt_time_observer(self, cluster: ClusterView) -> Callable[[GroupAttempted, float], None]:
        """A function that records how many seconds an attempt in `cluster` took."""
        name = cluster.log.stream

        def observe(attempt: GroupAttempted, seconds: float) -> None:
            histogram = self._pod_seconds if _is_single_pod_attempt(attempt) else self._group_seconds
            histogram.labels(name, _result_label(attempt), _profile_label(cluster.state)).observe(seconds)

        return observe


class _QueueCollector(Collector):
    """Metrics that are computed from the States of `clusters` at each request."""

    def __init__(self, clusters: Sequence[ClusterView], *, refresh: bool) -> None:
        self._clusters = clusters
        self._refresh = refresh

    def collect(self) -> Iterator[Metric]:
        pods = GaugeMetricFamily(
            "scheduler_pending_pods", "Pending Pods, by queue state", labels=["cluster", "queue"]
        )
        entities = GaugeMetricFamily(
            "scheduler_queued_entities",
            "Pending single Pods and roots of group trees, by queue state",
            labels=["cluster", "queue", "type"],
        )
        cache = GaugeMetricFamily("scheduler_cache_size", "Nodes and Pods", labels=["cluster", "type"])
        position = GaugeMetricFamily(
            "ganger_log_position", "Position of the newest event", labels=["cluster"]
        )
        for cluster in self._clusters:
            name = cluster.log.stream
            with cluster.lock:
                if self._refresh:
                    with suppress(StoreError, CorruptLog):  # `/readyz` and `DamageMetrics` report these
                        cluster.refresh()
                state = cluster.state
                waiting = _queued_counts_by_state(state, cluster.clock.now())
                cache.add_metric([name, "nodes"], len(state.node_records))
                cache.add_metric([name, "pods"], len(state.pods))
                position.add_metric([name], state.position)
            for lane in Lane:
                pods.add_metric([name, lane], waiting[lane, "pods"])
                for kind in ("pod", "podgroup"):
                    entities.add_metric([name, lane, kind], waiting[lane, kind])
        yield from (pods, entities, cache, position)
        build = GaugeMetricFamily("ganger_build_info", "The version of ganger", labels=["version"])
        build.add_metric([VERSION], 1)
        yield build


def _queued_counts_by_state(state: State, now: int) -> Count[tuple[Lane, str]]:
    """Count the queued entities and their Pods, by queue state and type."""
    found: Count[tuple[Lane, str]] = Count()
    for entity in state.queue.entities.values():
        lane = state.queue.lane_of(entity, now)
        found[lane, "pod" if entity.is_pod else "podgroup"] += 1
        found[lane, "pods"] += 1 if entity.is_pod else len(state.pending_record_of(entity.name).pending)
    return found


def _is_single_pod_attempt(attempt: GroupAttempted) -> bool:
    return attempt.entity.startswith("Pod/")


def _result_label(attempt: GroupAttempted) -> str:
    return (POD_RESULTS if _is_single_pod_attempt(attempt) else RESULTS)[attempt.outcome]


def _profile_label(state: State) -> str:
    return (state.schedules or state.config.scheduler_names)[0]


def _attempts_counter(name: str, of: str, registry: CollectorRegistry) -> Counter:
    return Counter(f"scheduler_{name}", f"Attempts to schedule {of}, by result", _LABELS, registry=registry)


def _duration_histogram(name: str, of: str, registry: CollectorRegistry) -> Histogram:
    text = f"Seconds from the start of an attempt on {of} until it is on disk, by result"
    return Histogram(f"scheduler_{name}_duration_seconds", text, _LABELS, registry=registry, buckets=_BUCKETS)


class PolicyMetrics(Collector):
    """Collects the policy's name and its node reservations, for clusters that ganger schedules."""

    def __init__(self, clusters: Sequence[ClusterView]) -> None:
        self._clusters = clusters

    def collect(self) -> Iterator[Metric]:
        policy = GaugeMetricFamily(
            "ganger_policy_info", "1 for the scheduling policy in use", labels=["cluster", "policy"]
        )
        labels = ["cluster", "purpose"]
        nodes = GaugeMetricFamily("ganger_held_nodes", "Nodes with reserved capacity", labels=labels)
        gangs = GaugeMetricFamily(
            "ganger_holding_gangs", "Gangs for which capacity is reserved", labels=labels
        )
        for cluster in self._clusters:
            name = cluster.log.stream
            with cluster.lock:
                if cluster.state.is_observe_only:
                    continue
                policy.add_metric([name, cluster.state.config.policy], 1)
                found = active_reservations(cluster.state, cluster.clock.now())
            for purpose in ReservationPurpose:
                own = [each for each in found if each.purpose is purpose]
                nodes.add_metric([name, purpose], len({node for each in own for node in each.nodes}))
                gangs.add_metric([name, purpose], len(own))
        yield from (policy, nodes, gangs)


class DamageMetrics(Collector):
    """Collects the progress and the results of a server's verification of its logs."""

    def __init__(self, verifier: BackgroundVerifier) -> None:
        self._verifier = verifier

    def collect(self) -> Iterator[Metric]:
        damaged = GaugeMetricFamily(
            "ganger_log_damaged", "1 if the log was found damaged", labels=["cluster"]
        )
        stopped = GaugeMetricFamily(
            "ganger_log_refuses_writes", "1 if that damage may affect the present state", labels=["cluster"]
        )
        unverified = GaugeMetricFamily(
            "ganger_log_unverified_events",
            "Old events that this process has yet to verify",
            labels=["cluster"],
        )
        counts = self._verifier.count_unverified_events()
        marks = self._verifier.marks_of_damaged_logs()
        for name in sorted({*counts, *marks}):
            damaged.add_metric([name], name in marks)
            stopped.add_metric([name], name in marks and marks[name].harm is not None)
        for name, count in counts.items():
            unverified.add_metric([name], count)
        yield from (damaged, stopped, unverified)


def metrics_reply(text: bytes) -> Response:
    """Answer in version 0.0.4 of the text format, which every scraper accepts.

    Version 1.0.0 only adds names in UTF-8, and no metric has such a name.
    """
    return Response(text, media_type="text/plain; version=0.0.4")
