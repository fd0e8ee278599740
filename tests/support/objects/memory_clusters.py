"""The clusters in memory of `ganger.testing` under the names that the tests use."""

from collections.abc import Iterable

from ganger.interpreting.describing.kube_events import KubeEvent
from ganger.testing.lines import Lines, lines_of
from ganger.testing.memory_cluster import MemoryCluster as MemoryCluster
from ganger.testing.memory_cluster import decide_ignoring_queue_state
from ganger.testing.memory_cluster import entities_with_missed_retry as entities_with_missed_retry

__all__ = [
    "Lines",
    "MemoryCluster",
    "decide_ignoring_queue_state",
    "entities_with_missed_retry",
    "event_counts",
    "lines_of",
]


def event_counts(events: Iterable[KubeEvent]) -> dict[tuple[str, str, str], int]:
    """Sum the counts of Events by Pod uid, reason and note."""
    sums: dict[tuple[str, str, str], int] = {}
    for event in events:
        what = (event.first.regarding.uid, event.first.what.reason, event.first.note)
        sums[what] = sums.get(what, 0) + event.count
    return sums
