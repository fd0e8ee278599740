"""The additional metrics of `ganger schedule`. Source: kube-scheduler 1.37, its metrics."""

from collections.abc import Iterator, Sequence
from typing import Final, get_args

from prometheus_client import Counter, Histogram
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from ganger.api.monitoring.metrics import Metrics
from ganger.domain.events import BindingCompleted, BindingFailed, Event, GroupAttempted
from ganger.domain.state.state import State
from ganger.record.obstacles import ObstacleReason
from ganger.schedule.scheduler_metrics import SchedulerMetrics

_VICTIMS: Final = [2**i for i in range(7)]


def create_scheduler_metrics(figures: SchedulerMetrics) -> Metrics:
    """Create the metrics of a standalone scheduler. Scraping them does not read the store."""
    metrics = Metrics(refresh=False)
    metrics.add_cluster(figures.cluster)
    register_scheduler_metrics(metrics, figures)
    return metrics


def register_scheduler_metrics(metrics: Metrics, figures: SchedulerMetrics) -> None:
    """Add preemption, binding and leader metrics to `metrics`, which must already track the cluster."""
    cluster, registry, name = figures.cluster, metrics.registry, figures.cluster.log.stream
    preemptions = Counter(
        "scheduler_preemption_attempts", "Attempts that looked for victims", ["cluster"], registry=registry
    ).labels(name)
    victims = Histogram(
        "scheduler_preemption_victims",
        "Victims of a preemption",
        ["cluster"],
        registry=registry,
        buckets=_VICTIMS,
    ).labels(name)
    bindings = Counter(
        "ganger_scheduler_bindings", "Bindings of Pods, by result", ["cluster", "result"], registry=registry
    )
    by_type = {
        BindingCompleted: bindings.labels(name, "bound"),
        BindingFailed: bindings.labels(name, "failed"),
    }

    def count_events(_: State, events: Sequence[Event]) -> None:
        for event in events if figures.leads() else ():
            if isinstance(payload := event.payload, BindingCompleted | BindingFailed):
                by_type[type(payload)].inc()
            elif isinstance(payload, GroupAttempted) and (found := payload.preemption) is not None:
                preemptions.inc(found.answer in ("victims", "none"))
                if found.answer == "victims":
                    victims.observe(len(payload.victims))

    cluster.listen(count_events)
    figures.timers.append(metrics.make_attempt_time_observer(cluster))
    metrics.current.register(_SchedulerLoopCollector(figures))


class _SchedulerLoopCollector(Collector):
    def __init__(self, figures: SchedulerMetrics) -> None:
        self._figures = figures

    def collect(self) -> Iterator[Metric]:
        figures, cluster = self._figures, self._figures.cluster.log.stream
        obstacle = figures.obstacle()
        leads = GaugeMetricFamily(
            "leader_election_master_status",
            "1 if this replica leads and can bind, else 0",
            labels=["cluster", "name"],
        )
        leads.add_metric([cluster, "ganger"], figures.leads() and obstacle is None)
        blocked = GaugeMetricFamily(
            "ganger_scheduler_blocked",
            "1 for the reason why this replica cannot bind, or could not take over",
            labels=["cluster", "reason"],
        )
        for reason in get_args(ObstacleReason):
            blocked.add_metric([cluster, reason], obstacle is not None and obstacle.reason == reason)
        yield from (leads, blocked)
        for family, name, text, value in (
            (
                GaugeMetricFamily,
                "short_gangs",
                "Gangs that are only partly bound",
                figures.short_gangs * figures.leads(),
            ),
            (CounterMetricFamily, "status_failures", "Failed status updates", figures.status_failures),
            (CounterMetricFamily, "dropped_events", "Dropped Kubernetes Events", figures.dropped_events),
        ):
            metric = family(f"ganger_scheduler_{name}", text, labels=["cluster"])
            metric.add_metric([cluster], value)
            yield metric
