"""The clusters in memory of `ganger.testing` under the names that the tests use."""

from collections.abc import Iterable

from ganger.domain.describing.kube_events import KubeEvent
from ganger.testing.lines import Lines, lines_of
from ganger.testing.memory_cluster import MemoryCluster as MemoryCluster
from ganger.testing.memory_cluster import fresh_attempt
from ganger.testing.memory_cluster import missed_retries as missed_retries

__all__ = ["Lines", "MemoryCluster", "event_counts", "fresh_attempt", "lines_of", "missed_retries"]


def event_counts(events: Iterable[KubeEvent]) -> dict[tuple[str, str, str], int]:
    """Sum the counts of Events by Pod uid, reason and note."""
    sums: dict[tuple[str, str, str], int] = {}
    for event in events:
        what = (event.first.regarding.uid, event.first.what.reason, event.first.note)
        sums[what] = sums.get(what, 0) + event.count
    return sums
