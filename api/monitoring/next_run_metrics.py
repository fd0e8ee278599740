"""Metrics about the next runs of CronJobs: those that cannot start, and those that were not tested."""

from collections import Counter
from collections.abc import Iterator, Mapping

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from ganger.api.monitoring.namespace_labels import IsNamed, namespace_label
from ganger.domain.kube.times import SECOND
lazy from ganger.why.waiting.next_run_rounds import KnownRuns


class NextRunMetrics(Collector):
    """Collects the `runs` of clusters, by name. Namespaces hidden from the reader share an empty label."""

    def __init__(self, runs: Mapping[str, KnownRuns], is_named: IsNamed) -> None:
        self._runs = runs
        self._is_named = is_named

    def collect(self) -> Iterator[Metric]:
        blocked = GaugeMetricFamily(
            "ganger_next_runs_blocked",
            "CronJobs whose next run cannot start, by its cause",
            labels=("cluster", "namespace", "stage", "code"),
        )
        untested = GaugeMetricFamily(
            "ganger_next_runs_untested", "CronJobs whose next run may or may not start", labels=("cluster",)
        )
        tested_at = GaugeMetricFamily(
            "ganger_next_runs_tested_timestamp_seconds",
            "Time at which the last whole pass began, or 0",
            labels=("cluster",),
        )
        for cluster, runs in self._runs.items():
            counts = Counter(
                (namespace_label(self._is_named, cluster, cron_job.namespace), code)
                for cron_job, code in runs.blocked.items()
            )
            for (namespace, code), count in sorted(counts.items()):
                stage = code.partition(".")[0]
                blocked.add_metric([cluster, namespace, stage, code], count)
            untested.add_metric([cluster], runs.untested)
            tested_at.add_metric([cluster], runs.tested_at / SECOND)
        yield from (blocked, untested, tested_at)
