"""The metrics of a recorder. Labels name kinds, never namespaces or objects, so all may read them."""

import time
from collections.abc import Callable, Iterator
from typing import Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from ganger.domain.events import AGREES, DIFFERS, NOT_JUDGED
from ganger.record.progress import RecorderProgress, RecorderStats

_PREFIX: Final = "ganger_recorder_"


class RecorderMetrics(Collector):
    """Exposes a recorder's statistics to Prometheus. `steady_s` is the recorder's monotonic clock."""

    def __init__(
        self, cluster: str, progress: RecorderProgress, steady_s: Callable[[], float] = time.monotonic
    ) -> None:
        self._cluster = cluster
        self._progress = progress
        self._steady_s = steady_s

    def collect(self) -> Iterator[Metric]:
        figures = self._progress.figures()
        yield from self._per_resource_metrics(figures)
        for name, text, value in (
            ("events", "Events written to the log", figures.events),
            ("read_bytes", "Bytes of the objects that the API server has sent", figures.bytes_read),
            ("not_understood", "Objects that could not be read", figures.not_understood),
        ):
            total = _counter(name, text)
            total.add_metric([self._cluster], value)
            yield total
        advice = _counter("advice", "Advice, by its agreement with the cluster's scheduler", "agreement")
        for agreement in (AGREES, DIFFERS, NOT_JUDGED):  # also with 0, or `increase` misses the first one
            advice.add_metric([self._cluster, agreement], figures.agreements[agreement])
        yield advice

    def _per_resource_metrics(self, figures: RecorderStats) -> Iterator[Metric]:
        objects = _gauge("objects", "Objects that are watched", "resource")
        watched = _gauge("watched", "1 if the kind is listed and watched, else 0", "resource")
        behind = _gauge("behind_seconds", "How far the log is behind the cluster", "resource")
        lists = _counter("lists", "Requests to list all objects of the kind", "resource")
        expired = _counter("expired_versions", "HTTP 410: the resourceVersion was too old", "resource")
        silent = _counter("silent_connections", "Connections that stalled without an error", "resource")
        for resource, kind in sorted(figures.kinds.items()):
            labels = [self._cluster, resource]
            objects.add_metric(labels, kind.objects)
            watched.add_metric(labels, kind.watched)
            behind.add_metric(labels, figures.lag_seconds_at(kind, self._steady_s()))
            lists.add_metric(labels, kind.lists)
            expired.add_metric(labels, kind.expired)
            silent.add_metric(labels, kind.silent_connections)
        yield from (objects, watched, behind, lists, expired, silent)


def _gauge(name: str, text: str, *labels: str) -> GaugeMetricFamily:
    return GaugeMetricFamily(_PREFIX + name, text, labels=["cluster", *labels])


def _counter(name: str, text: str, *labels: str) -> CounterMetricFamily:
    return CounterMetricFamily(_PREFIX + name, text, labels=["cluster", *labels])
