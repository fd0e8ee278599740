"""Finds the objects that only seem to be jobs, because they have lost their owner before a list begins.

An orphan stays with its job, but a State does not show that it once had an owner.
"""

from functools import cached_property

from ganger.audit.all_periods.identities import Identities
from ganger.audit.all_periods.job_sizes import JobSizes
from ganger.domain.kube.phrase import Ref
from ganger.worker.cluster_view import ClusterView


class Orphans:
    """The orphans at the position `start`. The report knows them, but is asked only about suspects."""

    def __init__(self, cluster: ClusterView, start: int) -> None:
        self._cluster = cluster
        self._start = start
        self._begins = cluster.log.position_before_start()

    def has(self, ref: Ref, identities: Identities) -> bool:
        if not identities.has_lost_owner_between(self._begins, self._start):
            return False
        return self._jobs.row_at(ref, self._jobs.since) is None

    @cached_property
    def _jobs(self) -> JobSizes:
        return JobSizes(self._cluster, self._cluster.event(self._start).at)
