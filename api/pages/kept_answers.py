"""What pages keep of their slow parts, so that a page of a long list does not repeat the work of the last."""

import time
from collections.abc import Callable
from typing import Any, Final

from ganger.report.projection import projection_of
from ganger.report.rows import Projection
from ganger.why.bounded_store import BoundedStore
from ganger.worker.cluster import Cluster

_LISTS: Final = 4

_MOST_JOBS: Final = 50_000
"""A projection with more jobs takes too much memory to keep."""


def timer(seconds: float | None) -> Callable[[], bool]:
    """Tells whether `seconds` have passed since this call. With None, they never do."""
    began = time.monotonic()
    return lambda: seconds is not None and time.monotonic() - began >= seconds


class KeptAnswers:
    """Those about one log. After `patience_s`, a slow part of a page stops and says what it left out."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.patience_s = 15.0
        self.job_lists: BoundedStore[Any] = BoundedStore(_LISTS)
        self._projection: tuple[int, int, Projection] | None = None

    def projection(self, since: int, within_s: float | None) -> Projection:
        """At least the jobs from a time on. Its `end` can be old. Raises Unfinished after `within_s`."""
        position = self._cluster.log.head().position
        if (kept := self._projection) is not None and kept[0] == position and kept[1] <= since:
            return kept[2]
        found = projection_of(self._cluster, since, stop=timer(within_s))
        self._projection = (position, since, found) if len(found.jobs) <= _MOST_JOBS else None
        return found
