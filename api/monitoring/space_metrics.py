"""The metrics of a store's size and free space."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from ganger.store.space import SpaceWatch


class SpaceMetrics(Collector):
    def __init__(self, cluster: str, watch: SpaceWatch) -> None:
        self._cluster = cluster
        self._watch = watch

    def collect(self) -> Iterator[Metric]:
        space = self._watch.latest
        if space is None:
            return
        for name, text, value in (
            ("used", "Bytes that all clusters of the store take", space.used),
            ("free", "Bytes by which the store can still grow", space.free),
            ("capacity", "Bytes that the store could take at most", space.capacity),
        ):
            if value is not None:
                gauge = GaugeMetricFamily(f"ganger_store_{name}_bytes", text, labels=["cluster"])
                gauge.add_metric([self._cluster], value)
                yield gauge
