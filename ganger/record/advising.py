"""Lets a recorder give advice or decide only while its log has the whole cluster."""

import logging
from collections.abc import Iterable
from typing import Final

from ganger.advising.adviser import Adviser
from ganger.domain.events import Advised
from ganger.domain.kube.kinds import EVENT, NODE, POD
from ganger.domain.kube.times import SECOND
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.needed_kinds import is_read_only_kind
from ganger.interpreting.workloads.read_kinds.gang_queues import GANG_QUEUE_KINDS
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.record.arrivals import Arrival, ListEnded, ListPart, Scope, WatchBegan, WatchBroke
from ganger.record.gaps import MIN_GAP_US, GapTracker
from ganger.record.obstacles import Obstacle
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView

PAUSE_AFTER_ERROR_US: Final = 60 * SECOND

_REQUIRED_RESOURCES: Final = (NODE.plural, POD.plural)
"""There is no advice without these. Another kind that cannot be read is not waited for."""
_JOBS_RESOURCE: Final = BatchJobReader.declared.kind.resource
"""There is no binding without these: the first Pod of a wave would pass for the last one."""
_GANG_RESOURCES: Final = frozenset(each.kind.resource for each in GANG_QUEUE_KINDS)
"""Kinds that are only read, but on which, as on jobs, the minimum or the topology of a gang can depend."""

log = logging.getLogger("ganger.recorder")


class RecorderAdvice:
    """Computes what ganger would decide in a recorded cluster, once all relevant kinds are listed."""

    def __init__(self, cluster: ClusterView, gaps: GapTracker, unlisted: Iterable[Scope]) -> None:
        self._adviser = Adviser(cluster)
        self._now = cluster.clock.now
        self._gaps = gaps
        self._unlisted = {scope for scope in unlisted if affects_scheduling(scope)}
        self._failed: set[Scope] = set()
        """Not listed either, but advice does not wait for them."""
        self._paused_until = 0

    def track_listed_scopes(self, arrival: Arrival) -> None:
        """Update which resources are fully listed. Call it before writing `arrival` to the log."""
        if not affects_scheduling(arrival.scope):
            return
        match arrival:
            case ListPart():
                self._unlisted.add(arrival.scope)
            case ListEnded() | WatchBegan(has_caught_up=True):
                self._unlisted.discard(arrival.scope)
                self._failed.discard(arrival.scope)
                self._adviser.pause()
            case WatchBroke() if arrival.problem and arrival.scope.resource not in _REQUIRED_RESOURCES:
                self._failed |= self._unlisted & {arrival.scope}
                self._unlisted.discard(arrival.scope)

    def find_stale_log_obstacle(self) -> Obstacle | None:
        """Return why the log is too stale for binding Pods; None if it is current. Even short gaps count."""
        awaited = {scope.resource for scope in self._unlisted}
        awaited |= {scope.resource for scope in self._failed} & {_JOBS_RESOURCE}
        awaited |= {
            resource
            for resource in (*_REQUIRED_RESOURCES, _JOBS_RESOURCE)
            if not self._gaps.is_caught_up(resource)
        }
        if not awaited:
            return None
        for resource in sorted(awaited):
            if problem := self._gaps.watch_error_message(resource):
                return Obstacle("cluster", f"{resource} cannot be read: {problem}")
        return Obstacle("starting", f"not read yet: {', '.join(sorted(awaited))}", is_usual=True)

    def compute_advice_if_current(self) -> list[Advised]:
        """Return the new decisions that ganger would make; none if the log lags, or just after an error."""
        now = self._now()
        is_behind = any(
            now - (self._gaps.unwatched_since(resource) or now) >= MIN_GAP_US
            for resource in _REQUIRED_RESOURCES
        )
        if self._unlisted or is_behind or now < self._paused_until:
            self._adviser.pause()
            return []
        try:
            with skipping_damage():
                return self._adviser.compute_new_advice()
        except Exception as error:  # noqa: BLE001 — what is not recorded is lost for ever
            log.warning(
                "ganger could not compute its own decisions, and tries again in a minute. Recording "
                "continues: %r",
                error,
            )
            self._paused_until = now + PAUSE_AFTER_ERROR_US
            return []


def affects_scheduling(scope: Scope) -> bool:
    if scope.resource in _GANG_RESOURCES or is_job_kind(f"{scope.kind}.{scope.api_group}"):
        return True
    return scope.kind != EVENT.name and not is_read_only_kind(scope.api_group, scope.kind)
