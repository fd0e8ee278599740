"""The clusters in memory of `ganger.testing` under the names that the tests use."""

from collections.abc import Iterable

from ganger.domain.describing.kube_events import KubeEvent
from ganger.testing.lines import Lines, lines_of
from ganger.testing.memory_cluster import MemoryCluster as MemoryCluster
from ganger.testing.memory_cluster import fresh_attempt
from ganger.testing.memory_cluster import missed_retries as missed_retries

__all__ = ["Lines", "MemoryCluster", "fresh_attempt", "lines_of", "missed_retries", "times_told"]


def times_told(events: Iterable[KubeEvent]) -> dict[tuple[str, str, str], int]:
    """How often each thing happened to each Pod, by its uid; which repeats are one Event is left aside."""
    sums: dict[tuple[str, str, str], int] = {}
    for event in events:
        what = (event.first.regarding.uid, event.first.what.reason, event.first.note)
        sums[what] = sums.get(what, 0) + event.count
    return sums
