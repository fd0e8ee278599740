"""The model's private working copy: the users of quota, as its cycles admit and evict."""

from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from msgspec import structs

from ganger.interpreting.quota.answers import QueueStop, TopologyQuestion
from ganger.interpreting.quota.objects import (
    ClusterQueue,
    FlavorResource,
    KueueWorkload,
    QuotaNode,
    QuotaReservation,
)
from ganger.interpreting.quota.stop_reasons import (
    cluster_queue_of,
    cluster_queue_stop_reasons,
    local_queue_stop_reasons,
    workload_stop_reasons,
)
from ganger.interpreting.quota.tree import FairShares, QuotaTree

type FitsTopology = Callable[[TopologyQuestion], bool]


class QuotaUser(NamedTuple):
    """A Workload that uses quota. Instances sort in the order in which Kueue picks preemption victims."""

    staying: bool  # not evicted yet
    priority: int
    recency: int  # the time of its reservation, negated
    uid: str
    key: str
    queue: QuotaNode
    usage: Mapping[FlavorResource, int]
    workload: KueueWorkload


class QuotaDraft:
    """A working copy of the quota tree, to which a simulation applies its admissions and evictions.

    `changes` counts these. `steps` measures the work done, mainly in Workloads examined as victims, so that
    callers can limit it.
    """

    def __init__(self, tree: QuotaTree, fits_topology: FitsTopology | None) -> None:
        self.objects = tree.objects
        self.tree = tree.fork()
        self.shares = FairShares(self.tree)
        self.fits_topology = fits_topology
        self.changed: dict[str, KueueWorkload] = {}
        self.changes = 0
        self.steps = 0
        self._queue_stops: dict[str, tuple[QueueStop, ...]] = {}
        self._route_stops: dict[tuple[str, str], tuple[QueueStop, ...]] = {}
        self._holders: dict[QuotaNode, dict[tuple[FlavorResource, ...], list[QuotaUser]]] = {}

    def stop_reasons(self, workload: KueueWorkload) -> tuple[QueueStop, ...]:
        """Return the reasons other than quota that block a Workload, such as a missing or stopped queue."""
        route = workload.namespace, workload.queue
        if route not in self._route_stops:
            queue = cluster_queue_of(self.objects, workload)
            of_queue = self._cached_queue_stops(queue) if queue else ()
            self._route_stops[route] = (*local_queue_stop_reasons(self.objects, workload), *of_queue)
        return (*workload_stop_reasons(self.objects, workload), *self._route_stops[route])

    def _cached_queue_stops(self, queue: ClusterQueue) -> tuple[QueueStop, ...]:
        if queue.name not in self._queue_stops:
            self._queue_stops[queue.name] = tuple(cluster_queue_stop_reasons(self.tree, queue))
        return self._queue_stops[queue.name]

    def is_queue_inactive(self, queue: QuotaNode) -> bool:
        """Whether the queue is inactive. It still lends, and its Workloads cannot be victims."""
        return any(
            not stop.cannot_tell for stop in self._cached_queue_stops(self.objects.cluster_queues[queue.name])
        )

    def workloads_using_quota(self, queue: QuotaNode, pairs: tuple[FlavorResource, ...]) -> list[QuotaUser]:
        """Return a queue's Workloads that use any of these flavor resources, in preemption order."""
        cache = self._holders.setdefault(queue, {})
        if pairs not in cache:
            cache[pairs] = sorted(
                QuotaUser(
                    not one.evicted, one.priority, -held.since_us, one.uid, one.key, queue, held.usage, one
                )
                for one in self.tree.workloads_with_quota(queue)
                if (held := one.reservation) and not held.usage.keys().isdisjoint(pairs)
            )
        self.steps += len(cache[pairs])
        return cache[pairs]

    def reserve(self, workload: KueueWorkload, reservation: QuotaReservation) -> None:
        self.add_usage(structs.replace(workload, reservation=reservation, evicted=False))

    def add_usage(self, workload: KueueWorkload) -> None:
        assert workload.reservation is not None
        self.tree.add(self._record_changed_workload(workload, workload.reservation))

    def evict(self, workload: KueueWorkload) -> KueueWorkload:
        """Mark `workload` as evicted, and return it as it then is. It uses its quota until `release`."""
        self.tree.remove(workload)
        self.add_usage(evicted := structs.replace(workload, evicted=True))
        return evicted

    def release(self, workload: KueueWorkload) -> KueueWorkload:
        """Take back the quota of `workload`, and return it as it then is."""
        if workload.reservation is None:
            return workload
        self.tree.remove(workload)
        return self._record_changed_workload(
            structs.replace(workload, reservation=None), workload.reservation
        )

    def _record_changed_workload(
        self, workload: KueueWorkload, reservation: QuotaReservation
    ) -> KueueWorkload:
        self._holders.pop(QuotaNode("ClusterQueue", reservation.cluster_queue), None)
        self.changed[workload.key] = workload
        self.changes += 1
        return workload

    def has_topology_room(self, question: TopologyQuestion | None, victims: Iterable[QuotaUser] = ()) -> bool:
        """Return whether a Workload's Pods fit their topology once `victims` are gone; True if unchecked."""
        if question is None or self.fits_topology is None:
            return True
        gone = {victim.key for victim in victims}
        beside = tuple(one for key, one in self.changed.items() if one.reservation and key not in gone)
        gone.update(
            key for key in self.changed if (was := self.objects.workloads.get(key)) and was.reservation
        )
        without = frozenset(gone)
        return self.fits_topology(
            structs.replace(question, without=without, beside=() if question.emptied else beside)
        )
