"""Caches the slow parts of pages, so that a page of a long list does not repeat the work of the last."""

import time
from collections.abc import Callable
from typing import Final

from ganger.report.projection import build_projection
from ganger.report.rows import Projection
from ganger.worker.cluster_view import ClusterView

_MAX_CACHED_JOBS: Final = 50_000
"""A projection with more jobs takes too much memory to cache."""


def make_timeout_check(seconds: float | None) -> Callable[[], bool]:
    """Return a function that is true once `seconds` have passed; never true if `seconds` is None."""
    began = time.monotonic()
    return lambda: seconds is not None and time.monotonic() - began >= seconds


class PageCache:
    """Caches the slow parts of one cluster's pages. `patience_s` is the time limit for computing one."""

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self.patience_s = 15.0
        self._projection: tuple[int, Projection] | None = None

    def all_jobs(self, within_s: float | None) -> Projection:
        """Return the history of all jobs of a dump, cached while the log is unchanged.

        The `end` of a cached result may be out of date. Raises ProjectionStopped after `within_s` seconds.
        """
        position = self._cluster.log.head().position
        if (kept := self._projection) is not None and kept[0] == position:
            return kept[1]
        projection = build_projection(self._cluster, stop=make_timeout_check(within_s))
        may_keep = len(projection.jobs) <= _MAX_CACHED_JOBS and not projection.has_skipped_damage
        self._projection = (position, projection) if may_keep else None
        return projection
